//! Certificates, users and logins.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use klamm_client::ClientTls;
use klamm_model::{ErrorCode, SCRAM_ITERATIONS, ScramMechanism};
use klamm_protocol::alter_user_scram_credentials::{self as alter, ScramCredentialUpsertion};
use klamm_protocol::sasl::Credentials;
use klamm_protocol::sasl::scram::{random_salt, salted_password};
use klamm_protocol::{Opaque, sasl_authenticate, sasl_handshake};
use klamm_transport::{Authority, Issued};
use tempfile::TempDir;

use crate::Setup;
use crate::wire::Wire;

const LIFETIME: Duration = Duration::from_secs(100 * 24 * 60 * 60);

/// An authority and its certificate for a node on loopback, in files.
pub struct Certificates {
    dir: TempDir,
    authority: Authority,
}

impl Certificates {
    pub fn new() -> Certificates {
        let (authority, own) = Authority::create(LIFETIME).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let certificates = Certificates { dir, authority };
        certificates.save("ca", &own);
        certificates.renew_node();
        certificates
    }

    /// Writes a new certificate and key for the node.
    pub fn renew_node(&self) {
        self.certify_node(&["127.0.0.1", "localhost"]);
    }

    /// The same with these names.
    pub fn certify_node(&self, hosts: &[&str]) {
        let hosts = Vec::from_iter(hosts.iter().map(ToString::to_string));
        self.save("node", &self.authority.server(&hosts, LIFETIME).unwrap());
    }

    /// The path of `ca.crt`, `node.crt` or `node.key`.
    pub fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn ca_file(&self) -> PathBuf {
        self.file("ca.crt")
    }

    /// The files of a new certificate with the subject `CN=name`, and of its key.
    pub fn client(&self, name: &str) -> (PathBuf, PathBuf) {
        self.save(
            &format!("client-{name}"),
            &self.authority.client(name, LIFETIME).unwrap(),
        )
    }

    /// For a client that trusts the authority.
    pub fn trusted(&self) -> ClientTls {
        ClientTls::trusting(self.ca_file()).unwrap()
    }

    fn save(&self, name: &str, issued: &Issued) -> (PathBuf, PathBuf) {
        let [certificate, key] = ["crt", "key"].map(|it| self.file(&format!("{name}.{it}")));
        fs::write(&certificate, &issued.certificate).unwrap();
        fs::write(&key, &issued.key).unwrap();
        (certificate, key)
    }
}

impl Default for Certificates {
    fn default() -> Certificates {
        Certificates::new()
    }
}

impl Setup {
    /// Fills in `[tls]`. No listener uses it yet.
    pub fn with_certificates(self, certificates: &Certificates) -> Setup {
        let path = |name| format!("{:?}", certificates.file(name));
        self.with("tls.certificate_file", path("node.crt"))
            .with("tls.key_file", path("node.key"))
            .with("tls.ca_file", path("ca.crt"))
    }
}

/// Sets a password for SCRAM-SHA-256.
pub fn create_user(wire: &mut Wire, name: &str, password: &str) {
    set_password(wire, ScramMechanism::Sha256, name, password);
}

pub fn set_password(wire: &mut Wire, mechanism: ScramMechanism, name: &str, password: &str) {
    let (salt, iterations) = (random_salt(), *SCRAM_ITERATIONS.start());
    let salted = salted_password(mechanism, password.as_bytes(), &salt, iterations);
    let response = wire.call::<alter::Api>(&alter::Request {
        deletions: Vec::new(),
        upsertions: vec![ScramCredentialUpsertion {
            name: name.into(),
            mechanism: mechanism.code(),
            iterations: iterations as i32,
            salt: Opaque(salt.into()),
            salted_password: Opaque(salted.into()),
        }],
    });
    assert_eq!(
        response.results[0].error_code,
        ErrorCode::None,
        "{response:?}"
    );
}

impl Wire {
    /// Logs in with SCRAM-SHA-256, which must succeed.
    pub fn log_in(&mut self, name: &str, password: &str) {
        let credentials = Credentials::scram(ScramMechanism::Sha256, name, password);
        assert_eq!(self.try_log_in(&credentials).error_code, ErrorCode::None);
    }

    /// The last response of the login. If SaslHandshake fails, it has only that error code.
    pub fn try_log_in(&mut self, credentials: &Credentials) -> sasl_authenticate::Response {
        let error_code = self
            .choose_mechanism(credentials.mechanism().name())
            .error_code;
        let mut response = sasl_authenticate::Response {
            error_code,
            ..Default::default()
        };
        let (first, mut exchange) = credentials.begin(None);
        let mut next = error_code.is_ok().then_some(first);
        while let Some(message) = next.take() {
            response = self.authenticate(message);
            if response.error_code.is_ok() {
                next = exchange.step(&response.auth_bytes.0).unwrap();
            }
        }
        response
    }

    pub fn choose_mechanism(&mut self, name: &str) -> sasl_handshake::Response {
        let mechanism = name.into();
        self.call::<sasl_handshake::Api>(&sasl_handshake::Request { mechanism })
    }

    pub fn authenticate(&mut self, message: Vec<u8>) -> sasl_authenticate::Response {
        let auth_bytes = Opaque(message.into());
        self.call::<sasl_authenticate::Api>(&sasl_authenticate::Request { auth_bytes })
    }
}
