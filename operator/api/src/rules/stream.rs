//! Validation rules for KafkaStream.

use super::{Rule, rule_set, workload_name};
use serde_json::Value;

pub fn object() -> Value {
    rule_set([
        workload_name(),
        Rule::invalid(
            "self.metadata.name != 'sql' || has(self.spec.jobName)",
            "the name sql is reserved; choose another, or set spec.jobName",
        ),
        immutable_once_started(
            "has(self.spec.jobName) ? self.spec.jobName : ''",
            "a job cannot be renamed once it has started; create another KafkaStream instead",
        )
        .at(".spec.jobName"),
        immutable_once_started(
            "self.spec.clusterRef",
            "a job's state holds the offsets of one cluster; create another KafkaStream instead",
        )
        .at(".spec.clusterRef"),
        immutable_once_started(
            "has(self.spec.checkpoints.s3) ? self.spec.checkpoints.s3.path : \
             has(self.spec.checkpoints.claimName) ? self.spec.checkpoints.claimName : ''",
            "checkpoints cannot move once the job has started; create another KafkaStream instead",
        )
        .at(".spec.checkpoints"),
    ])
}

/// Forbids a change of the CEL expression `value` after the first run has been recorded. Until then
/// the job has no state, so a mistake can be corrected.
fn immutable_once_started(value: &str, message: &str) -> Rule {
    let before = value.replace("self.", "oldSelf.");
    let rule =
        format!("!has(oldSelf.status) || !has(oldSelf.status.run) || ({value}) == ({before})");
    Rule::forbidden(rule, message)
}

pub fn job_name() -> Value {
    rule_set([Rule::invalid(
        "self.matches('^[a-zA-Z0-9_-]+([.][a-zA-Z0-9_-]+)*$') && !(self + '.').contains('.sql.')",
        "must consist of letters, digits, dashes, underscores and dots, without `.sql`",
    )])
}

pub fn checkpoints() -> Value {
    rule_set([Rule::invalid(
        "has(self.s3) != has(self.claimName)",
        "set either s3 or claimName",
    )])
}

pub fn s3_path() -> Value {
    rule_set([Rule::invalid(
        "self.matches('^s3://[a-z0-9][-a-z0-9.]+(/[-a-zA-Z0-9_.]+)*/?$')",
        "must be s3://BUCKET or s3://BUCKET/PREFIX",
    )])
}
