//! Finds a broker's config: in Klamm's TOML, in Kafka's `server.properties`, or in the variables of Kafka's images.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use klamm_config::{
    Config, DirectIo, FlushPolicy, Settings, environment, properties, to_toml, without_defaults,
};
use klamm_kafka_config::{Given, Machine, Refusals, Translation, Variables, broker_variables};
use klamm_node::StoppedNode;
use klamm_platform::platform;
use klamm_storage::data_dir::DataDir;
use klamm_storage::fs::RealFs;

use super::error::CliError;
use super::output::{start_logging, warn};
use super::server::failed;

/// The container image sets it.
pub const KAFKA_ENV_VARIABLE: &str = "KLAMM_KAFKA_ENV";
/// As long as this is the config, Kafka's settings may take its place.
const IMAGE_CONFIG: &str = include_str!("../../../packaging/container.toml");
/// Where Kafka's images look for a mounted `server.properties`.
const IMAGE_PROPERTIES: [&str; 4] = [
    "/mnt/shared/config/server.properties",
    "/bitnami/kafka/config/server.properties",
    "/opt/bitnami/kafka/config/server.properties",
    "/opt/kafka/config/server.properties",
];
/// The data directories of Kafka's images, each with the paths at which a volume is mounted for it.
const IMAGE_DATA_DIRS: [(&str, &[&str]); 5] = [
    (
        "/var/lib/kafka/data",
        &["/var/lib/kafka/data", "/var/lib/kafka"],
    ),
    (
        "/bitnami/kafka/data",
        &["/bitnami/kafka/data", "/bitnami/kafka", "/bitnami"],
    ),
    ("/tmp/kraft-combined-logs", &["/tmp/kraft-combined-logs"]),
    ("/tmp/kafka-logs", &["/tmp/kafka-logs"]),
    ("/kafka/kafka-logs", &["/kafka"]),
];
const DATA_DIR: &str = "node.data_dir";

#[derive(Debug, Default, clap::Args)]
pub struct ConfigFile {
    /// Configuration file: TOML, whose keys config/klamm.toml documents, or Kafka's server.properties. Environment variables
    /// named KLAMM__SECTION__KEY override it. Without a file the defaults apply: data in ./data, Klamm's clients connect to
    /// 127.0.0.1:7070 and Kafka's to 127.0.0.1:9092
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Also read the variables of Kafka's container images, such as KAFKA_LISTENERS
    #[arg(long, env = KAFKA_ENV_VARIABLE, value_parser = clap::builder::BoolishValueParser::new())]
    kafka_env: bool,
}

/// What `--config` names.
enum Source {
    Nothing,
    /// The unchanged config of the container image.
    Image,
    /// The user's own TOML.
    Toml,
    Properties(BTreeMap<String, String>),
}

impl Source {
    fn of(file: Option<&Path>) -> Result<Source, CliError> {
        let Some(file) = file else {
            return Ok(Source::Nothing);
        };
        // A pipe can be read only once, and reading TOML reports why a file is unreadable.
        let Some(bytes) = file.is_file().then(|| std::fs::read(file).ok()).flatten() else {
            return Ok(Source::Toml);
        };
        let has_extension = |wanted| {
            file.extension()
                .is_some_and(|found| found.eq_ignore_ascii_case(wanted))
        };
        let is_valid_toml = || Config::parse(Some(&String::from_utf8_lossy(&bytes)), []).is_ok();
        Ok(match properties::parse(&bytes) {
            _ if bytes == IMAGE_CONFIG.as_bytes() => Source::Image,
            Ok(parsed) if Given::looks_like_kafka(&parsed) && !is_valid_toml() => {
                Source::Properties(parsed)
            }
            _ if has_extension("properties") && !is_valid_toml() => {
                Source::Properties(read_properties(file)?)
            }
            _ => Source::Toml,
        })
    }
}

impl ConfigFile {
    /// Reads the file and the environment, and warns of probable mistakes.
    pub fn load(&self) -> Result<Config, CliError> {
        let file = self.config.as_deref();
        let config = match self.translation(&environment().collect())? {
            Some(translation) => {
                translation
                    .notices
                    .iter()
                    .for_each(|notice| log::warn!("{notice}"));
                let loaded = Config::load_text(Some(&to_toml(&translation.settings)), file);
                loaded.map_err(|error| CliError::failed(translation.explain(&error)))?
            }
            None => Config::load(file)?,
        };
        warn_of_mistakes(&config);
        Ok(config)
    }

    /// Opens the data directory that the config names.
    pub fn stopped_node(&self) -> Result<StoppedNode, CliError> {
        start_logging("warn");
        StoppedNode::open(self.load()?).map_err(failed)
    }

    /// `None` if nothing of Kafka's configures the broker.
    fn translation(&self, variables: &Variables) -> Result<Option<Translation>, CliError> {
        let source = Source::of(self.config.as_deref())?;
        let is_image = self.kafka_env && matches!(source, Source::Image);
        let found = broker_variables(variables);
        let reads_variables = self.kafka_env && !matches!(source, Source::Toml);
        if !reads_variables && !found.is_empty() {
            let remedy = match source {
                Source::Toml => "a config in TOML replaces Kafka's settings",
                _ => "--kafka-env reads them",
            };
            log::warn!(
                "ignoring Kafka's broker settings in {}: {remedy}",
                found.join(", ")
            );
        }
        let mounted = IMAGE_PROPERTIES
            .map(Path::new)
            .into_iter()
            .find(|file| is_image && file.exists());
        let of_file = match source {
            Source::Properties(parsed) => Some(parsed),
            _ => mounted.map(read_properties).transpose()?,
        };
        let has_variables = reads_variables && (of_file.is_some() || !found.is_empty());
        let mut translation = match (of_file, has_variables) {
            (None, false) if is_image => Translation::default(),
            (None, false) => return Ok(None),
            (of_file, _) => translate(of_file, variables, has_variables)?,
        };
        if is_image {
            add_image_settings(&mut translation, variables)?;
        }
        Ok(Some(translation))
    }
}

pub fn read_properties(file: &Path) -> Result<BTreeMap<String, String>, CliError> {
    let bytes =
        std::fs::read(file).map_err(|error| CliError::io(file.display().to_string(), error))?;
    properties::parse(&bytes)
        .map_err(|reason| CliError::failed(format!("{}: {reason}", file.display())))
}

/// Prints all reasons for a refusal, so that one attempt is enough to learn them.
pub fn translate(
    of_file: Option<BTreeMap<String, String>>,
    variables: &Variables,
    reads_variables: bool,
) -> Result<Translation, CliError> {
    let given = of_file.map(Given::of_properties).unwrap_or_default();
    let given = match reads_variables {
        true => given.with_variables(variables),
        false => Ok(given),
    };
    let machine = Machine {
        host_name: platform().host_name(),
        variables: variables.clone(),
    };
    let translated = given.and_then(|given| Translation::of(given, &machine));
    translated.map_err(|Refusals(mut reasons)| {
        let last = reasons.pop().unwrap_or_default();
        reasons.iter().for_each(|reason| warn(reason));
        CliError::failed(last)
    })
}

/// The image's listeners are open to everybody, so they apply only if Kafka's settings have none.
fn add_image_settings(
    translation: &mut Translation,
    variables: &Variables,
) -> Result<(), CliError> {
    let mut settings = without_defaults(Config::parse(Some(IMAGE_CONFIG), [])?.settings()?);
    if translation.has_listeners() {
        settings.retain(|key, _| !key.starts_with("listeners."));
    }
    if !variables.contains_key(&Config::variable(DATA_DIR)) {
        let dir = data_dir_in_image(&settings, &translation.settings)?;
        translation.settings.insert(DATA_DIR.to_owned(), dir.into());
    }
    settings.append(&mut translation.settings);
    translation.settings = settings;
    Ok(())
}

/// The directory that the settings name, or else the one on a volume. A node never leaves its data behind for an empty directory.
fn data_dir_in_image(of_image: &Settings, translated: &Settings) -> Result<String, CliError> {
    let dir_of = |settings: &Settings| Some(settings.get(DATA_DIR)?.as_str()?.to_owned());
    let has_data = |dir: &str| DataDir::is_claimed(&RealFs, dir.as_ref());
    let own = dir_of(of_image).unwrap_or_default();
    let is_mounted =
        |(_, volumes): &(&str, &[&str])| volumes.iter().any(|path| platform().is_mount_point(path));
    let mounted = Vec::from_iter(
        IMAGE_DATA_DIRS
            .into_iter()
            .filter(is_mounted)
            .map(|(dir, _)| dir),
    );
    match (dir_of(translated), &mounted[..]) {
        (Some(named), _) if has_data(&own) && !has_data(&named) => Err(CliError::failed(format!(
            "Kafka's log.dirs is {named}, but this node's data is in {own}: move the data there, or remove the setting"
        ))),
        (Some(named), _) => Ok(named),
        (None, []) => Ok(own),
        (None, _) if has_data(&own) => Ok(own),
        (None, [dir]) => Ok(dir.to_string()),
        (None, several) => Err(CliError::failed(format!(
            "there are volumes for {}: choose one with KAFKA_LOG_DIRS",
            several.join(" and ")
        ))),
    }
}

fn warn_of_mistakes(Config { node, log, .. }: &Config) {
    for (name, _) in environment() {
        if let Some(intended) = Config::intended_variable(&name) {
            log::warn!("ignoring the environment variable {name}: did you mean {intended}?");
        }
    }
    let data_dir = node.data_dir.to_string_lossy();
    if data_dir.contains(",/") {
        log::warn!(
            "node.data_dir looks like a list, but it is used as a single directory: \"{data_dir}\""
        );
    }
    if log.direct_io == DirectIo::Always && log.flush == FlushPolicy::Os {
        log::warn!(r#"log.direct_io = "always" has no effect with log.flush = "os""#);
    }
    let cache_bytes = log.tail_cache_bytes as u64;
    if let Some(memory) = platform()
        .memory_bytes()
        .filter(|memory| cache_bytes > memory / 2)
    {
        log::warn!(
            "log.tail_cache_bytes is more than half of the {} MiB of memory",
            memory >> 20
        );
    }
}
