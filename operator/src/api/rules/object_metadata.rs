//! Validation rules that keep `objectMetadata` away from the labels by which the operator selects
//! its objects, and from the annotations in which it keeps state.

use super::{Rule, list, rule_set};
use serde_json::Value;

const SELECTOR_LABELS: [&str; 4] = [
    "app.kubernetes.io/name",
    "app.kubernetes.io/instance",
    "app.kubernetes.io/component",
    "app.kubernetes.io/managed-by",
];

pub fn labels() -> Value {
    let selectors = Rule::forbidden(
        format!("!self.exists(k, k in {})", list(SELECTOR_LABELS)),
        "the operator sets app.kubernetes.io/name, instance, component and managed-by; use \
         another label, such as app.kubernetes.io/part-of",
    );
    rule_set([reserved_prefix(), selectors])
}

pub fn annotations() -> Value {
    rule_set([reserved_prefix()])
}

fn reserved_prefix() -> Rule {
    Rule::forbidden(
        "!self.exists(k, k.startsWith('millrace.dev/'))",
        "the prefix millrace.dev/ is reserved for the operator; use your own domain",
    )
}
