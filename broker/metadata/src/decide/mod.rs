//! The active controller's decisions: pure functions that validate a command against an image and
//! return the change to write to the metadata log.
//!
//! `change_for` only dispatches. A function that returns no change has found that the image already
//! reflects the command, which makes a retry harmless.

mod brokers;
mod cluster;
mod replicas;
mod topics;

pub(crate) use topics::check_name_is_free;

use crate::change::{ChangeKind, MetadataChange, ProducerIdsAllocated};
use crate::deleted::{self, eviction};
use crate::features::MILLRACE_VERSION;
use crate::{
    MetadataCommand, MetadataImage, MetadataLimits, MetadataOutput, MetadataRejection, Topic,
    adoption, broker_state, limits, promotions, quotas, remote, unclean_election,
};
use std::sync::Arc;
use uuid::Uuid;

/// The change to write, if any, and the output to return once it is committed.
type Decision = (Option<ChangeKind>, MetadataOutput);

/// Returns the result that `command` would have against `image`, without changing anything.
pub fn preview(
    image: &MetadataImage,
    command: MetadataCommand,
    limits: MetadataLimits,
) -> Result<MetadataOutput, MetadataRejection> {
    limits::check_command(&command)?;
    decide_within(image, command, limits).map(|(_, output)| output)
}

/// Like [`decide`], but rejects a change that exceeds the limits.
pub(super) fn decide_within(
    image: &MetadataImage,
    command: MetadataCommand,
    limits: MetadataLimits,
) -> Result<(Option<MetadataChange>, MetadataOutput), MetadataRejection> {
    let requester = match &command {
        MetadataCommand::Requested(requester, _) => Some((**requester).clone()),
        _ => None,
    };
    let (kind, output) = decide(image, command)?;
    let Some(record) = &kind else {
        return Ok((None, output));
    };

    // Otherwise a deleted user could create a token, or itself, through a broker that lags.
    if requester
        .as_ref()
        .is_some_and(|requester| requester.is_revoked(image))
    {
        return Err(MetadataRejection::RequesterRevoked);
    }
    limits.check(image, record)?;
    if let Some(tenant) = requester.as_ref().filter(|it| !it.is_administrator) {
        remote::check_tenant(image, record, &tenant.principal)?;
    }
    let change = MetadataChange {
        evicted: eviction::make_room(image, record, limits),
        kind,
        requester,
    };
    limits.check_allowance(image, &change)?;
    Ok((Some(change), output))
}

/// Validates `command` and returns its change and output. The change is `None` if the image already
/// reflects the command. A change is rejected until the cluster has finalized its level.
fn decide(image: &MetadataImage, command: MetadataCommand) -> Result<Decision, MetadataRejection> {
    let (change, output) = change_for(image, command)?;
    if let Some(change) = &change {
        let required = change.required_level();
        let finalized = image.level(MILLRACE_VERSION.name);
        if required > finalized {
            return Err(MetadataRejection::FeatureNotFinalized {
                required,
                finalized,
            });
        }
    }
    Ok((change, output))
}

fn change_for(
    image: &MetadataImage,
    command: MetadataCommand,
) -> Result<Decision, MetadataRejection> {
    use MetadataCommand::*;
    let change = match command {
        Requested(_, command) => return change_for(image, *command),

        RegisterBroker(broker) => brokers::register(image, broker)?,
        UnregisterBroker(id) => Some(broker_state::decide_unregister(image, id)?),
        SetBrokerStates { brokers, state } => broker_state::decide_change(image, &brokers, state)?,
        SetLogDirsCordoned {
            broker,
            is_cordoned,
        } => brokers::set_cordoned(image, broker, is_cordoned)?,
        SetDemotions {
            brokers,
            is_demoted,
        } => brokers::set_demotions(image, brokers, is_demoted)?,
        ExcludeFromVoting {
            broker,
            is_excluded,
        } => brokers::exclude_from_voting(image, broker, is_excluded)?,

        CreateTopic(new) => return topics::create(image, new, None),
        RestoreTopic(new, remote) => return topics::create(image, new, Some(remote)),
        ChangeRemote(change) => remote::decide(image, change)?,
        DeleteTopic(id) => return topics::delete(image, id),
        SoftDeleteTopic(request) => {
            let record = deleted::decide_soft_deletion(image, request)?;
            Some(ChangeKind::TopicDeleted(record))
        }
        PurgeTopic { id, is_kept } => Some(deleted::decide_purge(image, id, is_kept)?),
        UndeleteTopic { id, name, replaced } => {
            deleted::decide_undeletion(image, id, name, replaced)?
        }
        MeasureKeptTopics { broker, sizes } => deleted::decide_measurement(image, broker, sizes),
        RemoveKeptTopics { topics, cause } => deleted::decide_removal(image, topics, cause),
        AddPartitions {
            id,
            total,
            placement,
        } => topics::add_partitions(image, id, total, placement)?,
        SetTopicPin { id, is_pinned } => topics::set_pin(image, id, is_pinned)?,
        SetPromotion { topic, source_id } => {
            promotions::decide(image, topic, source_id).map(ChangeKind::PromotionChanged)
        }

        MarkCreated { broker, topics } => Some(ChangeKind::ReplicasCreated(replicas::on_broker(
            image, broker, topics,
        ))),
        ReplaceReplicas { broker, topics } => Some(ChangeKind::ReplicasReplaced(
            replicas::on_broker(image, broker, topics),
        )),
        Reassign {
            id,
            partition,
            replicas,
        } => replicas::reassign(image, id, partition, replicas)?,
        MovePartition {
            id,
            partition,
            is_pinned,
            from,
            to,
        } => replicas::move_partition(image, id, partition, is_pinned, from, to)?,
        EndReassignment {
            id,
            partition,
            peers,
            last_peer,
        } => replicas::end_reassignment(image, id, partition, &peers, last_peer)?,
        ElectUncleanLeader { surveyed, election } => {
            unclean_election::decide(image, &surveyed, &election)?
        }
        DiscardPartition {
            id,
            partition,
            leader,
            term,
        } => replicas::discard(image, id, partition, leader, term)?,
        AdoptStray(request) => adoption::decide(image, &request)?,

        ChangeConfigs { resource, changes } => cluster::change_configs(image, &resource, changes)?,
        BootstrapFeatures(levels) => cluster::bootstrap_features(image, levels)?,
        UpdateFeatures {
            controller,
            updates,
        } => cluster::update_features(image, controller, &updates)?,
        AllocateProducerIds => return cluster::allocate_producer_ids(image),
        SkipProducerIds(next) => (next > image.next_producer_id).then_some(
            ChangeKind::ProducerIdsAllocated(ProducerIdsAllocated { next }),
        ),

        ChangeQuotas(alterations) => {
            quotas::decide(&image.quotas, alterations).map(ChangeKind::QuotasChanged)
        }
        CreateAcls(acls) => image.acls.decide_create(acls).map(ChangeKind::AclsChanged),
        DeleteAcls(filters) => {
            let (changed, matches) = image.acls.decide_delete(&filters)?;
            let output = MetadataOutput::DeletedAcls(matches);
            return Ok((changed.map(ChangeKind::AclsChanged), output));
        }
        BootstrapScram(_) if !image.scram.decoy_secret().is_empty() => None,
        ChangeScram(changed) | BootstrapScram(changed) => Some(ChangeKind::ScramChanged(changed)),
        ChangeTokens(command) => image.tokens.decide(command)?.map(ChangeKind::TokensChanged),
    };
    Ok((change, MetadataOutput::Done))
}

fn topic_of<'a>(image: &'a MetadataImage, id: &Uuid) -> Result<&'a Arc<Topic>, MetadataRejection> {
    image.topic_by_id(id).ok_or(MetadataRejection::UnknownTopic)
}
