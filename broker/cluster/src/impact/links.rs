//! Checks the links from a leader to its followers' brokers. The failure detector pings an idle
//! link only in turn, so a broker that this one can no longer reach may still count as up, and the
//! quiesced followers there as caught up.

use super::ImpactReporter;
use crate::peers::PingRequest;
use futures_util::future::join_all;
use millrace_common::ports::RaftGroupId;
use millrace_metadata::{BrokerId, MetadataImage};
use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

/// The maximum number of brokers that one report pings. Without a limit, the RPCs of a collection
/// would grow with the square of the cluster's size.
const MAX_PINGED_BROKERS: usize = 64;

const PING_TIMEOUT: Duration = Duration::from_secs(1);

impl ImpactReporter {
    /// Pings the brokers that host followers of `led`, and returns those that do not respond.
    pub(super) async fn unreachable_followers(
        &self,
        image: &MetadataImage,
        led: &[RaftGroupId],
    ) -> BTreeSet<BrokerId> {
        let peers = &self.context.peers;
        let responds = |broker| async move {
            let response = peers.call(broker, &PingRequest, PING_TIMEOUT);
            response.await.is_ok()
        };
        find_unreachable(image, led, self.context.me, responds).await
    }
}

async fn find_unreachable<F: Future<Output = bool>>(
    image: &MetadataImage,
    led: &[RaftGroupId],
    me: BrokerId,
    responds: impl Fn(BrokerId) -> F,
) -> BTreeSet<BrokerId> {
    let brokers = brokers_to_ping(image, led, me);
    let mut pings = Vec::new();
    for broker in &brokers {
        pings.push(responds(*broker));
    }
    let responses = join_all(pings).await;
    brokers
        .into_iter()
        .zip(responses)
        .filter(|(_, has_responded)| !has_responded)
        .map(|(broker, _)| broker)
        .collect()
}

/// Returns the brokers that host followers of `led`. If there are too many, the order of a new hash
/// set selects different ones for each report.
fn brokers_to_ping(image: &MetadataImage, led: &[RaftGroupId], me: BrokerId) -> Vec<BrokerId> {
    let replicas = led
        .iter()
        .filter_map(|group| image.partition_of(*group))
        .flat_map(|partition| &partition.replicas);
    let mut brokers: HashSet<BrokerId> = replicas.copied().collect();
    brokers.remove(&me);
    brokers.into_iter().take(MAX_PINGED_BROKERS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_metadata::image_with_groups;
    use std::future::ready;

    #[tokio::test]
    async fn follower_that_answers_no_ping_is_unreachable() {
        let image = image_with_groups(1..5, &[1, 2, 3]);
        let responds = |broker: BrokerId| ready(broker == 2);
        let unreachable = find_unreachable(&image, &[RaftGroupId(1)], 1, responds).await;
        assert_eq!(unreachable, BTreeSet::from([3]));
    }

    #[test]
    fn report_pings_each_follower_broker_once_up_to_a_limit() {
        let led = [1, 2].map(RaftGroupId);
        let small = image_with_groups(1..5, &[1, 2, 3]);
        assert_eq!(brokers_to_ping(&small, &led, 1).len(), 2);
        assert!(brokers_to_ping(&small, &[], 1).is_empty());
        let large = image_with_groups(1..5, &Vec::from_iter(1..100));
        assert_eq!(brokers_to_ping(&large, &led, 1).len(), MAX_PINGED_BROKERS);
    }
}
