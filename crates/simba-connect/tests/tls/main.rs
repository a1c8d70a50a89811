//! The rules of certificate verification, by handshakes with a TLS server in this process.

mod generated_chains;

use std::{fs, sync::Arc};

use rustls::{
    ClientConnection, Connection, ServerConfig, ServerConnection, SupportedProtocolVersion,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    sign::{CertifiedKey, SingleCertAndKey},
    version::{TLS12, TLS13},
};
use simba_connect::{
    CertificateCheck::{self, Authority, Identity, Nothing},
    Tls, TlsFiles, TlsParameters, cryptography,
};
use simba_services::{CertificateKind as Kind, Certificates};

const HOST: &str = "db.example";

fn client(ca: Option<&Certificates>, check: CertificateCheck) -> Tls {
    Tls::new(TlsFiles { ca: ca.map(Certificates::ca), identity: None }, check, TlsParameters::USUAL)
}

/// A server with the certificate of `shown` and the key of `held`.
fn server(
    shown: &Certificates,
    held: &Certificates,
    version: &'static SupportedProtocolVersion,
) -> Arc<ServerConfig> {
    let chain = CertificateDer::pem_file_iter(shown.cert()).unwrap().map(Result::unwrap).collect();
    let key = cryptography().key_provider.load_private_key(PrivateKeyDer::from_pem_file(held.key()).unwrap());
    let pair = SingleCertAndKey::from(CertifiedKey::new(chain, key.unwrap()));
    let builder =
        ServerConfig::builder_with_provider(cryptography().into()).with_protocol_versions(&[version]);
    builder.unwrap().with_no_client_auth().with_cert_resolver(Arc::new(pair)).into()
}

fn handshake(tls: &Tls, host: &str, server: Arc<ServerConfig>) -> Result<(), String> {
    let client = Arc::clone(&tls.load().map_err(|failure| failure.message)?.client);
    let mut from =
        Connection::from(ClientConnection::new(client, host.to_owned().try_into().unwrap()).unwrap());
    let mut to = Connection::from(ServerConnection::new(server).unwrap());
    while from.is_handshaking() || to.is_handshaking() {
        let mut bytes = Vec::new();
        while from.wants_write() {
            from.write_tls(&mut bytes).unwrap();
        }
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            to.read_tls(&mut rest).unwrap();
            to.process_new_packets().map_err(|error| tls.explain(&error).expect("an explanation"))?;
        }
        (from, to) = (to, from);
    }
    Ok(())
}

fn connect(tls: &Tls, host: &str, to: &Certificates) -> Result<(), String> {
    handshake(tls, host, server(to, to, &TLS13))
}

// Guarantee: With a CA file, a server needs a valid certificate from one of its CAs, and the key of that
// certificate.
#[test]
fn a_valid_certificate_needs_its_ca_and_its_name() {
    let stranger = Certificates::new();
    for kind in [Kind::Usual, Kind::SelfSigned] {
        let own = Certificates::of_kind(kind, &[HOST]);
        for version in [&TLS12, &TLS13] {
            assert_eq!(
                handshake(&client(Some(&own), Identity), HOST, server(&own, &own, version)),
                Ok(()),
                "{kind:?}"
            );
        }
        assert_eq!(connect(&client(Some(&own), Authority), "other.example", &own), Ok(()), "{kind:?}");
        let why = connect(&client(Some(&own), Identity), "other.example", &own).expect_err("another name");
        assert!(why.contains(HOST) && why.contains("not for other.example"), "{kind:?}: {why}");
        for check in [Nothing, Authority, Identity] {
            let why = connect(&client(Some(&stranger), check), HOST, &own).expect_err("another CA");
            let advice = if kind == Kind::Usual { "is not signed by a CA of" } else { "or trust it" };
            assert!(why.contains(advice), "{kind:?}: {why}");
        }
    }
}

#[test]
fn an_invalid_certificate_passes_only_unverified() {
    for kind in Kind::INVALID {
        let own = Certificates::of_kind(kind, &[HOST]);
        for check in [Authority, Identity] {
            assert!(connect(&client(Some(&own), check), HOST, &own).is_err(), "{kind:?} with {check:?}");
        }
        assert_eq!(connect(&client(None, Nothing), HOST, &own), Ok(()), "{kind:?}");
    }
}

#[test]
fn an_old_certificate_is_refused_with_the_way_to_reissue_it() {
    for (kind, flaw) in [
        (Kind::MarkedAsCa, "is marked as a CA"),
        (Kind::CommonName, "has no subject alternative name"),
        (Kind::Version1, "is X.509 version 1"),
        (Kind::Intermediate, "is X.509 version 1"),
    ] {
        let own = Certificates::of_kind(kind, &[HOST]);
        assert_eq!(connect(&client(None, Nothing), HOST, &own), Ok(()), "{kind:?}");

        let why = connect(&client(Some(&own), Identity), HOST, &own).expect_err("an old form");
        assert!(why.contains(flaw) && why.contains("reissue it with subjectAltName"), "{kind:?}: {why}");
        assert_eq!(connect(&client(Some(&own), Authority), HOST, &own).is_ok(), kind == Kind::CommonName);
    }
}

#[test]
fn a_certificate_that_is_itself_trusted_needs_no_chain() {
    for (kind, passes_authority, passes_identity) in [
        (Kind::Usual, true, true),
        (Kind::MarkedAsCa, true, true),
        (Kind::CommonName, true, false),
        (Kind::Version1, true, false),
        (Kind::Expired, false, false),
        (Kind::SelfSignedExpired, false, false),
        (Kind::ClientOnly, false, false),
    ] {
        let own = Certificates::of_kind(kind, &[HOST]);
        for (check, passes) in [(Authority, passes_authority), (Identity, passes_identity)] {
            let tls =
                Tls::new(TlsFiles { ca: Some(own.cert()), identity: None }, check, TlsParameters::USUAL);
            assert_eq!(connect(&tls, HOST, &own).is_ok(), passes, "{kind:?} with {check:?}");
            assert!(connect(&tls.legacy_certificates(false), HOST, &own).is_err(), "{kind:?} with {check:?}");
        }
    }
}

#[test]
fn a_server_must_hold_the_key_of_its_certificate() {
    let other = Certificates::new();
    for kind in [Kind::Usual, Kind::SelfSigned, Kind::Version1] {
        let own = Certificates::of_kind(kind, &[HOST]);
        for tls in [client(None, Nothing), client(Some(&own), Identity)] {
            for version in [&TLS12, &TLS13] {
                assert!(
                    handshake(&tls, HOST, server(&own, &other, version)).is_err(),
                    "{kind:?}, {version:?}"
                );
            }
        }
    }
}

#[test]
fn a_common_name_is_no_host_name() {
    for (kind, host) in [(Kind::Usual, Certificates::COMMON_NAME), (Kind::CommonName, HOST)] {
        let own = Certificates::of_kind(kind, &[HOST]);
        assert!(connect(&client(Some(&own), Identity), host, &own).is_err(), "{kind:?}");
    }
}

#[test]
fn a_check_without_the_host_name_needs_the_users_ca() {
    let failure = client(None, Authority).load().expect_err("public CAs");
    assert!(failure.message.contains("?ca=FILE"), "{failure}");
}

#[test]
fn the_users_ca_replaces_those_of_the_system() {
    assert_eq!(client(Some(&Certificates::new()), Identity).load().unwrap().cas.len(), 1);
}

#[test]
fn a_renewed_ca_counts_once_it_is_complete() {
    let old = Certificates::for_hosts(&[HOST]);
    let new = Certificates::for_hosts(&[HOST]);
    let tls = client(Some(&old), Identity);
    assert!(connect(&tls, HOST, &new).is_err());
    fs::write(old.ca(), "-----BEGIN CERTIFICATE-----\nMIIB").unwrap();
    assert_eq!(connect(&tls, HOST, &old), Ok(()));
    fs::copy(new.ca(), old.ca()).unwrap();
    assert_eq!(connect(&tls, HOST, &new), Ok(()));
    assert!(connect(&tls, HOST, &old).is_err());
}

#[test]
fn a_file_that_cannot_be_used_is_named_with_the_reason() {
    let own = Certificates::of_kind(Kind::Version1, &[HOST]);
    let other = Certificates::new();
    let load = |ca, cert, key| {
        let tls =
            Tls::new(TlsFiles { ca: Some(ca), identity: Some((cert, key)) }, Identity, TlsParameters::USUAL);
        tls.load().map(drop).map_err(|failure| failure.message)
    };
    let der = own.ca().with_extension("der");
    fs::write(&der, CertificateDer::from_pem_file(own.ca()).unwrap()).unwrap();
    assert_eq!(load(der, own.cert(), own.key()), Ok(()));
    for (loaded, words) in [
        (load("/nowhere".into(), own.cert(), own.key()), "the ca file /nowhere"),
        (load("/dev/null".into(), own.cert(), own.key()), "no certificate"),
        (load(own.ca(), own.key(), own.key()), "the cert file"),
        (load(own.ca(), own.cert(), own.cert()), "no private key"),
        (load(own.ca(), own.cert(), other.key()), "does not match the client certificate"),
    ] {
        assert!(loaded.as_ref().is_err_and(|why| why.contains(words)), "{words}: {loaded:?}");
    }
}
