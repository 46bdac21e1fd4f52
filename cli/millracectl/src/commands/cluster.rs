//! `millracectl cluster`.

use super::configs;
use crate::output::{self, Value, fields};
use crate::session::Session;
use anyhow::{Result, ensure};
use clap::Subcommand;
use millrace_admin::diagnosis::{Diagnosis, diagnose};
use millrace_admin::settings::broker_resource;
use millrace_client::Client;
use millrace_client::health::{BrokerStatus, Health, QuorumState};
use std::time::Duration;
use tokio::time::Instant;

/// The time for all checks. The command as a whole must take at most three seconds.
const HEALTH_TIME: Duration = Duration::from_millis(2500);

#[derive(Subcommand)]
pub enum Command {
    /// Say what is wrong and what to do next.
    ///
    /// It takes at most three seconds, unless --timeout allows more. The exit code is 0 only if
    /// every check was made and has passed.
    Health,
    /// Show the settings for all brokers. Without a value here, each broker uses its own.
    Settings(configs::Search),
    /// Change settings for all brokers. A value from `broker alter` takes precedence.
    ///
    /// The Kubernetes operator reverts these changes. If it manages the cluster, use `spec.config`.
    Alter(configs::Changes),
}

pub async fn run(command: Command, session: &Session) -> Result<()> {
    match command {
        Command::Health => check_health(session).await,
        Command::Settings(search) => {
            let kafka = session.kafka().await?;
            configs::show(&kafka, &broker_resource(None), search, session).await
        }
        Command::Alter(changes) => {
            configs::alter_brokers(&session.kafka().await?, None, changes, session).await
        }
    }
}

async fn check_health(session: &Session) -> Result<()> {
    let deadline = Instant::now() + session.connection.timeout.unwrap_or(HEALTH_TIME);
    let kafka = Client::new(session.settings()?.client_config()?);
    let diagnosis = diagnose(&kafka, deadline).await;
    let mut text = output::for_people(&summary(&kafka, &diagnosis));
    for finding in &diagnosis.findings {
        text += &format!("\n{}\n  Next: {}\n", finding.problem, finding.action);
    }
    for warning in &diagnosis.warnings {
        text += &format!("\nWarning: {warning}\n");
    }
    session
        .output
        .print_or(&report(&kafka, &diagnosis), &text)?;
    ensure!(
        diagnosis.findings.is_empty(),
        "the health check did not pass"
    );
    Ok(())
}

pub(super) fn report(kafka: &Client, diagnosis: &Diagnosis) -> Value {
    let mut report = summary(kafka, diagnosis);
    report["findings"] = output::to_value(&diagnosis.findings);
    report["warnings"] = output::to_value(&diagnosis.warnings);
    report
}

fn summary(
    kafka: &Client,
    Diagnosis {
        health,
        topics,
        findings,
        scrubs,
        restore_point,
        ..
    }: &Diagnosis,
) -> Value {
    let health = health.as_ref();
    let topics = topics.as_ref();
    let controller = match health.map(|health| health.quorum) {
        Some(QuorumState::Led(id)) => Some(id),
        _ => None,
    };
    let count_up = |health: &Health| {
        health
            .brokers
            .values()
            .filter(|(_, status)| *status == BrokerStatus::Up)
            .count()
    };
    let partitions = topics.map(|topics| topics.iter().flat_map(|topic| &topic.partitions).count());
    let worst = findings
        .first()
        .map(|finding| output::to_value(&finding.severity));
    let now_ms = millrace_process::clock::now_ms();
    let mut summary = fields! {
        status: worst.unwrap_or("healthy".into()),
        cluster_id: kafka.metadata().cluster_id,
        controller: controller,
        brokers: health.map(|health| health.brokers.len()),
        brokers_up: health.map(count_up),
        topics: topics.map(Vec::len),
        partitions: partitions,
        source_broker: health.and_then(Health::source).map(|broker| broker.id),
        checked_at: output::time(now_ms),
        scrub: scrubs,
    };

    // A cluster without a bucket has no such fields.
    if let Some(point) = restore_point {
        summary["restore_point"] = output::to_value(&output::time(point.time_ms));
        summary["restore_point_age_ms"] = (now_ms - point.time_ms).max(0).into();
    }
    summary
}
