//! Validation rules for KafkaStream.

use super::{Rule, rule_set, workload_name};
use serde_json::Value;

pub fn object() -> Value {
    let job_name = |root: &str| format!("(has({root}.spec.jobName) ? {root}.spec.jobName : '')");
    rule_set([
        workload_name(),
        Rule::invalid(
            "self.metadata.name != 'sql' || has(self.spec.jobName)",
            "the name sql is reserved; choose another, or set spec.jobName",
        ),
        Rule::forbidden(
            format!("{} == {}", job_name("self"), job_name("oldSelf")),
            "a job cannot be renamed; create another KafkaStream instead",
        )
        .at(".spec.jobName"),
    ])
}

pub fn job_name() -> Value {
    rule_set([Rule::invalid(
        "self.matches('^[a-zA-Z0-9_-]+([.][a-zA-Z0-9_-]+)*$') && !(self + '.').contains('.sql.')",
        "must consist of letters, digits, dashes, underscores and dots, without `.sql`",
    )])
}

pub fn cluster_ref() -> Value {
    rule_set([Rule::forbidden(
        "self == oldSelf",
        "a job's state holds the offsets of one cluster; create another KafkaStream instead",
    )])
}

pub fn checkpoints() -> Value {
    let location = |root: &str| {
        format!("(has({root}.s3) ? {root}.s3.path : has({root}.claimName) ? {root}.claimName : '')")
    };
    rule_set([
        Rule::invalid(
            "has(self.s3) != has(self.claimName)",
            "set either s3 or claimName",
        ),
        Rule::forbidden(
            format!("{} == {}", location("self"), location("oldSelf")),
            "checkpoints cannot move; create another KafkaStream instead",
        ),
    ])
}

pub fn s3_path() -> Value {
    rule_set([Rule::invalid(
        "self.matches('^s3://[a-z0-9][-a-z0-9.]+(/[-a-zA-Z0-9_.]+)*/?$')",
        "must be s3://BUCKET or s3://BUCKET/PREFIX",
    )])
}
