//! Plans a recovery: picks the sole voter of each raft group that has lost its majority, and the
//! actions for each surviving broker. Planning is pure, so the same reports yield the same plan on
//! every broker.
//!
//! The surviving replica with the most up-to-date log is picked: the highest last term, then the
//! highest last index. That log contains every entry that any survivor knows to be committed (raft
//! paper, 5.4.1). The group's other replicas are rebuilt from it, because logs with conflicting
//! memberships must never be treated as the same log.
//!
//! **Invariant:** no group is recovered until every broker that may hold one of its replicas has
//! either reported or been declared lost.

use super::report::{BrokerReport, Membership, ReplicaReport};
use millrace_common::ports::{Index, PeerId, Term};
use millrace_metadata::{self as metadata, BrokerId};
use millrace_server::recovery::{RecoveryAction, RecoveryStep};
use std::collections::BTreeSet;

/// How far the term skips ahead, to exceed any term that the lost brokers reached without the
/// survivors. Clients compare leader epochs, which are derived from terms.
const SKIPPED_TERMS: u64 = 1_000;

/// The display name of the metadata raft group.
pub const METADATA_GROUP_NAME: &str = "the cluster's metadata";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryPlan {
    /// The actions for the broker that the plan was made for.
    pub orders: Vec<RecoveryStep>,
    /// The groups that lost their majority but have a surviving replica.
    pub recoverable: Vec<GroupRecovery>,
    /// The partitions with no surviving replica.
    pub unrecoverable: Vec<String>,
    /// The number of groups that still have a majority.
    pub intact: usize,
}

/// A group that has lost its majority.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupRecovery {
    pub name: String,
    pub topic: Option<String>,
    /// Each voter, with its broker if known.
    pub voters: Vec<(PeerId, Option<BrokerId>)>,
    pub survivors: Vec<Survivor>,
    pub chosen: BrokerId,
    pub replica: ReplicaReport,
}

/// A surviving replica, with the term and index of its last entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Survivor {
    pub broker: BrokerId,
    pub term: Term,
    pub index: Index,
}

struct GroupState<'a> {
    id: u64,
    name: String,
    topic: Option<&'a str>,
    /// The members according to the metadata.
    members: Vec<(PeerId, BrokerId)>,
    /// The replicas found in the reports.
    replicas: Vec<(BrokerId, &'a ReplicaReport)>,
}

enum GroupVerdict {
    Intact,
    Unrecoverable,
    /// The outcome depends on these brokers, which have not reported.
    NeedsReports(BTreeSet<BrokerId>),
    Recoverable(GroupRecovery),
}

/// Plans the recovery for broker `me`. `new_peer_id` generates the ID of a new metadata replica.
pub fn plan(
    me: BrokerId,
    reports: &[BrokerReport],
    lost: &BTreeSet<BrokerId>,
    new_peer_id: impl FnOnce() -> PeerId,
) -> Result<RecoveryPlan, String> {
    check(reports, lost)?;
    let newest = newest(reports).ok_or("no surviving broker has a metadata replica")?;
    let known: BTreeSet<BrokerId> = reports
        .iter()
        .flat_map(|report| report.brokers.keys().copied())
        .collect();
    if let Some(unknown) = lost.iter().find(|broker| !known.contains(broker)) {
        return Err(format!(
            "broker {unknown} is not in this cluster, whose brokers are {}",
            list(&known)
        ));
    }

    let mut plan = RecoveryPlan {
        orders: Vec::new(),
        recoverable: Vec::new(),
        unrecoverable: Vec::new(),
        intact: 0,
    };
    let mut unreported: BTreeSet<BrokerId> = BTreeSet::new();
    let mut new_peer_id = Some(new_peer_id);
    for group in groups(reports, newest) {
        match assess(&group, reports, lost) {
            GroupVerdict::Intact => plan.intact += 1,
            GroupVerdict::Unrecoverable => plan.unrecoverable.push(group.name),
            GroupVerdict::NeedsReports(brokers) => unreported.extend(brokers),
            GroupVerdict::Recoverable(finding) => {
                plan.orders.extend(order(
                    me,
                    &group,
                    &finding,
                    (reports, lost),
                    &mut new_peer_id,
                ));
                plan.recoverable.push(finding);
            }
        }
    }

    if unreported.is_empty() {
        Ok(plan)
    } else {
        Err(format!(
            "reports from brokers {} are needed to plan the recovery. On each of them, run \
         `millrace recover <config file> --json > <file>`, then pass all the files here with \
         --reports. If they are lost too, add them to --lost",
            list(&unreported)
        ))
    }
}

fn check(reports: &[BrokerReport], lost: &BTreeSet<BrokerId>) -> Result<(), String> {
    let mut reported = BTreeSet::new();
    for report in reports {
        if report.cluster_id != reports[0].cluster_id {
            return Err(format!(
                "the reports are from different clusters: broker {} is in cluster {}, but broker \
                 {} is in cluster {}",
                report.broker, report.cluster_id, reports[0].broker, reports[0].cluster_id
            ));
        }
        if lost.contains(&report.broker) {
            let broker = report.broker;
            return Err(format!(
                "broker {broker} is listed in --lost, but its data is present"
            ));
        }
        if !reported.insert(report.broker) {
            return Err(format!(
                "there are two reports from broker {}",
                report.broker
            ));
        }
    }
    Ok(())
}

/// Returns the report with the most up-to-date metadata replica.
fn newest(reports: &[BrokerReport]) -> Option<&BrokerReport> {
    let candidates = reports.iter().filter_map(|report| {
        let replica = report.metadata.as_ref()?;
        replica.is_member().then_some((report, replica))
    });
    let best = candidates.max_by_key(|(report, replica)| rank(report.broker, replica));
    best.map(|(report, _)| report)
}

/// Orders replicas by how up to date their log is. Ties go to voters, then to the lowest broker ID.
fn rank(broker: BrokerId, replica: &ReplicaReport) -> impl Ord + use<> {
    (
        replica.last_term,
        replica.last_index,
        replica.is_voter(),
        std::cmp::Reverse(broker),
    )
}

fn groups<'a>(reports: &'a [BrokerReport], newest: &'a BrokerReport) -> Vec<GroupState<'a>> {
    let mut metadata_replicas = newest.brokers.clone();
    metadata_replicas.extend(
        reports
            .iter()
            .map(|report| (report.broker, report.metadata_replica)),
    );
    let metadata = GroupState {
        id: metadata::GROUP.0,
        name: METADATA_GROUP_NAME.to_owned(),
        topic: None,
        members: metadata_replicas
            .into_iter()
            .map(|(broker, peer)| (peer, broker))
            .collect(),
        replicas: reports
            .iter()
            .filter_map(|report| Some((report.broker, report.metadata.as_ref()?)))
            .collect(),
    };
    let mut groups = vec![metadata];
    for partition in &newest.partitions {
        let replicas = reports.iter();
        groups.push(GroupState {
            id: partition.group,
            name: format!("{}-{}", partition.topic, partition.partition),
            topic: Some(&partition.topic),
            members: partition.replicas.clone(),
            replicas: replicas
                .filter_map(|report| Some((report.broker, report.replicas.get(&partition.group)?)))
                // A broker with older metadata may report a replica that has since been removed. It
                // would never run, so the other replicas could not be rebuilt from it.
                .filter(|(broker, replica)| partition.replicas.contains(&(replica.peer, *broker)))
                .collect(),
        });
    }
    groups
}

fn assess(
    group: &GroupState<'_>,
    reports: &[BrokerReport],
    lost: &BTreeSet<BrokerId>,
) -> GroupVerdict {
    let broker_of = |peer: PeerId| {
        let found = group.members.iter().find(|(member, _)| *member == peer);
        found.map(|(_, broker)| *broker)
    };
    let has_reported = |broker| reports.iter().any(|report| report.broker == broker);
    // A replica survives if its broker's report lists it. A broker that has not reported is assumed
    // to still have it.
    let survives = |peer: PeerId| {
        broker_of(peer).is_some_and(|broker| {
            let mut replicas = group.replicas.iter();
            !lost.contains(&broker)
                && (!has_reported(broker)
                    || replicas.any(|(owner, replica)| *owner == broker && replica.peer == peer))
        })
    };

    let members = group
        .replicas
        .iter()
        .filter(|(_, replica)| replica.is_member());
    let survivors: Vec<(BrokerId, &ReplicaReport)> = members.copied().collect();
    let best = survivors
        .iter()
        .max_by_key(|(broker, replica)| rank(*broker, replica));
    let from_metadata = [Membership {
        voters: group.members.iter().map(|(peer, _)| *peer).collect(),
        ..Membership::default()
    }];
    let memberships = match best {
        Some((_, replica)) => &replica.memberships[..],
        None => &from_metadata,
    };

    // A membership change may or may not have committed, so the memberships before and after it all
    // need a majority.
    if memberships
        .iter()
        .all(|membership| membership.has_majority(survives))
    {
        return GroupVerdict::Intact;
    }

    let unreported: BTreeSet<BrokerId> = group
        .members
        .iter()
        .map(|(_, broker)| *broker)
        .filter(|broker| !lost.contains(broker) && !has_reported(*broker))
        .collect();
    match best {
        _ if !unreported.is_empty() => GroupVerdict::NeedsReports(unreported),
        None => GroupVerdict::Unrecoverable,
        Some((chosen, replica)) => {
            let voters: BTreeSet<PeerId> = memberships
                .iter()
                .flat_map(|membership| membership.voters.iter().copied())
                .collect();
            GroupVerdict::Recoverable(GroupRecovery {
                name: group.name.clone(),
                topic: group.topic.map(str::to_owned),
                voters: voters
                    .into_iter()
                    .map(|peer| (peer, broker_of(peer)))
                    .collect(),
                survivors: survivors
                    .iter()
                    .map(|(broker, replica)| Survivor {
                        broker: *broker,
                        term: replica.last_term,
                        index: replica.last_index,
                    })
                    .collect(),
                chosen: *chosen,
                replica: (*replica).clone(),
            })
        }
    }
}

fn order(
    me: BrokerId,
    group: &GroupState<'_>,
    finding: &GroupRecovery,
    (reports, lost): (&[BrokerReport], &BTreeSet<BrokerId>),
    new_peer_id: &mut Option<impl FnOnce() -> PeerId>,
) -> Option<RecoveryStep> {
    let is_metadata = group.id == metadata::GROUP.0;
    let replica = &finding.replica;

    let action = if finding.chosen == me {
        let terms = group.replicas.iter().map(|(_, replica)| replica.term);
        let highest = terms.max().unwrap_or(Term::ZERO).max(replica.last_term);
        let members = group.members.iter();
        let fenced = if is_metadata {
            peers_to_fence(group, replica, reports)
        } else {
            BTreeSet::new()
        };
        RecoveryAction::ForceSoleVoter {
            peer: replica.peer,
            term: highest + SKIPPED_TERMS,
            last_term: replica.last_term,
            last_index: replica.last_index,
            committed_offset: replica.committed,
            end: replica.end,
            lost: members
                .filter(|(_, broker)| lost.contains(broker))
                .copied()
                .collect(),
            fenced_replicas: fenced,
        }
    } else if is_metadata {
        RecoveryAction::Rejoin {
            metadata_replica: new_peer_id.take()?(),
        }
    } else if group.replicas.iter().any(|(broker, _)| *broker == me) {
        RecoveryAction::Delete
    } else {
        return None;
    };

    Some(RecoveryStep {
        group: group.id,
        name: group.name.clone(),
        action,
    })
}

/// Returns every peer known to have been a member of the group, except the chosen replica.
fn peers_to_fence(
    group: &GroupState<'_>,
    chosen: &ReplicaReport,
    reports: &[BrokerReport],
) -> BTreeSet<PeerId> {
    let members = group.members.iter().map(|(peer, _)| *peer);
    let in_logs = group.replicas.iter().flat_map(|(_, replica)| {
        let memberships = replica.memberships.iter();
        memberships.flat_map(Membership::all)
    });
    let registered = reports
        .iter()
        .flat_map(|report| report.brokers.values().copied());
    let mut all: BTreeSet<PeerId> = members.chain(in_logs).chain(registered).collect();
    all.remove(&chosen.peer);
    all
}

fn list(brokers: &BTreeSet<BrokerId>) -> String {
    let brokers: Vec<String> = brokers.iter().map(BrokerId::to_string).collect();
    brokers.join(", ")
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
