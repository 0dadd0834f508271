//! Kafka's listeners, and the sections of `[listeners]` that they become.

use super::given::{LISTENER_PREFIX, Setting};
use super::translator::{Translated, Translator};
use klamm_config::{Config, FRAME_OVERHEAD_BYTES};

const DEFAULT_PORT: u16 = 9092;
const DAY_MS: i64 = 24 * 60 * 60 * 1000;
const FRAME_BYTES_MAX: i64 = 1 << 30;
/// Names of sections that Klamm uses for something else.
const RESERVED_SECTIONS: [&str; 5] = ["http", "kafka", "native", "node", "peer"];

/// Kafka's security protocols.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Plaintext,
    Ssl,
    SaslPlaintext,
    SaslSsl,
}

impl Protocol {
    fn named(name: &str) -> Option<Protocol> {
        match name.trim().to_uppercase().as_str() {
            "PLAINTEXT" => Some(Protocol::Plaintext),
            "SSL" => Some(Protocol::Ssl),
            "SASL_PLAINTEXT" => Some(Protocol::SaslPlaintext),
            "SASL_SSL" => Some(Protocol::SaslSsl),
            _ => None,
        }
    }

    pub fn has_tls(self) -> bool {
        matches!(self, Protocol::Ssl | Protocol::SaslSsl)
    }
}

/// `NAME://HOST:PORT`.
#[derive(Clone, Debug)]
pub(super) struct Endpoint {
    /// In upper case.
    pub name: String,
    /// Empty for all addresses. An IPv6 address has its brackets.
    pub host: String,
    pub port: u16,
}

impl Endpoint {
    fn parse_all(setting: &Setting) -> Translated<Vec<Endpoint>> {
        let parse = |text: &str| {
            let (name, address) = text.split_once("://")?;
            let (host, port) = address.rsplit_once(':')?;
            Some(Endpoint {
                name: name.to_uppercase(),
                host: host.to_owned(),
                port: port.parse().ok()?,
            })
        };
        let mut endpoints: Vec<Endpoint> = Vec::new();
        for text in setting.items() {
            let endpoint = parse(text).ok_or_else(|| {
                setting.says(format!("has {text:?}, which isn't NAME://HOST:PORT"))
            })?;
            if endpoints.iter().any(|other| other.name == endpoint.name) {
                return Err(setting.says(format!("has {} twice", endpoint.name)));
            }
            endpoints.push(endpoint);
        }
        Ok(endpoints)
    }

    pub fn has_all_addresses(&self) -> bool {
        ["", "0.0.0.0", "[::]"].contains(&&*self.host)
    }

    /// The same host with this port, as `bind` wants it.
    pub fn bind_with(&self, port: u16) -> String {
        match &*self.host {
            "" => format!("0.0.0.0:{port}"),
            host => format!("{host}:{port}"),
        }
    }
}

/// One of this node's listeners.
#[derive(Clone, Debug)]
pub(super) struct Listener {
    pub bound: Endpoint,
    /// `None` unless `advertised.listeners` has it.
    pub advertised: Option<Endpoint>,
    pub protocol: Protocol,
}

impl Listener {
    pub fn name(&self) -> &str {
        &self.bound.name
    }

    /// The full name of one of its keys in Klamm's config. The section depends only on the listener itself, since it must be the
    /// same on all nodes.
    pub fn key(&self, key: &str) -> String {
        let lower = self.name().to_lowercase();
        let words = lower.split(|c: char| !c.is_ascii_alphanumeric());
        let section = Vec::from_iter(words.filter(|word| !word.is_empty())).join("_");
        match (section.as_str(), self.protocol) {
            ("plaintext", Protocol::Plaintext) => format!("listeners.kafka.{key}"),
            (reserved, _) if RESERVED_SECTIONS.contains(&reserved) => {
                format!("listeners.kafka_{reserved}.{key}")
            }
            _ => format!("listeners.{section}.{key}"),
        }
    }

    /// The name of a setting for this listener alone.
    pub fn prefixed(&self, name: &str) -> String {
        format!("{LISTENER_PREFIX}{}.{name}", self.name())
    }
}

/// This node's listeners by their purposes.
pub(super) struct Listeners {
    pub for_clients: Vec<Listener>,
    pub controller: Option<Listener>,
    /// The one of `for_clients` over which Kafka's brokers replicate.
    pub inter_broker: Listener,
}

impl<'a> Translator<'a> {
    /// Reads a setting that a listener may override.
    pub fn take_of(&mut self, listener: &Listener, name: &str) -> Option<&'a Setting> {
        self.take_first([&listener.prefixed(name), name])
    }

    /// Whether the settings say anything about where the broker listens.
    pub fn names_listeners(&self) -> bool {
        let names = [
            "listeners",
            "advertised.listeners",
            "advertised.host.name",
            "host.name",
            "port",
            "controller.quorum.voters",
            "zookeeper.connect",
        ];
        self.given.has_file || names.iter().any(|name| self.given.get(name).is_some())
    }

    pub fn read_listeners(&mut self) -> Translated<Listeners> {
        let bound = self.endpoints("listeners", "host.name", "port", DEFAULT_PORT)?;
        let bound = bound.unwrap_or_else(|| vec![plaintext("", DEFAULT_PORT)]);
        let advertised = self.endpoints(
            "advertised.listeners",
            "advertised.host.name",
            "advertised.port",
            bound[0].port,
        )?;
        let advertised = advertised.unwrap_or_default();
        let is_bound = |name: &str| bound.iter().any(|endpoint| endpoint.name == name);
        if let Some(stray) = advertised.iter().find(|endpoint| !is_bound(&endpoint.name)) {
            return Err(format!(
                "advertised.listeners has {}, which isn't one of the listeners",
                stray.name
            ));
        }
        let controllers = self.take("controller.listener.names");
        let is_controller = |name: &str| {
            controllers
                .is_some_and(|names| names.items().any(|other| other.eq_ignore_ascii_case(name)))
        };
        let (mut for_clients, mut controller) = (Vec::new(), None);
        for bound in bound {
            let listener = Listener {
                advertised: advertised
                    .iter()
                    .find(|other| other.name == bound.name)
                    .cloned(),
                protocol: self.protocol_of(&bound.name, is_controller(&bound.name))?,
                bound,
            };
            match is_controller(listener.name()) {
                true => _ = controller.get_or_insert(listener),
                false => for_clients.push(listener),
            }
        }
        let chosen = self.take_first([
            "inter.broker.listener.name",
            "security.inter.broker.protocol",
        ]);
        let chosen = chosen.map_or("PLAINTEXT", |setting| &setting.value);
        let inter_broker = for_clients
            .iter()
            .find(|listener| listener.name().eq_ignore_ascii_case(chosen));
        let inter_broker = inter_broker.or(for_clients.first()).cloned();
        Ok(Listeners {
            inter_broker: inter_broker.ok_or("listeners has none for clients")?,
            for_clients,
            controller,
        })
    }

    /// A list of endpoints, or else the single one that Kafka's releases before 3.0 make of a host and a port.
    fn endpoints(
        &mut self,
        list: &str,
        host: &str,
        port: &str,
        default_port: u16,
    ) -> Translated<Option<Vec<Endpoint>>> {
        if let Some(setting) = self.take(list) {
            return Ok(
                Some(Endpoint::parse_all(setting)?).filter(|endpoints| !endpoints.is_empty())
            );
        }
        let (host, port) = (self.take(host), self.take(port));
        let number = port.map(|port| port.value.parse().map_err(|_| port.says("isn't a port")));
        let endpoint = plaintext(
            host.map_or("", |host| &host.value),
            number.transpose()?.unwrap_or(default_port),
        );
        Ok(host.or(port).map(|_| vec![endpoint]))
    }

    /// As in Kafka, the controller's listener is plaintext by default.
    pub fn protocol_of(&mut self, name: &str, is_controller: bool) -> Translated<Protocol> {
        let map = self.take("listener.security.protocol.map");
        let mut entries = map
            .iter()
            .flat_map(|map| map.items())
            .filter_map(|entry| entry.split_once(':'));
        let protocol = match entries.find(|(other, _)| other.trim().eq_ignore_ascii_case(name)) {
            Some((_, protocol)) => Protocol::named(protocol),
            None => Protocol::named(name).or(is_controller.then_some(Protocol::Plaintext)),
        };
        protocol.ok_or_else(|| {
            format!(
                "listener.security.protocol.map must map {name} to PLAINTEXT, SSL, \
                 SASL_PLAINTEXT or SASL_SSL"
            )
        })
    }

    /// The host at which others reach a listener.
    pub fn advertised_host(&mut self, listener: &Listener) -> Translated<String> {
        let (endpoint, name) = (
            listener.advertised.as_ref().unwrap_or(&listener.bound),
            listener.name(),
        );
        match (&listener.advertised, &self.machine.host_name) {
            (Some(advertised), _) if !advertised.host.is_empty() => Ok(advertised.host.clone()),
            _ if !endpoint.has_all_addresses() => Ok(endpoint.host.clone()),
            (_, Some(host)) => {
                self.notice(format!(
                    "the listener {name} advertises this machine's name, {host}; \
                     advertised.listeners can name another"
                ));
                Ok(host.clone())
            }
            (_, None) => Err(format!("advertised.listeners must name a host for {name}")),
        }
    }

    /// Sets the sections of the listeners for clients.
    pub fn client_listeners(&mut self, listeners: &Listeners) -> Translated {
        self.set("listeners.kafka.enabled", false);
        self.limits(None)?;
        let mut own_users = Vec::new();
        let mut admits_anybody = false;
        for listener in &listeners.for_clients {
            self.addresses(listener)?;
            self.limits(Some(listener))?;
            let (authentication, users) = self.authentication(listener, &listeners.inter_broker)?;
            admits_anybody |= authentication.none;
            if own_users.is_empty()
                || listener.name() == listeners.inter_broker.name() && !users.is_empty()
            {
                own_users = users;
            }
        }
        self.certificates(&listeners.for_clients)?;
        if !admits_anybody {
            self.close_own_listeners(&own_users);
        }
        Ok(())
    }

    fn addresses(&mut self, listener: &Listener) -> Translated {
        let bind = listener.bound.bind_with(listener.bound.port);
        let (host, port) = (
            self.advertised_host(listener)?,
            listener.advertised.as_ref().unwrap_or(&listener.bound).port,
        );
        for (key, name, address) in [
            ("bind", "listeners", bind),
            (
                "advertised",
                "advertised.listeners",
                format!("{host}:{port}"),
            ),
        ] {
            match self.given.get(name) {
                // Port 0 is known only once the listener is bound.
                _ if key == "advertised" && port == 0 => {}
                Some(setting) => self.set_from(setting, &listener.key(key), address),
                None => self.set(&listener.key(key), address),
            }
        }
        self.set(&listener.key("enabled"), true);
        self.set(&listener.key("protocol"), "kafka");
        Ok(())
    }

    /// Without a listener, sets the limits of `[listeners.kafka]`, which DescribeConfigs reports. Both forms set the shared limits.
    fn limits(&mut self, listener: Option<&Listener>) -> Translated {
        let defaults = Config::default();
        let frame_bytes_min = (defaults.log.message_max_bytes + FRAME_OVERHEAD_BYTES) as i64;
        for (name, key, min, max) in [
            ("max.connections", "connections_max", 0, i64::MAX),
            (
                "max.connections.per.ip",
                "connections_per_address_max",
                0,
                i64::MAX,
            ),
            ("connections.max.idle.ms", "idle_timeout_ms", 1, DAY_MS),
            (
                "socket.request.max.bytes",
                "frame_bytes_max",
                frame_bytes_min,
                FRAME_BYTES_MAX,
            ),
        ] {
            let setting = match listener {
                Some(listener) if name == "max.connections" => self.take_of(listener, name),
                _ => self.take(name),
            };
            let Some(setting) = setting else {
                continue;
            };
            let number = match setting.number()? {
                // Kafka never closes idle connections then.
                ..0 if key == "idle_timeout_ms" => {
                    self.notice(
                        setting.says("is negative, but Klamm closes idle connections after a day"),
                    );
                    max
                }
                _ => self.bounded(setting, min, max)?,
            };
            let full_key = listener.map_or(format!("listeners.kafka.{key}"), |listener| {
                listener.key(key)
            });
            self.set_from(setting, &full_key, number);
            // A batch must fit into the frames of all listeners.
            if key == "frame_bytes_max" && number > defaults.listeners.native.frame_bytes_max as i64
            {
                self.set("listeners.native.frame_bytes_max", number);
                self.set(
                    "listeners.peer.frame_bytes_max",
                    (number + (1 << 20)).min(max),
                );
            }
        }
        if let Some(setting) = self.take("queued.max.request.bytes") {
            if setting.number()? <= 0 {
                self.notice(
                    setting
                        .says("sets no limit, but Klamm always has one, by the machine's memory"),
                );
                return Ok(());
            }
            let bytes = self.bounded(
                setting,
                defaults.listeners.kafka.in_flight_bytes_max as i64,
                1 << 40,
            )?;
            self.set_from(setting, "listeners.queued_max_request_bytes", bytes);
        }
        Ok(())
    }
}

fn plaintext(host: &str, port: u16) -> Endpoint {
    Endpoint {
        name: "PLAINTEXT".to_owned(),
        host: host.to_owned(),
        port,
    }
}
