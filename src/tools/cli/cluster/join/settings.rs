//! Derives a new node's settings from those of the node that has invited it. Everything that isn't about the machine
//! stays the same, so that the new node is no less secure than the others.

use std::net::IpAddr;
use std::path::PathBuf;

use serde_json::Value;

use klamm_config::{Host, Settings, without_defaults};
use klamm_node::Invitation;

use crate::client_files::CA_FILE;
use crate::error::CliError;
use crate::security::{NODE_CERTIFICATE_FILE, NODE_KEY_FILE};

/// What distinguishes the new node.
pub struct NewNode {
    /// The name or address that it should advertise, without brackets.
    pub host: Option<String>,
    /// Its address on the way to the inviting node.
    pub ip: IpAddr,
    pub rack: Option<String>,
    pub data_dir: PathBuf,
    /// The key and the value that give it the cluster's secret.
    pub secret: (&'static str, String),
    /// The address at which it has reached the inviting node.
    pub seed: Host,
    /// Whether that node is on the same machine, so that the new one needs other ports.
    pub shares_machine: bool,
}

impl NewNode {
    pub fn settings(&self, invitation: Invitation) -> Result<Settings, CliError> {
        let Invitation {
            node_id,
            host,
            mut seeds,
            settings: theirs,
            ..
        } = invitation;
        if let Some(key) = theirs
            .keys()
            .find(|key| key.ends_with(".users") && key.starts_with("listeners."))
        {
            return Err(CliError::failed(format!(
                "that node has passwords in {key}, which it doesn't send: copy its config, and change node.id and the addresses"
            )));
        }
        let mut settings = theirs.clone();
        settings.retain(|key, _| !is_about_the_machine(key));
        let mut set = |key: &str, value: &str| settings.insert(key.to_owned(), value.into());

        let their_address = seeds.insert(host, self.seed.to_string());
        let seeds = Vec::from_iter(seeds.iter().map(|(id, address)| format!("{id}@{address}")));
        set("cluster.nodes", &seeds.join(","));
        set(self.secret.0, &self.secret.1);
        set("node.data_dir", &self.data_dir.to_string_lossy());
        if let Some(rack) = &self.rack {
            set("node.rack", rack);
        }
        for (key, file) in [
            ("tls.certificate_file", NODE_CERTIFICATE_FILE),
            ("tls.key_file", NODE_KEY_FILE),
            ("tls.ca_file", CA_FILE),
        ] {
            if theirs.contains_key(key) {
                set(key, file);
            }
        }
        let port_offset = if self.shares_machine {
            (node_id.0 - host.0).saturating_mul(port_step(&theirs))
        } else {
            0
        };
        for (key, their_bind) in &theirs {
            let Some((listener, their_bind)) = key.strip_suffix(".bind").zip(their_bind.as_str())
            else {
                continue;
            };
            let (advertised, is_peer) = (
                format!("{listener}.advertised"),
                listener == "listeners.peer",
            );
            let bind = self.bind(&shifted(their_bind, port_offset)?);
            set(key, &bind.to_string());
            let their_advertised = match is_peer {
                true => their_address.as_deref(),
                false => theirs.get(&advertised).and_then(Value::as_str),
            };
            let own = |name| Host {
                name,
                port: bind.port,
            };
            let address = match (&self.host, their_advertised) {
                _ if listener == "listeners.http" || !is_peer && is_loopback(&bind) => continue,
                (Some(host), _) => own(host.clone()),
                (None, Some(address)) if self.shares_machine => shifted(address, port_offset)?,
                (None, _) => own(self.ip.to_string()),
            };
            set(&advertised, &address.to_string());
        }
        settings.insert("node.id".into(), node_id.0.into());
        Ok(without_defaults(settings))
    }

    /// A listener on one interface stays on one, since that may be all that protects it.
    fn bind(&self, theirs: &Host) -> Host {
        let is_everywhere = theirs
            .name
            .parse()
            .is_ok_and(|ip: IpAddr| ip.is_unspecified());
        match self.shares_machine || is_everywhere || is_loopback(theirs) {
            true => theirs.clone(),
            false => Host {
                name: self.ip.to_string(),
                port: theirs.port,
            },
        }
    }
}

/// The distance between the ports of two successive nodes. It is 1, unless one listener would soon reach another's port.
fn port_step(settings: &Settings) -> i32 {
    const NEAR: i32 = 10;
    let binds = settings.iter().filter(|(key, _)| key.ends_with(".bind"));
    let port = |bind: &Value| bind.as_str()?.rsplit_once(':')?.1.parse().ok();
    let ports: Vec<i32> = binds.filter_map(|(_, bind)| port(bind)).collect();
    let collides = |step: &i32| {
        let reaches_another = |port| (1..NEAR).any(|nodes| ports.contains(&(port + nodes * step)));
        ports.iter().any(reaches_another)
    };
    (1..i32::from(u16::MAX))
        .find(|step| !collides(step))
        .unwrap_or(1)
}

fn is_about_the_machine(key: &str) -> bool {
    key.starts_with("node.")
        || key.starts_with("tls.")
        || key.ends_with(".advertised")
        || matches!(
            key,
            "cluster.voters"
                | "cluster.secret"
                | "cluster.secret_file"
                | "remote.secret_access_key"
        )
}

fn is_loopback(host: &Host) -> bool {
    host.name == "localhost"
        || host
            .name
            .parse()
            .is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback())
}

/// `host:port` with a higher port, unless that is 0.
fn shifted(address: &str, offset: i32) -> Result<Host, CliError> {
    let (name, port) = address.rsplit_once(':').unwrap_or_default();
    let port = match port.parse::<u16>() {
        Ok(0) => Some(0),
        port => port
            .ok()
            .and_then(|port| u16::try_from(i32::from(port) + offset).ok()),
    };
    let port = port.ok_or_else(|| {
        CliError::failed(format!("there is no port {offset} above that of {address}"))
    })?;
    let name = name.trim_matches(['[', ']']).to_owned();
    Ok(Host {
        name,
        port: Some(port),
    })
}

#[cfg(test)]
mod tests {
    use klamm_config::{Config, Secret};
    use klamm_model::{BrokerId, ClusterId};

    use super::*;

    const SECRET: &str = "a secret of more than thirty-two bytes";

    /// The config of node 4, which node 2 with this config invites.
    fn derived(theirs: &str, shares_machine: bool) -> Config {
        let invitation = Invitation {
            cluster_id: ClusterId("c".into()),
            node_id: BrokerId(4),
            creates_unreplicated_topics: false,
            unreplicated_topics: 0,
            host: BrokerId(2),
            seeds: [
                (BrokerId(1), "one:7170".into()),
                (BrokerId(2), "two.example:7170".into()),
            ]
            .into(),
            settings: Config::parse(Some(theirs), []).unwrap().settings().unwrap(),
        };
        let node = NewNode {
            host: None,
            ip: [10, 0, 0, 4].into(),
            rack: None,
            data_dir: "/data".into(),
            secret: ("cluster.secret", SECRET.into()),
            seed: "two:7170".parse().unwrap(),
            shares_machine,
        };
        let text = klamm_config::to_toml(&node.settings(invitation).unwrap());
        Config::parse(Some(&text), []).unwrap()
    }

    #[test]
    fn on_the_same_machine_the_ports_follow_the_ids() {
        let theirs = "node = { id = 2, rack = 'a' }\nlisteners.kafka = { bind = ':9092', advertised = 'two.example:19092' }";
        let config = derived(theirs, true);
        assert_eq!(
            config.listeners.kafka.advertised.as_deref(),
            Some("two.example:19094")
        );
        assert_eq!(config.peer_address(0), ("two.example".into(), 7172));
        assert_eq!((config.node.id, config.node.rack), (BrokerId(4), None));
        assert_eq!(String::from(config.cluster.nodes), "1@one:7170,2@two:7170");
        assert_eq!(config.cluster.secret, Some(Secret::new(SECRET)));
        let listeners = config.listeners;
        let binds = [
            listeners.native.bind,
            listeners.kafka.bind,
            listeners.http.bind,
            listeners.peer.bind,
        ];
        assert_eq!(binds.map(|it| it.address.port()), [7072, 9094, 8083, 7172]);
    }

    #[test]
    fn listeners_on_adjacent_ports_do_not_get_each_others() {
        let listeners = derived("listeners.http.bind = '127.0.0.1:9094'", true).listeners;
        let ports = [listeners.kafka.bind, listeners.http.bind].map(|it| it.address.port());
        assert_eq!(ports, [9098, 9100]);
    }

    #[test]
    fn security_and_listeners_are_copied_but_not_addresses_and_passwords() {
        let theirs = "security.authorization = 'acls'
            listeners.queued_max_request_bytes = 100_000_000
            tls = { certificate_file = '/etc/two.p12', key_password = 'theirs' }
            listeners.out = { protocol = 'kafka', bind = '10.0.0.2:19092', advertised = 'two:443', tls = 'required', authentication = 'scram' }";
        let (original, config) = (
            Config::parse(Some(theirs), []).unwrap(),
            derived(theirs, false),
        );
        assert_eq!(config.security, original.security);
        assert_eq!(config.listeners.queued_max_request_bytes, 100_000_000);
        assert_eq!(
            (config.tls.certificate_file, config.tls.key_password),
            (Some("node.crt".into()), None)
        );
        let mut expected = original.listeners.named["out"].clone();
        expected.bind.address.set_ip([10, 0, 0, 4].into());
        expected.advertised = Some("10.0.0.4:19092".into());
        assert_eq!(config.listeners.named["out"], expected);
    }
}
