//! The settings of the connection to the source, by the names of Kafka's Java client or of librdkafka.
//!
//! No error quotes a value that may be a secret.

mod login;
mod tls;

use std::collections::BTreeMap;

use klamm_client::{Client, ClientConfig, ClientError, Security};
use klamm_rest::{Endpoint, Login};

use crate::{Error, Side};

const DEFAULT_PORT: u16 = 9092;
const DEFAULT_CLIENT_ID: &str = "klamm-mirror";

/// A client's properties. Those that don't concern the connection are ignored.
#[derive(Clone, Default)]
pub struct SourceConfig(BTreeMap<String, String>);

impl SourceConfig {
    /// Takes the content of a client's file. Fails if a value needs one of Java's config providers.
    pub fn new(mut properties: BTreeMap<String, String>) -> Result<SourceConfig, String> {
        let has_providers = (properties.get("config.providers")).is_some_and(|it| !it.is_empty());
        for (key, value) in &mut properties {
            if has_providers && value.contains("${") {
                return Err(format!(
                    "{key} needs a config provider: write the value itself"
                ));
            }
            *value = value.trim().to_owned();
        }
        Ok(SourceConfig(properties))
    }

    /// Adds or replaces a property.
    pub fn set(&mut self, key: &str, value: &str) {
        self.0.insert(key.to_owned(), value.to_owned());
    }

    /// A property, unless it is empty.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0
            .get(key)
            .map(String::as_str)
            .filter(|it| !it.is_empty())
    }

    /// Whether `security.protocol` has TLS, and whether it has SASL.
    pub fn protocol(&self) -> Result<(bool, bool), Error> {
        let protocol = self.get("security.protocol").unwrap_or("PLAINTEXT");
        match &*protocol.to_ascii_uppercase() {
            "PLAINTEXT" => Ok((false, false)),
            "SSL" => Ok((true, false)),
            "SASL_PLAINTEXT" => Ok((false, true)),
            "SASL_SSL" => Ok((true, true)),
            _ => Err(Error::Failed(format!(
                "security.protocol is {protocol}, but must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"
            ))),
        }
    }

    /// Connects to the source's listener for Kafka's clients.
    pub async fn connect(&self) -> Result<Client, Error> {
        let config = ClientConfig {
            bootstrap: self.bootstrap()?,
            client_id: self
                .get("client.id")
                .unwrap_or(DEFAULT_CLIENT_ID)
                .to_owned(),
            ..ClientConfig::default()
        };
        let (has_tls, has_sasl) = self.protocol()?;
        // The protocol is an explicit choice.
        let mut security = Security::default().with_plain_without_tls();
        if has_tls {
            security = security.with_tls(tls::of(self)?);
        }
        if has_sasl {
            security = security.with_credentials(login::credentials(self)?);
        }
        let connected = Client::connect_to_kafka(config, security).await;
        connected.map_err(|mut error| {
            if let ClientError::ConnectionLost { reason, .. } = &mut error {
                *reason += "; check that it is a listener for Kafka's clients, \
                         and whether it needs TLS or a login";
            }
            Error::Cluster(Side::Source, error)
        })
    }

    /// The source's schema registry at these addresses, with the login and the trust store of Confluent's serializers.
    pub fn registry(&self, addresses: &str) -> Result<Endpoint, Error> {
        if addresses.contains('@') {
            let remedy = "put USER:PASSWORD into the source's properties, as basic.auth.user.info";
            return Err(Error::Failed(format!(
                "the registry's URL has a login: {remedy}"
            )));
        }
        let own = self.0.iter().filter_map(|(key, value)| {
            Some((
                key.strip_prefix("schema.registry.")?.to_owned(),
                value.clone(),
            ))
        });
        let own = SourceConfig(own.collect());
        let user = own
            .get("basic.auth.user.info")
            .or(self.get("basic.auth.user.info"));
        let user = user.and_then(|it| it.split_once(':'));
        let has_tls = own.0.keys().any(|key| key.starts_with("ssl."));
        Ok(Endpoint {
            addresses: addresses.to_owned(),
            tls: has_tls.then(|| tls::of(&own)).transpose()?,
            login: user.map(|(user, password)| Login::Password(user.into(), password.into())),
            plain_without_tls: false,
        })
    }

    /// Each address with a port, and without the name of a listener in front.
    fn bootstrap(&self) -> Result<String, Error> {
        let list = self
            .get("bootstrap.servers")
            .or(self.get("metadata.broker.list"));
        let missing =
            "the source has no address: use --source, or bootstrap.servers in --source-config";
        let list = list.ok_or_else(|| Error::Failed(missing.into()))?;
        let addresses = list
            .split([',', ' '])
            .filter(|it| !it.is_empty())
            .map(|address| {
                let address = address.split_once("://").map_or(address, |(_, rest)| rest);
                match address.contains(':') && !address.ends_with(']') {
                    true => address.to_owned(),
                    false => format!("{address}:{DEFAULT_PORT}"),
                }
            });
        Ok(Vec::from_iter(addresses).join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(properties: &[(&str, &str)]) -> Result<SourceConfig, String> {
        SourceConfig::new(
            properties
                .iter()
                .map(|it| (it.0.into(), it.1.into()))
                .collect(),
        )
    }

    #[test]
    fn addresses_get_a_port_and_lose_their_listener() {
        let config = config(&[("bootstrap.servers", "SSL://a:1, b,[::1]\t")]).unwrap();
        assert_eq!(config.bootstrap().unwrap(), "a:1,b:9092,[::1]:9092");
    }

    #[test]
    fn errors_name_the_cause_and_no_secret() {
        let provided = [
            ("config.providers", "file"),
            ("sasl.password", "${file:secret}"),
        ];
        let provided = config(&provided).err().unwrap();
        assert!(provided.starts_with("sasl.password needs a config provider"));
        let url = SourceConfig::default().registry("https://me:secret@registry");
        assert!(!url.err().unwrap().to_string().contains("secret"));
    }
}
