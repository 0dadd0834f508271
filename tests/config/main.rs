//! The config: its sources, its defaults and its checks.

#![cfg(feature = "broker")]

use klamm::config::{Config, ConfigError};

mod cluster;
mod defaults;
mod invalid;
mod listeners;
mod security;
mod sources;

fn parse(text: &str, environment: &[(&str, &str)]) -> Result<Config, ConfigError> {
    let environment = environment
        .iter()
        .map(|(key, value)| (key.to_string(), value.to_string()));
    Config::parse(Some(text), environment)
}

const SECRET: &str = "0123456789abcdef0123456789abcdef";
