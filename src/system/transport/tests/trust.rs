//! Certificates of version 1, and self-signed ones.

use std::ops::Range;
use std::sync::Arc;

use rcgen::{
    BasicConstraints, CertificateParams, GeneralSubtree, IsCa, Issuer, KeyPair, NameConstraints,
    SigningKey,
};
use rustls::ClientConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use tokio_rustls::TlsConnector;
use x509_parser::asn1_rs::{Any, FromDer};

use super::*;
use crate::der::{SEQUENCE, value};

const BIT_STRING: u8 = 0x03;
const AUTHORITY: IsCa = IsCa::Ca(BasicConstraints::Unconstrained);

/// The owner of a name and a key.
struct Party {
    params: CertificateParams,
    key: KeyPair,
}

impl Party {
    fn new(name: &str, is_ca: IsCa) -> Party {
        let now = SystemTime::now();
        Party::valid(name, is_ca, now - DAY..now + DAY)
    }

    fn expired(name: &str, is_ca: IsCa) -> Party {
        let now = SystemTime::now();
        Party::valid(name, is_ca, now - 2 * DAY..now - DAY)
    }

    fn valid(name: &str, is_ca: IsCa, time: Range<SystemTime>) -> Party {
        let mut params = params(name, vec![HOST.into()], time).unwrap();
        params.is_ca = is_ca;
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        Party { params, key }
    }

    fn self_signed(&self) -> Issued {
        self.signed_by(self)
    }

    fn signed_by(&self, issuer: &Party) -> Issued {
        let issuer = Issuer::from_params(&issuer.params, &issuer.key);
        Issued {
            certificate: self.params.signed_by(&self.key, &issuer).unwrap().pem(),
            key: self.key.serialize_pem(),
        }
    }

    /// The same without the version and the extensions, which are the first and the last field.
    fn version_1_signed_by(&self, issuer: &Party) -> Issued {
        let issued = self.signed_by(issuer);
        let certificate = pem::parse(&issued.certificate).unwrap();
        let outer = fields(certificate.contents());
        let signed = value(SEQUENCE, &fields(outer[0])[1..7]);
        let signature = value(BIT_STRING, &[&[0], &issuer.key.sign(&signed).unwrap()]);
        let certificate = value(SEQUENCE, &[&signed, outer[1], &signature]);
        Issued {
            certificate: pem::encode(&pem::Pem::new("CERTIFICATE", certificate)),
            ..issued
        }
    }
}

fn fields(sequence: &[u8]) -> Vec<&[u8]> {
    let mut rest = Any::from_der(sequence).unwrap().1.data;
    let mut fields = Vec::new();
    while let Ok((after, _)) = Any::from_der(rest) {
        fields.push(&rest[..rest.len() - after.len()]);
        rest = after;
    }
    fields
}

/// The client's subject, or why a server with this trust file refuses it. TLS 1.2 and 1.3 must agree.
async fn caller(trusted: &[&Issued], client: &Issued) -> Result<String, String> {
    let pki = Pki::new();
    let roots = Arc::new(TlsFile::read(pki.path("ca.crt")).unwrap().roots().unwrap());
    let trusted = String::from_iter(trusted.iter().map(|it| &*it.certificate));
    fs::write(pki.path("ca.crt"), trusted).unwrap();
    let server = ServerTls::load(&pki.files()).unwrap();
    // Nothing here checks that the key is the certificate's.
    let key = PrivateKeyDer::from_pem_slice(client.key.as_bytes()).unwrap();
    let pair = Arc::new(SingleCertAndKey::from(CertifiedKey::new(
        vec![CertificateDer::from_pem_slice(client.certificate.as_bytes()).unwrap()],
        crypto_provider()
            .key_provider
            .load_private_key(key)
            .unwrap(),
    )));
    let mut results = Vec::new();
    for version in [&TLS12, &TLS13] {
        let config = ClientConfig::builder_with_provider(crypto_provider())
            .with_protocol_versions(&[version])
            .unwrap()
            .with_root_certificates(roots.clone())
            .with_client_cert_resolver(pair.clone());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let connecting =
            TlsConnector::from(Arc::new(config)).connect(HOST.try_into().unwrap(), socket);
        let accepting = server.accept_asking(listener.accept().await.unwrap().0, true);
        let (accepted, _) = tokio::join!(accepting, connecting);
        results.push(
            accepted
                .map(|it| it.peer_subject().unwrap())
                .map_err(|error| explain(&error)),
        );
    }
    assert_eq!(results[0].as_ref().ok(), results[1].as_ref().ok());
    results.remove(0)
}

async fn expect_refusal(trusted: &[&Issued], client: &Issued, cause: &str) {
    let reason = caller(trusted, client).await.unwrap_err();
    assert!(reason.contains(cause), "{cause}: {reason}");
}

#[tokio::test]
async fn a_client_certificate_of_version_1_needs_a_trusted_signature_its_time_and_its_key() {
    let (authority, alice) = (Party::new("ca", AUTHORITY), Party::new("alice", IsCa::NoCa));
    let (trusted, issued) = (
        authority.self_signed(),
        alice.version_1_signed_by(&authority),
    );
    assert_eq!(caller(&[&trusted], &issued).await.unwrap(), "CN=alice");
    let old_root = authority.version_1_signed_by(&authority);
    assert_eq!(caller(&[&old_root], &issued).await.unwrap(), "CN=alice");

    let namesake = Party::new("ca", AUTHORITY);
    let with_other_key = Issued {
        certificate: issued.certificate.clone(),
        key: namesake.key.serialize_pem(),
    };
    let expired = Party::expired("alice", IsCa::NoCa);
    for (client, cause) in [
        (
            alice.version_1_signed_by(&namesake),
            "its signature doesn't match",
        ),
        (alice.version_1_signed_by(&alice), "add one of them there"),
        (expired.version_1_signed_by(&authority), "expired"),
        (with_other_key, "invalid peer certificate"),
    ] {
        expect_refusal(&[&trusted], &client, cause).await;
    }

    let mut constrained = authority;
    constrained.params.name_constraints = Some(NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName("shop.example".into())],
        excluded_subtrees: Vec::new(),
    });
    expect_refusal(&[&constrained.self_signed()], &issued, "name constraints").await;
}

#[tokio::test]
async fn the_client_shows_a_certificate_of_version_1() {
    let (pki, alice) = (Pki::new(), Party::new("alice", IsCa::NoCa));
    let client = pki.client_with(&alice.version_1_signed_by(&alice));
    let files = ServerFiles {
        client_authorities: Some(pki.path("client.crt")),
        ..pki.files()
    };
    let (accepted, _) = connect(&ServerTls::load(&files).unwrap(), &client, HOST)
        .await
        .unwrap();
    assert_eq!(accepted.peer_subject().unwrap(), "CN=alice");
    let mismatched = pki
        .client()
        .with_certificate(pki.path("client.crt"), pki.path("server.key"));
    assert!(
        mismatched
            .unwrap_err()
            .to_string()
            .contains("isn't the key")
    );
}

#[tokio::test]
async fn a_self_signed_client_certificate_is_accepted_if_it_is_in_the_trust_file() {
    for is_ca in [AUTHORITY, IsCa::NoCa, IsCa::ExplicitNoCa] {
        let alice = Party::new("alice", is_ca).self_signed();
        let expired = Party::expired("old", is_ca).self_signed();
        let mut server = Party::new("server", is_ca);
        server.params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let server = server.self_signed();
        let trusted = [&alice, &expired, &server];
        assert_eq!(caller(&trusted, &alice).await.unwrap(), "CN=alice");
        expect_refusal(&trusted, &expired, "expired").await;
        expect_refusal(&trusted, &server, "clientAuth").await;
        expect_refusal(
            &trusted,
            &Party::new("alice", is_ca).self_signed(),
            "the CA file",
        )
        .await;
    }
}

#[tokio::test]
async fn a_trusted_certificate_that_is_no_authority_signs_for_nobody() {
    let admin = Party::new("admin", IsCa::NoCa);
    let alice = Party::new("alice", IsCa::ExplicitNoCa);
    for client in [admin.signed_by(&alice), admin.version_1_signed_by(&alice)] {
        expect_refusal(&[&alice.self_signed()], &client, "the CA file").await;
    }
}

/// `keytool -genkeypair` makes such an authority.
#[tokio::test]
async fn a_root_without_basic_constraints_is_an_authority() {
    let [root, alice] = ["ca", "alice"].map(|name| Party::new(name, IsCa::NoCa));
    let (trusted, issued) = (root.self_signed(), alice.signed_by(&root));
    assert_eq!(caller(&[&trusted], &issued).await.unwrap(), "CN=alice");
}

#[tokio::test]
async fn a_self_signed_server_certificate_in_the_trust_file_needs_its_name_and_its_time() {
    let pki = Pki::new();
    let refusal = async |issued: Issued, host| {
        pki.save("server", &issued);
        let server = ServerTls::load(&pki.files()).unwrap();
        let client = ClientTls::trusting(pki.path("server.crt")).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let accepting = server.accept(listener.accept().await.unwrap().0);
        let (_, connected) = tokio::join!(accepting, client.connect(host, socket));
        connected.err().map(|error| explain(&error))
    };
    let broker = Party::new("broker", AUTHORITY);
    assert_eq!(refusal(broker.self_signed(), HOST).await, None);
    for (issued, host, cause) in [
        (broker.self_signed(), "other.example", "not valid for name"),
        (
            Party::expired("broker", AUTHORITY).self_signed(),
            HOST,
            "expired",
        ),
        (broker.version_1_signed_by(&broker), HOST, "subjectAltName"),
    ] {
        let reason = refusal(issued, host).await.unwrap();
        assert!(reason.contains(cause), "{reason}");
    }
}

#[tokio::test]
async fn a_server_certificate_of_version_1_will_do_if_no_name_is_checked() {
    let (pki, authority) = (Pki::new(), Party::new("authority", AUTHORITY));
    pki.save("root", &authority.self_signed());
    let root = TlsFile::read(pki.path("root.crt")).unwrap();
    let clients = [
        ClientTls::trusting_anyone(),
        ClientTls::trusting_any_name(&root),
        ClientTls::trusting_file(&root),
    ]
    .map(Result::unwrap);
    let (database, expired) = (
        Party::new("database", IsCa::NoCa),
        Party::expired("database", IsCa::NoCa),
    );
    for (issued, expected) in [
        (
            database.version_1_signed_by(&authority),
            [true, true, false],
        ),
        (
            database.version_1_signed_by(&database),
            [true, false, false],
        ),
        (
            expired.version_1_signed_by(&authority),
            [true, false, false],
        ),
    ] {
        pki.save("server", &issued);
        let server = ServerTls::load(&pki.files()).unwrap();
        for (client, connects) in clients.iter().zip(expected) {
            assert_eq!(connect(&server, client, HOST).await.is_ok(), connects);
        }
    }
}
