//! Validation rules for the tiered storage of a KafkaCluster.

use super::{Rule, rule_set};
use serde_json::Value;

/// Returns the rules for a KafkaCluster's `spec`. The API server skips the transition rules of
/// `tieredStorage` itself when that section is added or removed.
pub fn spec() -> [Rule; 2] {
    let has_source = |root: &str| {
        format!("(has({root}.tieredStorage) && has({root}.tieredStorage.restoreFrom))")
    };
    [
        Rule::forbidden(
            "!has(oldSelf.tieredStorage) || \
             (has(self.tieredStorage) && self.tieredStorage.url == oldSelf.tieredStorage.url)",
            "cannot be changed or removed, because the bucket may hold the only copy of records; \
             restore the previous value",
        )
        .at(".tieredStorage.url"),
        Rule::forbidden(
            format!(
                "!{} || ({} && \
                 self.tieredStorage.restoreFrom == oldSelf.tieredStorage.restoreFrom)",
                has_source("self"),
                has_source("oldSelf")
            ),
            "can be set only when the cluster is created; create a new KafkaCluster, or use \
             `millrace restore` for single topics",
        )
        .at(".tieredStorage.restoreFrom"),
    ]
}

pub fn section() -> Value {
    rule_set([
        Rule::forbidden(
            "!has(self.endpoint) || !self.url.startsWith('gs://')",
            "applies only to s3:// and az:// URLs; remove it",
        )
        .at(".endpoint"),
        Rule::forbidden(
            "!has(self.region) || self.url.startsWith('s3://')",
            "applies only to s3:// URLs; remove it",
        )
        .at(".region"),
        Rule::invalid(
            "!has(self.restoreFrom) || !has(self.restoreFrom.takeOver) || \
             !self.restoreFrom.takeOver || !has(self.restoreFrom.url) || \
             self.restoreFrom.url == self.url",
            "takeOver leaves the objects where they are; set tieredStorage.url to the original \
             cluster's URL, or remove takeOver to copy them",
        )
        .at(".restoreFrom"),
    ])
}

pub fn url() -> Value {
    rule_set([Rule::invalid(
        "self.matches('^(s3|gs|az)://[a-z0-9][-a-z0-9_.]+(/[-a-zA-Z0-9_.]+)*/?$')",
        "must be s3://BUCKET, gs://BUCKET or az://CONTAINER, optionally followed by /PREFIX",
    )])
}

pub fn cluster_id() -> Value {
    rule_set([Rule::invalid(
        "self.matches('^[-_a-zA-Z0-9]{22}([.][0-9a-f]{8})?$')",
        "must be the status.clusterId of the original cluster, or the name of its directory in the \
         bucket",
    )])
}

pub fn time() -> Value {
    rule_set([Rule::invalid(
        "self == 'newest-records' || self.matches('^[0-9]{4}-(0[1-9]|1[0-2])-(0[1-9]|[12][0-9]|3[01])\
         T([01][0-9]|2[0-3])(:[0-5][0-9]){2}([.][0-9]{1,9})?(Z|[-+][01][0-9]:[0-5][0-9])$')",
        "must be a time with its zone, such as 2027-01-31T12:00:00Z, or newest-records",
    )])
}
