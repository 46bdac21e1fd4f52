//! Compares the source's replicas and groups with the size limits in `docs/limitations.md`.
//!
//! The limits for each broker assume a target with as many brokers as the source, each with the
//! operator's default of 1 GiB of memory.

use super::{Finding, Severity};
use millrace_client::admin::{ListedGroup, SHARE_GROUP_TYPE};
use millrace_client::{Client, Error, Topic};

const REPLICAS_PER_BROKER: usize = 26_214;
const OFFSETS_PER_BROKER: usize = 300_000;
const MEMBERS_PER_BROKER: usize = 12_000;
const SHARE_GROUPS_PER_PARTITION: usize = 256;
const PARTITIONS_PER_NEW_TOPIC: usize = 10_000;
const MAX_GROUP_ID_BYTES: usize = 1024;

pub fn check_replicas(topics: &[Topic], brokers: usize) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut replicas = 0;
    for Topic {
        name, partitions, ..
    } in topics
    {
        let subject = format!("topic {name}");
        let factor = partitions.first().map_or(0, |first| first.replicas.len());
        replicas += factor * partitions.len();

        if factor == 2 {
            let problem = "on Millrace, writes to two replicas need both of them; use three";
            findings.push(Severity::Warning.finding(&subject, problem));
        }
        if partitions.len() > PARTITIONS_PER_NEW_TOPIC {
            let problem = format!(
                "it has {} partitions, but one request creates at most {PARTITIONS_PER_NEW_TOPIC}",
                partitions.len()
            );
            findings.push(Severity::Error.finding(&subject, problem));
        }
    }

    findings.extend(check_total(
        "replicas",
        replicas,
        REPLICAS_PER_BROKER * brokers,
    ));
    findings
}

/// The sums over all groups.
#[derive(Default)]
struct GroupTotals {
    offsets: usize,
    members: usize,
    share_groups: usize,
}

impl GroupTotals {
    async fn add(&mut self, source: &Client, group: &str, kind: &str) -> Result<(), Error> {
        self.offsets += source.list_group_offsets(group, None).await?.len();
        let described = if kind.eq_ignore_ascii_case("streams") {
            source.describe_streams_group(group).await?.group
        } else {
            source.describe_group(group).await?
        };
        self.members += described.members.len();
        Ok(())
    }
}

pub async fn check_groups(source: &Client, groups: &[ListedGroup], brokers: usize) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut totals = GroupTotals::default();
    for group in groups {
        let subject = format!("group {}", group.name);
        if group.name.len() > MAX_GROUP_ID_BYTES {
            let problem = format!("its ID is longer than {MAX_GROUP_ID_BYTES} bytes");
            findings.push(Severity::Error.finding(&subject, problem));
        }

        let kind = group.kind.as_deref().unwrap_or_default();
        if kind.eq_ignore_ascii_case(SHARE_GROUP_TYPE) {
            totals.share_groups += 1;
        } else if let Err(error) = totals.add(source, &group.name, kind).await {
            findings.push(Severity::Warning.unchecked(&subject, &error));
        }
    }

    for (subject, count, limit) in [
        ("committed offsets", totals.offsets, OFFSETS_PER_BROKER),
        ("group members", totals.members, MEMBERS_PER_BROKER),
    ] {
        findings.extend(check_total(subject, count, limit * brokers));
    }
    if totals.share_groups > SHARE_GROUPS_PER_PARTITION {
        let problem = format!(
            "there are {}, but at most {SHARE_GROUPS_PER_PARTITION} can read the same partition",
            totals.share_groups
        );
        findings.push(Severity::Warning.finding("share groups", problem));
    }
    findings
}

fn check_total(subject: &str, count: usize, limit: usize) -> Option<Finding> {
    let problem = format!(
        "there are {count}, but as many Millrace brokers hold about {limit} with 1 GiB of memory \
         each; give them more memory or add brokers"
    );
    (count > limit).then(|| Severity::Warning.finding(subject, problem))
}
