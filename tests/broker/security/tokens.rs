//! Tokens by OAUTHBEARER and over HTTP: the cluster's own, and those of an outside issuer.

mod issuer;
mod outside;
mod own;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use klamm::client::Credentials;
use klamm::model::{Acl, ErrorCode, Operation, Principal, Resource};
use klamm::protocol::sasl::oauth;
use klamm::protocol::{Encoding, create_acls, explain_access, fetch, metadata};
use klamm_harness::requests::fetch_request;
use klamm_harness::security::Certificates;
use klamm_harness::wire::Wire;
use klamm_harness::{Broker, Setup, WAIT_MAX};
use klamm_transport::ClientTls;
use klamm_transport::rustls::StreamOwned;
use tokio::net::TcpListener;
use tokio::runtime::Builder;

/// Anonymous clients of the native listener are super users. The role `ops` may read the topic `t`, and describe the
/// cluster.
struct Server {
    broker: Broker,
    admin: Wire,
    certificates: Certificates,
}

impl Server {
    fn start(setup: Setup) -> Server {
        let certificates = Certificates::new();
        let mut setup = setup.with_certificates(&certificates);
        for (listener, methods) in [
            ("native", "none,scram,token,certificate"),
            ("kafka", "scram,token"),
            ("http", "plain,token"),
        ] {
            setup = setup
                .with(&format!("listeners.{listener}.tls"), r#""optional""#)
                .with(
                    &format!("listeners.{listener}.authentication"),
                    format!("{methods:?}"),
                );
        }
        let broker = setup
            .with("security.authorization", r#""acls""#)
            .with("security.super_users", r#""User:ANONYMOUS;User:root""#)
            .start();
        let mut admin = broker.connect();
        admin.create_topic("t", 1, &[]);
        let acls = [
            (Operation::Read, Resource::topic("t")),
            (Operation::Describe, Resource::CLUSTER),
        ];
        let acls = acls.map(|(operation, it)| Acl::allow(Principal::role("ops"), operation, it));
        let creations = acls.iter().map(Into::into).collect();
        let created = admin.call::<create_acls::Api>(&create_acls::Request { creations });
        assert!(created.results.iter().all(|it| it.error_code.is_ok()));
        Server {
            broker,
            admin,
            certificates,
        }
    }

    /// A connection with TLS.
    fn connect(&self, encoding: Encoding) -> Wire {
        let tls = self.certificates.trusted();
        match encoding {
            Encoding::MessagePack => Wire::connect(tunnel(tls, self.broker.address)).unwrap(),
            Encoding::Kafka => Wire::kafka(tunnel(tls, self.broker.kafka)).unwrap(),
        }
    }

    /// The connection, and the lifetime of its session.
    #[track_caller]
    fn log_in(&self, encoding: Encoding, token: &str) -> (Wire, i64) {
        let mut wire = self.connect(encoding);
        let response = wire.try_log_in(&Credentials::token(token));
        assert_eq!(response.error_code, ErrorCode::None, "{response:?}");
        (wire, response.session_lifetime_ms)
    }

    /// The token is refused in two steps, with a message that has this part.
    #[track_caller]
    fn expect_refusal(&self, token: &str, part: &str) {
        let mut wire = self.connect(Encoding::Kafka);
        assert!(wire.choose_mechanism("OAUTHBEARER").error_code.is_ok());
        let challenge = wire.authenticate(oauth::client_message(token));
        assert_eq!(challenge.error_code, ErrorCode::None, "{part}");
        assert_eq!(
            challenge.auth_bytes.0, r#"{"status":"invalid_token"}"#,
            "{part}"
        );
        let refusal = wire.authenticate(vec![1]);
        assert_eq!(refusal.error_code, ErrorCode::SaslAuthenticationFailed);
        let message = refusal.error_message.unwrap();
        assert!(message.contains(part), "{part}: {message}");
        wire.expect_close("a refused token");
    }

    fn https(&self) -> impl Read + Write {
        let session = self.certificates.trusted().session("127.0.0.1").unwrap();
        StreamOwned::new(session, http_socket(&self.broker))
    }

    /// The whole answer to a request that needs the role `ops`.
    fn get(&self, token: &str, has_tls: bool) -> String {
        let request = format!(
            "GET /schemas/ids/1 HTTP/1.1\r\nHost: x\r\nConnection: close\r\nAuthorization: Bearer {token}\r\n\r\n"
        );
        match has_tls {
            true => exchange(self.https(), &request),
            false => exchange(http_socket(&self.broker), &request),
        }
    }

    #[track_caller]
    fn expect_status(&self, token: &str, status: u16) -> String {
        let answer = self.get(token, true);
        assert!(
            answer.starts_with(&format!("HTTP/1.1 {status} ")),
            "{answer}"
        );
        answer
    }
}

fn http_socket(broker: &Broker) -> TcpStream {
    let line = broker.wait_for_log("metrics and health at http");
    let address = line.split("://").nth(1).unwrap().split('/').next().unwrap();
    let socket = TcpStream::connect(address).unwrap();
    socket.set_nodelay(true).unwrap();
    socket.set_read_timeout(Some(WAIT_MAX)).unwrap();
    socket
}

fn exchange(mut stream: impl Read + Write, request: &str) -> String {
    let mut answer = Vec::new();
    stream.write_all(request.as_bytes()).unwrap();
    // The connection may end without the closing alert of TLS.
    let _ = stream.read_to_end(&mut answer);
    String::from_utf8(answer).unwrap()
}

/// Runs a server on a port of loopback, with a thread of its own.
fn serve(server: impl AsyncFnOnce(TcpListener) + Send + 'static) -> SocketAddr {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async { server(TcpListener::from_std(listener).unwrap()).await });
    });
    address
}

/// An address that takes one connection in plaintext, and passes it on with TLS.
fn tunnel(tls: ClientTls, to: SocketAddr) -> SocketAddr {
    serve(async move |listener| {
        let (mut client, _) = listener.accept().await.unwrap();
        let broker = tokio::net::TcpStream::connect(to).await.unwrap();
        client.set_nodelay(true).unwrap();
        broker.set_nodelay(true).unwrap();
        let mut broker = tls.connect("127.0.0.1", broker).await.unwrap();
        let _ = tokio::io::copy_bidirectional(&mut client, &mut broker).await;
    })
}

fn is_served(wire: &mut Wire) -> bool {
    wire.ask::<metadata::Api>(&Default::default()).is_ok()
}

/// The caller of a connection to the native listener.
fn principal(wire: &mut Wire) -> String {
    let question = explain_access::Request {
        operation: Operation::Read.code(),
        resource_type: Resource::topic("t").kind.code(),
        resource_name: "t".into(),
        ..Default::default()
    };
    wire.call::<explain_access::Api>(&question).principal
}

fn is_in_ops(wire: &mut Wire) -> bool {
    wire.fetch("t", 0, 0).error_code.is_ok()
}

/// Sends a Fetch that waits for longer than any test.
fn begin_to_wait(wire: &mut Wire) {
    let waiting = fetch::Request {
        max_wait_ms: 600_000,
        min_bytes: 1,
        ..fetch_request("t", 0, 0)
    };
    wire.send::<fetch::Api>(&waiting).unwrap();
}
