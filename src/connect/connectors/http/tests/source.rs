//! The source, and senders that write HTTP byte by byte.

use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::{GzEncoder, ZlibEncoder};
use klamm_connect::{Batch, Data, Direction, Error, ErrorKind, Record, Source, TaskContext, Value};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{assert_refused, certificates, sandbox, settings};
use crate::http::SOURCE;

/// The example of GitHub's documentation.
const SECRET: &str = "auth.secret=It's a Secret to Everybody";
const SIGNED: &[u8] = b"Hello, World!";
const SIGNATURE: &str = "757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17";

pub struct Receiver {
    source: Box<dyn Source>,
    pub address: SocketAddr,
}

impl Receiver {
    async fn start(keys: &str) -> Receiver {
        Receiver::with_files(Path::new("files"), keys).await
    }

    pub async fn with_files(files: &Path, keys: &str) -> Receiver {
        let Direction::Source(factory) = SOURCE.direction else {
            unreachable!()
        };
        loop {
            let address = std::net::TcpListener::bind("127.0.0.1:0")
                .unwrap()
                .local_addr()
                .unwrap();
            let settings = settings(&SOURCE, &format!("topic=t\nlisten={address}\n{keys}"));
            match factory
                .start(
                    &settings,
                    Vec::new(),
                    TaskContext::new("hooks", sandbox(files)),
                )
                .await
            {
                Ok(source) => return Receiver { source, address },
                // Another test has taken the port.
                Err(error) => assert_eq!(error.kind(), ErrorKind::Retriable, "{error}"),
            }
        }
    }

    async fn poll(&mut self) -> Batch {
        self.source.poll().await.unwrap()
    }

    /// Commits all records until the future is done.
    pub async fn during<T>(
        &mut self,
        future: impl std::future::Future<Output = T>,
    ) -> (T, Vec<Record>) {
        let (mut future, mut records) = (std::pin::pin!(future), Vec::new());
        loop {
            tokio::select! {
                result = &mut future => return (result, records),
                batch = self.poll() => records.extend(commit(batch)),
            }
        }
    }

    async fn send(&self, bytes: &[u8]) -> TcpStream {
        let mut socket = TcpStream::connect(self.address).await.unwrap();
        socket.write_all(bytes).await.unwrap();
        socket
    }

    async fn exchange(&mut self, bytes: &[u8]) -> (String, Vec<Record>) {
        let socket = self.send(bytes).await;
        self.during(answer(socket)).await
    }

    /// The record of a request that must be accepted.
    async fn record(&mut self, request: &[u8]) -> Record {
        let (answer, mut records) = self.exchange(request).await;
        assert!(
            answer.starts_with("HTTP/1.1 200 ") && records.len() == 1,
            "{answer}"
        );
        records.remove(0)
    }

    async fn assert_refuses(&mut self, request: &[u8], status: u16, cause: &str) {
        let (answer, records) = self.exchange(request).await;
        assert_answer(&answer, status, cause);
        assert_eq!(records, []);
    }
}

fn commit(batch: Batch) -> Vec<Record> {
    batch.on_commit.unwrap()();
    batch.records
}

fn post(headers: &str, body: &[u8]) -> Vec<u8> {
    request("POST /", headers, body)
}

fn request(target: &str, headers: &str, body: &[u8]) -> Vec<u8> {
    let headers: String = headers.lines().map(|line| format!("{line}\r\n")).collect();
    let head = format!(
        "{target} HTTP/1.1\r\nConnection: close\r\nContent-Length: {}\r\n{headers}\r\n",
        body.len()
    );
    [head.as_bytes(), body].concat()
}

async fn answer(mut socket: TcpStream) -> String {
    let mut text = String::new();
    socket.read_to_string(&mut text).await.unwrap();
    text
}

#[track_caller]
fn assert_answer(answer: &str, status: u16, cause: &str) {
    assert!(
        answer.starts_with(&format!("HTTP/1.1 {status} ")) && answer.contains(cause),
        "{answer}"
    );
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn deflate(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = ZlibEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[tokio::test]
async fn only_a_commit_is_answered_with_success() {
    let mut receiver = Receiver::start("").await;
    let socket = receiver.send(&post("", b"1")).await;
    drop(receiver.poll().await);
    assert_answer(&answer(socket).await, 503, "retry-after: 1");

    let mut receiver = Receiver::start("commit.timeout.ms=20").await;
    let socket = receiver.send(&post("", b"1")).await;
    let uncommitted = receiver.poll().await;
    assert_answer(&answer(socket).await, 503, "isn't known to be stored");
    assert_eq!(commit(uncommitted).len(), 1);
}

#[tokio::test]
async fn a_record_that_the_runtime_refuses_is_an_error_of_its_request_alone() {
    let mut receiver = Receiver::start("").await;
    let (good, bad) = (
        receiver.send(&post("", b"1")).await,
        receiver.send(&post("", b"2")).await,
    );
    let mut count = 0;
    while count < 2 {
        let mut batch = receiver.poll().await;
        if let Some(index) = batch
            .records
            .iter()
            .position(|record| record.value.value == Value::Int64(2))
        {
            batch.on_refusal.as_mut().unwrap()(index, Error::data("it is even"));
        }
        count += commit(batch).len();
    }
    assert_answer(&answer(good).await, 200, "");
    assert_answer(&answer(bad).await, 422, "it is even");
}

#[tokio::test]
async fn takes_the_key_and_the_chosen_headers() {
    let mut receiver =
        Receiver::start("key.header=X-Delivery\nrecord.headers=X-Event, X-Missing").await;
    let mut sent = post(
        "x-delivery: 72d3\nx-event: push\nX-EVENT: caf?\nCookie: private",
        br#"{"a":[1]}"#,
    );
    *sent.iter_mut().find(|byte| **byte == b'?').unwrap() = 0xE9;
    let record = receiver.record(&sent).await;
    assert_eq!(
        (record.key.value, record.value.value.get("a")),
        ("72d3".into(), Some(&vec![Value::Int64(1)].into()))
    );
    let headers: Vec<_> = record
        .headers
        .iter()
        .map(|it| (&*it.name, it.data.value.as_str().unwrap()))
        .collect();
    assert_eq!(headers, [("X-Event", "push"), ("X-Event", "café")]);
    assert_eq!(receiver.record(&post("", b"{}")).await.key, Data::default());

    let mut receiver = Receiver::start("key.parameter=id\npath=/hooks/a").await;
    assert_eq!(
        receiver
            .record(&request("PUT /hooks/a/?grid=1&id=a+b%2B%C3%A9", "", b"1"))
            .await
            .key
            .value,
        "a b+é".into()
    );
    receiver
        .assert_refuses(&request("POST /hooks/ab", "", b"1"), 404, "path")
        .await;
    receiver
        .assert_refuses(&request("GET /hooks/a", "", b""), 405, "allow: POST, PUT")
        .await;
}

#[tokio::test]
async fn decodes_bodies_as_senders_encode_them() {
    let mut receiver = Receiver::start("").await;
    let text = "\"Grüße\"";
    let utf16: Vec<u8> = "\u{FEFF}\"Grüße\""
        .encode_utf16()
        .flat_map(u16::to_be_bytes)
        .collect();
    let chunked = "POST / HTTP/1.1\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n3\r\n\"Gr\r\n6\r\nüße\"\r\n0\r\n\r\n";
    for sent in [
        post(
            "Content-Type: application/json; CHARSET=\"ISO-8859-1\"",
            b"\"Gr\xFC\xDFe\"",
        ),
        post("", format!("\u{FEFF}{text}\r\n").as_bytes()),
        post("Content-Type: application/json; charset=utf-16", &utf16),
        post(
            "Content-Encoding: GZIP",
            &[gzip(b"\"Gr"), gzip("üße\"".as_bytes())].concat(),
        ),
        post("Content-Encoding: deflate", &deflate(text.as_bytes())),
        chunked.into(),
    ] {
        assert_eq!(
            receiver.record(&sent).await.value,
            Data::schemaless("Grüße")
        );
    }
    let mut receiver = Receiver::start("body.format=bytes").await;
    let record = receiver
        .record(&post("Content-Encoding: gzip", &gzip(b"\xEF\xBB\xBF\xFF")))
        .await;
    assert_eq!(
        record.value.value,
        Bytes::from_static(b"\xEF\xBB\xBF\xFF").into()
    );
}

#[tokio::test]
async fn names_what_is_wrong_with_a_body() {
    let mut receiver = Receiver::start("").await;
    let whole = gzip(b"12345");
    for (headers, body, status, cause) in [
        ("", &b"payload=%7B%7D"[..], 400, "isn't JSON"),
        ("", b"1 2", 400, "isn't JSON"),
        ("", b"null", 400, "tombstone"),
        ("", b"", 400, "the body"),
        ("", &[b'['; 100_000], 400, "isn't JSON"),
        ("", b"\"\xFC\"", 400, "isn't valid UTF-8"),
        (
            "Content-Type: text/plain; charset=ebcdic",
            b"1",
            415,
            "ebcdic",
        ),
        ("Content-Encoding: br", b"1", 415, "br isn't supported"),
        (
            "Content-Encoding: gzip",
            &whole[..whole.len() - 4],
            400,
            "isn't valid gzip",
        ),
        (
            "Content-Encoding: deflate",
            &[deflate(b"1"), deflate(b"2")].concat(),
            400,
            "isn't valid deflate",
        ),
        ("Origin: https://example.com", b"1", 403, "web pages"),
    ] {
        receiver
            .assert_refuses(&post(headers, body), status, cause)
            .await;
    }
    let mut socket = receiver
        .send(b"POST / HTTP/1.1\r\nContent-Length: 5\r\n\r\n12")
        .await;
    socket.shutdown().await.unwrap();
    let (answer, records) = receiver.during(answer(socket)).await;
    assert_answer(&answer, 400, "can't read the body");
    assert_eq!(records, []);
}

#[tokio::test]
async fn refuses_a_transfer_encoding_that_it_does_not_decode() {
    let sent = b"POST / HTTP/1.1\r\nConnection: close\r\nTransfer-Encoding: gzip, chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n";
    let mut receiver = Receiver::start("body.format=bytes").await;
    receiver
        .assert_refuses(sent, 501, "Transfer-Encoding")
        .await;
}

#[tokio::test]
async fn checks_a_token() {
    let mut receiver = Receiver::start("auth.type=token\nauth.secret=s3cret").await;
    receiver
        .record(&post("Authorization: bearer s3cret", b"1"))
        .await;
    for headers in [
        "",
        "Authorization: Bearer s3cre",
        "Authorization: Bearer s3cret2",
        "Authorization: Bearer ",
        "X-Token: s3cret",
    ] {
        receiver
            .assert_refuses(&post(headers, b"1"), 401, "authorization")
            .await;
    }
    let mut receiver =
        Receiver::start("auth.type=token\nauth.secret=s3cret\nauth.header=X-Gitlab-Token").await;
    receiver.record(&post("X-Gitlab-Token: s3cret", b"1")).await;
}

#[tokio::test]
async fn checks_a_signature() {
    let mut receiver =
        Receiver::start(&format!("auth.type=hmac\n{SECRET}\nbody.format=text")).await;
    let signed = |signature: &str, body| post(&format!("X-Hub-Signature-256: {signature}"), body);
    for signature in [
        &format!("sha256={SIGNATURE}"),
        &SIGNATURE.to_uppercase(),
        "dXEH6g6yUJ/CESIczphLijdXC211hsIsRvQ3nIsEPhc=",
    ] {
        assert_eq!(
            receiver
                .record(&signed(signature, SIGNED))
                .await
                .value
                .value,
            "Hello, World!".into()
        );
    }
    receiver
        .assert_refuses(&signed(SIGNATURE, b"Hello, World?"), 401, "doesn't match")
        .await;
    receiver
        .assert_refuses(&signed(&SIGNATURE[..32], SIGNED), 401, "must be an HMAC")
        .await;
    receiver
        .assert_refuses(&signed("sha256=", SIGNED), 401, "must be an HMAC")
        .await;
    receiver
        .assert_refuses(&post("", SIGNED), 401, "is missing")
        .await;
}

#[tokio::test]
async fn refuses_large_requests_without_reading_them() {
    let mut receiver = Receiver::start("body.format=bytes\nmax.body.bytes=10000").await;
    receiver.record(&post("", &[0; 10_000])).await;
    let chunk = [
        b"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nffffff\r\n",
        &[0; 10_001][..],
    ]
    .concat();
    for sent in [
        b"POST / HTTP/1.1\r\nContent-Length: 10001\r\nExpect: 100-continue\r\n\r\n".to_vec(),
        chunk,
        post("", &[0; 100_000]),
        post("Content-Encoding: gzip", &gzip(&[0; 100_000])),
    ] {
        receiver
            .assert_refuses(&sent, 413, "more than 10000 bytes")
            .await;
    }
    receiver
        .assert_refuses(&post(&format!("X: {}", "x".repeat(100_000)), b""), 431, "")
        .await;
}

#[tokio::test]
async fn ends_the_connections_of_slow_senders() {
    let mut receiver = Receiver::start("request.timeout.ms=500\ncommit.timeout.ms=600000").await;
    let (silent, hesitant) = (receiver.send(b"").await, receiver.send(b"POST / HT").await);
    receiver
        .assert_refuses(
            b"POST / HTTP/1.1\r\nContent-Length: 2\r\n\r\n1",
            408,
            "request.timeout.ms",
        )
        .await;
    assert_eq!(
        (answer(silent).await, answer(hesitant).await),
        Default::default()
    );
}

#[tokio::test]
async fn ends_the_connection_of_a_sender_that_does_not_read() {
    let mut receiver = Receiver::start("request.timeout.ms=100\ncommit.timeout.ms=100").await;
    // The refusal quotes the encoding, so the socket's buffers soon fill.
    let sent = format!(
        "POST / HTTP/1.1\r\nContent-Encoding: {}\r\n\r\n",
        "x".repeat(20_000)
    );
    let mut socket = receiver.send(b"").await;
    let write_until_closed = async { while socket.write_all(sent.as_bytes()).await.is_ok() {} };
    let (ended, _) = receiver
        .during(timeout(Duration::from_secs(20), write_until_closed))
        .await;
    assert!(ended.is_ok(), "the connection stays open");
}

#[tokio::test]
async fn limits_the_connections() {
    let mut receiver = Receiver::start("max.connections=1\nrequest.timeout.ms=600000").await;
    let first = receiver.send(b"").await;
    receiver
        .assert_refuses(&post("", b"1"), 503, "max.connections")
        .await;
    drop(first);
    while receiver.exchange(&post("", b"1")).await.1.is_empty() {}
}

#[tokio::test]
async fn refuses_requests_while_its_queue_is_full() {
    let mut receiver = Receiver::start("body.format=bytes\ncommit.timeout.ms=1").await;
    let (sent, mut queued) = (post("", &vec![0; 1_000_000]), 0);
    while answer(receiver.send(&sent).await)
        .await
        .contains("isn't known to be stored")
    {
        queued += 1;
        assert!(queued < 70, "the queue has no limit");
    }
    assert_answer(
        &answer(receiver.send(&sent).await).await,
        503,
        "too many requests are waiting",
    );
    assert_eq!(receiver.poll().await.records.len(), 2);
    assert_answer(
        &answer(receiver.send(&sent).await).await,
        503,
        "isn't known to be stored",
    );
}

#[tokio::test]
async fn a_stop_completes_the_requests_that_have_begun() {
    let mut receiver = Receiver::start("request.timeout.ms=600000").await;
    let idle = receiver.send(b"").await;
    let mut begun = receiver
        .send(b"POST / HTTP/1.1\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n")
        .await;
    begun
        .read_exact(&mut [0; "HTTP/1.1 100 Continue\r\n\r\n".len()])
        .await
        .unwrap();
    let finish = async {
        assert_eq!(answer(idle).await, "");
        begun.write_all(b"7").await.unwrap();
    };
    let (batch, ()) = tokio::join!(receiver.source.drain(), finish);
    assert_eq!(
        commit(batch.unwrap().unwrap())[0].value,
        Data::schemaless(7i64)
    );
    assert!(receiver.source.drain().await.unwrap().is_none());
    drop(receiver);
    assert_answer(&answer(begun).await, 200, "");
}

#[tokio::test]
async fn tells_a_sender_that_does_not_use_tls() {
    let files = certificates();
    let mut receiver =
        Receiver::with_files(files.path(), "ssl.certificate.location=server.pem").await;
    receiver
        .assert_refuses(&post("", b"1"), 400, "use https://")
        .await;
}

#[tokio::test]
async fn an_invalid_config_names_its_key() {
    for (keys, error) in [
        ("listen=8080", "listen: must be an IP address"),
        (
            "listen=0.0.0.0:8080",
            "listen: listening on 0.0.0.0:8080 isn't allowed",
        ),
        ("path=hooks", "path: "),
        ("auth.secret=s3cret", "auth.type: "),
        ("auth.type=hmac", "auth.secret: "),
        (
            "auth.type=token\nauth.secret=s3cret\nrecord.headers=Authorization",
            "record.headers: Authorization contains the secret",
        ),
        ("key.header=a b", "key.header: "),
        ("key.header=a\nkey.parameter=b", "key.parameter: "),
    ] {
        assert_refused(&SOURCE, &format!("topic=t\n{keys}"), error).await;
    }
}
