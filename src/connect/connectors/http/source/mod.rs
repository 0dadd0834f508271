//! Receives webhooks. Each request becomes one record, and is answered with 200 only when that is committed.
//!
//! The [`server`] runs the connections, the [`endpoint`] admits requests and queues them, and [`Source::poll`] turns them
//! into records. Bodies wait in the queue as they were sent, so its memory is known.

mod authentication;
mod endpoint;
mod payload;
mod refusal;
mod server;

use std::net::SocketAddr;
use std::sync::Arc;

use http::{HeaderName, StatusCode};
use klamm_connect::{
    Batch, ConfigError, Connector, Error, Key, Plugin, Result, Sandbox, Settings, Source,
    SourceOffsets, TaskContext, async_trait,
};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::listener::{self, ListenerTls};
use authentication::Authentication;
use endpoint::{Delivery, Endpoint, Limits};
use payload::Decoder;
use refusal::Refusal;
use server::Server;

/// Receives webhooks.
pub static SOURCE: Connector =
    Connector::source::<HttpSource>(Plugin::new("klamm.HttpSource", KEYS)).local();

#[rustfmt::skip]
const KEYS: &[Key] = &[
    Key::string("topic", "The topic to write to.").required(),
    Key::string("listen", "The IP address and port to listen on.").default("127.0.0.1:8080"),
    Key::string("path", "If it is set, requests to other paths are refused."),
    Key::choice("body.format", &["json", "text", "bytes"], "What the body becomes.").default("json"),
    Key::string("key.header", "The request header whose value becomes the record's key."),
    Key::string("key.parameter", "The parameter of the URL's query whose value becomes the record's key."),
    Key::list("record.headers", "The request headers that are copied to the record."),
    Key::choice(
        "auth.type",
        &["none", "token", "hmac"],
        "Whether a request must have the secret, or an HMAC-SHA256 of its body with the secret as key.",
    )
    .default("none"),
    Key::password("auth.secret", "The secret that the senders share."),
    Key::string("auth.header", "The header with the token or signature. By default Authorization or X-Hub-Signature-256."),
    Key::integer("max.body.bytes", 1, 64 << 20, "The largest body, before and after decompression.").default("1000000"),
    Key::integer("max.connections", 1, 100_000, "Further connections are refused.").default("1000"),
    Key::integer("request.timeout.ms", 1, 600_000, "How long a sender may take for the headers, and for the body.").default("10000"),
    Key::integer("commit.timeout.ms", 1, 600_000, "How long a request waits for its record to be committed.").default("30000"),
    listener::CERTIFICATE,
    listener::KEY,
    listener::KEY_PASSWORD,
    listener::AUTHORITIES,
];

/// A batch ends at whichever limit it reaches first.
const BATCH_RECORDS_MAX: usize = 1000;
const BATCH_BYTES_MAX: usize = 1 << 20;

struct HttpSource {
    /// It ends when the listener and all connections have.
    queue: mpsc::UnboundedReceiver<Delivery>,
    decoder: Decoder,
    stop: watch::Sender<bool>,
    /// Dropping it closes the sockets.
    _server: JoinSet<()>,
}

#[async_trait]
impl Source for HttpSource {
    async fn start(
        settings: &Settings,
        _: SourceOffsets,
        context: TaskContext,
    ) -> Result<HttpSource> {
        let Checked {
            address,
            path,
            authentication,
            decoder,
            tls,
        } = Checked::new(settings, &context.sandbox)?;
        let listener = context.sandbox.listen_tcp(address).await?;
        let limits = Limits {
            body_bytes: settings.integer("max.body.bytes"),
            connections: settings.integer("max.connections"),
            request_timeout: settings.duration_ms("request.timeout.ms"),
            commit_timeout: settings.duration_ms("commit.timeout.ms"),
        };
        let (endpoint, queue) = Endpoint::new(path, authentication, limits, context);
        let (stop, stopping) = watch::channel(false);
        let mut server = JoinSet::new();
        server.spawn(
            Arc::new(Server {
                endpoint,
                tls,
                stopping,
            })
            .run(listener),
        );
        Ok(HttpSource {
            queue,
            decoder,
            stop,
            _server: server,
        })
    }

    async fn poll(&mut self) -> Result<Batch> {
        self.next_batch()
            .await
            .ok_or_else(|| Error::retriable("the listener has ended"))
    }

    /// Not all senders repeat a request, so those that have begun are completed.
    async fn drain(&mut self) -> Result<Option<Batch>> {
        self.stop.send_replace(true);
        Ok(self.next_batch().await)
    }

    async fn validate(settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError> {
        Checked::new(settings, sandbox).err().into_iter().collect()
    }
}

impl HttpSource {
    async fn next_batch(&mut self) -> Option<Batch> {
        let (mut records, mut replies, mut bytes) = (Vec::new(), Vec::new(), 0);
        while records.len() < BATCH_RECORDS_MAX && bytes < BATCH_BYTES_MAX {
            let Delivery {
                head, body, reply, ..
            } = match self.queue.try_recv() {
                Ok(delivery) => delivery,
                Err(_) if records.is_empty() => self.queue.recv().await?,
                Err(_) => break,
            };
            match self.decoder.record(&head, body) {
                Ok((record, size)) => {
                    records.push(record);
                    replies.push(reply);
                    bytes += size;
                }
                Err(refusal) => reply.send(Err(refusal)),
            }
        }
        let refused = Arc::new(replies);
        let committed = refused.clone();
        let batch = Batch::of(records).on_refusal(move |index, error| {
            refused[index].send(Err(Refusal::new(StatusCode::UNPROCESSABLE_ENTITY, error)));
        });
        Some(batch.on_commit(move || committed.iter().for_each(|reply| reply.send(Ok(())))))
    }
}

/// The settings that need more checks than their keys declare.
struct Checked {
    address: SocketAddr,
    path: Option<String>,
    authentication: Authentication,
    decoder: Decoder,
    tls: Option<ListenerTls>,
}

impl Checked {
    fn new(settings: &Settings, sandbox: &Sandbox) -> Result<Checked, ConfigError> {
        let address = listener::address(settings, sandbox)?;
        let path = settings.get("path");
        if path.is_some_and(|path| !path.starts_with('/') || path.contains(['?', '#', ' '])) {
            return Err(ConfigError::new(
                "path",
                "must be the path of a URL, such as /hooks/github",
            ));
        }
        let authentication = Authentication::new(settings)?;
        Ok(Checked {
            address,
            path: path.map(String::from),
            decoder: Decoder::new(settings, authentication.secret_header())?,
            authentication,
            tls: ListenerTls::load(settings, sandbox)?,
        })
    }
}

fn header_name(key: &str, name: &str) -> Result<HeaderName, ConfigError> {
    name.parse()
        .map_err(|_| ConfigError::new(key, format!("{name:?} isn't the name of a header")))
}
