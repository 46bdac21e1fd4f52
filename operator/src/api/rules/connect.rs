//! Validation rules for KafkaConnect and KafkaConnector.

use super::{Rule, rule_set, workload_name};
use serde_json::Value;

pub fn object() -> Value {
    rule_set([workload_name()])
}

pub fn plugin() -> Value {
    rule_set([
        Rule::invalid(
            "[has(self.url), has(self.maven), has(self.image)].filter(it, it).size() == 1",
            "set one of url, maven and image",
        ),
        Rule::invalid(
            "has(self.sha256) == (has(self.url) || has(self.maven))",
            "sha256 is required with url and maven, and must be omitted with image",
        ),
    ])
}

pub fn connector() -> Value {
    let worker = |root: &str| format!("(has({root}.connectRef) ? {root}.connectRef.name : '')");
    rule_set([
        Rule::invalid(
            "has(self.connectRef) != has(self.clusterRef)",
            "set either connectRef, to run on a KafkaConnect, or clusterRef, to run natively",
        ),
        Rule::forbidden(
            "!has(self.connectRef) || !(has(self.userRef) || has(self.replicas) || has(self.image) \
             || has(self.resources) || has(self.template))",
            "userRef, replicas, image, resources and template belong in the KafkaConnect",
        ),
        Rule::forbidden(
            format!("{} == {}", worker("self"), worker("oldSelf")),
            "a connector cannot move to other workers; create another KafkaConnector instead",
        ),
    ])
}
