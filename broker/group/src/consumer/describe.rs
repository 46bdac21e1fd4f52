//! ConsumerGroupDescribe.

use super::Partitions;
use super::{ConsumerGroup, GroupState};
use crate::Name;
use crate::classic::ClientInfo;
use crate::membership::Member;
use crate::settings::CoordinatorSettings;
use std::collections::BTreeSet;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConsumerGroup {
    pub state: GroupState,
    pub epoch: i32,
    pub target_epoch: i32,
    pub assignor: &'static str,
    pub members: Vec<DescribedConsumer>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConsumer {
    pub id: Name,
    pub instance_id: Option<Name>,
    pub rack_id: Option<Name>,
    pub epoch: i32,
    pub client: ClientInfo,
    pub topics: BTreeSet<Name>,
    pub pattern: Option<Name>,
    /// The member's assigned partitions, plus those pending revocation.
    pub assignment: Partitions,
    pub target: Partitions,
    /// True if the member uses the classic protocol.
    pub is_classic: bool,
}

impl ConsumerGroup {
    pub fn describe(&self, settings: &CoordinatorSettings) -> DescribedConsumerGroup {
        let member = |member: &Member| DescribedConsumer {
            id: member.id.clone(),
            instance_id: member.metadata.instance_id.clone(),
            rack_id: member.metadata.rack_id.clone(),
            epoch: member.current.epoch,
            client: member.metadata.client.clone(),
            topics: member.metadata.topics.clone(),
            pattern: member.metadata.pattern.clone(),
            assignment: member.current.owned_by_topic(),
            target: self.target_of(&member.id).clone(),
            is_classic: member.metadata.classic.is_some(),
        };
        DescribedConsumerGroup {
            state: self.state(),
            epoch: self.epoch,
            target_epoch: self.target.epoch,
            assignor: self.assignor(settings).name(),
            members: self.members.values().map(member).collect(),
        }
    }
}
