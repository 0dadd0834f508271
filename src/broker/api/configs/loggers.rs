//! The log levels of this broker (KIP-412). As in Kafka, a change lasts until the broker restarts.

use log::LevelFilter;
use serde_json::{Value, json};

use crate::{Session, invalid};
use klamm_config::log_levels::{self, ROOT};
use klamm_engine::metadata::alter_configs::ConfigChange;
use klamm_engine::metadata::change::Intent;
use klamm_model::{BrokerId, Collect, ErrorCode, Refusal};
use klamm_protocol::describe_configs::{ConfigSource, ConfigType, DescribeConfigsResourceResult};
use klamm_security::audit::{ChangeEvent, Outcome};

/// The root, all of Klamm, and the crates that log in a broker. Their modules are loggers too.
const LOGGERS: &[&str] = &[
    ROOT,
    "async_raft",
    "klamm",
    "klamm_actors",
    "klamm_api",
    "klamm_client",
    "klamm_connectors",
    "klamm_node",
    "klamm_raft",
    "klamm_security",
    "klamm_server",
    "klamm_services",
    "klamm_storage",
    "klamm_transport",
    "klamm_web",
    "klamm_worker",
    "sled",
];
/// Each message is compared with each of them.
const OVERRIDES_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 100;

/// A logger with its new level. `None` resets it.
type NewLevel<'a> = (&'a str, Option<LevelFilter>);

pub fn describe(
    node: BrokerId,
    broker: &str,
) -> Result<Vec<DescribeConfigsResourceResult>, Refusal> {
    check_broker(node, broker)?;
    let levels = log_levels::current();
    let loggers = LOGGERS
        .iter()
        .copied()
        .chain(levels.overridden())
        .collect_set();
    let described = loggers
        .into_iter()
        .map(|logger| DescribeConfigsResourceResult {
            name: logger.to_owned(),
            value: Some(levels.level(logger).to_string()),
            config_source: ConfigSource::DynamicBrokerLoggerConfig as i8,
            config_type: ConfigType::Unknown as i8,
            read_only: false,
            is_sensitive: false,
            synonyms: Vec::new(),
            documentation: None,
        });
    Ok(described.collect())
}

/// Makes all changes, or none.
pub fn alter(
    node: BrokerId,
    session: &Session,
    intent: Intent,
    broker: &str,
    changes: &[(String, ConfigChange)],
) -> Result<(), Refusal> {
    check_broker(node, broker)?;
    let new: Vec<_> = changes.iter().map(new_level).collect::<Result<_, _>>()?;
    check_room(&new)?;
    if intent == Intent::ValidateOnly {
        return Ok(());
    }
    let levels = || {
        let level = |logger| log_levels::current().level(logger).as_str();
        Value::from_iter(new.iter().map(|(logger, _)| (*logger, level(logger))))
    };
    let before = levels();
    log_levels::update(|all| {
        new.iter()
            .for_each(|(logger, level)| all.set(logger, *level))
    });
    let after = levels();
    log::info!("changed the log levels to {after}");
    let event = ChangeEvent::new("alter_log_levels", json!({ "broker": node, "set": after }));
    let mut audited = session.guard.begin_changes(|| [event.replacing(before)]);
    audited.finish(Outcome::Done);
    Ok(())
}

fn new_level((logger, change): &(String, ConfigChange)) -> Result<NewLevel<'_>, Refusal> {
    let refuse = |message| Err(Refusal::new(ErrorCode::InvalidConfig, message));
    let of_crate = logger.split("::").next().unwrap_or_default();
    let is_known = LOGGERS.contains(&of_crate);
    match change {
        // As for the configs of topics, what isn't set can be deleted.
        ConfigChange::Delete if logger.len() <= NAME_BYTES_MAX => Ok((logger, None)),
        _ if !is_known || logger.len() > NAME_BYTES_MAX => {
            refuse(format!("Logger {logger} does not exist!"))
        }
        // Klamm has no level above errors.
        ConfigChange::Set(level) if level.eq_ignore_ascii_case("fatal") => {
            Ok((logger, Some(LevelFilter::Error)))
        }
        ConfigChange::Set(level) => match level.trim().parse() {
            Ok(level) => Ok((logger, Some(level))),
            Err(_) => refuse(format!(
                "Cannot set the log level of {logger} to {level}. Valid log levels are TRACE, DEBUG, INFO, WARN, ERROR, OFF"
            )),
        },
        _ => Err(invalid("A log level can only be set or deleted.")),
    }
}

fn check_room(new: &[NewLevel<'_>]) -> Result<(), Refusal> {
    let levels = log_levels::current();
    let set = new
        .iter()
        .filter_map(|(logger, level)| level.and(Some(*logger)));
    let overridden = levels.overridden().chain(set).collect_set();
    if overridden.len() > OVERRIDES_MAX || new.len() > OVERRIDES_MAX + LOGGERS.len() {
        return Err(invalid(format!(
            "At most {OVERRIDES_MAX} loggers can have a level of their own."
        )));
    }
    Ok(())
}

/// Fails for other brokers, since each one only knows its own loggers.
fn check_broker(node: BrokerId, name: &str) -> Result<(), Refusal> {
    match name.parse::<i32>() {
        _ if name.is_empty() => Err(invalid("Broker id must not be empty")),
        Err(_) => Err(invalid(format!(
            "Broker id must be an integer, but it is: {name}"
        ))),
        Ok(id) if id == node.0 => Ok(()),
        Ok(id) => Err(invalid(format!(
            "Unexpected broker id, expected {node} but received {id}"
        ))),
    }
}
