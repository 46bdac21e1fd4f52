//! Online migration between the classic and consumer protocols (KIP-848).
//!
//! A classic group is upgraded when the first member joins with the consumer protocol. It is
//! downgraded again when the last such member leaves.

use super::classic::{encode_assignment, key_by_topic_id};
use super::group::ConsumerGroup;
use super::{PartitionEpochs, Partitions};
use crate::StepContext;
use crate::catalog::TopicCatalog;
use crate::classic::{self, ClassicGroup, ClassicGroupState};
use crate::membership::{ClassicMetadata, CurrentAssignment, Member, MemberMetadata, MemberState};
use crate::memory::names_bytes;
use crate::settings::CoordinatorSettings;
use bytes::Bytes;
use millrace_wire::consumer_protocol::{self, Assignment, Subscription};
use millrace_wire::group_records::GroupRecord;

/// The reason for rejecting an upgrade when an assignment carries user data.
const CUSTOM_ASSIGNOR_REASON: &str = "its assignor attaches user data to assignments, which \
     consumer groups cannot carry. Move the members to a built-in assignor first";

impl ConsumerGroup {
    /// Checks that a classic group can be upgraded. Every subscription and assignment must be in
    /// the consumer protocol format, and no assignment may carry user data.
    pub fn check_upgrade(group: &ClassicGroup) -> Result<(), String> {
        for member in group.members() {
            Subscription::decode(subscription_bytes(group, member))
                .map_err(|error| error.to_string())?;
            let classic_assignment =
                Assignment::decode(member.assignment.clone()).map_err(|error| error.to_string())?;
            if classic_assignment
                .user_data
                .is_some_and(|data| !data.is_empty())
            {
                return Err(CUSTOM_ASSIGNOR_REASON.to_owned());
            }
        }
        Ok(())
    }

    /// Converts a classic group to a consumer group. Members keep their partitions, and the
    /// generation becomes their epoch. If a rebalance is due, the group epoch is one higher, so
    /// that a new target assignment is computed.
    pub fn upgraded(
        ctx: &mut StepContext<'_>,
        group: &ClassicGroup,
    ) -> Result<ConsumerGroup, consumer_protocol::Error> {
        let mut upgraded = ConsumerGroup::new(group.id.clone(), group.owner.clone());
        upgraded.epoch = group.generation().max(0);
        upgraded.target.epoch = upgraded.epoch;

        for member in group.members() {
            let subscription = Subscription::decode(subscription_bytes(group, member))?;
            let classic_assignment = Assignment::decode(member.assignment.clone())?;
            let assigned = upgraded
                .unowned_partitions(key_by_topic_id(&classic_assignment.partitions, ctx.catalog));

            let target = assigned
                .iter()
                .map(|(topic, epochs)| (*topic, epochs.keys().copied().collect()));
            upgraded
                .target
                .members
                .insert(member.id.clone(), target.collect());
            upgraded.instances.extend(
                member
                    .instance_id
                    .iter()
                    .map(|instance| (instance.clone(), member.id.clone())),
            );
            upgraded.members.insert(
                member.id.clone(),
                Member {
                    id: member.id.clone(),
                    metadata: metadata_from_classic(member, subscription),
                    current: CurrentAssignment::default(),
                    has_unconfirmed_change: false,
                    is_reloaded: false,
                },
            );

            let current = CurrentAssignment {
                state: MemberState::Stable,
                epoch: upgraded.epoch,
                previous_epoch: upgraded.epoch,
                assigned,
                revoking: PartitionEpochs::new(),
            };
            upgraded.set_current_assignment(&member.id, current);
        }

        // The joining member does not bump the epoch if it only replaces a static member.
        if group.state() != ClassicGroupState::Stable || !upgraded.is_fully_assigned(ctx.catalog) {
            upgraded.epoch = upgraded.epoch.saturating_add(1);
        }
        upgraded.metadata_hash = upgraded.compute_metadata_hash(ctx.catalog);
        upgraded.catalog_version = ctx.catalog.version;

        upgraded.write_all_records(&mut ctx.effects.records);
        let ids: Vec<_> = upgraded.members.keys().cloned().collect();
        for id in &ids {
            upgraded.reset_session_timer(ctx, id);
        }
        tracing::info!(
            group = &*upgraded.id,
            "upgraded classic group to consumer group"
        );
        Ok(upgraded)
    }

    /// Returns true if every subscribed partition is owned by a member that subscribes to it.
    ///
    /// A stable classic group can need a rebalance that only its clients would start: after a topic
    /// has grown, or between the two rounds of a cooperative rebalance (KIP-429).
    fn is_fully_assigned(&self, catalog: &TopicCatalog) -> bool {
        let names = self.subscribed_topics();
        let mut topics = names.iter().filter_map(|name| catalog.topic_by_name(name));
        topics.all(|topic| {
            topic.partitions().all(|partition| {
                self.owners
                    .get(&(topic.id, partition))
                    .and_then(|owner| self.members.get(owner))
                    .is_some_and(|owner| owner.metadata.topics.contains(&topic.name))
            })
        })
    }

    /// Returns the partitions that have no owner yet, tagged with the group epoch. A faulty
    /// client-side assignor may have assigned a partition twice.
    fn unowned_partitions(&self, classic_assignment: Partitions) -> PartitionEpochs {
        let mut unowned = PartitionEpochs::new();
        for (topic, partitions) in classic_assignment {
            for partition in partitions {
                if !self.owners.contains_key(&(topic, partition)) {
                    unowned
                        .entry(topic)
                        .or_default()
                        .insert(partition, self.epoch);
                }
            }
        }
        unowned
    }

    /// Writes the records for the whole group.
    fn write_all_records(&self, records: &mut Vec<GroupRecord>) {
        records.extend(self.members.values().map(|member| member.record(&self.id)));
        records.push(self.record());
        let targets = self.target.members.iter();
        records.extend(targets.map(|(id, target)| self.target_record(id, target)));
        records.push(self.target_epoch_record());
        let members = self.members.values();
        records.extend(
            members.map(|member| self.current_assignment_record(&member.id, &member.current)),
        );
    }

    /// Returns true if only classic members remain, the settings allow a downgrade, and the members
    /// fit in a classic group's single record.
    pub fn can_downgrade(&self, settings: &CoordinatorSettings, catalog: &TopicCatalog) -> bool {
        let mut members = self.members.values();
        !self.members.is_empty()
            && self.members.len() <= settings.max_size
            && settings.consumer.migration.may_downgrade()
            && members.all(|member| member.metadata.classic.is_some())
            && self.classic_record_bytes(catalog) <= classic::MAX_GROUP_RECORD_BYTES
    }

    /// Estimates the size of the record that a downgrade would write.
    fn classic_record_bytes(&self, catalog: &TopicCatalog) -> usize {
        let member_bytes = |member: &Member| {
            let metadata = &member.metadata;
            let names = [&member.id, &metadata.client.id, &metadata.client.owner];
            let subscription = metadata
                .classic
                .iter()
                .flat_map(|classic| &classic.protocols)
                .map(|(_, subscription)| subscription.len())
                .max();
            let assigned = member.current.assigned.iter().map(|(topic, partitions)| {
                let name = catalog.topic_by_id(topic).map(|topic| &topic.name);
                names_bytes(name) + partitions.len() * size_of::<i32>()
            });
            names_bytes(names.into_iter().chain(&metadata.instance_id))
                + subscription.unwrap_or(0)
                + assigned.sum::<usize>()
        };
        self.members.values().map(member_bytes).sum()
    }

    /// Converts the group to a classic group and starts a rebalance.
    pub fn downgraded(&self, ctx: &mut StepContext<'_>) -> ClassicGroup {
        ctx.effects.records.extend(self.tombstones());
        let members = self.members.values().filter_map(|member| {
            self.cancel_timers(ctx, &member.id);
            let classic_metadata = member.metadata.classic.as_ref()?;
            let (_, metadata) = classic_metadata.protocols.first()?;
            Some(classic::Member {
                id: member.id.clone(),
                instance_id: member.metadata.instance_id.clone(),
                client: member.metadata.client.clone(),
                rebalance_timeout_ms: member.metadata.rebalance_timeout_ms,
                session_timeout_ms: classic_metadata.session_timeout_ms,
                protocols: classic_metadata.protocols.clone(),
                assignment: encode_assignment(member, metadata, ctx.catalog),
                is_new: false,
                awaiting_join: None,
                awaiting_sync: None,
            })
        });
        let members: Vec<classic::Member> = members.collect();
        tracing::info!(
            group = &*self.id,
            "downgraded consumer group to classic group"
        );
        ClassicGroup::from_downgrade(
            ctx,
            self.id.clone(),
            self.owner.clone(),
            self.epoch,
            members,
        )
    }
}

/// Returns a member's metadata for the selected protocol or, if none is selected, for its preferred
/// protocol.
fn subscription_bytes(group: &ClassicGroup, member: &classic::Member) -> Bytes {
    let first = || {
        member
            .protocols
            .first()
            .map(|(_, metadata)| metadata.clone())
    };
    let metadata = Some(group.metadata_of(member)).filter(|metadata| !metadata.is_empty());
    metadata.or_else(first).unwrap_or_default()
}

fn metadata_from_classic(member: &classic::Member, subscription: Subscription) -> MemberMetadata {
    MemberMetadata {
        instance_id: member.instance_id.clone(),
        rack_id: subscription.rack.map(Into::into),
        client: member.client.clone(),
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        topics: subscription.topics.into_iter().map(Into::into).collect(),
        pattern: None,
        assignor: None,
        process: Default::default(),
        classic: Some(ClassicMetadata {
            session_timeout_ms: member.session_timeout_ms,
            protocols: member.protocols.clone(),
        }),
    }
}
