//! The options that all commands share, and the steps that most of them take: connecting, asking
//! for confirmation, and printing.

use crate::output::{self, Format, Value, fields};
use crate::settings::{ConnectionOptions, Settings};
use anyhow::{Context as _, Result, anyhow, bail, ensure};
use clap::Args;
use millrace_client::health::Health;
use millrace_client::{Client, TopicSelection};
use std::cell::OnceCell;
use std::fmt::Display;
use std::io::{self, IsTerminal as _};
use std::path::Path;

#[derive(Args)]
#[command(next_help_heading = "Global options")]
pub struct Session {
    /// The format of the result.
    #[arg(
        short,
        long,
        global = true,
        value_name = "FORMAT",
        value_enum,
        default_value_t
    )]
    pub output: Format,
    /// Do not ask before a destructive operation.
    #[arg(short, long, global = true)]
    yes: bool,
    #[command(flatten)]
    pub connection: ConnectionOptions,
    /// The settings are read once, because another terminal may select another context meanwhile.
    #[arg(skip)]
    settings: OnceCell<Settings>,
}

impl Session {
    pub fn settings(&self) -> Result<&Settings> {
        if let Some(settings) = self.settings.get() {
            return Ok(settings);
        }
        let settings = self.connection.resolve()?;
        Ok(self.settings.get_or_init(|| settings))
    }

    /// Connects to the cluster. This is not retried, so that a wrong address fails at once.
    pub async fn kafka(&self) -> Result<Client> {
        let settings = self.settings()?;
        let kafka = Client::new(settings.client_config()?);
        match kafka.refresh(TopicSelection::None, false).await {
            Ok(_) => Ok(kafka),
            Err(error) if error.is_authentication_failure() => {
                Err(error).context(format!("cannot log in to {}", settings.cluster_name()))
            }
            Err(error) => Err(anyhow!(
                "{error}\nCheck that a broker listens at {} with {}, or select another cluster \
                 with --bootstrap-server or --context.",
                settings.cluster_name(),
                kafka.config().security.protocol(),
            )),
        }
    }

    /// Connects to a healthy broker for a command that reports state, and warns of an outage.
    pub async fn kafka_with_health(&self) -> Result<(Client, Health)> {
        let kafka = self.kafka().await?;
        let retry_until = tokio::time::Instant::now() + self.connection.timeout.unwrap_or_default();
        let health = millrace_admin::health::probe(&kafka, retry_until).await;
        let symptoms = health.symptoms().into_iter().map(|(_, sentence)| sentence);
        for problem in health.problems().into_iter().chain(symptoms) {
            output::note(format!("warning: {problem}"));
        }
        if let Some(source) = health.source() {
            kafka.prefer(source.address.clone());
        }
        Ok((kafka, health))
    }

    /// Asks whether to carry out `action` on the Kafka cluster.
    pub fn confirm(&self, action: &str) -> Result<()> {
        self.confirm_on(action, self.settings()?.cluster_name())
    }

    /// Fails unless the user agrees to `action`. Without a terminal, only `--yes` is agreement.
    pub fn confirm_on(&self, action: &str, target: impl Display) -> Result<()> {
        if self.yes {
            return Ok(());
        }
        let action = output::escape(&format!("{action} on {target}"));
        ensure!(
            io::stdin().is_terminal(),
            "this would {action}; add --yes to confirm"
        );
        eprint!("Really {action}? [y/N] ");
        let answer = io::stdin().lines().next().transpose()?.unwrap_or_default();
        match answer.trim().to_lowercase().as_str() {
            "y" | "yes" => Ok(()),
            _ => bail!("cancelled; nothing was changed"),
        }
    }

    /// Shows the details of the change that the next question is about.
    pub fn preview(&self, change: &Value) {
        if !self.yes {
            output::note(output::for_people(change));
        }
    }

    /// Returns a command about the topic or group `name`, for the user to paste into a shell. It
    /// selects this session's cluster explicitly, because the user may switch contexts first.
    pub fn command_line(&self, command: &str, name: &str, option: &str) -> String {
        let connection = &self.connection;
        let context = self
            .settings
            .get()
            .and_then(|settings| settings.context.as_deref());
        let file = connection
            .command_config
            .as_deref()
            .map(Path::to_string_lossy);
        let cluster_options = [
            ("--context", context),
            ("--bootstrap-server", connection.bootstrap_server.as_deref()),
            ("--command-config", file.as_deref()),
        ];

        let mut line = "millracectl".to_owned();
        for (flag, value) in cluster_options {
            if let Some(value) = value {
                line += &format!(" {flag} {}", output::quote_for_shell(value));
            }
        }

        let quoted = output::quote_for_shell(name);
        if name.starts_with('-') {
            format!("{line} {command} {option} -- {quoted}")
        } else {
            format!("{line} {command} {quoted} {option}")
        }
    }

    pub fn print(&self, result: &Value) -> Result<()> {
        self.output.print(result)
    }

    /// Reports a change to one object, as in `topic orders created`.
    pub fn done(&self, kind: &str, name: &str, outcome: &str) -> Result<()> {
        self.report(kind, outcome, [(name, Ok::<_, String>(()))])
    }

    /// Reports the same change to several objects, and fails if it has failed for any of them.
    pub fn report<T>(
        &self,
        kind: &str,
        outcome: &str,
        results: impl IntoIterator<Item = (impl Display, Result<T, impl Display>)>,
    ) -> Result<()> {
        let mut rows = Vec::new();
        let mut lines = Vec::new();
        let mut errors = Vec::new();
        for (name, result) in results {
            let error = result.err().map(|error| error.to_string());
            match &error {
                None => lines.push(format!("{kind} {name} {outcome}")),
                Some(error) => errors.push(format!("{kind} {name}: {error}")),
            }
            let result = if error.is_none() { outcome } else { "failed" };
            rows.push(fields! { kind: kind, name: name.to_string(), result: result, error: error });
        }
        if self.output != Format::Table || !lines.is_empty() {
            self.output.print_or(&rows.into(), &lines.join("\n"))?;
        }
        ensure!(errors.is_empty(), errors.join("\nerror: "));
        Ok(())
    }
}
