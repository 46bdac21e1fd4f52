use super::decide::{
    JobState, RECOVERY_TIMEOUT, SAVEPOINT_TIMEOUT, SpecState, advance, describe, shows_checkpoint,
};
use super::objects::{self, JobSettings};
use crate::api::KafkaStream;
use crate::api::stream::{Phase, Run, Stage};
use crate::dependent::Outcome;
use crate::objects::Kind;
use crate::workload::{KafkaAccess, Workload, root_cause};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};
use std::assert_matches;

const START: Timestamp = Timestamp::UNIX_EPOCH;
const RUNNING: JobState = JobState::Running {
    last_checkpoint: Some(START),
};

fn run(stage: Stage) -> Run {
    Run {
        number: 1,
        settings: "old".to_owned(),
        stage,
        since: Time(START),
        adopted_cluster_id: None,
        kafka_cluster_id: None,
        has_checkpoint: false,
    }
}

fn deployed() -> SpecState {
    SpecState::Deployed("old".to_owned())
}

fn validated() -> SpecState {
    SpecState::Validated("new".to_owned())
}

fn rejected() -> Outcome {
    Outcome::rejected("ValidationFailed", "spec.sql:1:1")
}

fn next(
    stage: Stage,
    spec: &SpecState,
    job: &JobState,
    after: SignedDuration,
) -> Option<(i64, Stage, String)> {
    let next = advance(Some(&run(stage)), spec, job, START + after)?;
    Some((next.number, next.stage, next.settings))
}

fn next_stage(
    stage: Stage,
    spec: &SpecState,
    job: &JobState,
    after: SignedDuration,
) -> Option<Stage> {
    next(stage, spec, job, after).map(|(_, stage, _)| stage)
}

#[test]
fn old_job_runs_until_the_change_is_validated() {
    let at_once = SignedDuration::ZERO;
    for spec in [SpecState::Validating, SpecState::Blocked(rejected())] {
        assert_eq!(next(Stage::Active, &spec, &RUNNING, at_once), None);
    }
    let blocked = SpecState::Blocked(rejected());
    assert_eq!(
        describe(Some(&run(Stage::Active)), &blocked, &RUNNING, START),
        (Phase::Running, rejected())
    );
    assert_eq!(
        next_stage(Stage::Active, &validated(), &RUNNING, at_once),
        Some(Stage::Stopping)
    );
}

#[test]
fn stop_waits_for_the_savepoint_but_not_forever() {
    let stop = |job: &JobState, after| next_stage(Stage::Stopping, &validated(), job, after);
    let restarting = JobState::Restarting(String::new());
    assert_eq!(stop(&RUNNING, RECOVERY_TIMEOUT), None);
    assert_eq!(stop(&restarting, SignedDuration::ZERO), None);
    assert_eq!(
        stop(&JobState::Finished, SignedDuration::ZERO),
        Some(Stage::Stopped)
    );
    assert_eq!(stop(&RUNNING, SAVEPOINT_TIMEOUT), Some(Stage::Stopped));
    assert_eq!(stop(&restarting, RECOVERY_TIMEOUT), Some(Stage::Stopped));
}

#[test]
fn next_run_starts_only_after_the_old_pods_are_gone() {
    let start = |spec: &SpecState, job| next(Stage::Stopped, spec, &job, SAVEPOINT_TIMEOUT);
    assert_eq!(start(&validated(), JobState::Starting(None)), None);
    assert_eq!(
        start(&validated(), JobState::NoPods),
        Some((2, Stage::Active, "new".to_owned()))
    );
    let old = Some((2, Stage::Active, "old".to_owned()));
    assert_eq!(start(&deployed(), JobState::NoPods), old);
    assert_eq!(start(&SpecState::Suspended, JobState::NoPods), None);
    assert_eq!(start(&SpecState::Deleted, JobState::NoPods), None);
}

#[test]
fn stopped_job_does_not_resume_its_old_sql_while_the_spec_is_blocked() {
    let run = run(Stage::Stopped);
    let spec = SpecState::Blocked(rejected());
    assert_eq!(advance(Some(&run), &spec, &JobState::NoPods, START), None);
    assert_eq!(
        describe(Some(&run), &spec, &JobState::NoPods, START),
        (Phase::Pending, rejected())
    );
}

#[test]
fn first_run_waits_for_the_pods_of_an_earlier_resource() {
    let job = JobState::Starting(None);
    assert_eq!(advance(None, &validated(), &job, START), None);
    assert_ne!(describe(None, &validated(), &job, START).1, Outcome::Ready);
}

#[test]
fn finished_job_runs_again_only_after_a_change() {
    let start = |spec: &SpecState| {
        next_stage(
            Stage::Finished,
            spec,
            &JobState::NoPods,
            SignedDuration::ZERO,
        )
    };
    assert_eq!(start(&deployed()), None);
    assert_eq!(start(&validated()), Some(Stage::Active));
}

#[test]
fn only_a_completed_checkpoint_or_savepoint_is_recorded() {
    let started = JobState::Running {
        last_checkpoint: None,
    };
    assert!(!shows_checkpoint(Stage::Active, &started));
    assert!(shows_checkpoint(Stage::Active, &RUNNING));
    assert!(shows_checkpoint(Stage::Stopping, &JobState::Finished));
}

#[test]
fn checkpoint_older_than_the_transaction_timeout_is_reported() {
    let later = START + SignedDuration::from_mins(16);
    let (_, outcome) = describe(Some(&run(Stage::Active)), &deployed(), &RUNNING, later);
    assert_matches!(
        outcome,
        Outcome::Rejected {
            reason: "CheckpointsOverdue",
            ..
        }
    );
}

#[test]
fn stack_trace_is_reduced_to_its_most_specific_message() {
    let wrapped = "a.Outer: restart\n\tat a\nCaused by: b.Inner: disk full\n\tat b\n";
    assert_eq!(root_cause(wrapped), "b.Inner: disk full");
    let own = "a.Outer\n\tat a\nCaused by: dev.millrace.sql.UserError: malformed\nSkip it.\n\tat b";
    assert_eq!(root_cause(own), "malformed\nSkip it.");
}

fn settings(fields: Value) -> (Workload, JobSettings) {
    let spec = json!({
        "clusterRef": { "name": "demo" },
        "sql": "",
        "checkpoints": { "claimName": "state" },
    });
    let stream: KafkaStream = serde_json::from_value(json!({
        "metadata": { "name": "totals", "namespace": "shop", "uid": "1" },
        "spec": crate::objects::merge_json(spec, fields),
    }))
    .expect("a stream");
    let workload = Workload::new(&stream, "stream", &stream.spec.template);
    let access = KafkaAccess::Secret("user".to_owned());
    (workload, JobSettings::new(&stream, access, None, "image"))
}

#[test]
fn withdrawing_the_permission_to_lose_state_needs_no_restart() {
    let strict = settings(json!({})).1;
    let lenient = settings(json!({ "allowStateLoss": true })).1;
    assert!(lenient.satisfies(&strict));
    assert!(!strict.satisfies(&lenient));
    assert!(!lenient.satisfies(&settings(json!({ "parallelism": 2 })).1));
}

#[test]
fn pods_can_change_only_the_config_maps_of_their_own_run() {
    let (workload, settings) = settings(json!({}));
    let names = |number| {
        let all = objects::of_run(
            &workload,
            &Run {
                number,
                ..run(Stage::Active)
            },
            &settings,
            "system",
        );
        let role = all
            .into_iter()
            .find(|it| it.kind == Kind::Role)
            .expect("a role")
            .body;
        assert_eq!(role["rules"][1]["verbs"], json!(["create"]));
        role["rules"][0]["resourceNames"].clone()
    };
    assert_eq!(names(1).as_array().map(Vec::len), Some(2));
    assert_ne!(names(1)[0], names(2)[0]);
}
