//! The HTTP listener with TLS, passwords, certificates and ACLs, and `klamm schema` as its client. The registry's own
//! tests have the rights of each request.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Output;

use klamm::model::{Operation, PatternType, Permission, Resource};
use klamm::protocol::create_acls::{self, AclCreation};
use klamm_harness::binary::klamm;
use klamm_harness::security::{Certificates, create_user};
use klamm_harness::{Broker, Setup, WAIT_MAX, eventually};
use klamm_transport::ClientTls;
use klamm_transport::rustls::StreamOwned;

const PASSWORD: &str = "s3cret:pw";
/// `alice` with [`PASSWORD`], the same with another one, and an unknown user with the first.
const ALICE: &str = "Basic YWxpY2U6czNjcmV0OnB3";
const WRONG_PASSWORD: &str = "Basic YWxpY2U6d3Jvbmc=";
const UNKNOWN_USER: &str = "Basic Ym9iOnMzY3JldDpwdw==";
const INT: &str = r#"{"schema":"\"int\""}"#;
const LONG: &str = r#"{"schema":"\"long\""}"#;

/// A broker with the user `alice`, who has no rights yet.
struct Server {
    broker: Broker,
    address: SocketAddr,
    certificates: Certificates,
}

impl Server {
    fn start(tls: &str, authentication: &str, authorization: &str) -> Server {
        Server::with(tls, authentication, authorization, Setup::new())
    }

    fn with(tls: &str, authentication: &str, authorization: &str, setup: Setup) -> Server {
        let certificates = Certificates::new();
        let broker = setup
            .with_certificates(&certificates)
            .with("listeners.http.tls", format!("{tls:?}"))
            .with(
                "listeners.http.authentication",
                format!("{authentication:?}"),
            )
            .with("listeners.native.authentication", r#""scram""#)
            .with("listeners.kafka.authentication", r#""none""#)
            .with("security.authorization", format!("{authorization:?}"))
            .with("security.super_users", r#""User:ANONYMOUS;User:CN=admin""#)
            .start();
        create_user(&mut broker.connect_kafka(), "alice", PASSWORD);
        let line = broker.wait_for_log("metrics and health at http");
        let address = line.split("://").nth(1).unwrap().split('/').next().unwrap();
        Server {
            address: address.parse().unwrap(),
            broker,
            certificates,
        }
    }

    fn allow(&self, operation: Operation, resource: Resource<'_>) {
        let creations = vec![AclCreation {
            resource_type: resource.kind.code(),
            resource_name: resource.name.into(),
            resource_pattern_type: PatternType::Literal.code(),
            principal: "User:alice".into(),
            host: "*".into(),
            operation: operation.code(),
            permission_type: Permission::Allow.code(),
        }];
        let mut wire = self.broker.connect_kafka();
        let answer = wire.call::<create_acls::Api>(&create_acls::Request { creations });
        assert!(answer.results[0].error_code.is_ok(), "{answer:?}");
    }

    fn plaintext(&self) -> Client {
        Client {
            address: self.address,
            tls: None,
            authorization: None,
        }
    }

    fn https(&self) -> Client {
        Client {
            tls: Some(self.certificates.trusted()),
            ..self.plaintext()
        }
    }

    fn certified(&self, name: &str, by: &Certificates) -> Client {
        let ((certificate, key), client) = (by.client(name), self.https());
        let tls = client
            .tls
            .map(|it| it.with_certificate(certificate, key).unwrap());
        Client { tls, ..client }
    }

    fn admin(&self) -> Client {
        self.certified("admin", &self.certificates)
    }

    /// Runs `klamm` with a profile that has these lines.
    fn klamm(&self, profile: &str, arguments: &[&str]) -> (Output, String) {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("klamm.toml");
        std::fs::write(&file, profile).unwrap();
        std::fs::write(dir.path().join("int.avsc"), r#""int""#).unwrap();
        std::fs::write(dir.path().join("lines"), "7\n").unwrap();
        let mut command = klamm();
        command.current_dir(&dir).args(arguments);
        let output = command.arg("--profile").arg(file).output().unwrap();
        let text = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
        let text = text.concat();
        assert!(!text.contains(PASSWORD), "{text}");
        (output, text)
    }
}

/// Connects for each request.
struct Client {
    address: SocketAddr,
    tls: Option<ClientTls>,
    authorization: Option<&'static str>,
}

impl Client {
    fn sending(mut self, authorization: &'static str) -> Client {
        self.authorization = Some(authorization);
        self
    }

    /// The whole answer, which is empty if there is none. `request` is a method and a path.
    fn send(&self, request: &str, length: usize, body: &str) -> String {
        fn exchange(mut stream: impl Read + Write, request: &str) -> String {
            let mut answer = Vec::new();
            // The connection may end with a reset, or without the closing alert of TLS.
            let _ = (stream.write_all(request.as_bytes()))
                .and_then(|()| stream.read_to_end(&mut answer));
            String::from_utf8(answer).unwrap()
        }
        let header = self
            .authorization
            .map(|it| format!("Authorization: {it}\r\n"));
        let request = format!(
            "{request} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{}Content-Length: {length}\r\n\r\n{body}",
            header.unwrap_or_default()
        );
        let socket = TcpStream::connect(self.address).unwrap();
        socket.set_read_timeout(Some(WAIT_MAX)).unwrap();
        match &self.tls {
            None => exchange(socket, &request),
            Some(tls) => exchange(
                StreamOwned::new(tls.session("127.0.0.1").unwrap(), socket),
                &request,
            ),
        }
    }

    /// Returns the whole answer.
    #[track_caller]
    fn expect(&self, request: &str, body: &str, status: u16, part: &str) -> String {
        let answer = self.send(request, body.len(), body);
        let has_status = answer.starts_with(&format!("HTTP/1.1 {status} "));
        assert!(has_status && answer.contains(part), "{request}: {answer}");
        answer
    }
}

#[test]
fn all_paths_but_health_need_tls_and_a_caller() {
    let server = Server::start("required", "plain,certificate", "off");
    let (anonymous, cause) = (server.https(), r#"listeners.http.tls is \"required\""#);
    server.plaintext().expect("GET /health", "", 400, cause);
    server
        .plaintext()
        .sending(ALICE)
        .expect("GET /subjects", "", 400, cause);
    for path in ["/health", "/health/live", "/health/ready"] {
        anonymous.expect(&format!("GET {path}"), "", 200, "status");
    }
    for request in [
        "GET /",
        "GET /metrics",
        "POST /metrics",
        "GET /subjects",
        "GET /schemas/ids/1",
        "GET /health/../subjects",
        "GET /nothing",
        "PUT /config",
        "POST /subjects/a/versions",
    ] {
        // The body never comes, so the answer doesn't wait for it.
        let answer = anonymous.send(request, 1000, "");
        for part in [
            "HTTP/1.1 401 ",
            "www-authenticate: Basic ",
            r#"{"error_code":401,"#,
        ] {
            assert!(answer.contains(part), "{request}: {answer}");
        }
    }
    for wrong in [WRONG_PASSWORD, UNKNOWN_USER] {
        let client = server.admin().sending(wrong);
        client.expect("GET /subjects", "", 401, "wrong user or password");
    }
    for client in [server.admin(), server.https().sending(ALICE)] {
        client.expect("POST /subjects/a/versions", INT, 200, r#""id":1"#);
        client.expect("GET /metrics", "", 200, "kafka_brokers");
    }
    // The other authority has the same name, but another key.
    let forged = server.certified("admin", &Certificates::new());
    assert_eq!(forged.send("GET /subjects", 0, ""), "");
    let log = server.broker.log();
    assert!(
        !log.contains(PASSWORD) && !log.contains(&ALICE[6..]),
        "{log}"
    );
}

#[test]
fn where_anonymous_callers_are_allowed_wrong_credentials_are_still_refused() {
    let server = Server::start("optional", "none,plain", "acls");
    // The anonymous user is a super user here, and a certificate doesn't count.
    let eve = server.certified("eve", &server.certificates);
    for client in [server.plaintext(), server.https(), eve] {
        client.expect("GET /config", "", 200, "BACKWARD");
    }
    server
        .https()
        .sending(ALICE)
        .expect("GET /config", "", 403, "40301");
    for wrong in [WRONG_PASSWORD, "Basic", "Bearer abc"] {
        server
            .https()
            .sending(wrong)
            .expect("GET /config", "", 401, "");
    }
    let exposed = server.plaintext().sending(ALICE);
    let answer = exposed.expect("GET /config", "", 401, "over HTTPS only");
    assert!(!answer.contains("www-authenticate: Basic"), "{answer}");
}

#[test]
fn a_handshake_that_stalls_is_closed() {
    let setup = Setup::new().with("listeners.http.timeout_ms", 200);
    let server = Server::with("required", "certificate", "off", setup);
    for beginning in [&b""[..], b"\x16\x03\x01\x02"] {
        let mut socket = TcpStream::connect(server.address).unwrap();
        socket.set_read_timeout(Some(WAIT_MAX)).unwrap();
        socket.write_all(beginning).unwrap();
        assert_eq!(socket.read(&mut [0]).unwrap(), 0);
    }
}

#[test]
fn a_subject_follows_its_topic() {
    let server = Server::start("required", "plain,certificate", "acls");
    let (admin, alice) = (server.admin(), server.https().sending(ALICE));
    admin.expect(
        "POST /subjects/orders-value/versions",
        INT,
        200,
        r#""id":1"#,
    );
    admin.expect("POST /subjects/pay-value/versions", LONG, 200, r#""id":2"#);
    let denied = |request, body| alice.expect(request, body, 403, r#""error_code":40301"#);
    for (request, body) in [
        ("GET /subjects/orders-value/versions/1", ""),
        ("GET /subjects/missing/versions", ""),
        ("POST /subjects/orders-value", INT),
        ("POST /subjects/orders-key/versions", INT),
        ("POST /compatibility/subjects/orders-value/versions", INT),
        ("DELETE /subjects/orders-value", ""),
        ("GET /schemas/ids/1", ""),
        ("GET /schemas/ids/3", ""),
        ("GET /config", ""),
        ("PUT /config/orders-value", r#"{"compatibility":"NONE"}"#),
        ("PUT /mode", r#"{"mode":"READONLY"}"#),
        ("DELETE /contexts/shop", ""),
    ] {
        denied(request, body);
    }
    alice.expect("GET /subjects", "", 200, "\r\n[]");
    alice.expect("GET /schemas", "", 200, "\r\n[]");
    alice.expect("GET /metrics", "", 200, "kafka_brokers");
    admin.expect("GET /subjects", "", 200, r#"["orders-value","pay-value"]"#);
    admin.expect("GET /mode", "", 200, "READWRITE");
    server.broker.wait_for_log("User:alice may not ");

    server.allow(Operation::Read, Resource::topic("orders"));
    eventually("the right acts", || {
        alice.send("GET /schemas/ids/1", 0, "").contains(" 200 ")
    });
    alice.expect("GET /subjects", "", 200, r#"["orders-value"]"#);
    alice.expect("POST /subjects/orders-value", INT, 200, r#""id":1"#);
    alice.expect("GET /subjects/orders-key/versions", "", 404, "40401");
    let hidden = denied("GET /schemas/ids/2", "");
    assert!(!hidden.contains("pay"), "{hidden}");
    denied("POST /subjects/orders-key/versions", LONG);

    server.allow(Operation::Write, Resource::topic("orders"));
    eventually("the right acts", || {
        let answer = alice.send("POST /subjects/orders-key/versions", LONG.len(), LONG);
        answer.contains(r#""id":2"#)
    });
    alice.expect("GET /schemas/ids/2/subjects", "", 200, r#"["orders-key"]"#);
    denied("DELETE /subjects/orders-key", "");
}

#[test]
fn the_mode_report_refuses_and_hides_nothing_but_tells_what_it_would() {
    let server = Server::start("required", "plain", "report");
    let alice = server.https().sending(ALICE);
    alice.expect(
        "POST /subjects/orders-value/versions",
        INT,
        200,
        r#""id":1"#,
    );
    alice.expect("GET /schemas/ids/1", "", 200, "int");
    alice.expect("GET /subjects", "", 200, r#"["orders-value"]"#);
    let (_, suggested) = server.klamm(&alices_profile(&server), &["acl", "suggest"]);
    assert!(
        suggested.contains("orders") && !suggested.contains("orders-value"),
        "{suggested}"
    );
}

fn alices_profile(server: &Server) -> String {
    let bootstrap = server.broker.address;
    format!("bootstrap = \"{bootstrap}\"\nusername = \"alice\"\npassword = {PASSWORD:?}\n")
}

#[test]
fn the_command_line_uses_the_profile() {
    let setup = Setup::new().with("listeners.native.tls", r#""required""#);
    let server = Server::with("required", "plain,certificate", "acls", setup);
    server.broker.connect_kafka().create_topic("orders", 1, &[]);
    server.allow(Operation::All, Resource::topic("orders"));
    let (address, ca_file) = (server.address, server.certificates.ca_file());
    let base = format!("registry = \"https://{address}\"\nca_file = {ca_file:?}\n");
    let alice = format!("{base}{}", alices_profile(&server));
    let (certificate, key) = server.certificates.client("admin");
    let admin = format!("{base}certificate_file = {certificate:?}\nkey_file = {key:?}\n");
    let (_, other_key) = server.certificates.client("eve");
    let mismatched = admin.replace(key.to_str().unwrap(), other_key.to_str().unwrap());
    let others = Certificates::new();
    let distrusting = format!(
        "registry = \"{address}\"\nca_file = {:?}\n",
        others.ca_file()
    );
    for (profile, command, succeeds, part) in [
        (
            &alice,
            "produce orders lines --value-schema int.avsc",
            true,
            "",
        ),
        (&alice, "consume orders --output json", true, r#""value":7"#),
        (&alice, "schema register pay-value int.avsc", false, "40301"),
        (&admin, "schema register pay-value int.avsc", true, "id 1"),
        (&admin, "schema list", true, "orders-value"),
        (&base, "schema list", false, "(401)"),
        (&mismatched, "schema list", false, "isn't the key"),
        (&distrusting, "schema list", false, "certificate"),
    ] {
        let (output, text) = server.klamm(profile, &Vec::from_iter(command.split(' ')));
        assert_eq!(output.status.success(), succeeds, "{command}: {text}");
        assert!(text.contains(part), "{command}: {text}");
    }

    // --registry counts before the profile, and an address without TLS gets no password.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let registry = std::thread::spawn(move || refuse_one_request(&listener));
    let (_, text) = server.klamm(&alice, &["schema", "list", "--registry", &url]);
    assert!(text.contains("The password wasn't sent"), "{text}");
    let request = registry.join().unwrap();
    assert!(
        !request.to_lowercase().contains("authorization"),
        "{request}"
    );
}

/// Returns the request's headers.
fn refuse_one_request(listener: &TcpListener) -> String {
    let (mut socket, _) = listener.accept().unwrap();
    let (mut request, mut byte) = (Vec::new(), [0]);
    while !request.ends_with(b"\r\n\r\n") {
        socket.read_exact(&mut byte).unwrap();
        request.extend(byte);
    }
    let answer = "HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n\r\n";
    socket.write_all(answer.as_bytes()).unwrap();
    String::from_utf8(request).unwrap()
}
