//! A further Kafka listener with a fixed address, for applications that can't be told a free port on loopback.

use std::net::SocketAddr;

use klamm_config::Bind;

use crate::error::CliError;
use crate::output::warn;

#[derive(Debug, clap::Args)]
pub struct FixedAddress {
    /// Also serve Kafka's clients here, such as 9092 or 0.0.0.0:9092; each further node takes the next port
    #[arg(long, value_name = "[HOST:]PORT", value_parser = parse_address)]
    kafka_address: Option<Bind>,
    /// The address that clients of --kafka-address are told to use, such as host.docker.internal
    #[arg(long, value_name = "HOST[:PORT]", requires = "kafka_address")]
    advertise: Option<String>,
}

/// One node's listener.
pub struct FixedListener {
    pub bind: SocketAddr,
    /// As `host:port`.
    pub advertised: String,
}

fn parse_address(text: &str) -> Result<Bind, String> {
    let bind = match text.parse::<u16>() {
        Ok(port) => Bind::try_from(format!("127.0.0.1:{port}"))?,
        Err(_) => Bind::try_from(text.to_owned())?,
    };
    match bind.address.port() {
        0 => Err("the port can't be 0. Without this option, the ports are free ones".into()),
        _ => Ok(bind),
    }
}

impl FixedAddress {
    /// A listener for each node, or none without `--kafka-address`.
    pub fn listeners(&self, nodes: u16) -> Result<Vec<FixedListener>, CliError> {
        let Some(bind) = &self.kafka_address else {
            return Ok(Vec::new());
        };
        let (host, advertised_port) = self.advertised(bind)?;
        let port_of = |first: u16, index: u16| {
            let reason = || format!("{nodes} nodes need more ports than there are from {first} on");
            (first.checked_add(index)).ok_or_else(|| CliError::Usage(reason()))
        };
        let listeners = (0..nodes).map(|index| {
            Ok(FixedListener {
                bind: SocketAddr::new(bind.address.ip(), port_of(bind.address.port(), index)?),
                advertised: format!("{host}:{}", port_of(advertised_port, index)?),
            })
        });
        let listeners = listeners.collect::<Result<_, CliError>>()?;
        if !bind.is_loopback() {
            warn(&format!(
                "everybody who can reach {bind} can use this cluster, without a login"
            ));
        }
        Ok(listeners)
    }

    /// The host, with brackets if it is an IPv6 address, and the first node's port.
    fn advertised(&self, bind: &Bind) -> Result<(String, u16), CliError> {
        let text = match &self.advertise {
            Some(text) => text.clone(),
            None if bind.address.ip().is_unspecified() => {
                return Err(CliError::Usage(format!(
                    "clients can't be told to connect to {bind}. Add the name by which they reach this machine, such as --advertise host.docker.internal"
                )));
            }
            None => bind.to_string(),
        };
        let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
            Some((host, port)) => (host, port.parse().ok().filter(|port| *port != 0)),
            None => (&*text, Some(bind.address.port())),
        };
        match port
            .filter(|_| !host.contains('/') && !host.chars().all(|letter| letter.is_ascii_digit()))
        {
            Some(port) => Ok((host.to_owned(), port)),
            None => Err(CliError::Usage(format!(
                "--advertise must be a host with or without a port, such as kafka:9092, but is {text:?}"
            ))),
        }
    }
}
