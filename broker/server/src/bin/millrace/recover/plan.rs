//! Which replica of each group that has lost its majority decides alone, and what every survivor does for it. Pure: the same reports
//! make the same plan, on whichever survivor it is made.
//!
//! Of a group's surviving replicas the one decides whose log is the most complete: the last entry of the highest term, then of the
//! highest index. An entry that any of the survivors knows to be committed is in that log (raft paper, 5.4.1). All others of that group are made
//! anew from it, because two logs whose members differ must never meet as if they were one.
//!
//! **Invariant:** nothing is decided about a group before each broker that may have a replica of it is either lost or heard.

use super::report::{Membership, Replica, Report};
use millrace_metadata::{self as metadata, BrokerId};
use millrace_common::ports::PeerId;
use millrace_server::recovery::{Order, What};
use std::collections::BTreeSet;

/// The terms that the lost brokers may have had among themselves since the survivors last heard of them. Leader epochs, which clients
/// compare, follow from terms.
const TERMS_UNHEARD: u64 = 1_000;

/// What the metadata is called.
pub const METADATA: &str = "the cluster's metadata";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// For the broker that it was made for.
    pub orders: Vec<Order>,
    /// The groups without a majority of which a replica is left.
    pub found: Vec<Finding>,
    /// Partitions of which no replica is left.
    pub gone: Vec<String>,
    /// How many groups can go on without this.
    pub intact: usize,
}

/// A group that has lost its majority.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub name: String,
    pub topic: Option<String>,
    /// Each voter, and its broker where that is known.
    pub voters: Vec<(PeerId, Option<BrokerId>)>,
    /// The survivors that have a replica, and how far its log goes: term and index.
    pub survivors: Vec<(BrokerId, u64, u64)>,
    pub chosen: BrokerId,
    pub replica: Replica,
}

struct Group<'a> {
    id: u64,
    name: String,
    topic: Option<&'a str>,
    /// As the metadata says.
    members: Vec<(PeerId, BrokerId)>,
    /// Of those who were heard.
    replicas: Vec<(BrokerId, &'a Replica)>,
}

enum Verdict {
    Intact,
    Gone,
    /// Until these are heard.
    Unknown(BTreeSet<BrokerId>),
    Decided(Finding),
}

/// `draw` makes the number of a new replica of the metadata.
pub fn plan(
    me: BrokerId,
    reports: &[Report],
    lost: &BTreeSet<BrokerId>,
    draw: impl FnOnce() -> PeerId,
) -> Result<Plan, String> {
    check(reports, lost)?;
    let newest = newest(reports).ok_or("none of the survivors has a replica of the metadata")?;
    let known: BTreeSet<BrokerId> = reports
        .iter()
        .flat_map(|report| report.brokers.keys().copied())
        .collect();
    if let Some(stranger) = lost.iter().find(|broker| !known.contains(broker)) {
        return Err(format!(
            "broker {stranger} is none of this cluster's: those are {}",
            list(&known)
        ));
    }
    let mut plan = Plan {
        orders: Vec::new(),
        found: Vec::new(),
        gone: Vec::new(),
        intact: 0,
    };
    let mut unheard: BTreeSet<BrokerId> = BTreeSet::new();
    let mut draw = Some(draw);
    for group in groups(reports, newest) {
        match judge(&group, reports, lost) {
            Verdict::Intact => plan.intact += 1,
            Verdict::Gone => plan.gone.push(group.name),
            Verdict::Unknown(brokers) => unheard.extend(brokers),
            Verdict::Decided(finding) => {
                plan.orders
                    .extend(order(me, &group, &finding, (reports, lost), &mut draw));
                plan.found.push(finding);
            }
        }
    }
    match unheard.is_empty() {
        true => Ok(plan),
        false => Err(format!(
            "not decided: what brokers {} hold must be known, too. On each of them: millrace recover <its settings> --json > <file>, and give all of these files here with --reports; or, if they are lost, too, name them in --lost",
            list(&unheard)
        )),
    }
}

fn check(reports: &[Report], lost: &BTreeSet<BrokerId>) -> Result<(), String> {
    let mut heard = BTreeSet::new();
    for report in reports {
        if report.cluster_id != reports[0].cluster_id {
            return Err(format!(
                "broker {} is of cluster {}, and broker {} of cluster {}",
                report.broker, report.cluster_id, reports[0].broker, reports[0].cluster_id
            ));
        }
        if lost.contains(&report.broker) {
            let broker = report.broker;
            return Err(format!(
                "broker {broker} is said to be lost, and its data is here"
            ));
        }
        if !heard.insert(report.broker) {
            return Err(format!("there are two reports of broker {}", report.broker));
        }
    }
    Ok(())
}

/// The report of whose metadata knows most.
fn newest(reports: &[Report]) -> Option<&Report> {
    let with = reports.iter().filter_map(|report| {
        let replica = report.metadata.as_ref()?;
        replica.takes_part().then_some((report, replica))
    });
    let best = with.max_by_key(|(report, replica)| rank(report.broker, replica));
    best.map(|(report, _)| report)
}

/// Whose log is the most complete; among equals a voter's, then the lowest broker's.
fn rank(broker: BrokerId, replica: &Replica) -> impl Ord + use<> {
    (
        replica.last_term,
        replica.last_index,
        replica.is_voter(),
        std::cmp::Reverse(broker),
    )
}

fn groups<'a>(reports: &'a [Report], newest: &'a Report) -> Vec<Group<'a>> {
    let mut replicas_of_metadata = newest.brokers.clone();
    replicas_of_metadata.extend(
        reports
            .iter()
            .map(|report| (report.broker, report.metadata_replica)),
    );
    let metadata = Group {
        id: metadata::GROUP.0,
        name: METADATA.to_owned(),
        topic: None,
        members: replicas_of_metadata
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
        groups.push(Group {
            id: partition.group,
            name: format!("{}-{}", partition.topic, partition.partition),
            topic: Some(&partition.topic),
            members: partition.replicas.clone(),
            replicas: replicas
                .filter_map(|report| Some((report.broker, report.replicas.get(&partition.group)?)))
                .collect(),
        });
    }
    groups
}

fn judge(group: &Group<'_>, reports: &[Report], lost: &BTreeSet<BrokerId>) -> Verdict {
    let broker_of = |peer: PeerId| {
        let found = group.members.iter().find(|(member, _)| *member == peer);
        found.map(|(_, broker)| *broker)
    };
    let is_heard = |broker| reports.iter().any(|report| report.broker == broker);
    // Who was heard has it, or has lost it; who was not is believed.
    let is_left = |peer: PeerId| {
        broker_of(peer).is_some_and(|broker| {
            let mut replicas = group.replicas.iter();
            !lost.contains(&broker)
                && (!is_heard(broker)
                    || replicas.any(|(of, replica)| *of == broker && replica.peer == peer))
        })
    };
    let part = group
        .replicas
        .iter()
        .filter(|(_, replica)| replica.takes_part());
    let survivors: Vec<(BrokerId, &Replica)> = part.copied().collect();
    let best = survivors
        .iter()
        .max_by_key(|(broker, replica)| rank(*broker, replica));
    let as_the_metadata_says = [Membership {
        voters: group.members.iter().map(|(peer, _)| *peer).collect(),
        ..Membership::default()
    }];
    let memberships = match best {
        Some((_, replica)) => &replica.memberships[..],
        None => &as_the_metadata_says,
    };
    // Of a change that may be committed, or not, those before and those after must be able to decide.
    if memberships.iter().all(|one| one.has_majority(is_left)) {
        return Verdict::Intact;
    }
    let brokers = group.members.iter().map(|(_, broker)| *broker);
    let unheard: BTreeSet<BrokerId> = brokers
        .filter(|broker| !lost.contains(broker) && !is_heard(*broker))
        .collect();
    match best {
        _ if !unheard.is_empty() => Verdict::Unknown(unheard),
        None => Verdict::Gone,
        Some((chosen, replica)) => {
            let voters: BTreeSet<PeerId> = memberships
                .iter()
                .flat_map(|one| one.voters.iter().copied())
                .collect();
            Verdict::Decided(Finding {
                name: group.name.clone(),
                topic: group.topic.map(str::to_owned),
                voters: voters
                    .into_iter()
                    .map(|peer| (peer, broker_of(peer)))
                    .collect(),
                survivors: survivors
                    .iter()
                    .map(|(broker, replica)| (*broker, replica.last_term, replica.last_index))
                    .collect(),
                chosen: *chosen,
                replica: (*replica).clone(),
            })
        }
    }
}

fn order(
    me: BrokerId,
    group: &Group<'_>,
    finding: &Finding,
    (reports, lost): (&[Report], &BTreeSet<BrokerId>),
    draw: &mut Option<impl FnOnce() -> PeerId>,
) -> Option<Order> {
    let is_metadata = group.id == metadata::GROUP.0;
    let replica = &finding.replica;
    let what = if finding.chosen == me {
        let terms = group.replicas.iter().map(|(_, replica)| replica.term);
        let highest = terms.max().unwrap_or(0).max(replica.last_term);
        let members = group.members.iter();
        let given_up = match is_metadata {
            true => given_up(group, replica, reports),
            false => BTreeSet::new(),
        };
        What::Decide {
            peer: replica.peer,
            term: highest + TERMS_UNHEARD,
            last_term: replica.last_term,
            last_index: replica.last_index,
            known_to: replica.committed,
            end: replica.end,
            lost: members
                .filter(|(_, broker)| lost.contains(broker))
                .copied()
                .collect(),
            given_up,
        }
    } else if is_metadata {
        What::JoinAnew {
            metadata_replica: draw.take()?(),
        }
    } else if group.replicas.iter().any(|(broker, _)| *broker == me) {
        What::Delete
    } else {
        return None;
    };
    Some(Order {
        group: group.id,
        name: group.name.clone(),
        what,
    })
}

/// All that there ever were, as far as is known, but for the one that goes on.
fn given_up(group: &Group<'_>, chosen: &Replica, reports: &[Report]) -> BTreeSet<PeerId> {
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
