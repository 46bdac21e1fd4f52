//! A copy of an older state of a broker's directories, as a snapshot of its volume is, is not let in: it lacks what the broker has acknowledged
//! since, and would vote a second time.
//!
//! Who leads the metadata writes down there how much of the metadata's own log each replica of it was seen to have on disk, and in which run of its
//! broker: every minute, by which that log grows, and as soon as a broker is lost. What is committed and on disk never becomes less; so a later run that
//! begins with less is one of an old copy. Whoever knows that takes no connection of it, and tells it to stop. Nothing is counted in the directories themselves:
//! there is no moment between writing and telling, and releases that do not know of this lose nothing by it.
//!
//! **Not caught:** a copy that is younger than the last of these notes, and one that meets only brokers that know no more than it does. Directories of
//! `log.dirs` behind the first, which holds the metadata, are not looked at.

use super::hub::{About, OUTDATED, encode};
use super::{Inner, lock};
use millrace_metadata::{BrokerId, Command, Held};
use millrace_raft::Status;
use millrace_common::ports::PeerId;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How often it is written down how much each replica has.
const NOTE_INTERVAL: Duration = Duration::from_secs(60);

const WHAT_TO_DO: &str = "its directories are an old copy, which lacks what this broker has acknowledged since: format all of them anew, and start it as a new member";

/// Whether a run that began with `log_end` is one of an old copy, by what is known of that replica.
fn is_outdated(known: Option<&Held>, run: u64, log_end: u64) -> bool {
    known.is_some_and(|known| known.run != run && log_end < known.index)
}

impl Inner {
    /// Why a broker is not let in, if it is not.
    pub(super) fn check_copy(&self, broker: BrokerId, about: &About) -> Result<(), String> {
        let (Some(run), Some(log_end)) = (about.run, about.log_end) else {
            // Of an earlier release.
            return Ok(());
        };
        let replica = about.metadata_replica;
        let Some(metadata) = self.metadata.get() else {
            return Ok(());
        };
        let image = metadata.image();
        let known = image.held.get(&replica);
        if !is_outdated(known, run, log_end) {
            return Ok(());
        }
        let had = known.map_or(0, |known| known.index);
        // Heard where this broker dials it, which it does again and again.
        self.peers()
            .post_note(broker, OUTDATED, encode(&(replica, had)));
        Err(format!(
            "the metadata of broker {broker} ends at entry {log_end}, and had entry {had} on disk: {WHAT_TO_DO}"
        ))
    }

    /// Another broker says that this one began with less than it had.
    pub(super) fn outdated(&self, from: BrokerId, replica: PeerId, had: u64) {
        let began_with = self.log_end.get().copied().unwrap_or_default();
        // Who says so may have heard of what this run has had since, and not yet of this run.
        let has = self.metadata.get().map_or(0, |it| it.image().version);
        if replica != self.metadata_replica || began_with.max(has) >= had {
            return;
        }
        tracing::error!(from, began_with, had, "this broker stops: {WHAT_TO_DO}");
        match self.engine() {
            Some(engine) => engine.give_up_metadata(WHAT_TO_DO),
            None => self.stop.cancel(),
        }
    }

    pub(super) fn note_run(&self, about: &About) {
        if let Some(run) = about.run {
            let mut runs = lock(&self.runs);
            runs.insert(about.metadata_replica, run);
        }
    }

    /// Where this broker's replica leads the metadata: writes down who has what, when it is time or one that is away had more than is known.
    pub(super) async fn note_held(
        &self,
        status: &Status,
        noted: &mut Instant,
        away: &BTreeMap<PeerId, Instant>,
    ) {
        let is_time = noted.elapsed() >= NOTE_INTERVAL;
        if status.progress.len() < 2 || (!is_time && away.is_empty()) {
            return;
        }
        let held: Vec<Held> = {
            let mut runs = lock(&self.runs);
            runs.retain(|replica, _| status.progress.iter().any(|one| one.peer == *replica));
            runs.insert(status.peer, self.run);
            let progress = status.progress.iter();
            let held = progress.filter_map(|one| {
                let run = *runs.get(&one.peer)?;
                // What is not committed may yet be taken back.
                let index = one.matched.min(status.commit);
                let replica = one.peer;
                (index > 0).then_some(Held {
                    replica,
                    run,
                    index,
                })
            });
            held.collect()
        };
        let Some(metadata) = self.metadata.get() else {
            return;
        };
        // Not whether it is newly away: it may have come and gone again between two looks.
        let is_news = |one: &Held| {
            let image = metadata.image();
            let known = image.held.get(&one.replica).map(|known| known.index);
            let mut brokers = image.brokers.values();
            away.contains_key(&one.replica)
                && known < Some(one.index)
                && brokers.any(|broker| broker.metadata_replica == one.replica)
        };
        if !is_time && !held.iter().any(is_news) {
            return;
        }
        *noted = Instant::now();
        let by = self.me;
        if let Err(error) = metadata.submit_here(Command::NoteHeld { by, held }).await {
            tracing::debug!(%error, "what each replica of the metadata has is not written down");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_run_that_begins_with_less_is_one_of_an_old_copy() {
        let known = Held {
            replica: 7,
            run: 1,
            index: 100,
        };
        assert!(is_outdated(Some(&known), 2, 99));
        assert!(!is_outdated(Some(&known), 2, 100));
        assert!(!is_outdated(None, 2, 0), "a new replica");
        // It began with less than it was seen to have later.
        assert!(!is_outdated(Some(&known), 1, 20));
    }
}
