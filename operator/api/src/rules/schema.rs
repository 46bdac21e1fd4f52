//! Validation rules for KafkaSchema.

use super::{Rule, rule_set};
use serde_json::Value;

/// Returns the rules for the whole object. A mistake that registered nothing can be corrected.
pub fn object() -> Value {
    let name = |root: &str| {
        format!("(has({root}.spec.subject) ? {root}.spec.subject : {root}.metadata.name)")
    };
    let is_unbound = "!has(oldSelf.status) || !has(oldSelf.status.schemaId)";
    rule_set([
        Rule::forbidden(
            format!("{is_unbound} || {} == {}", name("self"), name("oldSelf")),
            "a subject cannot be renamed; create another KafkaSchema instead",
        )
        .at(".spec.subject"),
        Rule::forbidden(
            format!("{is_unbound} || self.spec.clusterRef == oldSelf.spec.clusterRef"),
            "a subject cannot move to another cluster; create another KafkaSchema instead",
        )
        .at(".spec.clusterRef"),
    ])
}

/// `:.:orders-value` is another name for `orders-value`, and would evade the ownership rules.
pub fn subject() -> Value {
    rule_set([Rule::invalid(
        "!self.startsWith(':')",
        "must be a subject of the default context, without a leading colon",
    )])
}
