//! The source on real sockets.

mod rsyslog;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use klamm_connect::{Data, Record, Reporter, Source, TaskContext};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::sync::watch;
use tokio::time::timeout;

use super::{SOURCE, SyslogSource};
use crate::logs::tests::{Home, settings};

const WAIT_MAX: Duration = Duration::from_secs(60);

#[derive(Default)]
struct Reports {
    gauges: BTreeMap<&'static str, i64>,
    warnings: Vec<String>,
}

struct Watcher(watch::Sender<Reports>);

impl Reporter for Watcher {
    fn gauge(&self, name: &'static str, value: i64) {
        self.0.send_modify(|it| it.gauges.extend([(name, value)]));
    }

    fn warn(&self, message: &str) {
        self.0.send_modify(|it| it.warnings.push(message.into()));
    }
}

struct Receiver {
    source: SyslogSource,
    address: SocketAddr,
    reports: watch::Receiver<Reports>,
}

impl Receiver {
    async fn start(home: &Home, keys: &[(&str, &str)]) -> Receiver {
        let mut errors = Vec::new();
        for _ in 0..10 {
            let free = std::net::TcpListener::bind("127.0.0.1:0")
                .unwrap()
                .local_addr()
                .unwrap();
            match Receiver::start_at(free, home, keys).await {
                Ok(receiver) => return receiver,
                Err(error) => errors.push(error),
            }
        }
        panic!("{errors:?}");
    }

    async fn start_at(
        address: SocketAddr,
        home: &Home,
        keys: &[(&str, &str)],
    ) -> klamm_connect::Result<Receiver> {
        let listen = address.to_string();
        let settings = settings(
            &SOURCE,
            &[&[("topic", "t"), ("listen", &*listen)], keys].concat(),
        );
        let (watcher, reports) = watch::channel(Reports::default());
        let context =
            TaskContext::new("syslog", home.sandbox()).with_reporter(Arc::new(Watcher(watcher)));
        let source = SyslogSource::start(&settings, Vec::new(), context).await?;
        Ok(Receiver {
            source,
            address,
            reports,
        })
    }

    async fn send(&self, bytes: impl AsRef<[u8]>) -> TcpStream {
        let mut socket = TcpStream::connect(self.address).await.unwrap();
        socket.write_all(bytes.as_ref()).await.unwrap();
        socket
    }

    async fn udp_socket(&self) -> UdpSocket {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        socket.connect(self.address).await.unwrap();
        socket
    }

    async fn take(&mut self, count: usize) -> Vec<Record> {
        let mut records = Vec::new();
        while records.len() < count {
            let batch = timeout(WAIT_MAX, self.source.poll()).await;
            let batch =
                batch.unwrap_or_else(|_| panic!("only {} messages have arrived", records.len()));
            records.extend(batch.unwrap().records);
        }
        records
    }

    async fn drain(&mut self) -> Vec<Record> {
        let mut records = Vec::new();
        while let Some(batch) = self.source.drain().await.unwrap() {
            records.extend(batch.records);
        }
        records
    }

    async fn await_warning(&mut self, text: &str) {
        let warned = self
            .reports
            .wait_for(|it| it.warnings.iter().any(|it| it.contains(text)));
        assert!(
            timeout(WAIT_MAX, warned).await.is_ok_and(|it| it.is_ok()),
            "{text}"
        );
    }
}

fn to_json(data: &Data) -> Value {
    let mut json = Vec::new();
    klamm_converters::write_json(data, &mut json).unwrap();
    serde_json::from_slice(&json).unwrap()
}

fn texts(records: &[Record]) -> Vec<&str> {
    let texts = records
        .iter()
        .map(|it| it.value.value.get("message")?.as_str());
    texts.map(Option::unwrap).collect()
}

#[tokio::test]
async fn a_message_becomes_the_same_struct_over_tcp_and_udp() {
    let message = r#"<165>1 2025-01-01T00:00:00.123456Z web app 7 ID [origin ip="a" ip="b"] größe"#;
    let mut receiver = Receiver::start(&Home::new(), &[]).await;
    receiver
        .send(format!("{message}\n{} {message}", message.len()))
        .await;
    receiver
        .udp_socket()
        .await
        .send(message.as_bytes())
        .await
        .unwrap();
    for record in receiver.take(3).await {
        assert_eq!(to_json(&record.key), "web");
        assert_eq!(
            to_json(&record.value),
            json!({
                "format": "rfc5424", "facility": "local4", "severity": "notice", "timestamp": 1_735_689_600_123_i64,
                "timestamp_text": "2025-01-01T00:00:00.123456Z", "hostname": "web", "app_name": "app", "proc_id": "7",
                "msg_id": "ID", "structured_data": { "origin": { "ip": ["a", "b"] } }, "message": "größe",
                "sender": "127.0.0.1", "truncated": false, "base64": null,
            })
        );
    }
}

#[tokio::test]
async fn unparsable_invalid_and_long_messages_arrive_marked() {
    let mut receiver = Receiver::start(&Home::new(), &[]).await;
    receiver
        .send([b"hello\n\xf6\n", "x".repeat(700_000).as_bytes(), b"\n<1>"].concat())
        .await;
    let records = receiver.take(4).await;
    assert!(texts(&records) == ["hello", "\u{fffd}", &"x".repeat(65_536), ""]);
    let field = |name| Value::from_iter(records.iter().map(|it| to_json(&it.value)[name].clone()));
    assert_eq!(field("format"), json!(["raw", "raw", "raw", "rfc3164"]));
    assert_eq!(field("base64"), json!([null, "9g==", null, null]));
    assert_eq!(field("truncated"), json!([false, false, true, false]));
    assert_eq!(to_json(&records[0].key), "127.0.0.1");
    receiver
        .await_warning("a message from 127.0.0.1 is truncated")
        .await;
}

#[tokio::test]
async fn a_stopping_task_hands_over_all_that_was_sent() {
    let mut receiver = Receiver::start(&Home::new(), &[("max.connections", "1")]).await;
    let mut open = receiver.send("first\n").await;
    assert_eq!(texts(&receiver.take(1).await), ["first"]);
    let _waiting = receiver.send("waiting\n").await;
    receiver.await_warning("max.connections is reached").await;
    open.write_all(b"second\n").await.unwrap();
    assert_eq!(texts(&receiver.take(1).await), ["second"]);

    open.write_all(b"third\nunfini").await.unwrap();
    receiver.udp_socket().await.send(b"datagram").await.unwrap();
    let mut records = receiver.drain().await;
    records.sort_by_key(|it| to_json(&it.value)["message"].to_string());
    assert_eq!(texts(&records), ["datagram", "third", "unfini", "waiting"]);
    assert_eq!(to_json(&records[2].value)["truncated"], true);
    assert_eq!(open.read(&mut [0]).await.unwrap(), 0);
}

#[tokio::test]
async fn a_task_that_is_slow_to_stop_still_reads_what_has_arrived() {
    let mut receiver = Receiver::start(&Home::new(), &[]).await;
    let _open = receiver.send("a message\n".repeat(4000)).await;
    let long_ago = tokio::time::Instant::now() - 2 * super::listen::STOP_TIMEOUT;
    receiver.source.stop.send_replace(Some(long_ago));
    assert_eq!(receiver.drain().await.len(), 4000);
}

#[tokio::test]
async fn a_sender_over_tcp_waits_while_nothing_is_taken_and_loses_nothing() {
    let mut receiver = Receiver::start(&Home::new(), &[]).await;
    let mut socket = receiver.send("").await;
    let stream = format!("{}\n", "x".repeat(9_999)).repeat(8_000);
    let mut rest = stream.as_bytes();
    while let Ok(written) = timeout(Duration::from_millis(200), socket.write(rest)).await {
        rest = &rest[written.unwrap()..];
        assert!(!rest.is_empty(), "80 MB were accepted");
    }
    let (written, records) = tokio::join!(socket.write_all(rest), receiver.take(8_000));
    written.unwrap();
    assert!(texts(&records).iter().all(|text| text.len() == 9_999));
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn each_datagram_arrives_or_is_counted_as_dropped() {
    let mut receiver = Receiver::start(&Home::new(), &[]).await;
    let socket = receiver.udp_socket().await;
    for _ in 0..1000 {
        socket.send(&[b'x'; 30_000]).await.unwrap();
    }
    let arrived = receiver.drain().await.len() as i64;
    receiver.await_warning("the kernel has dropped").await;
    assert_eq!(
        receiver.reports.borrow().gauges["dropped_datagrams"],
        1000 - arrived
    );
}

#[tokio::test]
async fn config_errors_name_their_key() {
    let home = Home::new();
    rsyslog::issue_certificates(&home);
    for (key, value, wrong) in [
        ("listen", "514", "listen"),
        ("listen", "0.0.0.0:5514", "listen"),
        ("timezone", "Nowhere/City", "timezone"),
        ("ssl.certificate.location", "server.pem", "protocol"),
        (
            "ssl.certificate.location",
            "../server.pem",
            "ssl.certificate.location",
        ),
        ("ssl.ca.location", "ca.pem", "ssl.certificate.location"),
    ] {
        let errors = SOURCE
            .validate(
                &settings(&SOURCE, &[("topic", "t"), (key, value)]),
                &home.sandbox(),
            )
            .await;
        assert_eq!(
            Vec::from_iter(errors.iter().map(|it| &it.key)),
            [wrong],
            "{key}={value}"
        );
    }
}
