//! This node, and how it finds the others. Kafka's controller listener becomes Klamm's peer listener.

use super::given::Setting;
use super::listeners::{Listener, Listeners};
use super::translator::{Translated, Translator};
use klamm_config::{Config, ConfigError};

const LOOPBACK_HOSTS: [&str; 3] = ["localhost", "127.0.0.1", "[::1]"];
/// Kafka's `broker.session.timeout.ms`, which suits any heartbeat interval that Kafka accepts without it.
const SESSION_MS: i64 = 9_000;
/// Nodes on one machine add their id, modulo this, to the ports of Klamm's own listeners.
const PORT_SHIFTS: i64 = 100;
const VOTERS_ADVICE: &str = "list one, three or five of the brokers in controller.quorum.voters as ID@HOST:PORT, with \
     a port of their own";

/// A node that votes.
struct Voter {
    id: i64,
    host: String,
    port: u16,
}

impl Voter {
    /// Bitnami's `KAFKA_INITIAL_CONTROLLERS` adds the id of a directory after the port.
    fn parse(text: &str) -> Option<Voter> {
        let (id, address) = text.split_once('@')?;
        let (host, port) =
            host_and_port(address).or_else(|| host_and_port(address.rsplit_once(':')?.0))?;
        Some(Voter {
            id: id.parse().ok()?,
            host: host.to_owned(),
            port,
        })
    }
}

fn host_and_port(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host, port.parse().ok()?))
}

/// What to say if a cluster's secret is missing or invalid.
pub(super) fn secret_advice(error: &ConfigError) -> String {
    format!(
        "{error}. Kafka needs no such secret, but Klamm's nodes do: give them all the same output of `openssl rand -base64 32`, in \
         KLAMM__CLUSTER__SECRET, or in a file that klamm.cluster.secret_file names"
    )
}

impl Translator<'_> {
    pub fn node(&mut self) -> Translated {
        let id = self.node_id()?;
        self.data_dir()?;
        self.sessions()?;
        if let Some(roles) = self.take("process.roles")
            && !roles.items().any(|role| role == "broker")
        {
            return Err(roles.says(format!(
                "lacks broker, but Klamm has no separate controllers: remove this node, and \
                 {VOTERS_ADVICE}"
            )));
        }
        if !self.names_listeners() {
            return Ok(());
        }
        let listeners = self.read_listeners()?;
        self.client_listeners(&listeners)?;
        let voters = self.voters(id, &listeners)?;
        self.cluster(id, &voters, &listeners)
    }

    fn node_id(&mut self) -> Translated<i64> {
        let mut found: Option<(&Setting, i64)> = None;
        for setting in [self.take("node.id"), self.take("broker.id")]
            .into_iter()
            .flatten()
        {
            match (setting.number()?, found) {
                // Kafka's default, which asks ZooKeeper for an id.
                (-1, _) => {}
                (id, Some((first, first_id))) if id != first_id => {
                    return Err(first.says(format!("and {} differ", setting.origin)));
                }
                (id, _) => found = Some((setting, id)),
            }
        }
        let Some((setting, id)) = found else {
            return Ok(Config::default().node.id.0.into());
        };
        self.set_from(setting, "node.id", id);
        Ok(id)
    }

    fn data_dir(&mut self) -> Translated {
        let Some(setting) = self.take_first(["log.dirs", "log.dir"]) else {
            return Ok(());
        };
        match Vec::from_iter(setting.items())[..] {
            _ if self.has_own("node.data_dir") => {}
            [dir] => self.set_from(setting, "node.data_dir", dir),
            _ => {
                return Err(setting.says(
                    "must name one directory: combine the disks with RAID or LVM, or run a node \
                 for each",
                ));
            }
        }
        Ok(())
    }

    fn sessions(&mut self) -> Translated {
        if let Some(setting) = self.take("broker.heartbeat.interval.ms") {
            self.set_from(
                setting,
                "cluster.broker_heartbeat_interval_ms",
                setting.number()?,
            );
            self.set_from(setting, "cluster.broker_session_timeout_ms", SESSION_MS);
        }
        if let Some(setting) = self.take("broker.session.timeout.ms") {
            self.set_from(
                setting,
                "cluster.broker_session_timeout_ms",
                setting.number()?,
            );
        }
        Ok(())
    }

    /// Empty for a node that is alone. A node that may have peers is refused, since it would found a cluster of its own.
    fn voters(&mut self, id: i64, listeners: &Listeners) -> Translated<Vec<Voter>> {
        let servers = self.take("controller.quorum.bootstrap.servers");
        let zookeeper = self.take("zookeeper.connect");
        if let Some(setting) = self.take("controller.quorum.voters") {
            let parse = |text| {
                Voter::parse(text)
                    .ok_or_else(|| setting.says(format!("has {text:?}, which isn't ID@HOST:PORT")))
            };
            return setting.items().map(parse).collect();
        }
        match (servers, zookeeper) {
            _ if self.has_own("cluster.nodes") => {}
            (Some(servers), _)
                if !servers
                    .items()
                    .all(|address| self.is_own_controller(address, listeners)) =>
            {
                return Err(servers.says(format!(
                    "has an address that isn't this node's controller listener. For a \
                     cluster, {VOTERS_ADVICE}"
                )));
            }
            (None, Some(zookeeper)) if id > 1 || self.expects_replicas() => {
                return Err(zookeeper.says(format!(
                    "can't lead Klamm to other brokers: {VOTERS_ADVICE}. If this is the only \
                     broker, remove the setting"
                )));
            }
            (None, Some(zookeeper)) => self.notice(zookeeper.says(format!(
                "has no effect, so this broker runs alone. If there are others, {VOTERS_ADVICE}"
            ))),
            _ => {}
        }
        Ok(Vec::new())
    }

    fn is_own_controller(&self, address: &str, listeners: &Listeners) -> bool {
        let Some(((host, port), controller)) =
            host_and_port(address).zip(listeners.controller.as_ref())
        else {
            return false;
        };
        let all = listeners.for_clients.iter().chain([controller]);
        let endpoints =
            all.flat_map(|listener| listener.advertised.iter().chain([&listener.bound]));
        let mut own_hosts = (endpoints.map(|endpoint| &*endpoint.host))
            .chain(LOOPBACK_HOSTS)
            .chain(self.machine.host_name.as_deref());
        port == controller.bound.port && own_hosts.any(|own| own == host)
    }

    fn expects_replicas(&self) -> bool {
        let mut settings = self.given.settings.iter();
        settings.any(|(name, setting)| {
            name.ends_with("replication.factor") && setting.number().is_ok_and(|count| count > 1)
        })
    }

    fn cluster(&mut self, id: i64, voters: &[Voter], listeners: &Listeners) -> Translated {
        let is_alone = voters.iter().all(|voter| voter.id == id);
        let shares_machine = !is_alone
            && voters
                .iter()
                .all(|voter| LOOPBACK_HOSTS.contains(&&*voter.host));
        let shift = if shares_machine {
            (id % PORT_SHIFTS) as u16
        } else {
            0
        };
        let defaults = Config::default().listeners;
        if shares_machine {
            for (key, bind) in [
                ("listeners.native.bind", defaults.native.bind),
                ("listeners.http.bind", defaults.http.bind),
            ] {
                self.set(key, format!("127.0.0.1:{}", bind.address.port() + shift));
            }
        }
        let Listeners {
            controller,
            inter_broker,
            ..
        } = listeners;
        match voters.iter().find(|voter| voter.id == id) {
            Some(own) => {
                let bind = match controller {
                    Some(controller) => controller.bound.bind_with(controller.bound.port),
                    None => inter_broker.bound.bind_with(own.port),
                };
                self.set("listeners.peer.bind", bind);
                self.set(
                    "listeners.peer.advertised",
                    format!("{}:{}", own.host, own.port),
                );
            }
            None if is_alone => {}
            None => self.observer(inter_broker, defaults.peer.bind.address.port() + shift)?,
        }
        if inter_broker.protocol.has_tls() || self.controller_has_tls()? {
            self.set("listeners.peer.tls", "required");
        }
        if !is_alone {
            let nodes = voters
                .iter()
                .map(|Voter { id, host, port }| format!("{id}@{host}:{port}"));
            self.set("cluster.nodes", Vec::from_iter(nodes).join(","));
            match voters.len() {
                1 | 3 | 5 => self.set(
                    "cluster.voters",
                    klamm_model::join(voters.iter().map(|voter| voter.id), ","),
                ),
                count => self.notice(format!(
                    "controller.quorum.voters has {count} nodes, but only the first {} by id \
                     will vote",
                    if count == 2 { "one" } else { "three" }
                )),
            }
        }
        Ok(())
    }

    /// Kafka's brokers replicate over a listener for clients, and Klamm's over a port of their own.
    fn observer(&mut self, inter_broker: &Listener, port: u16) -> Translated {
        let host = self.advertised_host(inter_broker)?;
        self.set("listeners.peer.bind", inter_broker.bound.bind_with(port));
        self.set("listeners.peer.advertised", format!("{host}:{port}"));
        self.notice(format!(
            "this node has no controller listener, so the other nodes must be able to reach \
             it at {host}:{port}"
        ));
        Ok(())
    }

    /// Also for a node that has no such listener itself, since all nodes must agree.
    fn controller_has_tls(&mut self) -> Translated<bool> {
        let names = self.take("controller.listener.names");
        match names.and_then(|names| names.items().next()) {
            Some(name) => Ok(self.protocol_of(name, true)?.has_tls()),
            None => Ok(false),
        }
    }
}
