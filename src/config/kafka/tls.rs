//! Key stores, trust stores and client certificates.

use super::given::Setting;
use super::listeners::{Listener, Protocol};
use super::translator::{Translated, Translator};
use klamm_model::Authentication;

/// Klamm's keys, each with the settings that supply it. The first that is given counts: a key's own password goes before its store's.
const FILES: [(&str, &[&str]); 5] = [
    ("tls.certificate_file", &["ssl.keystore.location"]),
    ("tls.key_file", &["ssl.key.location"]),
    (
        "tls.key_password",
        &["ssl.key.password", "ssl.keystore.password"],
    ),
    ("tls.ca_file", &["ssl.truststore.location"]),
    ("tls.ca_password", &["ssl.truststore.password"]),
];

impl Translator<'_> {
    /// Sets `[tls]`, which all listeners share.
    pub fn certificates(&mut self, listeners: &[Listener]) -> Translated {
        let listeners = Vec::from_iter(
            listeners
                .iter()
                .filter(|listener| listener.protocol.has_tls()),
        );
        for (key, names) in FILES {
            let mut shared: Option<&Setting> = None;
            for listener in &listeners {
                let given =
                    Vec::from_iter(names.iter().filter_map(|name| self.take_of(listener, name)));
                match (shared, given.first()) {
                    (Some(first), Some(other)) if first.value != other.value => {
                        return Err(first.says(format!(
                            "and {} differ, but all of Klamm's listeners share one \
                             certificate and one trust store",
                            other.origin
                        )));
                    }
                    (_, other) => shared = shared.or(other.copied()),
                }
            }
            match shared {
                // Kafka's relative paths begin in the working directory, and Klamm's in the directory of its config.
                Some(setting) if key.ends_with("_file") => {
                    let path =
                        std::path::absolute(&setting.value).map_err(|error| setting.says(error))?;
                    self.set_from(setting, key, path.to_string_lossy());
                }
                Some(setting) => self.set_from(setting, key, &*setting.value),
                None if key == "tls.certificate_file"
                    && !listeners.is_empty()
                    && !self.has_own(key) =>
                {
                    return Err(format!(
                        "the listener {} has TLS, but ssl.keystore.location is missing",
                        listeners[0].name()
                    ));
                }
                None => {}
            }
        }
        listeners
            .into_iter()
            .try_for_each(|listener| self.encrypt(listener))
    }

    fn encrypt(&mut self, listener: &Listener) -> Translated {
        self.set(&listener.key("tls"), "required");
        for name in ["ssl.keystore.type", "ssl.truststore.type"] {
            self.take_of(listener, name);
        }
        match self.take_of(listener, "ssl.enabled.protocols") {
            Some(versions) if !versions.items().any(|version| version == "TLSv1.2") => {
                Err(versions.says(
                    "lacks TLSv1.2, but Klamm always offers 1.2 and 1.3: remove the setting \
                     if those will do",
                ))
            }
            _ => Ok(()),
        }
    }

    /// Who may connect, as far as certificates decide that.
    pub fn by_certificate(&mut self, listener: &Listener) -> Translated<Authentication> {
        let setting = match listener.protocol {
            Protocol::Ssl => self.take_of(listener, "ssl.client.auth"),
            // With SASL, Kafka ignores the setting without a prefix (KIP-684).
            Protocol::SaslSsl => self.take(&listener.prefixed("ssl.client.auth")),
            Protocol::Plaintext | Protocol::SaslPlaintext => None,
        };
        let Some(setting) = setting else {
            return Ok(Authentication::NONE);
        };
        let (none, certificate) = match (setting.value.to_lowercase().as_str(), listener.protocol) {
            ("required", Protocol::SaslSsl) => {
                return Err(setting
                    .says("is refused: Klamm can require a certificate or a login, but not both"));
            }
            ("none", _) | ("requested", Protocol::SaslSsl) => (true, false),
            ("requested", _) => (true, true),
            ("required", _) => (false, true),
            _ => return Err(setting.says("must be required, requested or none")),
        };
        // Without a trust store of its own, the listener would accept the certificates that another listener trusts.
        if certificate
            && self.take_of(listener, "ssl.truststore.location").is_none()
            && !self.has_own("tls.ca_file")
        {
            return Err(setting.says("needs ssl.truststore.location"));
        }
        Ok(Authentication {
            none,
            certificate,
            ..Authentication::default()
        })
    }
}
