//! Topic configs.

use std::collections::BTreeMap;

use super::*;

mod altering;
mod dynamic;
mod min_insync_replicas;
mod resolving;
mod validation;

fn set(settings: &[(&str, &str)]) -> BTreeMap<String, String> {
    let pairs = settings
        .iter()
        .map(|(name, value)| (name.to_string(), value.to_string()));
    pairs.collect()
}
