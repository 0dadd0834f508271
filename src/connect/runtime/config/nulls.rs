//! In a change event null is NULL, but Kafka Connect's converters and transforms take it for the field's default.

use klamm_connect::{Config, Connector, Direction, Key};

pub const EXACT: &str = "klamm.exact";
pub const REPLACE: &str = "replace.null.with.default";

/// Whether the connector writes or reads Debezium's events.
pub fn has_change_events(connector: &Connector, config: &Config) -> bool {
    connector.plugin.class.starts_with("io.debezium.")
        || config.values().any(|it| is_unwrapping(it))
}

/// Whether it is a sink that may get such events without knowing. Only Kafka's own sink keeps Kafka's default.
pub fn writes_to_other_system(connector: &Connector) -> bool {
    matches!(connector.direction, Direction::Sink(_))
        && !connector.plugin.class.starts_with("org.apache.kafka.")
}

fn is_unwrapping(class: &str) -> bool {
    ["ExtractNewRecordState", "UnwrapFromEnvelope"]
        .iter()
        .any(|it| class.trim().ends_with(it))
}

/// The warning for a NULL in a column with a default, unless it is kept or the config says what becomes of it.
/// `converter_keys` are those of the value converter that aren't set.
pub fn warning(
    config: &Config,
    converter_keys: impl Iterator<Item = &'static Key>,
) -> Option<String> {
    let of_converter = converter_keys.filter_map(|key| match key.name {
        REPLACE => Some(format!("value.converter.{REPLACE}=false")),
        name @ "ignore.default.for.nullables" => Some(format!("value.converter.{name}=true")),
        _ => None,
    });
    let of_transforms = klamm_transforms::keys(config)
        .into_iter()
        .filter_map(|(name, _)| {
            let own = klamm_connect::config::with_prefix(config, name.strip_suffix(REPLACE)?);
            let class = own.get("type")?;
            let rewrites = is_unwrapping(class) && own.values().any(|it| it.starts_with("rewrite"));
            ((rewrites || class.ends_with("$Value")) && !own.contains_key(REPLACE))
                .then(|| format!("{name}=false"))
        });
    let remedies = Vec::from_iter(of_converter.chain(of_transforms)).join(" and ");
    (!remedies.is_empty())
        .then(|| format!("NULL may become the column's default; to keep it, set {remedies}"))
}
