//! `klamm.SyslogSource`: receives syslog over TCP, TLS and UDP.
//!
//! Syslog has no acknowledgements, so there are no offsets, and a crash loses what was received but not yet committed.

mod framing;
mod incidents;
mod listen;
mod parse;
mod record;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::sync::Arc;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use klamm_connect::{
    Batch, ConfigError, Connector, Error, Key, Plugin, Result, Sandbox, Settings, Source,
    SourceOffsets, TaskContext, async_trait,
};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::listener::{self, ListenerTls};
use crate::zone;
use incidents::Incidents;
use listen::{Intake, Received};
use record::RecordBuilder;

/// Receives syslog messages.
pub static SOURCE: Connector =
    Connector::source::<SyslogSource>(Plugin::new("klamm.SyslogSource", KEYS)).local();

const KEYS: &[Key] = &[
    Key::string("topic", "The topic to write to.").required(),
    Key::string("listen", "The IP address and port to listen on.").default("127.0.0.1:5514"),
    Key::choice(
        "protocol",
        &["both", "tcp", "udp"],
        "Whether to receive over TCP, UDP or both. TLS needs tcp.",
    )
    .default("both"),
    Key::string(
        "timezone",
        "The time zone of times that have none, such as Europe/Berlin.",
    )
    .default("UTC"),
    Key::integer(
        "max.message.bytes",
        480,
        16 << 20,
        "Longer messages are truncated, and marked as such.",
    )
    .default("65536"),
    Key::integer(
        "max.connections",
        1,
        100_000,
        "Further senders wait until a connection ends.",
    )
    .default("1000"),
    listener::CERTIFICATE,
    listener::KEY,
    listener::KEY_PASSWORD,
    listener::AUTHORITIES,
];

const BATCH_RECORDS_MAX: usize = 2000;

struct SyslogSource {
    queue: mpsc::UnboundedReceiver<Received>,
    records: RecordBuilder,
    /// Dropping them closes the sockets.
    listeners: JoinSet<()>,
    stop: watch::Sender<Option<Instant>>,
}

#[async_trait]
impl Source for SyslogSource {
    async fn start(
        settings: &Settings,
        _: SourceOffsets,
        context: TaskContext,
    ) -> Result<SyslogSource> {
        let sandbox = context.sandbox.clone();
        let Checked { address, zone, tls } = Checked::new(settings, &sandbox)?;
        let (stop, stopping) = watch::channel(None);
        let (intake, queue) = Intake::new(
            stopping,
            settings.integer("max.message.bytes"),
            Incidents::new(context),
        );
        let mut listeners = JoinSet::new();
        if settings.text("protocol") != "tcp" {
            listeners.spawn(
                intake
                    .clone()
                    .receive_udp(sandbox.listen_udp(address).await?),
            );
        }
        if settings.text("protocol") != "udp" {
            let listener = sandbox.listen_tcp(address).await?;
            listeners.spawn(intake.accept_tcp(
                listener,
                tls.map(Arc::new),
                settings.integer("max.connections"),
            ));
        }
        Ok(SyslogSource {
            queue,
            records: RecordBuilder::new(settings.text("topic").into(), zone),
            listeners,
            stop,
        })
    }

    async fn poll(&mut self) -> Result<Batch> {
        self.next_batch()
            .await?
            .ok_or_else(|| Error::retriable("the listeners have ended"))
    }

    async fn drain(&mut self) -> Result<Option<Batch>> {
        if self.stop.borrow().is_none() {
            self.stop.send_replace(Some(Instant::now()));
        }
        self.next_batch().await
    }

    async fn validate(settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError> {
        Checked::new(settings, sandbox).err().into_iter().collect()
    }
}

impl SyslogSource {
    /// `None` when all sockets are closed, and the queue is empty.
    async fn next_batch(&mut self) -> Result<Option<Batch>> {
        let mut received = Vec::new();
        loop {
            tokio::select! {
                _ = self.queue.recv_many(&mut received, BATCH_RECORDS_MAX) => break,
                Some(ended) = self.listeners.join_next() => ended.map_err(Error::retriable)?,
            }
        }
        let now = Timestamp::now();
        let records = Vec::from_iter(received.into_iter().map(|it| self.records.build(it, now)));
        Ok((!records.is_empty()).then(|| Batch::of(records)))
    }
}

/// The settings that need more checks than their keys declare.
struct Checked {
    address: SocketAddr,
    zone: TimeZone,
    tls: Option<ListenerTls>,
}

impl Checked {
    fn new(settings: &Settings, sandbox: &Sandbox) -> Result<Checked, ConfigError> {
        let address = listener::address(settings, sandbox)?;
        let zone = zone::configured(settings, "timezone")?;
        let tls = ListenerTls::load(settings, sandbox)?;
        if tls.is_some() && settings.text("protocol") != "tcp" {
            return Err(ConfigError::new(
                "protocol",
                "must be tcp with TLS, since UDP would be unencrypted",
            ));
        }
        Ok(Checked { address, zone, tls })
    }
}
