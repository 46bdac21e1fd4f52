//! Validation rules for KafkaMirror.

use super::{rule_set, workload_name};
use serde_json::Value;

pub fn object() -> Value {
    rule_set([workload_name()])
}
