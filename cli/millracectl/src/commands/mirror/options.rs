//! The options that select the source cluster, its topics and its groups.
//!
//! **Invariant:** the source never gets the target's credentials, or those of the current context.

use crate::completion;
use crate::session::Session;
use crate::settings::{ConnectionOptions, Settings};
use anyhow::{Context as _, Result, ensure};
use clap::Args;
use millrace_client::{Client, TopicSelection};
use millrace_mirror::{Pattern, Selection};
use std::path::PathBuf;

#[derive(Args)]
pub struct SourceOptions {
    /// The source's brokers to contact first, separated by commas.
    #[arg(long, value_name = "HOST:PORT")]
    source_bootstrap_server: Option<String>,
    /// The context with the source's addresses and credentials.
    #[arg(long, value_name = "NAME", add = completion::contexts())]
    source_context: Option<String>,
    /// Read the source's client settings from this file instead of a context.
    #[arg(long, value_name = "FILE", conflicts_with = "source_context")]
    source_command_config: Option<PathBuf>,
}

impl SourceOptions {
    pub fn is_given(&self) -> bool {
        self.source_bootstrap_server.is_some()
            || self.source_context.is_some()
            || self.source_command_config.is_some()
    }

    pub fn settings(&self, session: &Session, registry_url: Option<String>) -> Result<Settings> {
        ensure!(
            self.is_given() || registry_url.is_some(),
            "name the source with --source-bootstrap-server, --source-context or \
             --source-command-config"
        );
        let connection = ConnectionOptions {
            context: self.source_context.clone(),
            bootstrap_server: self.source_bootstrap_server.clone(),
            command_config: self.source_command_config.clone(),
            schema_registry_url: registry_url,
            connect_url: None,
            timeout: session.connection.timeout,
        };
        connection.resolve()
    }

    /// Connects to the source. This is not retried, so that a wrong address fails at once.
    pub async fn kafka(&self, session: &Session) -> Result<Client> {
        let settings = self.settings(session, None)?;
        let kafka = Client::new(settings.client_config()?);
        let connected = kafka.refresh(TopicSelection::None, false).await;
        connected.with_context(|| format!("source cluster {}", settings.cluster_name()))?;
        Ok(kafka)
    }
}

#[derive(Args)]
pub struct TopicOptions {
    /// The topics whose whole name matches. The commands that change topics require it.
    #[arg(long, value_name = "REGEX")]
    topics: Option<Pattern>,
    /// Leave out the topics whose whole name matches.
    #[arg(long, value_name = "REGEX")]
    exclude_topics: Option<Pattern>,
}

impl TopicOptions {
    pub fn is_given(&self) -> bool {
        self.topics.is_some()
    }

    /// Returns the selected topics, which are all topics by default.
    pub fn selection(self) -> Selection {
        Selection {
            include: self.topics.unwrap_or_else(Pattern::any),
            exclude: self.exclude_topics,
        }
    }

    /// Returns the selection for a command that changes topics, and therefore has no default.
    pub fn explicit_selection(self) -> Result<Selection> {
        ensure!(
            self.is_given(),
            "select the topics with --topics REGEX; '.*' selects all of them"
        );
        Ok(self.selection())
    }
}

#[derive(Args)]
pub struct GroupOptions {
    /// Include only the groups whose whole name matches.
    #[arg(long, value_name = "REGEX")]
    groups: Option<Pattern>,
    /// Leave out the groups whose whole name matches.
    #[arg(long, value_name = "REGEX")]
    exclude_groups: Option<Pattern>,
}

impl GroupOptions {
    pub fn selection(self) -> Selection {
        Selection {
            include: self.groups.unwrap_or_else(Pattern::any),
            exclude: self.exclude_groups,
        }
    }
}
