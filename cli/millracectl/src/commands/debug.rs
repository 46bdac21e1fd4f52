//! `millracectl debug bundle`, which writes the state of a cluster to one JSON file.
//!
//! The bundle has no records and no secrets. It never fetches from a topic, and it masks settings
//! as the other commands do. It also leaves out schemas, and connectors' settings and traces,
//! because a trace can quote a record. A bundle is most useful during an outage, so each section
//! has a time limit, and the file is written even if some sections fail.

use super::{Gaps, broker, cluster, connector, group, quota, settings_of, transaction};
use crate::output::{self, Value, fields};
use crate::session::Session;
use crate::settings::CONNECT;
use anyhow::{Context as _, Result};
use clap::Subcommand;
use futures_util::{StreamExt as _, stream};
use millrace_admin::diagnosis::diagnose;
use millrace_admin::rest::Method;
use millrace_client::admin::ConfigResource;
use millrace_client::health::{Health, QuorumState};
use millrace_client::{Client, uuid};
use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::{Instant, timeout};

const SECTION_TIME: Duration = Duration::from_secs(10);
const CONCURRENT_TOPICS: usize = 16;

#[derive(Subcommand)]
pub enum Command {
    /// Write the cluster's health, layout and settings to a file, without secrets or records.
    ///
    /// The file has the names of hosts, topics, groups and users, so read it before you share it.
    /// It does not have the brokers' logs.
    Bundle {
        /// The file to create, or - for standard output. The default is millrace-debug-TIME.json.
        #[arg(short, long)]
        file: Option<PathBuf>,
        /// Add the metrics at a URL such as `http://localhost:9644/metrics`. This can be repeated.
        #[arg(long, value_name = "URL")]
        metrics_url: Vec<String>,
    },
}

struct Bundle {
    sections: Value,
    gaps: Gaps,
    section_time: Duration,
}

impl Bundle {
    async fn add(&mut self, name: &str, collect: impl AsyncFnOnce(&mut Gaps) -> Result<Value>) {
        output::note(format!("Collecting {name}"));
        let collected = timeout(self.section_time, collect(&mut self.gaps))
            .await
            .context("timed out; see --timeout")
            .flatten();
        self.sections[name] = self.gaps.take(name, collected).unwrap_or_default();
    }

    async fn add_cluster(&mut self, kafka: &Client, health: &Health) {
        self.add("brokers", async |gaps| {
            broker::list(kafka, health, gaps).await
        })
        .await;
        for &id in health.brokers.keys() {
            let describe =
                async |gaps: &mut Gaps| broker::describe(kafka, health, id, false, gaps).await;
            self.add(&format!("broker_{id}"), describe).await;
        }
        self.add("features", async |_| features(kafka).await).await;
        self.add("topics", async |gaps| topics(kafka, gaps).await)
            .await;
        self.add("quotas", async |_| quota::list(kafka).await).await;
        self.add("groups", async |gaps| {
            group::list(kafka, health, None, gaps).await
        })
        .await;
        self.add("transactions", async |gaps| {
            transaction::list(kafka, health, gaps).await
        })
        .await;
        if health.quorum == QuorumState::Lost {
            self.gaps
                .add("quorum and reassignments: there is no active controller".to_owned());
        } else {
            self.add("quorum", async |_| quorum(kafka).await).await;
            self.add("reassignments", async |_| reassignments(kafka).await)
                .await;
        }
    }
}

pub async fn run(Command::Bundle { file, metrics_url }: Command, session: &Session) -> Result<()> {
    let settings = session.settings()?;
    let kafka = Client::new(settings.client_config()?);

    let section_time = settings.timeout.unwrap_or(SECTION_TIME);
    let diagnosis = diagnose(&kafka, Instant::now() + section_time).await;
    let sections = fields! {
        millracectl_version: env!("CARGO_PKG_VERSION"),
        bootstrap_servers: settings.bootstrap(),
        security_protocol: kafka.config().security.protocol(),
        health: cluster::report(&kafka, &diagnosis),
    };
    let mut bundle = Bundle {
        sections,
        gaps: Gaps::default(),
        section_time,
    };
    match &diagnosis.health {
        Some(health) => bundle.add_cluster(&kafka, health).await,
        None => bundle
            .gaps
            .add("no broker could be asked; see `cluster health`".to_owned()),
    }

    if settings.url(&CONNECT).is_some_and(|url| !url.is_empty()) {
        bundle
            .add("connectors", async |_| {
                connector::list(&mut settings.rest(&CONNECT)?).await
            })
            .await;
    }

    for (number, url) in (1..).zip(&metrics_url) {
        let scrape = async |_: &mut Gaps| {
            let server = settings.rest_client("metrics", url, &Default::default())?;
            let text = String::from_utf8(server.send(Method::GET, &[], &[], None).await?)?;
            let samples = Vec::from_iter(text.lines().filter(|line| !line.starts_with('#')));
            Ok(fields! { server: server.url().authority(), samples: samples })
        };
        bundle.add(&format!("metrics_{number}"), scrape).await;
    }

    bundle.sections["missing"] = output::to_value(&bundle.gaps.0);
    let json = serde_json::to_string_pretty(&bundle.sections)?;
    let default_name = jiff::Timestamp::now().strftime("millrace-debug-%Y%m%dT%H%M%SZ.json");
    let path = file.unwrap_or_else(|| default_name.to_string().into());
    if path.as_os_str() == "-" {
        session.output.print_or(&bundle.sections, &json)?;
    } else {
        let name = path.display().to_string();
        let file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path);
        let written = file.and_then(|mut file| writeln!(file, "{json}"));
        written.with_context(|| format!("cannot write {name}"))?;
        session.done("bundle", &name, "written")?;
    }
    bundle.gaps.finish()
}

async fn features(kafka: &Client) -> Result<Value> {
    let features = kafka.describe_features().await?.by_name;
    Ok(Value::from_iter(features.iter().map(|(name, feature)| {
        fields! { name: name, supported: feature.supported, finalized: feature.finalized }
    })))
}

async fn quorum(kafka: &Client) -> Result<Value> {
    let quorum = kafka.describe_quorum().await?;
    let replicas = quorum
        .voters
        .iter()
        .chain(&quorum.observers)
        .map(|replica| {
            fields! {
                id: replica.id,
                voter: quorum.voters.contains(replica),
                log_end_offset: replica.log_end_offset,
                last_fetch: replica.last_fetch_ms.and_then(output::time),
            }
        });
    Ok(fields! {
        leader: quorum.leader,
        leader_epoch: quorum.leader_epoch,
        high_watermark: quorum.high_watermark,
        replicas: Value::from_iter(replicas),
    })
}

async fn reassignments(kafka: &Client) -> Result<Value> {
    let moves = kafka.list_reassignments().await?;
    Ok(Value::from_iter(moves.iter().map(|(tp, moving)| {
        fields! { partition: tp.to_string(), adding: moving.adding, removing: moving.removing }
    })))
}

async fn topics(kafka: &Client, gaps: &mut Gaps) -> Result<Value> {
    let topics = kafka.list_topics().await?;
    let settings: Vec<_> = stream::iter(&topics)
        .map(async |topic| settings_of(kafka, &ConfigResource::topic(&topic.name), false).await)
        .buffered(CONCURRENT_TOPICS)
        .collect()
        .await;
    Ok(Value::from_iter(topics.iter().zip(settings).map(
        |(topic, settings)| {
            let partitions = topic.partitions.iter().map(|partition| {
                fields! {
                    partition: partition.id,
                    leader: partition.leader,
                    leader_epoch: partition.leader_epoch,
                    replicas: partition.replicas,
                    in_sync: partition.in_sync,
                }
            });
            fields! {
                name: topic.name,
                id: uuid::to_text(topic.id),
                config: gaps.take(&format!("the settings of topic {}", topic.name), settings),
                partitions: Value::from_iter(partitions),
            }
        },
    )))
}
