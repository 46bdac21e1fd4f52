//! Validation rules for the keys in `objectMetadata`. Kubernetes must accept them, and they must not
//! be labels by which the operator selects its objects, or annotations in which it keeps state.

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
    rule_set([key_syntax(), reserved_prefix(), selectors])
}

pub fn annotations() -> Value {
    rule_set([key_syntax(), reserved_prefix()])
}

fn key_syntax() -> Rule {
    let dns_label = "[a-z0-9]([-a-z0-9]*[a-z0-9])?";
    let name = "[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?";
    let pattern = format!("^({dns_label}([.]{dns_label})*/)?{name}$");
    let is_valid = format!("(k.matches('{pattern}') && !k.matches('^[-a-z0-9.]{{254}}'))");
    Rule::invalid(
        format!("self.all(k, {is_valid})"),
        "a key must be a name such as cost-center or example.com/cost-center: an optional \
         lowercase domain, and at most 63 letters and digits, with -, _ or . between them",
    )
    .listing(&format!("self.filter(k, !{is_valid})"))
}

fn reserved_prefix() -> Rule {
    Rule::forbidden(
        "!self.exists(k, k.startsWith('millrace.dev/'))",
        "the prefix millrace.dev/ is reserved for the operator; use your own domain",
    )
}
