//! An issuer of tokens for tests: its keys, and a server for them on loopback.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey, Header, get_current_timestamp};
use klamm_harness::security::Certificates;
use klamm_transport::rustls::pki_types::PrivatePkcs8KeyDer;
use klamm_transport::rustls::pki_types::pem::PemObject;
use klamm_transport::{ServerFiles, ServerTls, Stream};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

pub const ISSUER: &str = "https://id.example";

/// A key for ES256.
pub struct Key {
    id: &'static str,
    private: EncodingKey,
}

impl Key {
    pub fn new(id: &'static str) -> Key {
        let certificates = Certificates::new();
        let der = PrivatePkcs8KeyDer::from_pem_file(certificates.file("node.key")).unwrap();
        let private = EncodingKey::from_ec_der(der.secret_pkcs8_der());
        Key { id, private }
    }

    pub fn public(&self) -> Value {
        let mut jwk = Jwk::from_encoding_key(&self.private, Algorithm::ES256).unwrap();
        jwk.common.key_id = Some(self.id.into());
        serde_json::to_value(jwk).unwrap()
    }

    /// A token with [`claims`].
    pub fn sign(&self, changes: Value) -> String {
        let mut header = Header::new(Algorithm::ES256);
        header.kid = Some(self.id.into());
        jsonwebtoken::encode(&header, &claims(changes), &self.private).unwrap()
    }
}

/// Those of a valid token of `alice`, with these changes. Null removes a claim.
pub fn claims(changes: Value) -> Value {
    let mut claims = json!({"iss": ISSUER, "aud": "klamm", "sub": "alice", "exp": after(600)});
    let all = claims.as_object_mut().unwrap();
    all.extend(changes.as_object().unwrap().clone());
    all.retain(|_, value| !value.is_null());
    claims
}

/// The time in so many seconds.
pub fn after(seconds: i64) -> i64 {
    get_current_timestamp() as i64 + seconds
}

/// Gives each request the same answer.
pub struct KeyServer {
    pub address: SocketAddr,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    answer: String,
    requests: usize,
}

impl KeyServer {
    /// With TLS if there are certificates. At first it answers with 503.
    pub fn start(certificates: Option<&Certificates>) -> KeyServer {
        let tls = certificates.map(|it| ServerFiles {
            certificate: it.file("node.crt"),
            key: it.file("node.key"),
            client_authorities: None,
        });
        let tls = tls.map(|files| ServerTls::load(&files).unwrap());
        let state = Arc::<Mutex<State>>::default();
        let shared = state.clone();
        let address = super::serve(async move |listener| {
            while let Ok((socket, _)) = listener.accept().await {
                let stream = match &tls {
                    Some(tls) => tls.accept(socket).await,
                    None => Ok(Stream::Plain(socket)),
                };
                if let Ok(stream) = stream {
                    // The broker may close the connection early.
                    let _ = answer(stream, &shared).await;
                }
            }
        });
        let server = KeyServer { address, state };
        server.answer("503 Service Unavailable", "");
        server
    }

    /// `head` is the status, and further headers.
    pub fn answer(&self, head: &str, body: &str) {
        let answer = format!(
            "HTTP/1.1 {head}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        self.state.lock().unwrap().answer = answer;
    }

    pub fn publish(&self, keys: &[Value]) {
        self.answer("200 OK", &json!({ "keys": keys }).to_string());
    }

    pub fn requests(&self) -> usize {
        self.state.lock().unwrap().requests
    }
}

async fn answer(mut stream: Stream, state: &Mutex<State>) -> std::io::Result<()> {
    let mut lines = BufReader::new(&mut stream).lines();
    while lines.next_line().await?.is_some_and(|it| !it.is_empty()) {}
    let answer = {
        let mut state = state.lock().unwrap();
        state.requests += 1;
        state.answer.clone()
    };
    stream.write_all(answer.as_bytes()).await?;
    stream.shutdown().await
}
