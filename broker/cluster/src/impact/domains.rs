//! Finds the partitions that would not survive the sudden loss of a failure domain, which is a set
//! of nodes that fail together, such as those of one host or one zone.
//!
//! The result depends only on where the replicas and the metadata voters are, and not on their
//! current health. A partition survives if it keeps a majority and `min.insync.replicas`.

use super::verdict::{ClusterReport, METADATA_TOPIC};
use millrace_metadata::{BrokerId, GROUP};
use serde::Serialize;
use std::collections::HashMap;

/// The brokers that hold a partition's data.
pub struct ReplicaPlacement<'a> {
    pub topic: &'a str,
    pub partition: u32,
    pub brokers: Vec<BrokerId>,
    pub min_in_sync: usize,
}

/// The effect of losing any one of several failure domains.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DomainLoss {
    /// The number of partitions that depend on a single domain, including the metadata quorum.
    pub at_risk_count: usize,
    pub example: Option<PartitionAtRisk>,
}

#[derive(Debug, Serialize)]
pub struct PartitionAtRisk {
    pub topic: String,
    pub partition: u32,
    /// The replicas in the domain that has the most.
    pub lost: Vec<BrokerId>,
    pub replicas: usize,
    /// The number of replicas that the partition needs in order to accept writes.
    pub required: usize,
}

impl PartitionAtRisk {
    /// Orders the candidates for the example. A topic that has one replica on purpose must not hide
    /// replicas that share a domain.
    fn rank(&self) -> impl Ord {
        let lacks_spare = self.replicas <= self.required;
        let is_topic = self.topic != METADATA_TOPIC;
        (lacks_spare, is_topic, &self.topic, self.partition)
    }
}

impl ClusterReport {
    /// Returns `None` if the metadata voters are unknown. A node that is in none of `domains` is a
    /// domain of its own.
    pub fn domain_loss<'a>(
        &self,
        domains: &[Vec<BrokerId>],
        partitions: impl Iterator<Item = ReplicaPlacement<'a>>,
    ) -> Option<DomainLoss> {
        let (_, quorum) = self.leaders.get(&GROUP)?;
        let metadata = ReplicaPlacement {
            topic: METADATA_TOPIC,
            partition: 0,
            brokers: quorum.voters.clone(),
            min_in_sync: 0,
        };

        // A domain is identified by its first node.
        let domain_ids: HashMap<BrokerId, BrokerId> = domains
            .iter()
            .flat_map(|nodes| nodes.iter().map(|node| (*node, nodes[0])))
            .collect();
        let domain_of = |node: &BrokerId| *domain_ids.get(node).unwrap_or(node);

        let mut at_risk_count = 0;
        let example = partitions
            .chain([metadata])
            .filter_map(|placement| assess(placement, domain_of))
            .inspect(|_| at_risk_count += 1)
            .min_by(|first, second| first.rank().cmp(&second.rank()));
        Some(DomainLoss {
            at_risk_count,
            example,
        })
    }
}

fn assess(
    placement: ReplicaPlacement<'_>,
    domain_of: impl Fn(&BrokerId) -> BrokerId,
) -> Option<PartitionAtRisk> {
    let mut brokers = placement.brokers;
    brokers.sort_unstable_by_key(|broker| (domain_of(broker), *broker));
    let lost = brokers
        .chunk_by(|first, second| domain_of(first) == domain_of(second))
        .max_by_key(|together| together.len())?;

    let replicas = brokers.len();
    let required = placement.min_in_sync.clamp(replicas / 2 + 1, replicas);
    (replicas - lost.len() < required).then(|| PartitionAtRisk {
        topic: placement.topic.to_owned(),
        partition: placement.partition,
        lost: lost.to_vec(),
        replicas,
        required,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::impact::tests::TestCluster;

    /// Describes the example for partitions of `orders`. Brokers 1 to 3 are the metadata voters.
    fn example(domain: &[BrokerId], partitions: &[&[BrokerId]], min_in_sync: usize) -> String {
        let report = ClusterReport::new(TestCluster::new(&[1]).reports);
        let placements = (0..)
            .zip(partitions)
            .map(|(partition, brokers)| ReplicaPlacement {
                topic: "orders",
                partition,
                brokers: brokers.to_vec(),
                min_in_sync,
            });
        let loss = report.domain_loss(&[domain.to_vec()], placements);
        match loss.expect("a controller").example {
            Some(risk) => format!("{}-{} {:?}", risk.topic, risk.partition, risk.lost),
            None => "none".to_owned(),
        }
    }

    #[test]
    fn partition_must_keep_a_majority_and_its_minimum_isr() {
        assert_eq!(example(&[1, 4], &[&[2, 3, 4]], 2), "none");
        assert_eq!(example(&[1, 4], &[&[4, 3, 1]], 1), "orders-0 [1, 4]");
        assert_eq!(example(&[1, 4], &[&[1, 2, 3, 4, 5]], 3), "none");
        assert_eq!(example(&[1, 4], &[&[1, 2, 3, 4, 5]], 4), "orders-0 [1, 4]");
        assert_eq!(example(&[1, 4], &[&[2, 3]], 1), "orders-0 [3]");
    }

    #[test]
    fn metadata_voters_count_and_must_be_known() {
        assert_eq!(example(&[1, 2], &[], 1), "__cluster_metadata-0 [1, 2]");
        let unknown = ClusterReport::default().domain_loss(&[], std::iter::empty());
        assert!(unknown.is_none());
    }

    #[test]
    fn single_replica_does_not_hide_a_shared_domain() {
        assert_eq!(example(&[1, 4], &[&[2], &[1, 3, 4]], 2), "orders-1 [1, 4]");
    }
}
