//! The life cycle of a KafkaStream: the next stage of its run, or else what to report.

use crate::api::conditions::whole_seconds;
use crate::api::stream::{Phase, Run, Stage};
use crate::dependent::Outcome;
use jiff::{SignedDuration, Timestamp};

/// How long a stop waits for a job that is writing its savepoint.
pub const SAVEPOINT_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);
/// How long a stop waits for a job that is not running to recover.
pub const RECOVERY_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);
/// The sinks' `transaction.timeout.ms`.
const TRANSACTION_TIMEOUT: SignedDuration = SignedDuration::from_mins(15);

/// How the spec relates to the current run.
#[derive(Clone, Debug, PartialEq)]
pub enum SpecState {
    /// Holds the settings with which a stopped job resumes.
    Deployed(String),
    Validating,
    /// Holds the settings for the next run.
    Validated(String),
    /// The spec is invalid, or refers to something that is missing.
    Blocked(Outcome),
    Suspended,
    Deleted,
}

/// What the pods of the current run are doing.
#[derive(Clone, Debug, PartialEq)]
pub enum JobState {
    NoPods,
    /// The job is not running yet. Holds what prevents it, if anything.
    Starting(Option<String>),
    Running {
        last_checkpoint: Option<Timestamp>,
    },
    /// Holds the cause.
    Restarting(String),
    Failed(String),
    Finished,
}

/// Returns the run's next stage, or the next run.
pub fn advance(run: Option<&Run>, spec: &SpecState, job: &JobState, now: Timestamp) -> Option<Run> {
    let since = whole_seconds(now);
    let resumed = run.filter(|run| run.is_resumable());
    let start = |settings: &String| Run {
        number: run.map_or(1, |run| run.number.wrapping_add(1)),
        settings: settings.clone(),
        stage: Stage::Active,
        since: since.clone(),
        adopted_cluster_id: None,
        kafka_cluster_id: resumed.and_then(|run| run.kafka_cluster_id.clone()),
        has_checkpoint: resumed.is_some_and(|run| run.has_checkpoint),
    };

    let Some(run) = run else {
        return match (spec, job) {
            (SpecState::Validated(settings), JobState::NoPods) => Some(start(settings)),
            _ => None,
        };
    };

    let must_stop = matches!(
        spec,
        SpecState::Validated(_) | SpecState::Suspended | SpecState::Deleted
    );
    let timeout = match job {
        JobState::Running { .. } => SAVEPOINT_TIMEOUT,
        JobState::Starting(_) | JobState::Restarting(_) => RECOVERY_TIMEOUT,
        JobState::NoPods | JobState::Failed(_) | JobState::Finished => SignedDuration::ZERO,
    };

    let stage = match (run.stage, spec, job) {
        (Stage::Active, _, JobState::Finished) => Stage::Finished,
        (Stage::Active, ..) if must_stop => Stage::Stopping,
        (Stage::Stopping, ..) if now.duration_since(run.since.0) >= timeout => Stage::Stopped,
        (Stage::Stopped | Stage::Finished, SpecState::Validated(settings), JobState::NoPods) => {
            return Some(start(settings));
        }
        // The job was resumed, or the change for which it was stopped has been reverted. A blocked
        // spec starts nothing, because it may no longer ask for the previous settings.
        (Stage::Stopped, SpecState::Deployed(settings), JobState::NoPods) => {
            return Some(start(settings));
        }
        _ => return None,
    };
    Some(Run {
        stage,
        since,
        ..run.clone()
    })
}

/// Returns whether the job's state shows that it has completed a checkpoint or a savepoint.
pub fn shows_checkpoint(stage: Stage, job: &JobState) -> bool {
    match job {
        JobState::Running { last_checkpoint } => last_checkpoint.is_some(),
        JobState::Finished => stage == Stage::Stopping,
        _ => false,
    }
}

/// Describes a run that stays in its stage.
pub fn describe(
    run: Option<&Run>,
    spec: &SpecState,
    job: &JobState,
    now: Timestamp,
) -> (Phase, Outcome) {
    let stopping = |message| (Phase::Stopping, Outcome::waiting("Stopping", message));
    let (phase, outcome) = match (run.map(|run| run.stage), spec, job) {
        (Some(Stage::Active), ..) => describe_job(job, now),
        (Some(Stage::Stopping), ..) => stopping("stopping the job with a savepoint"),
        (_, _, job) if *job != JobState::NoPods => stopping("waiting for the job's pods to end"),
        (_, SpecState::Deleted, _) => stopping("deleting the job's state"),
        (_, SpecState::Suspended, _) => (Phase::Suspended, Outcome::Ready),
        (Some(Stage::Finished), ..) => (Phase::Finished, Outcome::Ready),
        (_, SpecState::Validating, _) => (Phase::Validating, Outcome::Ready),
        _ => (Phase::Pending, Outcome::Ready),
    };
    let outcome = match spec {
        SpecState::Blocked(outcome) => outcome.clone(),
        SpecState::Validating => Outcome::waiting("Validating", "a Job is validating the SQL"),
        _ => outcome,
    };
    (phase, outcome)
}

fn describe_job(job: &JobState, now: Timestamp) -> (Phase, Outcome) {
    let starting = |message: &str| (Phase::Starting, Outcome::waiting("Starting", message));
    match job {
        JobState::NoPods | JobState::Starting(None) => {
            starting("waiting for Flink to start the job")
        }
        JobState::Starting(Some(problem)) => starting(problem),
        JobState::Running {
            last_checkpoint: None,
        } => starting("waiting for the first checkpoint"),
        JobState::Running {
            last_checkpoint: Some(at),
        } if now.duration_since(*at) > TRANSACTION_TIMEOUT => {
            let message = format!(
                "no checkpoint has completed since {at}, which exceeds the transaction timeout of \
                 15 minutes; if that checkpoint's output was not committed, it is lost"
            );
            (
                Phase::Running,
                Outcome::rejected("CheckpointsOverdue", message),
            )
        }
        JobState::Running { .. } => (Phase::Running, Outcome::Ready),
        JobState::Restarting(cause) => (Phase::Restarting, Outcome::waiting("Restarting", cause)),
        JobState::Failed(cause) => (Phase::Failed, Outcome::rejected("Failed", cause)),
        JobState::Finished => (Phase::Finished, Outcome::Ready),
    }
}
