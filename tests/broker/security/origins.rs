//! Requests that a browser sends for a web page.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use klamm_harness::http::{get, http_address, register_schema};
use klamm_harness::security::Certificates;
use klamm_harness::{Setup, WAIT_MAX};

/// The status line of the answer to a request as a browser sends it for a page.
fn from_page(address: SocketAddr, origin: &str, request: &str, body: &str) -> String {
    // After DNS rebinding, the page's host is the request's too.
    let host = origin.trim_start_matches("http://");
    let request = format!(
        "{request} HTTP/1.1\r\nHost: {host}\r\nOrigin: {origin}\r\nContent-Type: text/plain\r\nConnection: close\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(WAIT_MAX)).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    assert!(
        !answer.to_lowercase().contains("access-control"),
        "{answer}"
    );
    answer.lines().next().unwrap().to_owned()
}

#[test]
fn a_page_of_another_site_changes_nothing() {
    let broker = Setup::new().start();
    let address = http_address(&broker);
    let (port, schema) = (address.port(), r#"{"schema":"\"int\""}"#);
    register_schema(address, "kept", r#""int""#);
    for origin in [
        "null".to_owned(),
        "https://shop.example".to_owned(),
        format!("http://shop.example:{port}"),
        format!("http://192.0.2.1:{port}"),
        format!("http://localhost:{}", port - 1),
    ] {
        for (request, body) in [
            ("POST /subjects/new/versions", schema),
            ("PUT /config", r#"{"compatibility":"NONE"}"#),
            ("DELETE /subjects/kept", ""),
            ("POST /health", ""),
        ] {
            let status = from_page(address, &origin, request, body);
            assert_eq!(status, "HTTP/1.1 403 Forbidden", "{request} from {origin}");
        }
        let status = from_page(address, &origin, "GET /subjects", "");
        assert_eq!(status, "HTTP/1.1 200 OK");
    }
    assert_eq!(get(address, "/subjects").1, r#"["kept"]"#);
    assert!(get(address, "/config").1.contains("BACKWARD"));
}

#[test]
fn a_page_of_the_node_or_of_an_allowed_host_may_make_changes() {
    let certificates = Certificates::new();
    certificates.certify_node(&["127.0.0.1", "certified.example", "*.wild.example"]);
    let broker = Setup::new()
        .with_certificates(&certificates)
        .with("listeners.kafka.tls", r#""required""#)
        .with("listeners.http.allowed_hosts", r#""proxy.example""#)
        .start();
    let address = http_address(&broker);
    let register = |origin: &str| {
        let schema = r#"{"schema":"\"int\""}"#;
        from_page(address, origin, "POST /subjects/new/versions", schema)
    };
    let on = |host| format!("http://{host}:{}", address.port());
    for origin in [
        on("localhost"),
        on("certified.example"),
        "https://proxy.example".into(),
    ] {
        assert_eq!(register(&origin), "HTTP/1.1 200 OK", "{origin}");
    }
    assert_eq!(register(&on("a.wild.example")), "HTTP/1.1 403 Forbidden");
}
