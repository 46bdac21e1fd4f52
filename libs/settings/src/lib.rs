//! Definitions of all broker, topic and group settings: their types, defaults, valid values and
//! level of support in Millrace.
//!
//! [`table`] is the single source of truth. The broker validates its configuration against it, and
//! the operator validates manifests against it.

pub mod setting;
pub mod table;
pub mod value;

pub use setting::{Importance, Scope, Setting, Support, Synonym, Validator};
pub use value::{ConfigType, InvalidValue, Value};
