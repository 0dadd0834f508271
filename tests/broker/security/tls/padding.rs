//! Records that are all padding. rustls accepts 32 in a row, of any size, but its client can't send them.

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;

use klamm::protocol::{api_versions, metadata};
use klamm_harness::security::Certificates;
use klamm_harness::wire::{frame, greeting};
use klamm_harness::{Broker, WAIT_MAX};
use klamm_transport::rustls::crypto::aws_lc_rs::default_provider;
use klamm_transport::rustls::crypto::cipher::{
    AeadKey, InboundOpaqueMessage, Iv, MessageDecrypter, MessageEncrypter, OutboundPlainMessage,
};
use klamm_transport::rustls::pki_types::pem::PemObject;
use klamm_transport::rustls::pki_types::{CertificateDer, ServerName};
use klamm_transport::rustls::{
    ClientConfig, ClientConnection, ConnectionTrafficSecrets, ContentType, ProtocolVersion,
    RootCertStore, SupportedCipherSuite,
};

use super::{connect, encrypted, setup, topic};

/// A client of TLS 1.3 that encrypts and decrypts its records itself.
struct RawClient {
    socket: TcpStream,
    encrypter: Box<dyn MessageEncrypter>,
    decrypter: Box<dyn MessageDecrypter>,
    records_sent: u64,
    records_received: u64,
}

impl RawClient {
    fn connect(broker: &Broker, certificates: &Certificates) -> RawClient {
        let mut roots = RootCertStore::empty();
        let authority = CertificateDer::from_pem_file(certificates.ca_file()).unwrap();
        roots.add(authority).unwrap();
        let mut config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.enable_secret_extraction = true;
        let host = ServerName::try_from("localhost").unwrap();
        let mut session = ClientConnection::new(Arc::new(config), host).unwrap();
        let mut socket = TcpStream::connect(broker.address).unwrap();
        socket.set_read_timeout(Some(WAIT_MAX)).unwrap();
        while session.is_handshaking() || session.wants_write() {
            session.complete_io(&mut socket).unwrap();
        }
        let Some(SupportedCipherSuite::Tls13(suite)) = session.negotiated_cipher_suite() else {
            panic!("only TLS 1.3 has padding");
        };
        let secrets = session.dangerous_extract_secrets().unwrap();
        let (sending_key, sending_iv) = key_and_iv(secrets.tx.1);
        let (receiving_key, receiving_iv) = key_and_iv(secrets.rx.1);
        RawClient {
            socket,
            encrypter: suite.aead_alg.encrypter(sending_key, sending_iv),
            decrypter: suite.aead_alg.decrypter(receiving_key, receiving_iv),
            records_sent: secrets.tx.0,
            records_received: secrets.rx.0,
        }
    }

    /// Sends so many records of 4 KiB without data, then the request, and waits for the whole response.
    fn ask_after_padding(&mut self, records: usize, request: &[u8]) -> io::Result<()> {
        // A record's type is its last byte that isn't zero.
        let mut padding = [0_u8; 4096];
        padding[0] = ContentType::ApplicationData.into();
        for _ in 0..records {
            self.send(ContentType::Unknown(0), &padding)?;
        }
        self.send(ContentType::ApplicationData, request)?;
        let mut response = Vec::new();
        while !is_whole_frame(&response) {
            response.extend(self.receive()?);
        }
        Ok(())
    }

    fn send(&mut self, typ: ContentType, payload: &[u8]) -> io::Result<()> {
        let message = OutboundPlainMessage {
            typ,
            version: ProtocolVersion::TLSv1_2,
            payload: payload.into(),
        };
        let record = self.encrypter.encrypt(message, self.records_sent).unwrap();
        self.records_sent += 1;
        self.socket.write_all(&record.encode())
    }

    /// The data of the next record.
    fn receive(&mut self) -> io::Result<Vec<u8>> {
        let mut header = [0_u8; 5];
        self.socket.read_exact(&mut header)?;
        let mut body = vec![0_u8; usize::from(u16::from_be_bytes([header[3], header[4]]))];
        self.socket.read_exact(&mut body)?;
        let (typ, version) = (ContentType::ApplicationData, ProtocolVersion::TLSv1_2);
        let record = InboundOpaqueMessage::new(typ, version, &mut body);
        let message = self
            .decrypter
            .decrypt(record, self.records_received)
            .unwrap();
        self.records_received += 1;
        Ok(match message.typ {
            ContentType::ApplicationData => message.payload.to_vec(),
            _ => Vec::new(),
        })
    }
}

fn key_and_iv(secrets: ConnectionTrafficSecrets) -> (AeadKey, Iv) {
    match secrets {
        ConnectionTrafficSecrets::Aes128Gcm { key, iv }
        | ConnectionTrafficSecrets::Aes256Gcm { key, iv }
        | ConnectionTrafficSecrets::Chacha20Poly1305 { key, iv } => (key, iv),
        _ => panic!("the cipher is unknown"),
    }
}

fn is_whole_frame(bytes: &[u8]) -> bool {
    bytes
        .split_first_chunk::<4>()
        .is_some_and(|(length, body)| body.len() >= u32::from_be_bytes(*length) as usize)
}

#[tokio::test]
async fn a_client_whose_records_have_no_data_is_disconnected() {
    let certificates = Certificates::new();
    let broker = setup(&certificates, "required", "none")
        .with("listeners.native.greeting_timeout_ms", 600_000)
        .start();
    let bystander = connect(&broker, encrypted(certificates.trusted()))
        .await
        .unwrap();
    let mut client = RawClient::connect(&broker, &certificates);
    // After the first response, no byte counts towards the limit of the handshake.
    let hello = frame::<api_versions::Api>(1, &greeting());
    client.ask_after_padding(0, &hello).unwrap();

    // The limit is 24 KiB in a row.
    let request = frame::<metadata::Api>(2, &Default::default());
    for _ in 0..3 {
        client.ask_after_padding(5, &request).unwrap();
    }
    let error = client.ask_after_padding(8, &request).unwrap_err();
    let closed = [
        ErrorKind::UnexpectedEof,
        ErrorKind::ConnectionReset,
        ErrorKind::BrokenPipe,
    ];
    assert!(closed.contains(&error.kind()), "{error}");
    bystander.admin().create_topic(&topic()).await.unwrap();
}

#[test]
fn a_client_that_sends_too_much_before_its_login_is_disconnected() {
    let certificates = Certificates::new();
    let broker = setup(&certificates, "required", "scram")
        .with("listeners.native.greeting_timeout_ms", 600_000)
        .start();
    let mut client = RawClient::connect(&broker, &certificates);
    let hello = frame::<api_versions::Api>(1, &greeting());
    client.ask_after_padding(0, &hello).unwrap();
    // The limit is 20 KiB in all.
    client.ask_after_padding(4, &hello).unwrap();
    client.ask_after_padding(1, &hello).unwrap_err();
    broker.wait_for_log("bytes before its login");
}
