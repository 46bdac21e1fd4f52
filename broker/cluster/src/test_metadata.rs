//! Metadata images for unit tests.

use millrace_common::ports::{PeerId, RaftGroupId};
use millrace_metadata::{BrokerId, MetadataImage, Partition, Topic};
use std::ops::Range;

/// Returns an image with one topic, which has a partition on `replicas` for each of `groups`.
pub(crate) fn image_with_groups(groups: Range<u64>, replicas: &[BrokerId]) -> MetadataImage {
    let last_peer = PeerId(replicas.len() as u64);
    let partition = |group| Partition {
        group: RaftGroupId(group),
        replicas: replicas.to_vec(),
        peers: PeerId(1).through(last_peer).collect(),
        last_peer,
        adding: Vec::new(),
        removing: Vec::new(),
        is_original: true,
        unclean_elections: Vec::new(),
        created: replicas.to_vec(),
    };
    MetadataImage::with(Topic {
        id: uuid::Uuid::from_u128(7),
        name: "orders".to_owned(),
        partitions: groups.map(partition).collect(),
        is_pinned: false,
        remote: None,
        deletion: None,
        configs: Default::default(),
    })
}
