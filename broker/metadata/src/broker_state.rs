//! Whether a broker receives new replicas, and whether its replicas are being moved away.

use super::change::{BrokerStatesChanged, BrokerUnregistered, ChangeKind};
use super::{BrokerId, MetadataFault, MetadataImage, MetadataRejection};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The state that an administrator has given a broker. It survives the broker's restarts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum BrokerState {
    #[default]
    Active = 0,
    /// Keeps its replicas, but receives no new ones.
    Cordoned = 1,
    /// Also loses its replicas and its vote in the metadata quorum.
    Draining = 2,
}

impl BrokerState {
    pub fn from_code(code: i32) -> Option<BrokerState> {
        let all = [
            BrokerState::Active,
            BrokerState::Cordoned,
            BrokerState::Draining,
        ];
        all.into_iter().find(|state| *state as i32 == code)
    }
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct BrokerStateRecord {
    #[prost(int32, tag = "1")]
    pub id: BrokerId,
    /// A `BrokerState`.
    #[prost(int32, tag = "2")]
    pub state: i32,
    /// The number of replicas that the broker had when it entered this state.
    #[prost(uint64, tag = "3")]
    pub replicas: u64,
}

impl MetadataImage {
    pub fn broker_state(&self, id: BrokerId) -> BrokerState {
        let record = self.broker_states.get(&id);
        record
            .and_then(|it| BrokerState::from_code(it.state))
            .unwrap_or_default()
    }

    /// Returns how many replicas a broker had when it was cordoned or began to drain.
    pub fn replicas_at_state_change(&self, id: BrokerId) -> Option<u64> {
        Some(self.broker_states.get(&id)?.replicas)
    }

    /// Returns whether new replicas may be assigned to the node.
    pub fn accepts_replicas(&self, id: BrokerId) -> bool {
        let broker = self.brokers.get(&id);
        broker.is_some_and(|broker| !broker.is_dedicated_controller && !broker.is_cordoned)
            && self.broker_state(id) == BrokerState::Active
    }

    pub(super) fn change_broker_states(
        &mut self,
        records: &[BrokerStateRecord],
    ) -> Result<(), MetadataFault> {
        for record in records {
            match BrokerState::from_code(record.state) {
                Some(BrokerState::Active) => self.broker_states.remove(&record.id),
                Some(_) => self.broker_states.insert(record.id, record.clone()),
                None => {
                    return Err(MetadataFault(format!(
                        "unknown broker state {}",
                        record.state
                    )));
                }
            };
        }
        Ok(())
    }
}

pub(super) fn decide_change(
    image: &MetadataImage,
    brokers: &BTreeSet<BrokerId>,
    state: BrokerState,
) -> Result<Option<ChangeKind>, MetadataRejection> {
    if let Some(unknown) = brokers.iter().find(|id| !image.brokers.contains_key(id)) {
        return Err(MetadataRejection::UnknownBroker(*unknown));
    }
    let changed = brokers
        .iter()
        .filter(|id| image.broker_state(**id) != state);
    let brokers = Vec::from_iter(changed.map(|id| BrokerStateRecord {
        id: *id,
        state: state as i32,
        replicas: image.usage.replicas(*id) as u64,
    }));
    Ok(
        (!brokers.is_empty()).then_some(ChangeKind::BrokerStatesChanged(BrokerStatesChanged {
            brokers,
        })),
    )
}

pub(super) fn decide_unregister(
    image: &MetadataImage,
    id: BrokerId,
) -> Result<ChangeKind, MetadataRejection> {
    if !image.brokers.contains_key(&id) {
        return Err(MetadataRejection::UnknownBroker(id));
    }
    // Kept topics give way.
    match image.usage.live_replicas(id) {
        0 => Ok(ChangeKind::BrokerUnregistered(BrokerUnregistered {
            id,
            is_decommissioned: image.broker_state(id) == BrokerState::Draining,
        })),
        replicas => Err(MetadataRejection::HoldsReplicas {
            broker: id,
            replicas,
        }),
    }
}
