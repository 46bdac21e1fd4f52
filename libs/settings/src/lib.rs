//! What is known of each of Kafka's settings, the broker's, the topics' and the groups': kinds, defaults, valid values and what
//! comes of them here. [`table`] is the one place for it. The broker obeys it, and the operator refuses manifests by it.

pub mod setting;
pub mod table;
pub mod value;

pub use setting::{Importance, Scope, Served, Setting, Synonym, Valid};
pub use value::{Invalid, Kind, Value};
