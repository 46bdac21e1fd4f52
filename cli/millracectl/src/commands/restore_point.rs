//! `millracectl restore-point`. See docs/operations/backup.md.

use crate::output::{self, Value, fields};
use crate::session::Session;
use anyhow::{Context as _, Result, bail};
use clap::Subcommand;
use millrace_admin::restore_points::describe_problem;
use millrace_client::Client;
use millrace_client::admin::{RestorePoint, RestorePoints};
use millrace_process::clock::now_ms;
use std::time::Duration;

/// How long `create` waits for the uploads, unless --timeout says otherwise.
const CREATE_TIMEOUT: Duration = Duration::from_mins(30);

const NO_BUCKET: &str = "the cluster has no bucket, so it takes no restore points; set \
                         remote.log.storage.system.enable and millrace.remote.storage.url";

#[derive(Subcommand)]
pub enum Command {
    /// List the times that `millrace restore --at` can go back to, newest first.
    List,
    /// Take a point now, and wait until it is in the bucket.
    ///
    /// It has every record that was acknowledged before this command began. The exit code is 0 only
    /// if the point is complete.
    Create,
}

pub async fn run(command: Command, session: &Session) -> Result<()> {
    match command {
        Command::List => list(session).await,
        Command::Create => create(session).await,
    }
}

async fn list(session: &Session) -> Result<()> {
    let described = session.kafka().await?.describe_restore_points().await;
    let described = described
        .context("cannot list the restore points")?
        .context(NO_BUCKET)?;
    let problem = describe_problem(&described);
    let Some(points) = &described.points else {
        bail!(problem.unwrap_or_default());
    };

    session.print(&points.iter().rev().map(row).collect())?;
    if !points.is_empty() {
        output::note(describe_coverage(&described));
    }
    if let Some(problem) = problem {
        output::note(format!("warning: {problem}"));
    }
    Ok(())
}

fn row(point: &RestorePoint) -> Value {
    fields! {
        time: output::time(point.time_ms),
        age_ms: (now_ms() - point.time_ms).max(0),
        complete: point.is_complete,
    }
}

fn describe_coverage(points: &RestorePoints) -> String {
    let RestorePoints {
        included_topics,
        excluded_topics,
        size_bytes,
        ..
    } = points;
    let mut text = format!("The newest point has {included_topics} topics in {size_bytes} bytes.");
    if *excluded_topics > 0 {
        text += &format!(
            " It lacks {excluded_topics} others, which are newer, or are neither tiered nor in \
             millrace.remote.storage.backup.topics."
        );
    }
    text
}

async fn create(session: &Session) -> Result<()> {
    let mut config = session.kafka().await?.config().clone();
    config.request_timeout = session.connection.timeout.unwrap_or(CREATE_TIMEOUT);
    config.api_timeout = config.request_timeout;

    let created = Client::new(config).create_restore_point().await;
    let (point, problem) = created.context("cannot take a restore point")?;
    session.print(&row(&point))?;
    if !point.is_complete {
        bail!(problem.unwrap_or("the restore point is incomplete".to_owned()));
    }
    Ok(())
}
