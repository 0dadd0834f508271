//! The sink, and a server that notes its requests.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use klamm_connect::{Data, Direction, ErrorKind, Record, Result, TaskContext, Value};
use tokio::net::TcpListener;

use super::source::Receiver;
use super::{assert_refused, certificates, sandbox, settings};
use crate::http::SINK;
use crate::sink_fixtures::{Reports, context, partition, record_at};

/// Gets a request's number and the request. `None` closes the connection instead of answering.
type Script = fn(usize, &Request<String>) -> Option<Response<Full<Bytes>>>;

pub struct Server {
    pub address: SocketAddr,
    requests: Arc<Mutex<Vec<Request<String>>>>,
    pub reports: Arc<Reports>,
}

impl Server {
    pub async fn start(script: Script) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Server {
            address: listener.local_addr().unwrap(),
            requests: Arc::default(),
            reports: Arc::default(),
        };
        let requests = server.requests.clone();
        let service = service_fn(move |request: Request<Incoming>| {
            let requests = requests.clone();
            async move {
                let (head, body) = request.into_parts();
                let body =
                    String::from_utf8(body.collect().await.unwrap().to_bytes().into()).unwrap();
                let (request, mut requests) =
                    (Request::from_parts(head, body), requests.lock().unwrap());
                let response = script(requests.len(), &request);
                requests.push(request);
                response.ok_or("closed")
            }
        });
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                tokio::spawn(
                    http1::Builder::new().serve_connection(TokioIo::new(socket), service.clone()),
                );
            }
        });
        server
    }

    pub async fn accepting() -> Server {
        Server::start(|_, _| status(200, "")).await
    }

    /// With a task that tolerates errors.
    pub async fn put(&self, path: &str, keys: &str, records: Vec<Record>) -> Result<()> {
        put(
            self.reports.context(),
            &format!(
                "http.api.url=http://{}{path}\nretry.backoff.ms=1\n{keys}",
                self.address
            ),
            records,
        )
        .await
    }

    /// The requests since the last call, as `METHOD TARGET BODY`.
    pub fn take(&self) -> Vec<String> {
        let requests = std::mem::take(&mut *self.requests.lock().unwrap());
        requests
            .iter()
            .map(|it| format!("{} {} {}", it.method(), it.uri(), it.body()))
            .collect()
    }

    /// One header of each request.
    pub fn headers(&self, name: &str) -> Vec<String> {
        let text = |request: &Request<String>| {
            String::from_utf8(request.headers()[name].as_bytes().into()).unwrap()
        };
        self.requests.lock().unwrap().iter().map(text).collect()
    }
}

pub async fn put(context: TaskContext, keys: &str, records: Vec<Record>) -> Result<()> {
    let Direction::Sink(factory) = SINK.direction else {
        unreachable!()
    };
    factory
        .start(&settings(&SINK, keys), context)
        .await?
        .put(records)
        .await
}

pub fn status(status: u16, body: &str) -> Option<Response<Full<Bytes>>> {
    Response::builder()
        .status(status)
        .body(body.to_owned().into())
        .ok()
}

/// At the offsets from 0.
pub fn records<V: Into<Value>>(values: impl IntoIterator<Item = V>) -> Vec<Record> {
    (0..)
        .zip(values)
        .map(|(offset, value)| record_at(&partition("orders", 3), offset, Data::schemaless(value)))
        .collect()
}

pub fn keyed<K: Into<Value>>(keys: impl IntoIterator<Item = K>) -> Vec<Record> {
    let keyed = |(record, key): (Record, K)| record.with_key(Data::schemaless(key));
    records(["v"; 20])
        .into_iter()
        .zip(keys)
        .map(keyed)
        .collect()
}

fn object(name: &str, value: impl Into<Value>) -> Value {
    Value::Map(vec![(name.into(), value.into())])
}

#[tokio::test]
async fn sends_each_value_in_its_natural_form() {
    let server = Server::accepting().await;
    let values = [
        "größe".into(),
        Bytes::from_static(b"raw").into(),
        object("a", 1),
        Value::Null,
    ];
    server
        .put(
            "?q=1",
            "headers=Accept: a/b|X-Url:http://x|\nrequest.method=put",
            records(values),
        )
        .await
        .unwrap();
    assert_eq!(
        server.headers("content-type"),
        [
            "text/plain; charset=utf-8",
            "application/octet-stream",
            "application/json"
        ]
    );
    assert_eq!(server.headers("x-url"), ["http://x"; 3]);
    assert_eq!(
        server.take(),
        ["PUT /?q=1 größe", "PUT /?q=1 raw", r#"PUT /?q=1 {"a":1}"#]
    );
}

#[tokio::test]
async fn frames_batches() {
    let server = Server::accepting().await;
    for (keys, first, second) in [
        ("request.body.format=json", r#"["a","b"]"#, r#"["c"]"#),
        (
            "request.body.format=json\nbatch.json.as.array=false\nbatch.separator=",
            "\"a\"\n\"b\"",
            r#""c""#,
        ),
        ("batch.prefix=<\nbatch.suffix=>", "<a,b>", "<c>"),
    ] {
        server
            .put(
                "",
                &format!("batch.max.size=2\n{keys}"),
                records(["a", "b", "c"]),
            )
            .await
            .unwrap();
        assert_eq!(
            server.take(),
            [first, second].map(|body| format!("POST / {body}"))
        );
    }
}

#[tokio::test]
async fn a_batch_ends_at_another_url_or_partition_and_at_a_tombstone() {
    let server = Server::start(|_, request| {
        status(
            if request.method() == "DELETE" {
                404
            } else {
                200
            },
            "",
        )
    })
    .await;
    let mut sent = keyed([1, 1, 2, 2, 2, 2].map(|id| object("id", id)));
    sent[3].value = Data::default();
    sent[5].origin.as_mut().unwrap().partition.partition = 4;
    server
        .put(
            "/${topic}/${key.id}",
            "batch.max.size=100\nbehavior.on.null.values=delete",
            sent,
        )
        .await
        .unwrap();
    assert_eq!(
        server.take(),
        [
            "POST /orders/1 v,v",
            "POST /orders/2 v",
            "DELETE /orders/2 ",
            "POST /orders/2 v",
            "POST /orders/2 v"
        ]
    );
    server.reports.assert_rejected(&[]);
}

#[tokio::test]
async fn values_stay_text_in_the_url() {
    let server = Server::accepting().await;
    let keys = [
        "a/b?c#d",
        "@x:1 é%2e",
        "${topic}",
        "..",
        ".",
        "",
        "../admin",
        r"a\..\b",
        "/",
    ]
    .map(Value::from);
    server
        .put(
            "/users/${key}?k=${key}",
            "",
            keyed(keys.into_iter().chain([Value::Null, object("id", 1)])),
        )
        .await
        .unwrap();
    let encoded = ["a%2Fb%3Fc%23d", "%40x%3A1%20%C3%A9%252e", "%24%7Btopic%7D"];
    assert_eq!(
        server.take(),
        encoded.map(|key| format!("POST /users/{key}?k={key} v"))
    );
    let paths = (3..9).map(|offset| (offset, "can't be part of a path"));
    server.reports.assert_rejected(
        &paths
            .chain([(9, "is null"), (10, "is a map")])
            .collect::<Vec<_>>(),
    );

    server
        .put(
            "/?city=${address.city}",
            "",
            records([object("address", object("city", "..")), object("other", 1)]),
        )
        .await
        .unwrap();
    assert_eq!(
        server.take(),
        [r#"POST /?city=.. {"address":{"city":".."}}"#]
    );
    server
        .reports
        .assert_rejected(&[(1, "no field for ${address.city}")]);
}

#[tokio::test]
async fn values_stay_text_in_headers() {
    let server = Server::accepting().await;
    server
        .put(
            "",
            "headers=X-Id:<${key}",
            keyed(["a|X-Admin:é", "a\r\nX-Admin: 1", "a\nb", "a "]),
        )
        .await
        .unwrap();
    assert_eq!(server.headers("x-id"), ["<a|X-Admin:é"]);
    server
        .reports
        .assert_rejected(&[(1, "line break"), (2, "line break"), (3, "space")]);
}

#[tokio::test]
async fn repeats_a_request_with_the_same_idempotency_key() {
    let server = Server::start(|number, _| match number {
        0 => None,
        1 => status(503, "busy"),
        2 => Response::builder()
            .status(429)
            .header("retry-after", 1)
            .body(Full::default())
            .ok(),
        _ => status(200, ""),
    })
    .await;
    let began = Instant::now();
    server
        .put("", "batch.max.size=2", records(["a", "b", "c"]))
        .await
        .unwrap();
    assert!(began.elapsed() >= Duration::from_secs(1));
    let keys = server.headers("idempotency-key");
    let digest = keys[0].rsplit(':').next().unwrap();
    assert_eq!(
        keys,
        ["0-1", "0-1", "0-1", "0-1", "2"].map(|offsets| format!("orders:3:{offsets}:{digest}"))
    );
    assert!(
        server.reports.warnings.lock().unwrap()[1]
            .contains(r#"503 Service Unavailable: "busy"; trying again"#)
    );
}

#[tokio::test]
async fn the_idempotency_key_differs_only_for_another_topic_or_connector() {
    let server = Server::accepting().await;
    for (connector, topic_id) in [("a", 1), ("a", 1), ("a", 2), ("b", 1)] {
        let (mut context, mut sent) = (context(), records(["v"]));
        (
            context.connector,
            sent[0].origin.as_mut().unwrap().partition.topic_id,
        ) = (connector.into(), topic_id);
        put(
            context,
            &format!("http.api.url=http://{}", server.address),
            sent,
        )
        .await
        .unwrap();
    }
    let keys = server.headers("idempotency-key");
    assert_eq!(
        keys.iter().map(|key| *key == keys[0]).collect::<Vec<_>>(),
        [true, true, false, false]
    );
}

#[tokio::test]
async fn rejects_only_the_records_of_a_batch_that_the_server_refuses() {
    let server = Server::start(|_, request| {
        status(
            if request.body().contains("bad") {
                422
            } else {
                200
            },
            "no",
        )
    })
    .await;
    server
        .put("", "batch.max.size=9", records(["a", "bad", "c", "d", "e"]))
        .await
        .unwrap();
    assert_eq!(
        server.take(),
        ["a,bad,c,d,e", "a,bad", "a", "bad", "c,d,e"].map(|body| format!("POST / {body}"))
    );
    server
        .reports
        .assert_rejected(&[(1, r#"422 Unprocessable Entity: "no""#)]);

    let keys = format!("http.api.url=http://{}", server.address);
    assert!(put(context(), &keys, records(["bad", "b"])).await.is_err());
    assert_eq!(server.take(), ["POST / bad"]);

    server
        .put(
            "",
            "behavior.on.error=log\nbehavior.on.null.values=fail",
            records([Some("bad"), None]),
        )
        .await
        .unwrap();
    let warnings = server.reports.warnings.lock().unwrap();
    assert!(
        warnings[0].starts_with("offset 0 of orders-3 is skipped")
            && warnings[1].contains("the value is null")
    );
}

#[tokio::test]
async fn no_record_is_skipped_for_a_fault_of_the_server_or_the_config() {
    let server = Server::start(|_, request| status(request.body().parse().unwrap(), "")).await;
    for (code, kind, requests) in [
        ("500", ErrorKind::Retriable, 3),
        ("401", ErrorKind::Fatal, 1),
        ("403", ErrorKind::Fatal, 1),
        ("404", ErrorKind::Fatal, 1),
        ("405", ErrorKind::Fatal, 1),
        ("307", ErrorKind::Fatal, 1),
    ] {
        let error = server
            .put("/${topic}", "max.retries=2", records([code, "200"]))
            .await
            .unwrap_err();
        assert_eq!(
            (error.kind(), server.take().len()),
            (kind, requests),
            "{error}"
        );
    }
    server.reports.assert_rejected(&[]);
}

#[tokio::test]
async fn a_record_is_refused_if_its_own_url_is_not_found_or_the_config_says_so() {
    let server =
        Server::start(|_, request| status(request.uri().path()[1..].parse().unwrap(), "")).await;
    let keys = "refuse.on.status.codes=403,500\nmax.retries=1";
    server
        .put("/${key}", keys, keyed([404, 403, 200, 500]))
        .await
        .unwrap();
    server
        .reports
        .assert_rejected(&[(0, "404"), (1, "403"), (3, "500")]);
    assert_eq!(server.take().len(), 5);
}

#[tokio::test]
async fn does_not_quote_the_secrets_of_a_query_or_a_cookie() {
    let server = Server::start(|_, request| {
        let cookie = request.headers()["cookie"]
            .to_str()
            .unwrap()
            .replace('/', "\\/");
        status(401, &format!("{} {cookie}", request.uri()))
    })
    .await;
    let keys = "headers=Cookie: a=s3cret-2/s3cret-3; b=1";
    let error = server
        .put("/hooks?t=${topic}&token=s3cret-1", keys, records(["v"]))
        .await;
    let message = error.unwrap_err().to_string();
    assert!(
        message.contains("/hooks?t=orders&token=[hidden] ") && !message.contains("s3cret"),
        "{message}"
    );
}

#[tokio::test]
async fn authenticates_and_does_not_quote_the_credentials() {
    let server = Server::start(|_, request| {
        status(401, request.headers()["authorization"].to_str().unwrap())
    })
    .await;
    for (keys, scheme) in [
        (
            "auth.type=basic\nconnection.user=Aladdin\nconnection.password=open sesame",
            "Basic",
        ),
        ("auth.type=BEARER\nbearer.token=s3cret", "Bearer"),
        ("sensitive.headers=Authorization: Token s3cret", "Token"),
    ] {
        let error = server.put("", keys, records(["v"])).await.unwrap_err();
        assert_eq!(
            error.to_string(),
            format!(r#"the server answered 401 Unauthorized: "{scheme} [hidden]""#)
        );
    }
    assert_eq!(
        server.headers("authorization"),
        [
            "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==",
            "Bearer s3cret",
            "Token s3cret"
        ]
    );
}

#[tokio::test]
async fn reaches_the_source_over_tls_with_certificates_on_both_sides() {
    let files = certificates();
    let mut receiver = Receiver::with_files(
        files.path(),
        "ssl.certificate.location=server.pem\nssl.ca.location=ca.pem",
    )
    .await;
    let url = format!(
        "http.api.url=https://{}\nmax.retries=0\nhttps.ssl.truststore.location=ca.pem",
        receiver.address
    );
    let send = async |files: &Path, keys| {
        put(
            TaskContext::new("out", sandbox(files)),
            &format!("{url}\n{keys}"),
            records([7]),
        )
        .await
    };

    let (result, received) = receiver
        .during(send(files.path(), "https.ssl.keystore.location=client.pem"))
        .await;
    assert_eq!(
        (result, &received[0].value),
        (Ok(()), &Data::schemaless(7i64))
    );
    let (result, received) = receiver.during(send(files.path(), "")).await;
    assert!(result.is_err() && received.is_empty());
    let (result, _) = receiver.during(send(certificates().path(), "")).await;
    assert!(result.unwrap_err().to_string().contains("TLS handshake"));
}

#[tokio::test]
async fn an_invalid_config_names_its_key() {
    for url in [
        "http://${key}/",
        "http://localhost${key}/",
        "http://localhost:${key}",
        "${topic}://localhost/",
    ] {
        assert_refused(&SINK, &format!("http.api.url={url}"), "http.api.url: ").await;
    }
    for (keys, error) in [
        ("http.api.url=localhost/a", "http.api.url: "),
        (
            "http.api.url=ftp://localhost",
            "http.api.url: must begin with",
        ),
        ("http.api.url=http://localhost:99999/", "http.api.url: "),
        (
            "http.api.url=http://me:s3cret@localhost",
            "http.api.url: must not contain a user",
        ),
        (
            "http.api.url=http://localhost/${key",
            "http.api.url: a placeholder",
        ),
        ("headers=Bearer s3cret", "headers: each header"),
        ("headers=${key}:1", "headers: each header"),
        ("headers=Host:${key}", "headers: Host"),
        (
            "behavior.on.null.values=delete",
            "behavior.on.null.values: ",
        ),
        ("bearer.token=s3cret", "auth.type: "),
        ("auth.type=BASIC", "connection.user: "),
        (
            "auth.type=BEARER\nbearer.token=s3cret s3cret",
            "bearer.token: ",
        ),
        ("retry.on.status.codes=5xx", "retry.on.status.codes: "),
        (
            "https.ssl.truststore.location=../ca.pem",
            "https.ssl.truststore.location: ",
        ),
    ] {
        assert_refused(
            &SINK,
            &format!("http.api.url=http://localhost\n{keys}"),
            error,
        )
        .await;
    }
}
