//! `[listeners]`: where clients and other nodes connect, and how much they may use.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::checks::{Key, key, require};
use super::{Authentication, Bind, ConfigError, ConsoleMode, Hosts, Log, TlsMode, Users};

/// Room in a frame for names and numbers, beside the largest record batch.
pub const FRAME_OVERHEAD_BYTES: usize = 4096;
/// The largest request of a client, with room for the fields that nodes add around its records.
pub const PEER_FRAME_BYTES_MAX: usize = 101 * 1024 * 1024;
/// Far more than any request needs. A frame's length has 32 bits.
const FRAME_BYTES_MAX: usize = 1024 * 1024 * 1024;
/// The bytes in flight of a connection are counted in 32 bits.
const IN_FLIGHT_BYTES_MAX: usize = i32::MAX as usize;
/// 1 TiB, which is more memory than a broker has.
const QUEUED_BYTES_MAX: usize = 1 << 40;
/// With less, large responses would be sent one at a time.
const RESPONSE_BYTES_MIN: usize = 4 << 20;

/// The name of the listener on which nodes are clients of each other. It has no section.
const RESERVED_NAME: &str = "node";

/// `[listeners]`: one section for each listener, and what they share.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Listeners {
    /// Kafka's `queued.max.request.bytes`: the memory for unanswered requests of all
    /// connections. Above it only small requests are read. 0: follows the machine's memory.
    pub queued_max_request_bytes: usize,
    /// The memory for unsent responses of all connections. 0: follows the machine's memory.
    pub queued_max_response_bytes: usize,
    /// The MessagePack protocol.
    pub native: Listener,
    /// Kafka's protocol.
    pub kafka: Listener,
    /// The other nodes of the cluster.
    pub peer: PeerListener,
    /// Metrics, health checks and the schema registry.
    pub http: HttpListener,
    /// Further listeners for clients, by the names of their sections.
    #[serde(flatten)]
    pub named: BTreeMap<String, Listener>,
}

impl Default for Listeners {
    fn default() -> Listeners {
        Listeners {
            queued_max_request_bytes: 0,
            queued_max_response_bytes: 0,
            native: Listener::built_in(Protocol::Native, 7070),
            kafka: Listener::built_in(Protocol::Kafka, 9092),
            peer: PeerListener::default(),
            http: HttpListener::default(),
            named: BTreeMap::new(),
        }
    }
}

/// With serde's `flatten`, the environment's strings would no longer be converted to numbers, and errors would lose
/// their keys.
impl<'de> Deserialize<'de> for Listeners {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Listeners, D::Error> {
        deserializer.deserialize_map(Listeners::default())
    }
}

impl<'de> Visitor<'de> for Listeners {
    type Value = Listeners;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a section")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut section: A) -> Result<Listeners, A::Error> {
        while let Some(name) = section.next_key::<String>()? {
            match name.as_str() {
                "queued_max_request_bytes" => {
                    self.queued_max_request_bytes = section.next_value()?
                }
                "queued_max_response_bytes" => {
                    self.queued_max_response_bytes = section.next_value()?
                }
                "native" => self.native = section.next_value()?,
                "kafka" => self.kafka = section.next_value()?,
                "peer" => self.peer = section.next_value()?,
                "http" => self.http = section.next_value()?,
                _ => drop(self.named.insert(name, section.next_value()?)),
            }
        }
        Ok(self)
    }
}

/// What the clients of a listener speak.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// Kafka's protocol.
    Kafka,
    /// Klamm's MessagePack protocol.
    Native,
}

section! {
    /// `[listeners.native]`, `[listeners.kafka]` and `[listeners.NAME]`: a listener for clients.
    Listener {
        /// Whether the broker opens this listener.
        enabled: bool = true,
        /// What its clients speak.
        protocol: Protocol = Protocol::Kafka,
        /// Where it accepts connections.
        bind: Bind = Bind::loopback(0),
        /// The address that clients are told to connect to, as `host:port`, if it isn't `bind`.
        advertised: Option<String> = None,
        /// Whether connections are encrypted.
        tls: TlsMode = TlsMode::Off,
        /// Who may connect. On loopback the default is `none`; elsewhere it must be set.
        authentication: Option<Authentication> = None,
        /// Whether `plain` also accepts passwords on connections without TLS: Kafka's `SASL_PLAINTEXT`.
        plain_without_tls: bool = false,
        /// Users of this listener alone. If it has any, `plain` admits no others.
        users: Option<Users> = None,
        /// Kafka's `max.connections`.
        connections_max: usize = 20_000,
        /// Kafka's `max.connections.per.ip`.
        connections_per_address_max: usize = 10_000,
        /// Kafka's `socket.request.max.bytes`: the largest request.
        frame_bytes_max: usize = 100 * 1024 * 1024,
        /// The most bytes of unanswered requests for each connection. Above it the broker stops
        /// reading from the connection, but a single larger request is accepted. It also limits
        /// the records in an answer, which has at least one batch.
        in_flight_bytes_max: usize = 16 * 1024 * 1024,
        /// The time for the TLS handshake, and again for the login.
        greeting_timeout_ms: u64 = 10_000,
        /// A connection is closed if a frame takes longer, or 16 MiB of a larger one.
        frame_timeout_ms: u64 = 30_000,
        /// A connection is closed after this time without a request.
        idle_timeout_ms: u64 = 600_000,
    }
}

section! {
    /// `[listeners.peer]`: the listener for the other nodes.
    PeerListener {
        /// Where it accepts connections.
        bind: Bind = Bind::loopback(7170),
        /// The address for nodes that don't find this one in their `cluster.nodes`, as `host:port`.
        /// By default it is the one in this node's `cluster.nodes`, or else `bind`.
        advertised: Option<String> = None,
        /// Whether the links between nodes are encrypted. They need no certificate.
        tls: TlsMode = TlsMode::Off,
        /// Each node opens two connections, one for control and one for data.
        connections_max: usize = 256,
        /// The largest message of an authenticated peer. It should hold the largest batch that a
        /// client may send.
        frame_bytes_max: usize = PEER_FRAME_BYTES_MAX,
        /// The most bytes queued for each connection in each direction.
        in_flight_bytes_max: usize = 64 * 1024 * 1024,
        /// A new connection is closed if the peer isn't authenticated in this time.
        handshake_timeout_ms: u64 = 2_000,
    }
}

section! {
    /// `[listeners.http]`: the listener for the console, metrics, health checks and the schema registry.
    HttpListener {
        /// Whether the broker opens this listener.
        enabled: bool = true,
        /// Where it accepts connections.
        bind: Bind = Bind::loopback(8081),
        /// Whether connections are encrypted.
        tls: TlsMode = TlsMode::Off,
        /// Who may connect. On loopback the default is `none`; elsewhere it must be set.
        authentication: Option<Authentication> = None,
        /// Whether `plain` also accepts passwords on connections without TLS.
        plain_without_tls: bool = false,
        /// Users of this listener alone. If it has any, `plain` admits no others.
        users: Option<Users> = None,
        /// Hosts whose web pages may send changes, besides the node's own names.
        allowed_hosts: Hosts = Hosts::default(),
        /// Further connections are closed immediately.
        connections_max: usize = 1_000,
        /// For a request, its headers, and the time between two requests of a connection.
        timeout_ms: u64 = 30_000,
        /// Whether `/metrics` has values for each partition.
        partition_metrics: bool = true,
        /// Whether it serves the console and its API.
        console: ConsoleMode = ConsoleMode::Auto,
    }
}

impl Listeners {
    /// The enabled listeners for clients, with their names.
    pub fn for_clients(&self) -> impl Iterator<Item = (&str, &Listener)> {
        self.sections().filter(|(_, listener)| listener.enabled)
    }

    fn sections(&self) -> impl Iterator<Item = (&str, &Listener)> {
        let named = self.named.iter().map(|(name, it)| (name.as_str(), it));
        [("native", &self.native), ("kafka", &self.kafka)]
            .into_iter()
            .chain(named)
    }

    /// The HTTP listener if it is enabled, unless another listener has its port. That one goes first, since configs of
    /// earlier versions don't know HTTP.
    pub fn http(&self) -> Option<&HttpListener> {
        let mut others = self
            .for_clients()
            .map(|(_, it)| &it.bind)
            .chain([&self.peer.bind]);
        let port = self.http.bind.address.port();
        let is_taken = port != 0 && others.any(|it| it.address.port() == port);
        (self.http.enabled && !is_taken).then_some(&self.http)
    }
}

impl Listener {
    fn built_in(protocol: Protocol, port: u16) -> Listener {
        Listener {
            protocol,
            bind: Bind::loopback(port),
            ..Listener::default()
        }
    }

    /// The host and port that clients are told, if the listener is bound to `bound`.
    pub fn advertised(&self, bound: SocketAddr) -> (String, u16) {
        match self.advertised.as_deref().and_then(host_and_port) {
            Some((host, port)) => (host.to_owned(), port),
            None => (self.bind.host(), bound.port()),
        }
    }

    /// The host that clients are told.
    pub fn advertised_host(&self) -> String {
        self.advertised(self.bind.address).0
    }
}

pub(super) fn validate(listeners: &Listeners, log: &Log) -> Result<(), ConfigError> {
    key!(listeners.http.connections_max).at_least(1)?;
    key!(listeners.http.timeout_ms).timeout()?;
    require(
        listeners.for_clients().next().is_some(),
        "listeners.native.enabled",
        "and listeners.kafka.enabled can't both be false: nobody could reach the broker",
    )?;
    validate_names(listeners)?;
    validate_addresses(listeners)?;
    for (name, listener) in listeners.sections() {
        validate_listener(name, listener, log)?;
        let in_flight = listener.in_flight_bytes_max;
        key!(listeners.queued_max_request_bytes).require(
            |it| it == 0 || it >= in_flight || !listener.enabled,
            format!("must be at least listeners.{name}.in_flight_bytes_max ({in_flight})"),
        )?;
    }
    key!(listeners.queued_max_response_bytes).require(
        |it| it == 0 || it >= RESPONSE_BYTES_MIN,
        format!("must be 0 or at least {RESPONSE_BYTES_MIN}"),
    )?;
    key!(listeners.queued_max_response_bytes).at_most(QUEUED_BYTES_MAX)?;
    key!(listeners.queued_max_request_bytes).at_most(QUEUED_BYTES_MAX)
}

/// A name must be usable in the name of an environment variable.
fn validate_names(listeners: &Listeners) -> Result<(), ConfigError> {
    for (name, listener, protocol) in [
        ("native", &listeners.native, Protocol::Native),
        ("kafka", &listeners.kafka, Protocol::Kafka),
    ] {
        let reason =
            format!("must be \"{name}\": for the other protocol, add a listener with another name");
        require(
            listener.protocol == protocol,
            &format!("listeners.{name}.protocol"),
            reason,
        )?;
    }
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_word = |word: &str| !word.is_empty() && word.chars().all(is_allowed);
    for name in listeners.named.keys() {
        let key = format!("listeners.{name}");
        let reason =
            "must be named with lower-case letters, digits and single underscores between them";
        require(name.split('_').all(is_word), &key, reason)?;
        require(
            name != RESERVED_NAME,
            &key,
            "has a reserved name: choose another",
        )?;
    }
    Ok(())
}

fn validate_addresses(listeners: &Listeners) -> Result<(), ConfigError> {
    for (at, (name, listener)) in listeners.for_clients().enumerate() {
        let mut earlier = listeners.for_clients().take(at);
        if let Some((other, _)) = earlier.find(|(_, it)| it.bind.collides_with(&listener.bind)) {
            let reason = format!(
                "is {}, but listeners.{other} uses that port: change one, or set listeners.{other}.enabled = false",
                listener.bind
            );
            return Err(ConfigError::value(
                &format!("listeners.{name}.bind"),
                reason,
            ));
        }
    }
    Ok(())
}

fn validate_listener(name: &str, listener: &Listener, log: &Log) -> Result<(), ConfigError> {
    let Listener {
        enabled: _,
        protocol: _,
        bind,
        advertised,
        tls,
        authentication,
        plain_without_tls: _,
        users: _,
        connections_max,
        connections_per_address_max,
        frame_bytes_max,
        in_flight_bytes_max,
        greeting_timeout_ms,
        frame_timeout_ms,
        idle_timeout_ms,
    } = listener;
    let key = |key: &str| format!("listeners.{name}.{key}");

    match advertised {
        Some(text) => validate_advertised(&key("advertised"), text)?,
        None => require(
            !bind.address.ip().is_unspecified(),
            &key("advertised"),
            format!("must say where clients reach this broker, since bind is {bind}"),
        )?,
    }
    Key(key("connections_max"), *connections_max).at_least(1)?;
    Key(
        key("connections_per_address_max"),
        *connections_per_address_max,
    )
    .at_least(1)?;
    validate_sizes(name, *frame_bytes_max, *in_flight_bytes_max, log)?;
    // Earlier builds accepted any value, and had neither TLS nor logins.
    if *tls != TlsMode::Off || authentication.is_some() {
        Key(key("greeting_timeout_ms"), *greeting_timeout_ms).timeout()?;
    }
    Key(key("frame_timeout_ms"), *frame_timeout_ms).timeout()?;
    Key(key("idle_timeout_ms"), *idle_timeout_ms).timeout()
}

pub(super) fn validate_peer(listeners: &Listeners, log: &Log) -> Result<(), ConfigError> {
    let peer = &listeners.peer;
    if let Some(text) = &peer.advertised {
        validate_advertised("listeners.peer.advertised", text)?;
    }
    key!(listeners.peer.connections_max).at_least(1)?;
    validate_sizes("peer", peer.frame_bytes_max, peer.in_flight_bytes_max, log)?;
    key!(listeners.peer.handshake_timeout_ms).timeout()
}

fn validate_advertised(key: &str, text: &str) -> Result<(), ConfigError> {
    let Some((host, port)) = host_and_port(text) else {
        let reason = format!("must be host:port with a port from 1 to 65535, but is {text:?}");
        return Err(ConfigError::value(key, reason));
    };
    let address = host.parse::<IpAddr>();
    require(
        !address.is_ok_and(|address| address.is_unspecified()),
        key,
        format!(
            "can't be {text}: it means all addresses of a machine, and nobody can connect to it. Use the name or address of this machine, such as broker1.example.com:{port}"
        ),
    )
}

/// Both sizes must hold a record batch of the usual size. As in Kafka, `log.message_max_bytes` may exceed them.
fn validate_sizes(
    name: &str,
    frame_bytes_max: usize,
    in_flight_bytes_max: usize,
    log: &Log,
) -> Result<(), ConfigError> {
    let usual_bytes = log.message_max_bytes.min(Log::default().message_max_bytes);
    let min = usual_bytes + FRAME_OVERHEAD_BYTES;
    let rule = format!(
        "must be at least {min}, to hold a batch of {usual_bytes} bytes (log.message_max_bytes)"
    );
    let check = |key: &str, bytes: usize, max: usize| {
        let key = Key(format!("listeners.{name}.{key}"), bytes);
        key.require(|it| it >= min, &rule).and(key.at_most(max))
    };
    check("frame_bytes_max", frame_bytes_max, FRAME_BYTES_MAX)?;
    check(
        "in_flight_bytes_max",
        in_flight_bytes_max,
        IN_FLIGHT_BYTES_MAX,
    )
}

/// Splits `host:port`. An IPv6 address must be in brackets, and is returned without them.
pub(super) fn host_and_port(text: &str) -> Option<(&str, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let port: u16 = port.parse().ok().filter(|port| *port != 0)?;
    let host = match host.strip_prefix('[') {
        Some(address) => address
            .strip_suffix(']')
            .filter(|address| address.parse::<Ipv6Addr>().is_ok())?,
        None => host,
    };
    let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    let is_address = host.parse::<Ipv6Addr>().is_ok() && text.starts_with('[');
    (is_address || (!host.is_empty() && host.chars().all(is_name))).then_some((host, port))
}
