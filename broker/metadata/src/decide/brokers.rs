//! Commands about a broker's registration and its replica of the metadata log.

use crate::change::{ChangeKind, DemotionsChanged, VotingExclusionChanged};
use crate::{Broker, BrokerId, MetadataImage, MetadataRejection, features};
use std::collections::BTreeSet;

pub(super) fn register(
    image: &MetadataImage,
    broker: Broker,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    features::check_broker(image, &broker).map_err(MetadataRejection::Feature)?;
    if image.fenced_replicas.contains(&broker.metadata_replica) {
        return Err(MetadataRejection::Fenced(broker.id));
    }
    let replicas = image.usage.replicas(broker.id);
    if broker.is_dedicated_controller && replicas > 0 {
        let broker = broker.id;
        return Err(MetadataRejection::NeedsBrokerRole { broker, replicas });
    }
    let known = image
        .brokers
        .get(&broker.id)
        .is_some_and(|known| **known == broker);
    let change = (!known).then(|| ChangeKind::BrokerRegistered(broker.record()));
    Ok(change)
}

pub(super) fn set_cordoned(
    image: &MetadataImage,
    broker: BrokerId,
    is_cordoned: bool,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    let known = image
        .brokers
        .get(&broker)
        .ok_or(MetadataRejection::UnknownBroker(broker))?;
    let broker = Broker {
        is_cordoned,
        ..Broker::clone(known)
    };
    register(image, broker)
}

pub(super) fn exclude_from_voting(
    image: &MetadataImage,
    broker: BrokerId,
    is_excluded: bool,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    if !image.brokers.contains_key(&broker) {
        return Err(MetadataRejection::UnknownBroker(broker));
    }
    let record = VotingExclusionChanged {
        broker,
        is_excluded,
    };
    let is_change = image.excluded_from_voting.contains(&broker) != is_excluded;
    let change = is_change.then_some(ChangeKind::VotingExclusionChanged(record));
    Ok(change)
}

pub(super) fn set_demotions(
    image: &MetadataImage,
    brokers: BTreeSet<BrokerId>,
    is_demoted: bool,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    if let Some(unknown) = brokers.iter().find(|id| !image.brokers.contains_key(id)) {
        return Err(MetadataRejection::UnknownBroker(*unknown));
    }

    let mut brokers = Vec::from_iter(brokers);
    brokers.retain(|id| image.demoted_brokers.contains(id) != is_demoted);
    let is_change = !brokers.is_empty();
    let record = DemotionsChanged {
        brokers,
        is_demoted,
    };
    Ok(is_change.then_some(ChangeKind::DemotionsChanged(record)))
}
