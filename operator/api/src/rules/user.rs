//! Validation rules for KafkaUser.

use super::{Rule, list, rule_set};
use serde_json::Value;

/// The operations that brokers check on each type of resource, besides `All`.
const OPERATIONS: [(&str, &[&str]); 4] = [
    (
        "topic",
        &[
            "Read",
            "Write",
            "Create",
            "Delete",
            "Alter",
            "Describe",
            "AlterConfigs",
            "DescribeConfigs",
        ],
    ),
    (
        "group",
        &[
            "Read",
            "Delete",
            "Describe",
            "AlterConfigs",
            "DescribeConfigs",
        ],
    ),
    (
        "cluster",
        &[
            "Create",
            "Alter",
            "Describe",
            "ClusterAction",
            "AlterConfigs",
            "DescribeConfigs",
            "IdempotentWrite",
        ],
    ),
    ("transactionalId", &["Write", "Describe"]),
];

/// Returns the rules for the whole object. A change is checked against the user that the status
/// records, so a mistake that had no effect can be undone. An unchanged spec must always pass,
/// because these rules also apply to updates of the status.
pub fn object() -> Value {
    let name = |root: &str| {
        format!("(has({root}.spec.userName) ? {root}.spec.userName : {root}.metadata.name)")
    };
    let is_unbound = "!has(oldSelf.status) || !has(oldSelf.status.username)";
    rule_set([
        Rule::invalid(
            "has(self.spec.userName) || self.metadata.name.size() <= 64",
            "a user name must be at most 64 characters; shorten metadata.name or set spec.userName",
        ),
        Rule::forbidden(
            format!("{is_unbound} || {} == {}", name("self"), name("oldSelf")),
            "a user cannot be renamed; create another KafkaUser instead",
        )
        .at(".spec.userName"),
        Rule::forbidden(
            format!("{is_unbound} || self.spec.clusterRef == oldSelf.spec.clusterRef"),
            "a user cannot move to another cluster; create another KafkaUser instead",
        )
        .at(".spec.clusterRef"),
    ])
}

pub fn name() -> Value {
    rule_set([Rule::invalid(
        "self.matches('^[a-zA-Z0-9][a-zA-Z0-9._@-]*$')",
        "must consist of letters, digits, dots, dashes, underscores and @, without `User:` or `CN=`",
    )])
}

pub fn authentication() -> Value {
    rule_set([
        Rule::forbidden(
            "!has(self.password) || !has(self.type) || self.type in ['scram-sha-512', \
             'scram-sha-256', 'plain']",
            "needs type: scram-sha-512, scram-sha-256 or plain",
        )
        .at(".password"),
        Rule::forbidden(
            "!has(self.rotation) || (!has(self.password) && (!has(self.type) || self.type in \
             ['scram-sha-512', 'scram-sha-256', 'plain', 'tls']))",
            "applies only to credentials that the operator generates; replace them at their source",
        )
        .at(".rotation"),
    ])
}

pub fn acl() -> Value {
    rule_set(OPERATIONS.map(|(resource, operations)| {
        let valid = list(operations.iter().copied().chain(["All"]));
        Rule::invalid(
            format!("self.resource.type != '{resource}' || self.operations.all(o, o in {valid})"),
            format!(
                "the operations on a {resource} are {} and All",
                operations.join(", ")
            ),
        )
        .at(".operations")
    }))
}

pub fn resource() -> Value {
    rule_set([
        Rule::invalid(
            "has(self.name) == (self.type != 'cluster')",
            "name is required for a topic, a group or a transactionalId, and must be omitted for \
             the cluster",
        ),
        Rule::invalid(
            "!has(self.patternType) || self.patternType == 'literal' || (has(self.name) && \
             !self.name.endsWith('*'))",
            "patternType: prefix needs a name without a wildcard, such as shop.",
        ),
    ])
}

pub fn host() -> Value {
    rule_set([Rule::invalid(
        "self.matches('^([*]|[0-9.]+|[0-9a-f]*:[0-9a-f:.]+)$')",
        r#"must be one IP address, or "*" for all"#,
    )])
}
