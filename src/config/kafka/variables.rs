//! The variables of Apache's, Confluent's, Bitnami's and wurstmeister's images, under the names of Kafka's settings.
//!
//! `KAFKA_LOG_DIRS` and `KAFKA_CFG_LOG_DIRS` both mean `log.dirs`. A few variables are instructions to an image's start script.

use std::collections::BTreeMap;
use std::path::Path;

use super::Refusals;
use super::given::{Given, LISTENER_PREFIX, Setting, row_of};
use super::translator::Translated;
use klamm_config::text_file;

/// Names and values.
pub type Variables = BTreeMap<String, String>;

const PREFIX: &str = "KAFKA_";
const BITNAMI_PREFIX: &str = "KAFKA_CFG_";
/// Where Apache's and Confluent's images look for the files that variables name.
const SECRETS_DIR: &str = "/etc/kafka/secrets";
const BITNAMI_CERTIFICATE_DIRS: [&str; 2] = [
    "/opt/bitnami/kafka/config/certs",
    "/bitnami/kafka/config/certs",
];
const JAAS_OPTION: &str = "-Djava.security.auth.login.config=";

/// Variables whose names don't follow from their settings.
const RENAMED: [(&str, &str); 7] = [
    ("CLUSTER_ID", "cluster.id"),
    ("KAFKA_KRAFT_CLUSTER_ID", "cluster.id"),
    ("KAFKA_INITIAL_CONTROLLERS", "controller.quorum.voters"),
    ("KAFKA_CERTIFICATE_PASSWORD", "ssl.keystore.password"),
    ("KAFKA_TLS_CLIENT_AUTH", "ssl.client.auth"),
    ("KAFKA_TLS_TRUSTSTORE_FILE", "ssl.truststore.location"),
    ("KAFKA_TLS_TYPE", "ssl.keystore.type"),
];
/// wurstmeister's image runs these to find settings.
const COMMANDS: [&str; 4] = [
    "BROKER_ID_COMMAND",
    "HOSTNAME_COMMAND",
    "PORT_COMMAND",
    "RACK_COMMAND",
];

/// The names of the variables that configure a broker. Clients use others with the same prefix.
pub fn broker_variables(variables: &Variables) -> Vec<&str> {
    let configures = |(name, value): &(&String, &String)| {
        // Too common a name to tell by itself.
        *name != "CLUSTER_ID"
            && !is_service_link(name, value)
            && setting_of(name).is_some_and(|name| row_of(&name).is_some())
    };
    let found = variables.iter().filter(configures);
    found.map(|(name, _)| name.as_str()).collect()
}

/// Why a variable of an image has no effect, if it is none of Kafka's settings.
pub(super) fn reason_for(variable: &str) -> Option<&'static str> {
    let name = variable.strip_prefix(PREFIX)?;
    let has_any = |parts: &[&str]| parts.iter().any(|part| name.contains(part));
    if has_any(&["OPTS", "JMX", "JVM", "LOG4J"]) {
        Some("Klamm has no JVM, and RUST_LOG sets its log levels")
    } else if has_any(&["INTER_BROKER_", "CONTROLLER_"]) && has_any(&["_USER", "_PASSWORD"]) {
        Some("Klamm's nodes authenticate each other with the cluster's secret")
    } else {
        has_any(&["KRAFT", "VERSION", "CLIENT_LISTENER_NAME"])
            .then_some("only the start script of Kafka's image needs this")
    }
}

impl Given {
    /// Adds the settings in these variables. They override those of a file, as in the images.
    pub fn with_variables(mut self, variables: &Variables) -> Result<Given, Refusals> {
        if let Some(name) = COMMANDS.iter().find(|name| variables.contains_key(**name)) {
            return Err(format!(
                "{name} is refused: Klamm runs no commands, so put the result into the \
                 variable that needs it"
            )
            .into());
        }
        let mut found = Given::default();
        for (variable, value) in variables {
            // Bitnami's image skips its empty variables.
            if is_service_link(variable, value)
                || value.is_empty() && variable.starts_with(BITNAMI_PREFIX)
            {
                continue;
            }
            for (name, value) in settings_in(variable, value, variables)? {
                match found.get(&name) {
                    Some(other) if other.value != value.trim() => {
                        return Err(other
                            .says(format!("and {variable} differ, but both set {name}"))
                            .into());
                    }
                    _ => found.set(&name, &value, variable),
                }
            }
        }
        self.settings.extend(found.settings);
        match variables
            .keys()
            .any(|name| name.starts_with(BITNAMI_PREFIX))
        {
            true => self.add_bitnami_defaults(),
            false => self.listen_as_advertised(),
        }
        Ok(self)
    }

    /// Without `listeners`, Apache's and Confluent's images open the advertised ports on all addresses.
    fn listen_as_advertised(&mut self) {
        let Some(advertised) = self.get("advertised.listeners").cloned() else {
            return;
        };
        let without_host =
            |listener: &str| match (listener.split_once("://"), listener.rsplit_once(':')) {
                (Some((name, _)), Some((_, port))) => format!("{name}://:{port}"),
                _ => listener.to_owned(),
            };
        let listeners = Vec::from_iter(advertised.items().map(without_host));
        self.set_default("listeners", &listeners.join(","), &advertised.origin);
    }

    fn add_bitnami_defaults(&mut self) {
        let origin = "the default of Bitnami's image";
        self.set_default("listeners", "PLAINTEXT://:9092", origin);
        let mentions = |given: &Given, word| {
            let names = ["listeners", "listener.security.protocol.map"];
            names
                .iter()
                .filter_map(|name| given.get(name))
                .any(|setting| setting.value.contains(word))
        };
        if mentions(self, "SASL") {
            self.set_default(
                "sasl.enabled.mechanisms",
                "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
                origin,
            );
        }
        if !mentions(self, "SSL") {
            return;
        }
        self.set_default("ssl.client.auth", "required", origin);
        for (name, files) in [
            (
                "ssl.keystore.location",
                &["kafka.keystore.jks", "kafka.keystore.pem"][..],
            ),
            ("ssl.key.location", &["kafka.keystore.key"]),
            (
                "ssl.truststore.location",
                &["kafka.truststore.jks", "kafka.truststore.pem"],
            ),
        ] {
            let paths = BITNAMI_CERTIFICATE_DIRS
                .iter()
                .flat_map(|dir| files.iter().map(move |file| format!("{dir}/{file}")));
            if let Some(path) = { paths }.find(|path| Path::new(path).exists()) {
                self.set_default(name, &path, origin);
            }
        }
        if let Some(Setting { value, origin }) = self.get("ssl.keystore.password").cloned() {
            self.set_default("ssl.truststore.password", &value, &origin);
        }
    }
}

/// Kubernetes sets variables such as `KAFKA_PORT=tcp://10.0.0.1:9092` in each pod if there is a service named `kafka`.
fn is_service_link(name: &str, value: &str) -> bool {
    let endings = ["_SERVICE_HOST", "_TCP_ADDR", "_TCP_PORT", "_TCP_PROTO"];
    let has_link_name =
        endings.iter().any(|end| name.ends_with(end)) || name.contains("_SERVICE_PORT");
    value.starts_with("tcp://") || has_link_name && !name.contains("_LISTENER_NAME_")
}

/// The name of the setting that a variable stands for. `None` if it isn't meant for Kafka.
fn setting_of(variable: &str) -> Option<String> {
    if let Some((_, name)) = RENAMED.iter().find(|(renamed, _)| *renamed == variable) {
        return Some(name.to_string());
    }
    let words = variable
        .strip_prefix(BITNAMI_PREFIX)
        .or(variable.strip_prefix(PREFIX))?;
    let name = words.to_lowercase().replace('_', ".");
    let listener = name
        .strip_prefix("tls.")
        .and_then(|rest| rest.strip_suffix(".client.auth"));
    Some(listener.map_or(name.clone(), |listener| {
        format!("{LISTENER_PREFIX}{listener}.ssl.client.auth")
    }))
}

/// The names and values of the settings in one variable.
fn settings_in(
    variable: &str,
    value: &str,
    variables: &Variables,
) -> Translated<Vec<(String, String)>> {
    let Some(name) = setting_of(variable) else {
        return Ok(Vec::new());
    };
    let read = |path: &Path| {
        let text = text_file::read(path);
        text.map_err(|reason| {
            format!(
                "{variable} names {}, which can't be read: {reason}",
                path.display()
            )
        })
    };
    let secret = Path::new(SECRETS_DIR).join(value);
    let setting = match name.rsplit_once('.') {
        Some((store @ ("ssl.keystore" | "ssl.truststore"), "filename")) => {
            (format!("{store}.location"), secret.display().to_string())
        }
        Some((store @ ("ssl.keystore" | "ssl.key" | "ssl.truststore"), "credentials")) => {
            (format!("{store}.password"), read(&secret)?)
        }
        Some((secret @ ("client.users" | "client.passwords"), "file")) => {
            (secret.to_owned(), read(value.as_ref())?)
        }
        Some(("certificate.password", "file")) => {
            ("ssl.keystore.password".to_owned(), read(value.as_ref())?)
        }
        Some(("create.topics", "separator")) => return Ok(Vec::new()),
        Some(("create", "topics")) => match variables.get("KAFKA_CREATE_TOPICS_SEPARATOR") {
            Some(separator) if !separator.is_empty() => (name, value.replace(separator, ",")),
            _ => (name, value.to_owned()),
        },
        None if name == "opts" => return Ok(java_options(value)),
        _ => (name, value.to_owned()),
    };
    Ok(vec![setting])
}

/// The JAAS file in `KAFKA_OPTS`, and the other options.
fn java_options(options: &str) -> Vec<(String, String)> {
    let setting = |option: &str| match option.strip_prefix(JAAS_OPTION) {
        Some(file) => (
            "java.security.auth.login.config".to_owned(),
            file.to_owned(),
        ),
        None => ("opts".to_owned(), String::new()),
    };
    let options = options.split_whitespace();
    options
        .map(|option| setting(option.trim_matches(['"', '\''])))
        .collect()
}
