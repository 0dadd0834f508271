//! The configs of topics, brokers and other resources.

pub mod alter_configs;
pub mod config_resources;
pub mod describe_configs;
pub mod described_config;
pub mod incremental_alter_configs;
pub mod list_config_resources;
pub mod loggers;
