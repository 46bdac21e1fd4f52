//! Describing and changing the configs of topics, brokers and groups.
//!
//! `alter` carries out the changes of both APIs that alter configs, with the checks in
//! `config_rules` and the wait in `disable_tiering`. `loggers` presents log levels as configs.

pub(crate) mod alter;
pub(crate) mod alter_configs;
pub(crate) mod config_rules;
pub(crate) mod describe_configs;
mod disable_tiering;
pub(crate) mod incremental_alter_configs;
pub(crate) mod list_config_resources;
mod loggers;
