//! Certificates for servers on this host.

use std::{fs, path::PathBuf, sync::Arc};

use base64::{Engine, engine::general_purpose::STANDARD};
use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DnType, ExtendedKeyUsagePurpose, GeneralSubtree,
    IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints, SigningKey, date_time_ymd,
};
use x509_cert::{
    Version,
    der::{Any, Decode, Encode, Tagged, asn1::BitString},
};

/// The form of a server's certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateKind {
    /// X.509 version 3, with subject alternative names.
    Usual,
    /// The same, past its validity period.
    Expired,
    /// The same, and marked as a CA, as `openssl req -x509 -CA` makes it.
    MarkedAsCa,
    /// Version 3 with only a common name, as MySQL generates it.
    CommonName,
    /// The same, but only for clients.
    ClientOnly,
    /// The same, with a critical extension that nobody knows.
    UnknownExtension,
    /// With alternative names, marked as a CA, and itself the CA file, as `openssl req -x509 -addext` makes
    /// it.
    SelfSigned,
    /// The same, past its validity period.
    SelfSignedExpired,
    /// Version 1, as `openssl x509 -req` makes it. All further kinds have this version too.
    Version1,
    /// Past its validity period.
    Version1Expired,
    /// Signed by another CA with the same name.
    Version1OtherCa,
    /// Signed by a CA that is limited to other names.
    Version1ConstrainedCa,
    /// Signed by an intermediate CA.
    Intermediate,
    /// Signed by an intermediate CA that is past its validity period.
    IntermediateExpired,
    /// Signed by an intermediate that is not a CA.
    IntermediateNoCa,
    /// Signed by an intermediate CA whose key may not sign certificates.
    IntermediateWrongUsage,
    /// Signed by an intermediate CA under another one, which allows none.
    IntermediateTooDeep,
    /// Signed by an intermediate CA that is limited to other names.
    IntermediateConstrained,
}

impl CertificateKind {
    /// The kinds that OpenSSL refuses, for a host that has a DNS name.
    pub const INVALID: [Self; 12] = [
        Self::Expired,
        Self::ClientOnly,
        Self::UnknownExtension,
        Self::SelfSignedExpired,
        Self::Version1Expired,
        Self::Version1OtherCa,
        Self::Version1ConstrainedCa,
        Self::IntermediateExpired,
        Self::IntermediateNoCa,
        Self::IntermediateWrongUsage,
        Self::IntermediateTooDeep,
        Self::IntermediateConstrained,
    ];
}

pub(crate) const CA: IsCa = IsCa::Ca(BasicConstraints::Unconstrained);

/// Who a certificate is for.
pub(crate) struct Subject {
    pub(crate) fields: CertificateParams,
    pub(crate) key: Arc<KeyPair>,
}

impl Subject {
    fn new(name: &str, is_ca: IsCa) -> Self {
        Self::with_key(name, is_ca, KeyPair::generate().expect("a key").into())
    }

    pub(crate) fn with_key(name: &str, is_ca: IsCa, key: Arc<KeyPair>) -> Self {
        let mut fields = CertificateParams::default();
        fields.distinguished_name.push(DnType::CommonName, name);
        fields.is_ca = is_ca;
        Self { fields, key }
    }

    pub(crate) fn expire(&mut self) {
        self.fields.not_after = date_time_ymd(2000, 1, 1);
    }

    pub(crate) fn constrain(&mut self, domain: &str) {
        let permitted_subtrees = vec![GeneralSubtree::DnsName(domain.to_owned())];
        self.fields.name_constraints =
            Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    }

    pub(crate) fn add_unknown_extension(&mut self, is_critical: bool) {
        let mut unknown = CustomExtension::from_oid_content(&[1, 3, 6, 1, 4, 1, 32_473, 1], vec![5, 0]);
        unknown.set_criticality(is_critical);
        self.fields.custom_extensions.push(unknown);
    }

    /// Its certificate, in PEM.
    pub(crate) fn signed_by(&self, ca: &Self, version: Version) -> String {
        let made = self
            .fields
            .signed_by(&*self.key, &Issuer::from_params(&ca.fields, &*ca.key))
            .expect("a certificate");
        if version == Version::V3 {
            return made.pem();
        }

        // The libraries build only version 3. Version 1 lacks its tagged fields: version and extensions.
        let mut old: Vec<Any> = Vec::from_der(made.der()).expect("the fields, an algorithm and a signature");
        let fields: Vec<Any> = old[0].decode_as().expect("the fields");
        let fields = fields.into_iter().filter(|field| !field.tag().is_context_specific());
        old[0] = Any::encode_from(&Vec::from_iter(fields)).expect("DER");
        let signature = ca.key.sign(&old[0].to_der().expect("DER")).expect("a signature");
        old[2] = Any::encode_from(&BitString::from_bytes(&signature).expect("a signature")).expect("DER");
        let text = STANDARD.encode(old.to_der().expect("DER"));
        let lines: Vec<_> = text.as_bytes().chunks(64).map(String::from_utf8_lossy).collect();
        format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
    }
}

/// The CA file, the server's certificate with its intermediates, and its key.
fn issue(kind: CertificateKind, names: &[&str]) -> [String; 3] {
    use CertificateKind as Kind;

    // Its name must differ from the server's, or the server's certificate would pass for one that signed
    // itself.
    let root = || Subject::new("Simba's tests", CA);
    let mut ca = root();
    let mut middle = Subject::new("An intermediate CA", CA);

    let has_alternative_names = matches!(
        kind,
        Kind::Usual | Kind::Expired | Kind::MarkedAsCa | Kind::SelfSigned | Kind::SelfSignedExpired
    );
    let mut server =
        Subject::new(if has_alternative_names { Certificates::COMMON_NAME } else { names[0] }, IsCa::NoCa);
    if has_alternative_names {
        let names: Vec<_> = names.iter().map(|name| (*name).to_owned()).collect();
        server.fields.subject_alt_names =
            CertificateParams::new(names).expect("host names").subject_alt_names;
    }
    if matches!(kind, Kind::Expired | Kind::SelfSignedExpired | Kind::Version1Expired) {
        server.expire();
    }
    match kind {
        Kind::MarkedAsCa | Kind::SelfSigned | Kind::SelfSignedExpired => server.fields.is_ca = CA,
        Kind::CommonName => server.fields.is_ca = IsCa::ExplicitNoCa,
        Kind::ClientOnly => server.fields.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth),
        Kind::UnknownExtension => server.add_unknown_extension(true),
        Kind::IntermediateExpired => middle.expire(),
        Kind::IntermediateNoCa => middle.fields.is_ca = IsCa::ExplicitNoCa,
        Kind::IntermediateWrongUsage => middle.fields.key_usages.push(KeyUsagePurpose::DigitalSignature),
        Kind::IntermediateConstrained => middle.constrain("other.example"),
        Kind::Version1ConstrainedCa => ca.constrain("other.example"),
        _ => {}
    }

    let below_middle = server.signed_by(&middle, Version::V1);
    let chain = match kind {
        Kind::SelfSigned | Kind::SelfSignedExpired => {
            let own = server.signed_by(&server, Version::V3);
            return [own.clone(), own, server.key.serialize_pem()];
        }
        Kind::Usual
        | Kind::Expired
        | Kind::MarkedAsCa
        | Kind::CommonName
        | Kind::ClientOnly
        | Kind::UnknownExtension => server.signed_by(&ca, Version::V3),
        Kind::Version1 | Kind::Version1Expired | Kind::Version1ConstrainedCa => {
            server.signed_by(&ca, Version::V1)
        }
        Kind::Version1OtherCa => server.signed_by(&root(), Version::V1),
        Kind::IntermediateTooDeep => {
            let upper = Subject::new("The last CA", IsCa::Ca(BasicConstraints::Constrained(0)));
            below_middle + &middle.signed_by(&upper, Version::V3) + &upper.signed_by(&ca, Version::V3)
        }
        _ => below_middle + &middle.signed_by(&ca, Version::V3),
    };

    [ca.signed_by(&ca, Version::V3), chain, server.key.serialize_pem()]
}

/// A CA of our own, and a certificate of it for `localhost` and 127.0.0.1.
#[derive(Debug)]
pub struct Certificates {
    directory: crate::Directory,
}

impl Certificates {
    /// The common name of a server whose certificate has alternative names.
    pub const COMMON_NAME: &str = "server.test";

    /// New ones, in files that every user may read.
    ///
    /// # Panics
    /// If they cannot be made.
    #[must_use]
    pub fn new() -> Self {
        Self::for_hosts(&["localhost", "127.0.0.1"])
    }

    /// The same for a server by these names.
    ///
    /// # Panics
    /// If they cannot be made.
    #[must_use]
    pub fn for_hosts(names: &[&str]) -> Self {
        Self::of_kind(CertificateKind::Usual, names)
    }

    /// The same with another form of certificate. One without alternative names has the first name as its
    /// common name.
    ///
    /// # Panics
    /// If they cannot be made.
    #[must_use]
    pub fn of_kind(kind: CertificateKind, names: &[&str]) -> Self {
        let directory = crate::Directory::new(None);
        let made = Self { directory };
        for (path, text) in [made.ca(), made.cert(), made.key()].into_iter().zip(issue(kind, names)) {
            fs::write(path, text).expect("a file of ours");
        }
        made
    }

    /// The CA, which clients are to trust.
    #[must_use]
    pub fn ca(&self) -> PathBuf {
        self.directory.join("ca.pem")
    }

    /// The server's certificate.
    #[must_use]
    pub fn cert(&self) -> PathBuf {
        self.directory.join("server.pem")
    }

    /// The server's key.
    #[must_use]
    pub fn key(&self) -> PathBuf {
        self.directory.join("server.key")
    }
}

impl Default for Certificates {
    fn default() -> Self {
        Self::new()
    }
}
