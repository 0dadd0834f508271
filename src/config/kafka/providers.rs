//! Fills in `${PROVIDER:PATH:KEY}` and `${PROVIDER:KEY}` as Kafka's built-in config providers do (KIP-421).

use std::path::Path;

use super::Variables;
use super::given::Given;
use super::translator::Translated;
use klamm_config::{properties, text_file};

const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

pub(super) fn resolve(mut given: Given, variables: &Variables) -> Translated<Given> {
    let declared = given.clone();
    let Some(providers) = declared.get("config.providers") else {
        return Ok(given);
    };
    for setting in given.settings.values_mut() {
        for provider in providers.items() {
            let class = declared.get(&format!("config.providers.{provider}.class"));
            let class = class.map_or("", |class| &class.value);
            let filled = fill(&setting.value, provider, |reference| {
                look_up(class, reference, variables)
            });
            setting.value =
                filled.map_err(|reason| setting.says(format!("can't be filled in: {reason}")))?;
        }
    }
    Ok(given)
}

/// Replaces each reference to this provider.
fn fill(
    text: &str,
    provider: &str,
    look_up: impl Fn(&str) -> Translated<String>,
) -> Translated<String> {
    let opening = format!("${{{provider}:");
    let mut parts = text.split(&opening);
    let mut filled = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (reference, rest) = part.split_once('}').ok_or("a } is missing")?;
        filled += &look_up(reference)?;
        filled += rest;
    }
    Ok(filled.trim().to_owned())
}

fn look_up(class: &str, reference: &str, variables: &Variables) -> Translated<String> {
    let (path, key) = reference.split_once(':').unwrap_or(("", reference));
    let found = match class.strip_prefix(PACKAGE) {
        Some("EnvVarConfigProvider") => variables.get(key).cloned(),
        Some("FileConfigProvider") => {
            let bytes = std::fs::read(path).map_err(|error| format!("{path}: {error}"))?;
            properties::parse(&bytes)?.remove(key)
        }
        Some("DirectoryConfigProvider") => {
            let file = Path::new(path).join(key);
            Some(text_file::read(&file).map_err(|error| format!("{}: {error}", file.display()))?)
        }
        _ => {
            return Err(format!(
                "Klamm imitates only the providers in {PACKAGE}*, not {class:?}"
            ));
        }
    };
    found.ok_or_else(|| format!("{reference} doesn't exist"))
}
