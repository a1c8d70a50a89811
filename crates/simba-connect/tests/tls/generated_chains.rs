//! Compares Simba's verifier with rustls, on chains that are generated from seeds. `SIMBA_CHAINS=17..18`
//! repeats one.

use std::{env, fs, ops::Range, time::Duration};

use rustls::{
    RootCertStore,
    client::{verify_server_cert_signed_by_trust_anchor, verify_server_name},
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject},
    server::ParsedCertificate,
};
use simba_connect::{CertificateCheck, Tls, TlsFiles, TlsParameters, cryptography};
use simba_services::{
    Directory,
    Variation::{self, *},
    issue_chain,
};

/// A time in 2030, in seconds since 1970.
const NOW: u64 = 1_900_000_000;

const HOST: &str = "db.example.test";

/// The name in the server's certificate, and the host in the URL.
const OTHER_NAMES: [(&str, &str); 7] = [
    ("DB.Example.test", HOST),
    ("*.example.test", HOST),
    ("*.example.test", "a.db.example.test"),
    ("*.example.test", "example.test"),
    ("other.example.test", HOST),
    ("db.example.test.other.test", HOST),
    ("*.test", "db.test"),
];

/// The forms of a server's certificate that OpenSSL accepts and rustls refuses.
const OLD_FORMS: [Variation; 3] = [Version1, NoAlternativeName, IsCa(true)];

/// They need no extension, so version 1 can have them too.
const OF_ANY_VERSION: [Variation; 6] = [Expired, NotYetValid, P384, Ed25519, WrongSignature, WrongIssuerName];

const EXTENSIONS: [Variation; 6] =
    [UsualKeyUsage, WrongKeyUsage, ServerOnly, ClientOnly, UnknownExtension, UnknownCriticalExtension];

const ONLY_OF_CAS: [Variation; 6] =
    [Version1, IsCa(false), PathLength(0), PathLength(1), Permits("example.test"), Permits("other.test")];

/// `SplitMix64`.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) >> 32).unwrap() % limit
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }
}

#[derive(Clone, Debug)]
struct Case {
    name: &'static str,
    host: &'static str,
    check: CertificateCheck,
    /// From the server's certificate to the root.
    chain: Vec<Vec<Variation>>,
    /// The position of the certificate that is in the CA file.
    trusted: usize,
}

impl Case {
    fn generate(seed: u64) -> Self {
        let mut random = Random(seed);
        let (name, host) = if random.one_in(4) { random.pick(&OTHER_NAMES) } else { (HOST, HOST) };
        let check = if random.one_in(4) { CertificateCheck::Authority } else { CertificateCheck::Identity };

        let mut chain = vec![Vec::new(); random.pick(&[1, 2, 2, 2, 3, 3, 3, 4, 4, 4])];
        if random.one_in(2) {
            chain[0].push(random.pick(&OLD_FORMS));
        }
        if name != host && random.one_in(2) {
            chain[0].push(CommonName(host));
        }

        // With many flaws in a chain, one would hide that another goes unnoticed.
        for _ in 0..random.pick(&[0, 1, 1, 1, 1, 2, 2]) {
            let position = random.below(chain.len());
            let possible = match position {
                0 if chain[0].contains(&Version1) => OF_ANY_VERSION.to_vec(),
                0 => [OF_ANY_VERSION, EXTENSIONS].concat(),
                _ => [OF_ANY_VERSION, EXTENSIONS, ONLY_OF_CAS].concat(),
            };
            chain[position].push(random.pick(&possible));
        }

        let trusted = if random.one_in(4) { 0 } else { chain.len() - 1 };
        Self { name, host, check, chain, trusted }
    }

    /// Whether the server's certificate is itself trusted, valid now, and for servers.
    fn is_pinned(&self) -> bool {
        self.trusted == 0
            && !self.chain[0].iter().any(|flaw| matches!(flaw, Expired | NotYetValid))
            && self.chain[0].iter().rfind(|usage| matches!(usage, ClientOnly | ServerOnly))
                != Some(&ClientOnly)
    }

    fn issue(&self) -> Issued<'_> {
        let pem = issue_chain(self.name, &self.chain);
        let sent = &pem[..(pem.len() - 1).max(1)];

        let files = Directory::new(None);
        fs::write(files.join("ca.pem"), &pem[self.trusted]).unwrap();

        let der = |pem: &String| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
        Issued { case: self, files, ca: der(&pem[self.trusted]), sent: sent.iter().map(der).collect() }
    }
}

struct Issued<'a> {
    case: &'a Case,
    files: Directory,
    ca: CertificateDer<'static>,
    /// The server's certificate and the intermediates.
    sent: Vec<CertificateDer<'static>>,
}

impl Issued<'_> {
    fn host(&self) -> ServerName<'static> {
        self.case.host.try_into().unwrap()
    }

    fn simba_accepts(&self, legacy_certificates: bool) -> bool {
        let files = TlsFiles { ca: Some(self.files.join("ca.pem")), identity: None };
        let tls =
            Tls::new(files, self.case.check, TlsParameters::USUAL).legacy_certificates(legacy_certificates);

        tls.load().is_ok_and(|loaded| {
            loaded
                .verifier
                .verify_server_cert(&self.sent[0], &self.sent[1..], &self.host(), &[], now())
                .is_ok()
        })
    }

    fn rustls_accepts(&self) -> bool {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates([self.ca.clone()]);
        let algorithms = cryptography().signature_verification_algorithms.all;
        let Ok(server) = ParsedCertificate::try_from(&self.sent[0]) else { return false };

        verify_server_cert_signed_by_trust_anchor(&server, &roots, &self.sent[1..], now(), algorithms).is_ok()
            && self.has_the_name()
    }

    fn has_the_name(&self) -> bool {
        self.case.check == CertificateCheck::Authority
            || ParsedCertificate::try_from(&self.sent[0])
                .and_then(|server| verify_server_name(&server, &self.host()))
                .is_ok()
    }
}

fn now() -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_secs(NOW))
}

/// Why Simba rejects or accepts a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Rejected,
    AsRustls,
    ItselfTrusted,
}

fn judge(case: &Case) -> Result<Verdict, &'static str> {
    let issued = case.issue();
    let rustls_accepts = issued.rustls_accepts();
    if issued.simba_accepts(false) != rustls_accepts {
        return Err("with legacy_certificates=off, Simba differs from rustls");
    }

    let verdict = match (rustls_accepts, case.is_pinned() && issued.has_the_name()) {
        (true, _) => Verdict::AsRustls,
        (false, true) => Verdict::ItselfTrusted,
        (false, false) => Verdict::Rejected,
    };
    if issued.simba_accepts(true) == (verdict != Verdict::Rejected) {
        Ok(verdict)
    } else {
        Err("Simba differs from rustls and the exception in SECURITY.md")
    }
}

fn seeds() -> Range<u64> {
    let text = env::var("SIMBA_CHAINS").unwrap_or_else(|_| "0..600".to_owned());
    let (first, end) = text.split_once("..").expect("SIMBA_CHAINS is like 0..600");
    first.parse().unwrap()..end.parse().unwrap()
}

#[test]
fn simba_differs_from_rustls_only_for_a_certificate_that_is_itself_trusted() {
    let verdict = |seed: u64| {
        let case = Case::generate(seed);
        judge(&case).unwrap_or_else(|why| panic!("SIMBA_CHAINS={seed}..{}: {why}: {case:?}", seed + 1))
    };
    let verdicts: Vec<Verdict> = seeds().map(verdict).collect();

    // A generator whose chains all pass, or all fail, would prove little.
    for (wanted, least_percent) in
        [(Verdict::Rejected, 25), (Verdict::AsRustls, 5), (Verdict::ItselfTrusted, 5)]
    {
        let count = verdicts.iter().filter(|verdict| **verdict == wanted).count();
        eprintln!("{wanted:?}: {count}");
        assert!(verdicts.len() < 600 || count * 100 > least_percent * verdicts.len(), "too few: {wanted:?}");
    }
}
