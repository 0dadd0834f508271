//! A real schema registry in memory, which tests reach as the node's own or over HTTP on loopback.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use bytes::Bytes;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use super::{TOPIC, try_converter};
use crate::{Converter, LocalRegistry, Part};
use klamm_connect::Result;
use klamm_registry::{Answer, Registry, Request};
use klamm_transport::{ServerTls, Stream};

#[derive(Clone, Default)]
pub struct Server(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    registry: Registry,
    /// Replaces all answers.
    failure: Option<Answer>,
    requests: usize,
    authorization: Option<String>,
}

impl Server {
    /// Accepts any schema as a subject's next version.
    pub fn new() -> Server {
        let server = Server::default();
        server.ok("PUT", "/config", json!({ "compatibility": "NONE" }));
        server
    }

    pub fn converter(&self, description: &str) -> Converter {
        self.converter_of(Part::Value, description)
    }

    pub fn converter_of(&self, part: Part, description: &str) -> Converter {
        try_converter(description, part, Some(Arc::new(self.clone()))).unwrap()
    }

    /// A converter that writes with this schema, which becomes the latest.
    pub fn converter_for(&self, name: &str, schema: &str) -> Converter {
        self.register(name, schema);
        self.converter(&format!(
            "{name};auto.register.schemas=false;use.latest.version=true"
        ))
    }

    /// Registers a schema of a converter's format for the values of the topic. Returns the prefix of its records.
    pub fn register(&self, converter: &str, schema: &str) -> Vec<u8> {
        let kind = converter.trim_end_matches("Schema").to_uppercase();
        let path = format!("/subjects/{TOPIC}-value/versions");
        let id = &self.ok(
            "POST",
            &path,
            json!({ "schema": schema, "schemaType": kind }),
        )["id"];
        [&[0][..], &(id.as_u64().unwrap() as u32).to_be_bytes()].concat()
    }

    /// The text of a record's schema.
    pub fn schema_of(&self, record: &[u8]) -> String {
        let id = u32::from_be_bytes(record[1..5].try_into().unwrap());
        self.ok("GET", &format!("/schemas/ids/{id}"), json!({}))["schema"]
            .as_str()
            .unwrap()
            .into()
    }

    pub fn ok(&self, method: &str, target: &str, body: serde_json::Value) -> serde_json::Value {
        let answer = self.answer(method, target, body.to_string().as_bytes());
        assert_eq!(
            answer.status,
            200,
            "{}",
            String::from_utf8_lossy(&answer.body)
        );
        serde_json::from_slice(&answer.body).unwrap()
    }

    pub fn fail_with(&self, failure: Option<(u16, &str)>) {
        self.0.lock().unwrap().failure = failure.map(|(status, body)| Answer {
            status,
            body: body.into(),
        });
    }

    pub fn requests(&self) -> usize {
        self.0.lock().unwrap().requests
    }

    /// The header of the last request that had one.
    pub fn authorization(&self) -> Option<String> {
        self.0.lock().unwrap().authorization.clone()
    }

    fn answer(&self, method: &str, target: &str, body: &[u8]) -> Answer {
        let State {
            registry,
            failure,
            requests,
            ..
        } = &mut *self.0.lock().unwrap();
        *requests += 1;
        if let Some(failure) = failure {
            return failure.clone();
        }
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        match Request::from_http(method, path, query, body).and_then(|it| registry.decide(&it)) {
            Ok(decision) => {
                for record in decision.records {
                    registry
                        .replay(registry.next_offset(), &record.key, record.value.as_deref())
                        .unwrap();
                }
                decision.answer
            }
            Err(error) => Answer::from(&error),
        }
    }

    /// Serves HTTP until the test ends.
    pub async fn listen(&self) -> SocketAddr {
        self.listen_with(None).await
    }

    /// With TLS, a client needs a certificate.
    pub async fn listen_with(&self, tls: Option<ServerTls>) -> SocketAddr {
        let (server, listener) = (
            self.clone(),
            TcpListener::bind("127.0.0.1:0").await.unwrap(),
        );
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let stream = match &tls {
                    Some(tls) => tls.accept_asking(socket, true).await,
                    None => Ok(Stream::Plain(socket)),
                };
                let is_admitted = |it: &Stream| !it.is_tls() || it.peer_subject().is_some();
                if let Some(stream) = stream.ok().filter(is_admitted) {
                    tokio::spawn(server.clone().serve(BufReader::new(stream)));
                }
            }
        });
        address
    }

    async fn serve(self, mut socket: BufReader<Stream>) -> std::io::Result<()> {
        loop {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                if socket.read_line(&mut head).await? == 0 {
                    return Ok(());
                }
            }
            let mut headers = head.lines().filter_map(|line| line.split_once(": "));
            if let Some((_, value)) = headers
                .clone()
                .find(|(name, _)| name.eq_ignore_ascii_case("authorization"))
            {
                self.0.lock().unwrap().authorization = Some(value.into());
            }
            let length = headers.find(|(name, _)| name.eq_ignore_ascii_case("content-length"));
            let mut body = vec![0; length.map_or(0, |(_, value)| value.parse().unwrap())];
            socket.read_exact(&mut body).await?;
            let words = Vec::from_iter(head.split(' '));
            let Answer { status, body } = self.answer(words[0], words[1], &body);
            let head = format!(
                "HTTP/1.1 {status} \r\ncontent-length: {}\r\n\r\n",
                body.len()
            );
            socket.write_all(&[head.as_bytes(), &body].concat()).await?;
            socket.flush().await?;
        }
    }
}

#[async_trait]
impl LocalRegistry for Server {
    async fn call(&self, request: http::Request<Bytes>) -> Result<http::Response<Bytes>> {
        let answer = self.answer(
            request.method().as_str(),
            &request.uri().to_string(),
            request.body(),
        );
        Ok(http::Response::builder()
            .status(answer.status)
            .body(answer.body.into())
            .unwrap())
    }
}
