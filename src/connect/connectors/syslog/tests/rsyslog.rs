//! Messages from a real rsyslog, which reads them from a file and forwards them.

use std::net::SocketAddr;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use klamm_transport::Authority;

use super::{Receiver, texts, to_json};
use crate::logs::tests::Home;

const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../../tests/connect/servers/rsyslog.sh"
);
const LINES: [&str; 4] = [
    "plain",
    "[not structured] größe: 😀",
    r"C:\new  ",
    "12 <3>looks framed",
];

/// Longer than a closed connection keeps its port.
const PORT_WAIT_MAX: Duration = Duration::from_secs(90);

const TLS: [(&str, &str); 3] = [
    ("protocol", "tcp"),
    ("ssl.certificate.location", "server.pem"),
    ("ssl.ca.location", "ca.pem"),
];
const OVER_TLS: &str = r#"protocol="tcp" StreamDriver="ossl" StreamDriverMode="1" StreamDriverAuthMode="x509/certvalid""#;

pub fn issue_certificates(home: &Home) {
    let day = Duration::from_secs(86_400);
    let (authority, own) = Authority::create(day).unwrap();
    let server = authority.server(&["127.0.0.1".into()], day).unwrap();
    let client = authority.client("sender", day).unwrap();
    home.write("ca.pem", own.certificate);
    home.write("server.pem", server.certificate + &server.key);
    home.write("client.pem", client.certificate + &client.key);
}

struct Rsyslog(Child);

impl Rsyslog {
    /// Forwards the lines of the file `input` by an action with these parameters.
    fn start(home: &Home, target: SocketAddr, global: &str, action: &str) -> Rsyslog {
        assert!(
            Command::new(SCRIPT)
                .arg("install")
                .status()
                .unwrap()
                .success()
        );
        let directory = home.path("").components().as_path().display().to_string();
        let port = target.port();
        let config = format!(
            r#"global(workDirectory="{directory}" localHostname="sender" {global})
            module(load="imfile")
            input(type="imfile" file="{directory}/input" tag="app[42]:" facility="local3" severity="warning")
            local3.* action(type="omfwd" target="127.0.0.1" port="{port}" {action})
            "#
        );
        home.write("rsyslog.conf", config);
        let mut command = Command::new(SCRIPT);
        command
            .arg("run")
            .arg(home.path("rsyslog.conf"))
            .env("TZ", "UTC");
        Rsyslog(command.spawn().unwrap())
    }
}

impl Drop for Rsyslog {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn write_input(home: &Home) {
    home.append("input", LINES.join("\n") + "\n");
}

fn tls_files(home: &Home, names: &[(&str, &str)]) -> String {
    let setting = |(key, name): &(&str, &str)| {
        format!("DefaultNetstreamDriver{key}File={:?} ", home.path(name))
    };
    names.iter().map(setting).collect()
}

#[tokio::test]
#[ignore = "needs rsyslog"]
async fn all_formats_and_framings_of_rsyslog_give_the_same_fields() {
    let templates = [
        ("RSYSLOG_TraditionalForwardFormat", "rfc3164"),
        ("RSYSLOG_ForwardFormat", "rfc3164"),
        ("RSYSLOG_SyslogProtocol23Format", "rfc5424"),
    ];
    for transport in [
        r#"protocol="udp""#,
        r#"protocol="tcp""#,
        r#"protocol="tcp" TCP_Framing="octet-counted""#,
    ] {
        for (template, format) in templates {
            let home = Home::new();
            let mut receiver = Receiver::start(&home, &[]).await;
            write_input(&home);
            let _rsyslog = Rsyslog::start(
                &home,
                receiver.address,
                "",
                &format!("{transport} template=\"{template}\""),
            );
            let records = receiver.take(LINES.len()).await;
            assert_eq!(texts(&records), LINES, "{transport} {template}");
            let message = to_json(&records[0].value);
            let fields = ["format", "severity", "hostname", "app_name", "proc_id"]
                .map(|name| &message[name]);
            assert_eq!(fields, [format, "warning", "sender", "app", "42"]);
            let age_ms =
                jiff::Timestamp::now().as_millisecond() - message["timestamp"].as_i64().unwrap();
            assert!(age_ms.abs() < 600_000, "{message}");
        }
    }
}

#[tokio::test]
#[ignore = "needs rsyslog"]
async fn rsyslog_sends_over_tls_only_with_its_certificate() {
    let home = Home::new();
    issue_certificates(&home);
    write_input(&home);
    let mut receiver = Receiver::start(&home, &TLS).await;
    let files = tls_files(
        &home,
        &[
            ("CA", "ca.pem"),
            ("Cert", "client.pem"),
            ("Key", "client.pem"),
        ],
    );
    let rsyslog = Rsyslog::start(&home, receiver.address, &files, OVER_TLS);
    assert_eq!(texts(&receiver.take(LINES.len()).await), LINES);
    drop(rsyslog);

    for (keys, action, cause) in [
        (&TLS[..], OVER_TLS, "the sender has no certificate"),
        (&TLS, r#"protocol="tcp""#, "the sender doesn't use TLS"),
        (&[], OVER_TLS, "the sender uses TLS"),
    ] {
        write_input(&home);
        let mut receiver = Receiver::start(&home, keys).await;
        let _rsyslog = Rsyslog::start(
            &home,
            receiver.address,
            &tls_files(&home, &[("CA", "ca.pem")]),
            action,
        );
        receiver.await_warning(cause).await;
        assert!(receiver.drain().await.is_empty());
    }
}

#[tokio::test]
#[ignore = "needs rsyslog"]
async fn rsyslog_loses_nothing_when_the_task_is_restarted() {
    let home = Home::new();
    let mut receiver = Receiver::start(&home, &[]).await;
    let (address, lines) = (
        receiver.address,
        Vec::from_iter((0..3000).map(|it| format!("line {it}"))),
    );
    home.append("input", lines[..2000].join("\n") + "\n");
    let retrying = r#"protocol="tcp" action.resumeRetryCount="-1" action.resumeInterval="1""#;
    let _rsyslog = Rsyslog::start(&home, address, "", retrying);
    let mut records = receiver.take(1).await;
    records.extend(receiver.drain().await);
    drop(receiver);
    home.append("input", lines[2000..].join("\n") + "\n");
    // Retried, as by a worker: another socket of this machine may have the port for a moment.
    let began = Instant::now();
    let mut receiver = loop {
        match Receiver::start_at(address, &home, &[]).await {
            Ok(receiver) => break receiver,
            Err(error) => assert!(began.elapsed() < PORT_WAIT_MAX, "{error}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    while !texts(&records).contains(&"line 2999") {
        records.extend(receiver.take(1).await);
    }
    let arrived = std::collections::BTreeSet::from_iter(texts(&records));
    assert_eq!(
        lines.iter().find(|line| !arrived.contains(line.as_str())),
        None
    );
}
