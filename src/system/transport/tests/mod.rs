//! Handshakes between both sides.

mod files;
mod trust;

use std::fs;
use std::io;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use rcgen::{DnType, ExtendedKeyUsagePurpose};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::issue::params;
use super::*;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const HOST: &str = "broker.example";

struct Pki {
    dir: TempDir,
    authority: Authority,
}

impl Pki {
    fn new() -> Pki {
        let (authority, own) = Authority::create(DAY).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let pki = Pki { dir, authority };
        pki.save("ca", &own);
        pki.save(
            "server",
            &pki.authority.server(&[HOST.into()], DAY).unwrap(),
        );
        pki
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn save(&self, name: &str, issued: &Issued) {
        fs::write(self.path(&format!("{name}.crt")), &issued.certificate).unwrap();
        fs::write(self.path(&format!("{name}.key")), &issued.key).unwrap();
    }

    fn files(&self) -> ServerFiles {
        ServerFiles {
            certificate: self.path("server.crt"),
            key: self.path("server.key"),
            client_authorities: Some(self.path("ca.crt")),
        }
    }

    fn client(&self) -> ClientTls {
        ClientTls::trusting(self.path("ca.crt")).unwrap()
    }

    fn client_with(&self, issued: &Issued) -> ClientTls {
        self.save("client", issued);
        let (certificate, key) = (self.path("client.crt"), self.path("client.key"));
        self.client().with_certificate(certificate, key).unwrap()
    }

    fn expired(&self, purpose: ExtendedKeyUsagePurpose) -> Issued {
        let now = SystemTime::now();
        let params = params("old", vec![HOST.into()], now - 2 * DAY..now - DAY).unwrap();
        self.authority.sign(params, purpose).unwrap()
    }
}

/// The server's and the client's end.
async fn connect(
    server: &ServerTls,
    client: &ClientTls,
    host: &str,
) -> io::Result<(Stream, Stream)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let socket = TcpStream::connect(listener.local_addr()?).await?;
    let (accepted, _) = listener.accept().await?;
    tokio::try_join!(
        server.accept_asking(accepted, true),
        client.connect(host, socket)
    )
}

#[tokio::test]
async fn a_client_accepts_only_its_authority_and_the_right_name() {
    let pki = Pki::new();
    let server = ServerTls::load(&pki.files()).unwrap();
    let (accepted, connected) = connect(&server, &pki.client(), HOST).await.unwrap();
    assert_eq!(accepted.peer_subject(), None);
    assert_eq!(accepted.channel_binding(), connected.channel_binding());
    let (another, _) = connect(&server, &pki.client(), HOST).await.unwrap();
    assert_ne!(accepted.channel_binding(), another.channel_binding());

    assert!(
        connect(&server, &pki.client(), "other.example")
            .await
            .is_err()
    );
    assert!(connect(&server, &Pki::new().client(), HOST).await.is_err());
    let unknown = ServerTls::self_signed().unwrap();
    assert!(connect(&unknown, &pki.client(), HOST).await.is_err());
    assert!(
        connect(&unknown, &ClientTls::unverified(), HOST)
            .await
            .is_ok()
    );
}

#[tokio::test]
async fn a_server_refuses_foreign_and_expired_certificates_and_those_of_servers() {
    let pki = Pki::new();
    let server = ServerTls::load(&pki.files()).unwrap();
    let loaded = Authority::load(&pki.path("ca.crt"), &pki.path("ca.key")).unwrap();
    let alice = pki.client_with(&loaded.client("alice", DAY).unwrap());
    let (accepted, _) = connect(&server, &alice, HOST).await.unwrap();
    assert_eq!(accepted.peer_subject().unwrap(), "CN=alice");
    for issued in [
        Pki::new().authority.client("alice", DAY).unwrap(),
        pki.expired(ExtendedKeyUsagePurpose::ClientAuth),
        pki.authority.server(&[HOST.into()], DAY).unwrap(),
    ] {
        assert!(
            connect(&server, &pki.client_with(&issued), HOST)
                .await
                .is_err()
        );
    }
}

#[tokio::test]
async fn a_handshake_is_limited_and_what_follows_it_is_not() {
    let pki = Pki::new();
    let server = ServerTls::load(&pki.files()).unwrap();
    let long = pki.authority.client(&"a".repeat(30_000), DAY).unwrap();
    let refused = connect(&server, &pki.client_with(&long), HOST).await;
    assert!(
        refused
            .unwrap_err()
            .to_string()
            .contains("more than 24576 bytes")
    );

    let (mut accepted, mut connected) = connect(&server, &pki.client(), HOST).await.unwrap();
    let (sent, mut received) = (vec![7; 100_000], vec![0; 100_000]);
    let send = async {
        connected.write_all(&sent).await?;
        connected.flush().await
    };
    tokio::try_join!(send, accepted.read_exact(&mut received)).unwrap();
    assert_eq!(received, sent);
}

#[tokio::test]
async fn a_subject_is_written_as_java_writes_it() {
    let pki = Pki::new();
    let server = ServerTls::load(&pki.files()).unwrap();
    let now = SystemTime::now();
    let mut params = params(" größe ", Vec::new(), now - DAY..now + DAY).unwrap();
    let name = &mut params.distinguished_name;
    name.push(DnType::OrganizationalUnitName, "x,CN=admin");
    name.push(
        DnType::CustomDnType(vec![1, 2, 840, 113_549, 1, 9, 1]),
        "a@b",
    );
    let issued = pki
        .authority
        .sign(params, ExtendedKeyUsagePurpose::ClientAuth);
    let client = pki.client_with(&issued.unwrap());
    let (accepted, _) = connect(&server, &client, HOST).await.unwrap();
    assert_eq!(
        accepted.peer_subject().unwrap(),
        r"1.2.840.113549.1.9.1=#0c03614062,OU=x\,CN\=admin,CN=\ größe\ "
    );
}

#[tokio::test]
async fn new_files_are_used_only_if_clients_would_accept_them() {
    let pki = Pki::new();
    let (files, hosts) = (pki.files(), [HOST.to_owned()]);
    let server = ServerTls::load(&files).unwrap();
    assert_eq!(server.reload(&files, &hosts), Ok(false));

    let renewed = pki.authority.server(&hosts, 3 * DAY).unwrap();
    let half_written = Issued {
        certificate: renewed.certificate.clone(),
        key: fs::read_to_string(&files.key).unwrap(),
    };
    let renamed = pki
        .authority
        .server(&["other.example".into()], DAY)
        .unwrap();
    for (issued, reason) in [
        (half_written, "isn't the key of the first certificate"),
        (renamed, "clients connect to broker.example"),
        (
            pki.expired(ExtendedKeyUsagePurpose::ServerAuth),
            "has expired",
        ),
    ] {
        pki.save("server", &issued);
        let error = server.reload(&files, &hosts).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
        assert!(connect(&server, &pki.client(), HOST).await.is_ok());
    }
    pki.save("server", &renewed);
    assert_eq!(server.reload(&files, &hosts), Ok(true));
    assert!(server.expiry().unwrap() > SystemTime::now() + 2 * DAY);
}

#[test]
fn new_keys_are_p256() {
    let key = Pki::new().authority.client("alice", DAY).unwrap().key;
    let key = rcgen::KeyPair::from_pem(&key).unwrap();
    assert_eq!(key.algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
}
