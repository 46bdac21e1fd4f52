//! Settings tables and their parsers.
//!
//! [`table`] defines all broker, topic and group settings. The broker validates its configuration
//! against it, and the operator validates manifests against it. Clients see these values, so
//! [`value`] follows Kafka's rules: it trims passwords, accepts blank text and deduplicates lists.
//!
//! [`service`] parses the tables of the gateway and of Connect. It applies none of those rules,
//! and has aliases and fixed settings instead of scopes and synonyms.

pub mod service;
pub mod setting;
pub mod suggest;
pub mod table;
pub mod value;

pub use setting::{
    GroupMirroring, Importance, Scope, Setting, Support, Synonym, TopicMirroring, Validator,
};
pub use value::{ConfigType, InvalidValue, Value};
