//! The dry run: what a plan does to each partition, group and transaction, and what it cannot know.

use crate::dependents::{COORDINATOR_TOPICS, Dependents, Selection};
use crate::plan::{Decision, Findings, Mode, PartitionRef};
use millrace_common::ports::RaftGroupId;
use millrace_coordinator::{OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC};
use millrace_metadata::{BrokerId, ElectionRequest, ElectionSource, shared_end};
use millrace_partition::OpenTransaction;
use millrace_transaction::{Outcome, TransactionState, TransactionSummary, UnmarkedTransaction};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io::{self, Write};

/// A section lists only this many lines, unless all are requested.
const MAX_LISTED_LINES: usize = 100;

/// The decisions for the partitions that a recovery looks at.
pub struct Plan {
    pub findings: Findings,
    /// The partitions that the administrator has asked about.
    pub decisions: Vec<(PartitionRef, Decision)>,
    /// The partitions of the coordinators' topics, which the preview reads.
    pub coordinators: Vec<PartitionRef>,
}

/// The description of a [`Plan`], as lines of text.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Preview {
    /// The source of each partition that continues, by raft group ID.
    pub sources: BTreeMap<u64, ElectionSource>,
    pub intact_partitions: usize,
    pub partitions: Vec<String>,
    pub blocked: Vec<String>,
    pub groups: Vec<String>,
    pub transactions: BTreeSet<String>,
    pub unknown: Vec<String>,
}

impl Plan {
    pub fn new(
        findings: Findings,
        partitions: Vec<PartitionRef>,
        coordinators: Vec<PartitionRef>,
    ) -> Plan {
        let decisions = Vec::from_iter(
            partitions
                .iter()
                .map(|partition| findings.decide(partition)),
        );
        Plan {
            decisions: partitions.into_iter().zip(decisions).collect(),
            findings,
            coordinators,
        }
    }

    pub fn elections(&self) -> impl Iterator<Item = (&PartitionRef, &ElectionRequest)> {
        self.decisions
            .iter()
            .filter_map(|(partition, decision)| match decision {
                Decision::Continue(election) => Some((partition, election)),
                Decision::HasMajority(_) | Decision::Blocked(_) => None,
            })
    }

    /// Returns the broker from whose copy each coordinator will load its state, if there is one.
    pub fn coordinator_copies(&self) -> impl Iterator<Item = (RaftGroupId, BrokerId)> {
        self.coordinators.iter().filter_map(|partition| {
            let broker = match self.findings.decide(partition) {
                Decision::HasMajority(broker) => broker?,
                Decision::Continue(election) => has_copy(&election).then_some(election.broker)?,
                Decision::Blocked(_) => return None,
            };
            Some((partition.group(), broker))
        })
    }

    pub fn selection(&self) -> Selection {
        let mut selection = Selection::default();
        for (partition, election) in self.elections() {
            let ends = selection
                .end_offsets
                .entry(partition.topic.name.clone())
                .or_default();
            let earlier = &partition.partition().unclean_elections;
            let shared_end = shared_end(earlier, election.source_term, election.end_offset);
            ends.insert(partition.index.cast_signed(), shared_end);

            let open = self
                .open_transactions(partition, election)
                .unwrap_or_default();
            selection
                .producer_ids
                .extend(open.iter().map(|open| open.producer_id));
        }
        selection
    }

    /// `dependents` has what could be read from the [`Plan::coordinator_copies`].
    pub fn preview(&self, dependents: &BTreeMap<RaftGroupId, Dependents>) -> Preview {
        let mut preview = Preview::default();
        for (partition, decision) in &self.decisions {
            match decision {
                Decision::HasMajority(_) => preview.intact_partitions += 1,
                Decision::Blocked(obstacle) => {
                    preview.blocked.push(format!("{partition}: {obstacle}"))
                }
                Decision::Continue(election) => {
                    preview
                        .sources
                        .insert(partition.group().0, election.source.clone());
                    preview.partitions.push(self.describe(partition, election));
                }
            }
        }
        if preview.sources.is_empty() {
            return preview;
        }

        let selection = self.selection();
        for offset in dependents
            .values()
            .flat_map(|dependents| &dependents.offsets)
        {
            let end = selection.end_offset(&offset.topic, offset.partition);
            if let Some(end) = end.filter(|end| *end < offset.offset) {
                preview.groups.push(format!(
                    "group {}: {}-{} goes back from offset {} to {end}",
                    offset.group, offset.topic, offset.partition, offset.offset
                ));
            }
        }
        preview.groups.sort();

        preview.transactions = self.transactions(&selection, dependents);
        preview.unknown = self.unknowns(dependents);
        preview
    }

    fn describe(&self, partition: &PartitionRef, election: &ElectionRequest) -> String {
        let broker = election.broker;
        let source = match election.source {
            ElectionSource::Replica { .. } => format!("from the replica on broker {broker}"),
            ElectionSource::Stray { .. } => format!("from the stray on broker {broker}"),
            ElectionSource::Bucket(_) => "from the bucket".to_owned(),
            ElectionSource::Nothing => "empty".to_owned(),
        };
        let mut line = format!(
            "{partition}: continues {source} at offset {}",
            election.end_offset
        );
        if matches!(&election.source, ElectionSource::Bucket(source) if source.is_backup) {
            line.push_str("; the records of its backup are appended again");
        }

        for kept in &election.kept {
            if let Some(copy) = self.findings.copy(*kept, partition.group()) {
                line += &format!(
                    "; broker {kept} may have other records up to offset {}, and keeps them as a \
                     stray",
                    copy.end_offset
                );
            }
        }
        line
    }

    /// Returns `None` if the survivor's state is unknown.
    fn open_transactions(
        &self,
        partition: &PartitionRef,
        election: &ElectionRequest,
    ) -> Option<&[OpenTransaction]> {
        if !has_copy(election) {
            return Some(&[]);
        }
        let copy = self.findings.copy(election.broker, partition.group())?;
        Some(&copy.state.as_ref()?.open_transactions)
    }

    fn transactions(
        &self,
        selection: &Selection,
        dependents: &BTreeMap<RaftGroupId, Dependents>,
    ) -> BTreeSet<String> {
        let elected = BTreeSet::from_iter(self.elections().map(|(partition, _)| partition.group()));
        let mut summaries: HashMap<i64, TransactionSummary> = HashMap::new();
        for (group, dependents) in dependents {
            for mut summary in dependents.transactions.iter().cloned() {
                summary.is_stale |= elected.contains(group);
                summaries.insert(summary.producer.id, summary);
            }
        }

        // The coordinators abort the ongoing transactions that may have lost something.
        let mut lines = BTreeSet::new();
        for summary in summaries
            .values()
            .filter(|summary| summary.state == TransactionState::Ongoing)
        {
            let partitions = summary.partitions.iter();
            let partitions = partitions
                .flat_map(|(topic, indexes)| indexes.iter().map(move |index| (topic, *index)));
            let has_loss = partitions
                .clone()
                .any(|(topic, index)| selection.end_offset(topic, index).is_some());
            if has_loss || summary.is_stale {
                lines.extend(partitions.map(|(topic, index)| {
                    format!("transaction {}: is aborted in {topic}-{index}", summary.id)
                }));
            }
        }

        // The new leaders end the transactions that are open in their logs.
        for (partition, election) in self.elections() {
            for open in self
                .open_transactions(partition, election)
                .unwrap_or_default()
            {
                let summary = summaries.get(&open.producer_id);
                lines.insert(describe_outcome(partition, election, open, summary));
            }
        }
        lines
    }

    fn unknowns(&self, dependents: &BTreeMap<RaftGroupId, Dependents>) -> Vec<String> {
        let findings = &self.findings;
        let mut unknown =
            vec![
            "Whether records beyond these offsets were acknowledged. A committed transaction is \
             partial if some of its records were among them.".to_owned(),
            "Offsets that are kept outside a group, as by Flink. Move those back yourself, and \
             restart running consumers, or they may skip new records.".to_owned(),
        ];

        let mut absent = findings.brokers.clone();
        absent.retain(|broker| {
            findings.surveys.get(broker).is_none_or(Option::is_none)
                && !findings.lost.contains(broker)
        });
        if !absent.is_empty() && findings.mode == Mode::Running {
            unknown.push(format!(
                "Whether the brokers {absent:?}, which have not answered, have strays."
            ));
        }

        let mut unread = self.coordinators.clone();
        unread.retain(|partition| !dependents.contains_key(&partition.group()));
        if !unread.is_empty() {
            unknown.push(format!(
                "The groups and transactions in {}, which cannot be read.",
                list(&unread)
            ));
        }

        let elected = |is_listed: &dyn Fn(&PartitionRef, &ElectionRequest) -> bool| {
            let listed = self
                .elections()
                .filter(|(partition, election)| is_listed(partition, election));
            let partitions = Vec::from_iter(listed.map(|(partition, _)| partition.clone()));
            (!partitions.is_empty()).then(|| list(&partitions))
        };
        if let Some(names) =
            elected(&|partition, election| self.open_transactions(partition, election).is_none())
        {
            unknown.push(format!(
                "The open transactions in {names}, where a transfer was interrupted."
            ));
        }
        if let Some(names) = elected(&|partition, _| {
            findings
                .bucket
                .get(&partition.group())
                .is_some_and(Result::is_err)
        }) {
            unknown.push(format!(
                "Whether the bucket, which cannot be read, has later records of {names}."
            ));
        }
        if let Some(names) = elected(&|partition, _| partition.topic.name == OFFSETS_TOPIC) {
            unknown.push(format!(
                "The commits that {names} lost. Their groups read records again, or follow \
                 auto.offset.reset."
            ));
        }
        if let Some(names) =
            elected(&|partition, _| partition.topic.name == TRANSACTION_STATE_TOPIC)
        {
            unknown.push(format!(
                "The transactions that {names} lost. They are aborted in all partitions, and their \
                 producers must be restarted."
            ));
        }
        unknown
    }
}

/// Returns the partitions of the coordinators' topics among `partitions`.
pub fn coordinator_partitions(
    partitions: impl IntoIterator<Item = PartitionRef>,
) -> Vec<PartitionRef> {
    let is_listed = |partition: &PartitionRef| COORDINATOR_TOPICS.contains(&&*partition.topic.name);
    partitions.into_iter().filter(is_listed).collect()
}

fn has_copy(election: &ElectionRequest) -> bool {
    matches!(
        election.source,
        ElectionSource::Replica { .. } | ElectionSource::Stray { .. }
    )
}

fn describe_outcome(
    partition: &PartitionRef,
    election: &ElectionRequest,
    open: &OpenTransaction,
    summary: Option<&TransactionSummary>,
) -> String {
    let unmarked = UnmarkedTransaction {
        topic: &partition.topic.name,
        partition: partition.index.cast_signed(),
        epoch: open.epoch,
        last_marker_ms: open.last_marker_ms,
        // The election comes after everything that the coordinator knows.
        elected_at: Some(u64::MAX),
        may_be_renamed: matches!(election.source, ElectionSource::Stray { .. })
            || partition.partition().has_adopted_stray(),
    };
    let outcome = summary.map_or(Outcome::AbortWithoutProof, |summary| {
        summary.outcome(&unmarked)
    });
    let id = summary.map_or_else(
        || format!("producer_{}", open.producer_id),
        |summary| summary.id.to_string(),
    );

    match outcome {
        Outcome::Commit => format!("transaction {id}: is committed in {partition}"),
        Outcome::AbortWithoutProof => format!(
            "transaction {id}: is aborted in {partition}, but may have committed in its other \
             partitions"
        ),
        Outcome::Abort => format!("transaction {id}: is aborted in {partition}"),
        Outcome::Pending | Outcome::Undecided => format!(
            "transaction {id}: gets the outcome of its producer's current transaction in {partition}"
        ),
    }
}

/// Names the first few partitions, and counts the others.
fn list(partitions: &[PartitionRef]) -> String {
    let names = Vec::from_iter(partitions.iter().take(3).map(PartitionRef::to_string)).join(", ");
    match partitions.len().saturating_sub(3) {
        0 => names,
        others => format!("{names} and {others} more"),
    }
}

impl Preview {
    pub fn print(&self, out: &mut impl Write, is_verbose: bool) -> io::Result<()> {
        if self.intact_partitions > 0 {
            writeln!(
                out,
                "\nPartitions that have a majority, and stay as they are: {}",
                self.intact_partitions
            )?;
        }

        let limit = if is_verbose {
            usize::MAX
        } else {
            MAX_LISTED_LINES
        };
        let mut section = |title: &str, lines: Vec<&String>| {
            if !lines.is_empty() {
                writeln!(out, "\n{title}:")?;
            }
            for line in lines.iter().take(limit) {
                writeln!(out, "  {line}")?;
            }
            match lines.len().saturating_sub(limit) {
                0 => Ok(()),
                others => writeln!(out, "  and {others} more, which --verbose lists"),
            }
        };

        section("Partitions that continue", self.partitions.iter().collect())?;
        section(
            "Partitions that stay offline",
            self.blocked.iter().collect(),
        )?;
        section("Groups", self.groups.iter().collect())?;
        section("Transactions", self.transactions.iter().collect())?;
        section("Not known", self.unknown.iter().collect())
    }
}
