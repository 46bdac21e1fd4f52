//! Validation rules for KafkaConnect and KafkaConnector.

use super::{Rule, rule_set, workload_name};
use serde_json::Value;

pub fn object() -> Value {
    rule_set([workload_name()])
}

pub fn connector_object() -> Value {
    rule_set([
        workload_name(),
        Rule::forbidden(
            "!has(oldSelf.status) || !has(oldSelf.status.state) || !has(oldSelf.spec.connectRef) \
             || !has(self.spec.connectRef) || self.spec.connectRef == oldSelf.spec.connectRef",
            "a connector cannot move while its workers exist; delete their KafkaConnect first, or \
             create another KafkaConnector",
        )
        .at(".spec.connectRef"),
    ])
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
            "has(self.connectRef) == has(oldSelf.connectRef)",
            "a connector cannot change its runtime; create another KafkaConnector instead",
        ),
    ])
}
