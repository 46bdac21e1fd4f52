//! Plugins, converters and transforms each have a table of [`Setting`]s, which the parser in
//! [`millrace_settings::service`] checks. The REST API and `docs/reference/connectors.md` describe
//! the plugins from the same tables. [`fixed`] lists the settings of other connectors for which one
//! behavior is built in.

pub mod fixed;

pub use millrace_settings::service::*;
