//! The script harness: parses commands, applies them to a state machine, and records a trace.
//!
//! ```text
//! join GROUP MEMBER PROTOCOLS [instance=I] [id=ID] [v=VERSION] [session=MS] [rebalance=MS] [type=T]
//! sync GROUP ID GENERATION [MEMBER=ASSIGNMENT ...] [instance=I]
//! heartbeat GROUP ID GENERATION        leave GROUP ID|instance=I ...
//! commit GROUP ID GENERATION TOPIC/PARTITION=OFFSET ...
//! advance MS                           expire        delete GROUP
//! topics TOPIC=PARTITIONS ...          members GROUP reload
//! join ... wants=T,U [owns=T/0,U/1]    sync ... MEMBER=T/0,1   (consumer protocol encoding)
//! beat GROUP MEMBER EPOCH [topics=T,U] [pattern=P] [owns=T/0,U/1|-] [instance=I] [rack=R] [assignor=A] [rebalance=MS]
//! quit GROUP MEMBER EPOCH [instance=I]
//! forget GROUP TOPIC/PARTITION=0 ...
//! ```
//!
//! `beat` and `quit` send ConsumerGroupHeartbeat, and `forget` sends OffsetDelete. `owns=-` reports
//! no owned partitions, which a joining member always does. `as=P` names the principal, and
//! `steps=N` is the budget for matching a pattern. `join` and `leave` take `reason=R`.
//!
//! MEMBER names the client and is also the member ID it is assigned. Without `id=`, it joins with
//! an empty member ID. PROTOCOLS is a list such as `range,sticky`, and the metadata for each
//! protocol is `MEMBER:PROTOCOL`.

use crate::catalog::{TopicCatalog, TopicInfo};
use crate::classic::{ClientInfo, JoinParams, LeavingMember, MemberIdentity, SyncParams};
use crate::consumer::{HeartbeatParams, HeartbeatResult, JOIN_EPOCH, LeaveParams, Partitions};
use crate::effects::{DeferredResponse, Effects, Ticket};
use crate::settings::{ConsumerSettings, CoordinatorSettings, ShareSettings, StreamsSettings};
use crate::state_machine::{CommitParams, CommitPartition, GroupStateMachine};
use crate::{GroupRejection, Name, Now};
use bytes::Bytes;
use expect_test::Expect;
use millrace_limits::{Holder, WorkBudget};
use millrace_wire::ErrorCode;
use millrace_wire::consumer_protocol::{self, Assignment, Subscription};
use millrace_wire::group_records::GroupRecord;
use millrace_wire::group_records::consumer_group_current_member_assignment_value::TopicPartitions;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::Write;
use std::sync::Arc;
use uuid::Uuid;

pub struct Harness {
    pub state_machine: GroupStateMachine,
    pub now: Now,
    /// All records appended so far.
    pub log: Vec<GroupRecord>,
    next_ticket: u64,
    /// A counter for generating topic IDs.
    topic_id_counter: u128,
    /// The trace label of each request that is waiting for a response.
    waiting: HashMap<Ticket, String>,
    trace: String,
}

pub fn settings() -> CoordinatorSettings {
    CoordinatorSettings {
        min_session_timeout_ms: 6_000,
        max_session_timeout_ms: 1_800_000,
        max_size: 3,
        initial_rebalance_delay_ms: 3_000,
        new_member_join_timeout_ms: 300_000,
        max_offset_metadata_bytes: 8,
        offsets_retention_ms: 1_000_000,
        consumer: ConsumerSettings::default(),
        share: ShareSettings {
            max_size: 3,
            timing: ConsumerSettings::default().timing,
        },
        streams: StreamsSettings {
            max_size: 3,
            timing: ConsumerSettings::default().timing,
            initial_delay_ms: 3_000,
            standby_replicas: 1,
        },
        overrides: Arc::default(),
    }
}

/// Runs a script against a new state machine and compares the trace.
pub fn check(script: &str, expected: Expect) {
    expected.assert_eq(&Harness::new().run(script));
}

/// A parsed script line: positional words and `key=value` options.
struct ScriptLine<'a> {
    words: Vec<&'a str>,
    options: BTreeMap<&'a str, &'a str>,
}

impl<'a> ScriptLine<'a> {
    fn parse(line: &'a str) -> ScriptLine<'a> {
        let (options, words): (Vec<_>, Vec<_>) =
            line.split_whitespace().partition(|word| word.contains('='));
        let options = options.iter().map(|word| word.split_once('=').unwrap());
        ScriptLine {
            words,
            options: options.collect(),
        }
    }

    fn int_option(&self, key: &str, default: i32) -> i32 {
        self.options
            .get(key)
            .map_or(default, |text| text.parse().unwrap())
    }

    fn owner(&self) -> Name {
        self.options.get("as").copied().unwrap_or_default().into()
    }

    fn instance(&self) -> Option<Name> {
        self.options.get("instance").map(|name| Name::from(*name))
    }
}

impl Harness {
    pub fn new() -> Harness {
        Harness {
            state_machine: GroupStateMachine::new(settings(), Arc::default()),
            now: Now {
                monotonic_ms: 0,
                wall_ms: 1_000_000,
            },
            log: Vec::new(),
            next_ticket: 0,
            topic_id_counter: 0,
            waiting: HashMap::new(),
            trace: String::new(),
        }
    }

    /// Runs a script and returns its trace.
    pub fn run(&mut self, script: &str) -> String {
        self.trace.clear();
        for line in script
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty())
        {
            writeln!(self.trace, "> {line}").unwrap();
            self.command(line);
        }
        std::mem::take(&mut self.trace)
    }

    fn command(&mut self, text: &str) {
        let line = ScriptLine::parse(text);
        let mut effects = Effects::default();
        let output = match &line.words[..] {
            ["join", group, member, protocols] => {
                let join = self.join(&line, member, protocols);
                self.state_machine.join(self.now, &mut effects, group, join);
                None
            }
            ["sync", group, id, generation] => {
                let sync = self.sync(&line, id, generation);
                self.state_machine.sync(self.now, &mut effects, group, sync);
                None
            }
            ["heartbeat", group, id, generation] => {
                let instance = line.instance();
                let identity = identity(id, generation, &instance);
                Some(result(self.state_machine.heartbeat(
                    self.now,
                    &mut effects,
                    group,
                    identity,
                )))
            }
            ["leave", group, ids @ ..] => {
                let mut leaving: Vec<LeavingMember> = ids
                    .iter()
                    .map(|id| LeavingMember {
                        member_id: (*id).into(),
                        instance_id: None,
                        reason: line.options.get("reason").copied().map(Name::from),
                    })
                    .collect();
                leaving.extend(line.instance().map(|instance| LeavingMember {
                    member_id: "".into(),
                    instance_id: Some(instance),
                    reason: None,
                }));
                let left = self
                    .state_machine
                    .leave(self.now, &mut effects, group, leaving);
                Some(match left {
                    Ok(left) => left
                        .iter()
                        .map(|entry| result(entry.error.map_or(Ok(()), Err)))
                        .collect::<Vec<_>>()
                        .join(" "),
                    Err(error) => result(Err(error)),
                })
            }
            ["commit", group, id, generation] => {
                let instance = None;
                let commit = CommitParams {
                    connection: None,
                    owner: line.owner(),
                    identity: identity(id, generation, &instance),
                    version: i16::try_from(line.int_option("v", 8)).unwrap(),
                    retention_ms: line.int_option("keep", -1).into(),
                    partitions: partitions(&line),
                };
                let done = self
                    .state_machine
                    .commit(self.now, &mut effects, group, commit);
                Some(format_results(done))
            }
            ["forget", group] => {
                let partitions: Vec<(Name, i32)> = partitions(&line)
                    .into_iter()
                    .map(|entry| (entry.topic, entry.partition))
                    .collect();
                Some(format_results(self.state_machine.delete_offsets(
                    &mut effects,
                    group,
                    &partitions,
                )))
            }
            ["topics"] => {
                self.topics(&line);
                None
            }
            ["beat", group, member, epoch] => {
                let beat = self.heartbeat_request(&line, member, epoch);
                let query = self.state_machine.pattern_query(group, &beat);
                let budget =
                    WorkBudget::new(line.int_option("steps", i32::MAX).try_into().unwrap());
                let matches = query.map(|query| query.run(&budget, |_| true)).transpose();
                let heartbeat_result = matches.and_then(|matches| {
                    let beat = HeartbeatParams { matches, ..beat };
                    self.state_machine
                        .consumer_heartbeat(self.now, &mut effects, group, &beat)
                });
                Some(self.heartbeat_result(heartbeat_result))
            }
            ["quit", group, member, epoch] => {
                let leave = LeaveParams {
                    member_id: (*member).into(),
                    instance_id: line.instance(),
                    epoch: epoch.parse().unwrap(),
                };
                let left = self
                    .state_machine
                    .consumer_leave(self.now, &mut effects, group, &leave);
                Some(self.heartbeat_result(left))
            }
            ["members", group] => Some(self.describe(group)),
            ["delete", group] => Some(result(self.state_machine.delete(&mut effects, group))),
            ["reload"] => {
                let catalog = self.state_machine.catalog().clone();
                self.state_machine = GroupStateMachine::new(settings(), catalog);
                for record in &self.log {
                    let (key, value) = record.encode().unwrap();
                    let record = GroupRecord::decode(key, value).unwrap().unwrap();
                    self.state_machine.replay(&record);
                }
                self.state_machine.resume(self.now, &mut effects);
                assert!(effects.is_empty());
                None
            }
            ["expire"] => {
                self.state_machine.expire(self.now, &mut effects);
                None
            }
            ["advance", ms] => {
                let ms: u64 = ms.parse().unwrap();
                self.now.monotonic_ms += ms;
                self.now.wall_ms += i64::try_from(ms).unwrap();
                self.state_machine.tick(self.now, &mut effects);
                None
            }
            other => panic!("unknown command: {other:?}"),
        };
        if let Some(output) = output {
            writeln!(self.trace, "  {output}").unwrap();
        }
        self.show(effects);
    }

    fn ticket(&mut self, label: String) -> Ticket {
        let ticket = Ticket(self.next_ticket);
        self.next_ticket += 1;
        self.waiting.insert(ticket, label);
        ticket
    }

    fn join(&mut self, line: &ScriptLine<'_>, member: &str, protocols: &str) -> JoinParams {
        let version = line.int_option("v", 3);
        let session_timeout_ms = line.int_option("session", 10_000);
        JoinParams {
            ticket: self.ticket(format!("{member} joins")),
            member_id: line.options.get("id").copied().unwrap_or_default().into(),
            new_member_id: member.into(),
            reason: line.options.get("reason").copied().map(Name::from),
            instance_id: line.instance(),
            client: ClientInfo {
                id: "c".into(),
                host: "/h".into(),
                owner: line.owner(),
            },
            protocol_type: line
                .options
                .get("type")
                .copied()
                .unwrap_or("consumer")
                .into(),
            protocols: protocols
                .split(',')
                .map(|name| {
                    let output = match line.options.get("wants") {
                        Some(topics) => self.subscription(line, topics),
                        None => Bytes::from(format!("{member}:{name}")),
                    };
                    (name.into(), output)
                })
                .collect(),
            session_timeout_ms,
            rebalance_timeout_ms: line.int_option("rebalance", 60_000),
            supports_member_id_required: version >= 4,
            can_skip_assignment: version >= 9,
        }
    }

    /// Replaces the set of topics. A topic keeps its ID for as long as it exists.
    fn topics(&mut self, line: &ScriptLine<'_>) {
        let topics = line.options.iter().map(|(name, partitions)| {
            let known = self
                .state_machine
                .catalog()
                .topic_by_name(name)
                .map(|topic| topic.id);
            self.topic_id_counter += 1;
            TopicInfo {
                id: known.unwrap_or(Uuid::from_u128(self.topic_id_counter)),
                name: (*name).into(),
                racks: vec![BTreeSet::new(); partitions.parse().unwrap()],
            }
        });
        let topics: Vec<TopicInfo> = topics.collect();
        let mut catalog = TopicCatalog::from_iter(topics);
        catalog.version = self.state_machine.catalog().version + 1;
        self.state_machine.set_catalog(&Arc::new(catalog));
    }

    /// Returns what a `beat` command would add to the memory of its principal.
    pub fn heartbeat_growth(&self, text: &str) -> usize {
        let line = ScriptLine::parse(text);
        let ["beat", group, member, epoch] = line.words[..] else {
            panic!("not a heartbeat: {text}");
        };
        let groups = &self.state_machine;
        let budget = WorkBudget::new(usize::MAX);
        let mut beat = self.heartbeat_request(&line, member, epoch);
        let query = groups.pattern_query(group, &beat);
        beat.matches = query.map(|query| query.run(&budget, |_| true).unwrap());
        let holder = Holder::tenant(line.owner());
        groups.heartbeat_growth(&holder, group, &beat).state_bytes
    }

    fn heartbeat_request(
        &self,
        line: &ScriptLine<'_>,
        member: &str,
        epoch: &str,
    ) -> HeartbeatParams {
        let option = |key: &str| line.options.get(key).map(|text| Name::from(*text));
        let epoch = epoch.parse().unwrap();
        let owned = line.options.get("owns").map(|text| self.owned(text));
        HeartbeatParams {
            matches: None,
            member_id: member.into(),
            epoch,
            client: ClientInfo {
                id: "c".into(),
                host: "/h".into(),
                owner: line.owner(),
            },
            instance_id: line.instance(),
            rack_id: option("rack"),
            rebalance_timeout_ms: match (line.options.get("rebalance"), epoch) {
                (Some(ms), _) => Some(ms.parse().unwrap()),
                (None, JOIN_EPOCH) => Some(60_000),
                (None, _) => None,
            },
            topics: match (line.options.get("topics"), epoch) {
                (Some(topics), _) => Some(topics.split(',').map(Name::from).collect()),
                (None, JOIN_EPOCH) => Some(BTreeSet::new()),
                (None, _) => None,
            },
            pattern: option("pattern"),
            assignor: option("assignor"),
            owned: match epoch {
                JOIN_EPOCH => Some(Partitions::new()),
                _ => owned,
            },
        }
    }

    fn owned(&self, text: &str) -> Partitions {
        let mut owned = Partitions::new();
        for item in text.split(',').filter(|item| *item != "-") {
            let (topic, at) = item.split_once('/').unwrap();
            let topic = self
                .state_machine
                .catalog()
                .topic_by_name(topic)
                .unwrap()
                .id;
            owned.entry(topic).or_default().insert(at.parse().unwrap());
        }
        owned
    }

    /// Formats partitions as `t/0,2`, using the names in the catalog.
    pub fn format_partitions(&self, partitions: &Partitions) -> String {
        let topics = partitions.iter().map(|(id, partitions)| {
            let topic = self.state_machine.catalog().topic_by_id(id);
            let name = topic.map_or_else(|| "?".to_owned(), |topic| topic.name.to_string());
            let partitions: Vec<String> = partitions.iter().map(i32::to_string).collect();
            format!("{name}/{}", partitions.join(","))
        });
        topics.collect::<Vec<_>>().join(" ")
    }

    fn heartbeat_result(
        &self,
        heartbeat_result: Result<HeartbeatResult, GroupRejection>,
    ) -> String {
        match heartbeat_result {
            Err(rejection) => format!("{:?}: {}", rejection.code, rejection.message),
            Ok(beat) => {
                let assignment = match &beat.assignment {
                    None => String::new(),
                    Some(partitions) => {
                        format!(", assigned [{}]", self.format_partitions(partitions))
                    }
                };
                let next = match beat.heartbeat_interval_ms {
                    5_000 | 0 => String::new(),
                    ms => format!(", next heartbeat in {ms} ms"),
                };
                format!(
                    "{} is in epoch {}{assignment}{next}",
                    beat.member_id, beat.epoch
                )
            }
        }
    }

    fn describe(&self, group: &str) -> String {
        let described = match self.state_machine.describe_consumer(group) {
            Ok(described) => described,
            Err(rejection) => return rejection.message,
        };
        let members = described.members.iter().map(|entry| {
            let target = if entry.target == entry.assignment {
                String::new()
            } else {
                format!(" target [{}]", self.format_partitions(&entry.target))
            };
            format!(
                "{} {}: [{}]{target}",
                entry.id,
                entry.epoch,
                self.format_partitions(&entry.assignment)
            )
        });
        format!(
            "{} {}/{} {} ({})",
            described.state.name(),
            described.target_epoch,
            described.epoch,
            described.assignor,
            members.collect::<Vec<_>>().join("; ")
        )
    }

    /// Encodes a subscription in the consumer protocol format.
    fn subscription(&self, line: &ScriptLine<'_>, topics: &str) -> Bytes {
        let mut owned = consumer_protocol::Partitions::new();
        for item in line
            .options
            .get("owns")
            .into_iter()
            .flat_map(|text| text.split(','))
        {
            let (topic, at) = item.split_once('/').unwrap();
            owned
                .entry(topic.into())
                .or_default()
                .insert(at.parse().unwrap());
        }
        let subscription = Subscription {
            topics: topics.split(',').map(str::to_owned).collect(),
            owned,
            ..Subscription::default()
        };
        subscription.encode().unwrap()
    }

    fn sync(&mut self, line: &ScriptLine<'_>, id: &str, generation: &str) -> SyncParams {
        let assignments = line.options.iter().filter(|(key, _)| **key != "instance");
        SyncParams {
            ticket: self.ticket(format!("{id} syncs")),
            member_id: id.into(),
            instance_id: line.instance(),
            generation: generation.parse().unwrap(),
            protocol_type: None,
            protocol: None,
            assignments: assignments
                .map(|(member, work)| ((*member).into(), encode_assignment(work)))
                .collect(),
        }
    }

    fn show(&mut self, effects: Effects) {
        for record in effects.records {
            writeln!(self.trace, "  + {}", format_record(&record)).unwrap();
            self.log.push(record);
        }
        for (ticket, response) in effects.responses {
            let label = self
                .waiting
                .remove(&ticket)
                .expect("each request gets exactly one response");
            writeln!(self.trace, "  {label}: {}", format_response(&response)).unwrap();
        }
    }
}

fn identity<'a>(id: &'a str, generation: &str, instance: &'a Option<Name>) -> MemberIdentity<'a> {
    MemberIdentity {
        member_id: if id == "-" { "" } else { id },
        instance_id: instance.as_deref(),
        generation: generation.parse().unwrap(),
    }
}

/// Parses commits: `t/0=5` commits offset 5, with `meta=` bytes of metadata.
fn partitions(line: &ScriptLine<'_>) -> Vec<CommitPartition> {
    let metadata = "m".repeat(usize::try_from(line.int_option("meta", 0)).unwrap());
    let partitions = line.options.iter().filter(|(key, _)| key.contains('/'));
    let partition = |(item, offset): (&&str, &&str)| {
        let (topic, partition) = item.split_once('/').unwrap();
        CommitPartition {
            topic: topic.into(),
            // Only the record version with a topic ID can name an owner.
            topic_id: Uuid::from_u128((!line.owner().is_empty()).into()),
            partition: partition.parse().unwrap(),
            offset: offset.parse().unwrap(),
            leader_epoch: -1,
            metadata: Some(millrace_wire::messages::StrBytes::from_string(
                metadata.clone(),
            )),
        }
    };
    partitions.map(partition).collect()
}

fn result(result: Result<(), ErrorCode>) -> String {
    result.map_or_else(|error| format!("{error:?}"), |()| "ok".to_owned())
}

fn format_results(results: Result<Vec<Option<ErrorCode>>, ErrorCode>) -> String {
    match results {
        Ok(results) => results
            .into_iter()
            .map(|entry| result(entry.map_or(Ok(()), Err)))
            .collect::<Vec<_>>()
            .join(" "),
        Err(error) => result(Err(error)),
    }
}

/// Encodes `t/0,1` in the consumer protocol format. Any other text is used as raw bytes.
fn encode_assignment(text: &str) -> Bytes {
    let Some((topic, partitions)) = text.split_once('/') else {
        return Bytes::from(text.to_owned());
    };
    let partitions = partitions.split(',').map(|at| at.parse().unwrap());
    let assignment = Assignment {
        partitions: [(topic.into(), partitions.collect())].into(),
        user_data: None,
    };
    assignment.encode(consumer_protocol::VERSION).unwrap()
}

/// Formats member metadata: the topics of a consumer subscription, or else the raw text.
fn format_metadata(bytes: &[u8]) -> String {
    match Subscription::decode(Bytes::copy_from_slice(bytes)) {
        Ok(subscription) if bytes.starts_with(b"\0") => subscription.topics.join(","),
        _ => String::from_utf8_lossy(bytes).into_owned(),
    }
}

/// Formats an assignment: the partitions of a consumer assignment, or else the raw text.
fn format_assignment(bytes: &[u8]) -> String {
    let assignment = match Assignment::decode(Bytes::copy_from_slice(bytes)) {
        Ok(assignment) if bytes.starts_with(b"\0") => assignment,
        _ => return String::from_utf8_lossy(bytes).into_owned(),
    };
    let topics = assignment
        .partitions
        .into_iter()
        .map(|(topic, partitions)| {
            let partitions: Vec<String> = partitions.iter().map(i32::to_string).collect();
            format!("{topic}/{}", partitions.join(","))
        });
    topics.collect::<Vec<_>>().join(" ")
}

fn format_record(record: &GroupRecord) -> String {
    match record {
        GroupRecord::GroupMetadata(key, None) => format!("group {} deleted", &*key.group),
        GroupRecord::GroupMetadata(key, Some(value)) => {
            let members = value.members.iter().map(|member| {
                format!(
                    "{}={}",
                    &*member.member_id,
                    format_assignment(&member.assignment)
                )
            });
            format!(
                "group {} generation {} {} leader {} [{}]",
                &*key.group,
                value.generation,
                value.protocol.as_deref().unwrap_or("-"),
                value.leader.as_deref().unwrap_or("-"),
                members.collect::<Vec<_>>().join(" ")
            )
        }
        GroupRecord::OffsetCommit(key, value) => {
            let item = format!("{} {}/{}", &*key.group, &*key.topic, key.partition);
            match value {
                Some(value) => format!("offset of {item} is {}", value.offset),
                None => format!("offset of {item} deleted"),
            }
        }
        other => format_consumer_record(other),
    }
}

/// Summarizes a consumer group record. The replay tests cover the full contents.
fn format_consumer_record(record: &GroupRecord) -> String {
    match record {
        GroupRecord::ConsumerGroupMetadata(key, Some(value)) => {
            format!("group {} epoch {}", &*key.group_id, value.epoch)
        }
        GroupRecord::ConsumerGroupMetadata(key, None) => {
            format!("group {} deleted", &*key.group_id)
        }
        GroupRecord::ConsumerGroupMemberMetadata(key, value) => {
            let change = value.as_ref().map_or("deleted", |_| "metadata");
            format!("member {} {change}", &*key.member_id)
        }
        GroupRecord::ConsumerGroupTargetAssignmentMetadata(_, value) => {
            let epoch = value.as_ref().map(|value| value.assignment_epoch);
            format!("target assignment epoch {epoch:?}")
        }
        GroupRecord::ConsumerGroupTargetAssignmentMember(key, value) => {
            let count = value.as_ref().map(|value| {
                value
                    .topic_partitions
                    .iter()
                    .map(|topic| topic.partitions.len())
                    .sum::<usize>()
            });
            format!("target of {}: {count:?}", &*key.member_id)
        }
        GroupRecord::ConsumerGroupCurrentMemberAssignment(key, value) => match value {
            None => format!("current assignment of {} deleted", &*key.member_id),
            Some(value) => {
                let count = |topics: &[TopicPartitions]| {
                    topics
                        .iter()
                        .map(|topic| topic.partitions.len())
                        .sum::<usize>()
                };
                format!(
                    "current assignment of {}: epoch {}, previous {}, state {}, assigned {}, \
                     revoking {}",
                    &*key.member_id,
                    value.member_epoch,
                    value.previous_member_epoch,
                    value.state,
                    count(&value.assigned_partitions),
                    count(&value.partitions_pending_revocation)
                )
            }
        },
        GroupRecord::ConsumerGroupRegularExpression(key, value) => {
            let topics = value.as_ref().map(|value| {
                let topics: Vec<&str> = value.topics.iter().map(|topic| &**topic).collect();
                topics.join(",")
            });
            format!("pattern {} {topics:?}", &*key.regular_expression)
        }
        other => format!("{other:?}"),
    }
}

fn format_response(response: &DeferredResponse) -> String {
    match response {
        DeferredResponse::Join(joined) if joined.error.is_some() => {
            format!("{:?}, id {:?}", joined.error.unwrap(), &*joined.member_id)
        }
        DeferredResponse::Join(joined) => {
            let members = joined
                .members
                .iter()
                .map(|entry| format!("{} {}", entry.member_id, format_metadata(&entry.metadata)));
            format!(
                "{} is in generation {} {} leader {}{} [{}]",
                joined.member_id,
                joined.generation,
                joined.protocol.as_deref().unwrap_or("-"),
                joined.leader.as_deref().unwrap_or("-"),
                if joined.skips_assignment {
                    ", skips assignment"
                } else {
                    ""
                },
                members.collect::<Vec<_>>().join(", ")
            )
        }
        DeferredResponse::Sync(synced) => match synced.error {
            Some(error) => format!("{error:?}"),
            None => format!("assigned {:?}", format_assignment(&synced.assignment)),
        },
    }
}
