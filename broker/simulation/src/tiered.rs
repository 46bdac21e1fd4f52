//! Tiered storage on a fake bucket, whose requests are delayed, lost, or executed without a
//! response.
//!
//! The objects, manifests, searches and deletions are the real code of `millrace-tiered`. Unlike a
//! broker, a simulated leader may run several uploads at once, and goes on after it is deposed.

use crate::oracle::{CheckResult, Violation, violation};
use crate::plan::InjectedBug;
use crate::state_machine::Command as SimCommand;
use crate::world::World;
use bytes::Bytes;
use futures_util::FutureExt as _;
use millrace_common::ids::Offset;
use millrace_common::ports::{Ack, RaftGroupId};
use millrace_partition::{Command, Positions, TieredCommand};
use millrace_raft::Reply;
use millrace_tiered::{Footer, FooterSource, Manifest, ManifestEntry, ObjectName, ObjectWriter};
use millrace_tiered::{search, sweep};
use rand::RngExt;
use std::collections::BTreeMap;
use std::sync::Arc;

/// One partition's directory in the bucket.
#[derive(Default)]
pub struct FakeDirectory {
    /// By the text of their names.
    objects: BTreeMap<String, Bytes>,
    puts: Vec<PendingPut>,
    deletions: Vec<ObjectName>,
    attempts: u64,
}

struct PendingPut {
    broker: usize,
    footer: Footer,
    object: Bytes,
}

impl FakeDirectory {
    fn list(&self) -> Vec<ObjectName> {
        self.objects
            .keys()
            .flat_map(|name| ObjectName::parse(name))
            .collect()
    }

    fn object(&self, name: ObjectName) -> CheckResult<&Bytes> {
        let object = self.objects.get(&name.to_string());
        object.ok_or_else(|| Violation(format!("the object {name} is missing")))
    }

    fn footer_of(&self, name: ObjectName) -> CheckResult<Footer> {
        let object = self.object(name)?;
        let footer = Footer::size_from_trailer(object)
            .and_then(|size| Footer::from_bytes(name, &object[object.len() - size as usize..]));
        footer.map_err(|error| Violation(format!("the object {name} is invalid: {error}")))
    }
}

impl FooterSource for FakeDirectory {
    type Error = Violation;

    async fn footer(&self, entry: &ManifestEntry) -> CheckResult<Arc<Footer>> {
        self.footer_of(entry.object).map(Arc::new)
    }
}

fn now<T>(future: impl Future<Output = T>) -> T {
    future.now_or_never().expect("the fake bucket never waits")
}

impl World {
    pub fn run_tiered_storage(&mut self, broker: usize) -> CheckResult {
        for group in Vec::from_iter(self.bucket.keys().copied()) {
            // The broker may have failed while it worked on another partition.
            if !self.brokers[broker].is_up() {
                break;
            }
            let leader = self.leader_state(broker, group);
            match (self.rng.random_range(0..100), leader) {
                (0..=59, Some(leader)) => self.begin_upload(broker, group, leader)?,
                (60..=74, Some((positions, _))) => {
                    let offset = Offset(self.rng.random_range(0..=positions.high_watermark.0));
                    self.submit_tiered(broker, group, TieredCommand::SetLocalStart(offset))?;
                }
                (75..=94, Some(leader)) => self.sweep(group, leader),
                (95, Some((positions, manifest))) if self.rng.random_bool(0.3) => {
                    self.trace_event(format!("group {group}: broker {broker} disables tiering"));
                    let cleared = manifest.cleared(positions.term).into();
                    self.submit_tiered(broker, group, TieredCommand::SetManifest(cleared))?;
                }
                (0..=9, None) => self.check_restore(group)?,
                (10..=39, None) | (96.., _) => {
                    let model = self.oracle.model(group);
                    let manifest = model.manifest.clone();
                    let end = model.local_start;
                    let from = self.rng.random_range(model.log_start..=end);
                    self.check_objects(group, &manifest, from..end.min(from + 1))?;
                }
                _ => {}
            }
            self.complete_store_requests(group)?;
        }
        Ok(())
    }

    /// Returns the positions and the manifest of a replica that believes that it is the leader.
    fn leader_state(&self, broker: usize, group: RaftGroupId) -> Option<(Positions, Manifest)> {
        let view = self.brokers[broker].running.as_ref()?.view(group)?;
        let positions = Some(view.positions()).filter(Positions::is_serving_leader)?;
        let manifest = Arc::unwrap_or_clone(view.manifest().unwrap_or_default());
        Some((positions, manifest))
    }

    fn directory(&mut self, group: RaftGroupId) -> &mut FakeDirectory {
        self.bucket.get_mut(&group).expect("the group is tiered")
    }

    fn begin_upload(
        &mut self,
        broker: usize,
        group: RaftGroupId,
        (positions, manifest): (Positions, Manifest),
    ) -> CheckResult {
        let max_bytes = self.rng.random_range(1..1500);
        let now_ms = self.now_ms();
        let directory = self.directory(group);
        directory.attempts += 1;
        let log_start = positions.log_start;
        let attempt = (positions.term, directory.attempts);
        let first_live = now(search::first_live(directory, &manifest, log_start));
        let mut writer = ObjectWriter::new(&manifest, log_start, first_live, attempt, now_ms);

        let mut object = Vec::new();
        while writer.next_offset() < positions.last_stable && !writer.is_full(max_bytes) {
            let running = self.brokers[broker].running();
            let from = writer.next_offset();
            let read = running.read(group, from, positions.last_stable, 400);
            let block = read.and_then(|records| {
                let to = millrace_replica::next_offset(&records, from);
                Ok((running.aborted_in(group, from, to)?, records))
            });
            let (aborted, records) = match block {
                Ok(block) => block,
                Err(error) => return self.handle_error(broker, "read for an upload", &error),
            };
            writer.push(&records, &aborted);
            object.extend_from_slice(&records);
        }

        let footer = writer.finish(Vec::new());
        object.extend_from_slice(&footer.to_bytes());
        self.trace_event(format!("group {group}: PUT {:?}", footer.entry()));
        if self.plan.has_bug(InjectedBug::DropBeforeCommit) {
            let manifest = footer.manifest();
            let end = footer.manifest().end_offset();
            self.submit_tiered(broker, group, TieredCommand::SetManifest(manifest.into()))?;
            self.submit_tiered(broker, group, TieredCommand::SetLocalStart(end))?;
        }

        self.directory(group).puts.push(PendingPut {
            broker,
            footer,
            object: object.into(),
        });
        Ok(())
    }

    fn sweep(&mut self, group: RaftGroupId, (positions, mut manifest): (Positions, Manifest)) {
        if self.plan.has_bug(InjectedBug::DeletedLiveObject) {
            // The newest object of an earlier leader then looks like an orphan.
            manifest.next_sequence = manifest.next_sequence.saturating_sub(1);
        }
        let directory = self.directory(group);
        let listed = directory.list();
        let deletable = now(sweep::deletable(
            directory,
            &manifest,
            positions.term,
            &listed,
        ));
        directory.deletions.extend(&deletable);
        self.trace_event(format!("group {group}: DELETE {deletable:?}"));
    }

    /// Lets the store execute some of the requests that it has received, in any order.
    fn complete_store_requests(&mut self, group: RaftGroupId) -> CheckResult {
        for name in std::mem::take(&mut self.directory(group).deletions) {
            if self.is_healed || self.rng.random_bool(0.2) {
                self.directory(group).objects.remove(&name.to_string());
            } else {
                self.directory(group).deletions.push(name);
            }
        }
        for put in std::mem::take(&mut self.directory(group).puts) {
            let fate = self.rng.random_range(0..20);
            let (is_stored, is_acknowledged) = match fate {
                _ if self.is_healed => (true, true),
                0 => (false, false),
                1 => (true, false),
                2..=11 => (true, true),
                _ => {
                    self.directory(group).puts.push(put);
                    continue;
                }
            };
            if is_stored {
                let name = put.footer.entry().object.to_string();
                self.directory(group).objects.insert(name, put.object);
            }
            if is_acknowledged {
                let command = TieredCommand::SetManifest(put.footer.manifest().into());
                self.submit_tiered(put.broker, group, command)?;
            }
        }
        Ok(())
    }

    fn submit_tiered(
        &mut self,
        broker: usize,
        group: RaftGroupId,
        command: TieredCommand,
    ) -> CheckResult {
        let Some(running) = &mut self.brokers[broker].running else {
            return Ok(());
        };
        let command = SimCommand::Partition(Command::Tiered(command));
        let ack = Ack::Committed { voters: 1 };
        let reply = Reply::new(|_| {});
        running.worker.command(group, command, ack, reply);
        self.drive_worker(broker)
    }

    /// Reads `offsets` from the bucket as a `read_committed` consumer, and checks the records.
    fn check_objects(
        &self,
        group: RaftGroupId,
        manifest: &Manifest,
        offsets: std::ops::Range<i64>,
    ) -> CheckResult {
        let directory = &self.bucket[&group];
        let model = self.oracle.model(group);
        let committed = Positions {
            high_watermark: Offset(model.next_offset),
            ..Positions::default()
        };
        let mut from = Offset(offsets.start);
        while from.0 < offsets.end {
            let found = now(search::first_block(
                directory,
                manifest,
                from..from + 1,
                i64::MIN,
            ))?;
            let Some((footer, location)) = found else {
                return violation(format!("group {group}: no object has offset {from}"));
            };
            let bytes = location.bytes.start as usize..location.bytes.end as usize;
            let object = directory.object(footer.entry().object)?;
            let block = footer
                .verify(&location, object.slice(bytes))
                .map_err(|error| Violation(error.to_string()))?;
            let (records, to) = block.read(from, u64::MAX);
            let read = self.oracle.check_read(group, from.0, to.0, &records, 0)?;
            let aborted = block.aborted_in(from..to);
            self.oracle
                .check_read_committed(group, from.0, &read, &aborted, &committed)?;
            from = to;
        }
        Ok(())
    }

    /// Checks that the newest object, committed or not, describes a log that the bucket has whole.
    fn check_restore(&self, group: RaftGroupId) -> CheckResult {
        let directory = &self.bucket[&group];
        let newest = directory.list().into_iter().max_by_key(ObjectName::recency);
        let disabled_at = self.oracle.model(group).disabled_at_sequence;
        let Some(newest) = newest.filter(|name| name.sequence >= disabled_at) else {
            return Ok(());
        };
        let manifest = directory.footer_of(newest)?.manifest();
        let offsets = manifest.log_start..manifest.end_offset().0;
        self.check_objects(group, &manifest, offsets)
    }

    /// Checks that each partition still uploads, and that its bucket ends up with exactly the
    /// objects that it needs.
    pub fn finish_tiered_storage(&mut self) -> CheckResult {
        for group in Vec::from_iter(self.bucket.keys().copied()) {
            let leader = |world: &World| {
                let broker = world.leader(group).map(|(broker, _)| broker);
                let state = broker.and_then(|it| Some((it, world.leader_state(it, group)?)));
                state.ok_or_else(|| Violation(format!("group {group} has no leader")))
            };
            self.complete_store_requests(group)?;
            self.settle("after the delayed uploads")?;
            let (broker, state) = leader(self)?;
            let sequence = state.1.next_sequence;
            self.begin_upload(broker, group, state)?;
            self.complete_store_requests(group)?;
            self.settle("after the final upload")?;
            let (_, state) = leader(self)?;
            let manifest = state.1.clone();
            self.sweep(group, state);
            self.complete_store_requests(group)?;
            let stored = Vec::from_iter(
                self.bucket[&group]
                    .list()
                    .into_iter()
                    .map(|name| name.sequence),
            );
            if stored != Vec::from_iter(manifest.first_sequence..=sequence) {
                return violation(format!(
                    "group {group}: the bucket has the objects {stored:?} for {manifest:?}"
                ));
            }
            let offsets = self.oracle.model(group).log_start..manifest.end_offset().0;
            self.check_objects(group, &manifest, offsets)?;
            self.check_restore(group)?;
        }
        Ok(())
    }
}
