//! `millracectl connector`, for Millrace's native connectors and for Apache Kafka Connect.

use crate::output::{self, Value, fields};
use crate::session::Session;
use crate::settings::CONNECT;
use crate::{completion, input};
use anyhow::{Context as _, Result, anyhow, bail, ensure};
use clap::{Args, Subcommand};
use millrace_admin::connectors::{masked_config, statuses};
use millrace_admin::rest::{Method, RestClient};
use millrace_admin::secrets::{MASK, Secrets};
use millrace_client::properties::Properties;
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

#[derive(Subcommand)]
pub enum Command {
    /// List the connectors and the states of their tasks.
    #[command(alias = "ls")]
    List,
    /// List the connector classes that the workers have.
    Plugins,
    /// Show a connector's tasks, errors and settings, without secrets.
    Describe(Name),
    /// Create a connector, or replace all its settings.
    Apply {
        /// The settings as JSON, YAML or a .properties file, or - for standard input.
        #[arg(short, long)]
        file: PathBuf,
        /// The connector. The default is the name in the file.
        #[arg(add = completion::connectors())]
        name: Option<String>,
    },
    /// Pause a connector.
    Pause(Name),
    /// Resume a connector.
    Resume(Name),
    /// Restart a connector and its tasks.
    Restart(Name),
    /// Delete a connector. Its offsets remain.
    Delete(Name),
}

#[derive(Args)]
pub struct Name {
    /// The connector.
    #[arg(add = completion::connectors())]
    name: String,
}

pub async fn run(command: Command, session: &Session) -> Result<()> {
    let connect = &mut session.settings()?.rest(&CONNECT)?;
    let (Name { name }, method, action, outcome) = match command {
        Command::List => return session.print(&list(connect).await?),
        Command::Plugins => return session.print(&connect.get(&["connector-plugins"], &[]).await?),
        Command::Describe(Name { name }) => return describe(connect, &name, session).await,
        Command::Apply { file, name } => return apply(connect, &file, name, session).await,
        // The workers carry these out after they have responded.
        Command::Pause(name) => (name, Method::PUT, Some("pause"), "pausing"),
        Command::Resume(name) => (name, Method::PUT, Some("resume"), "resuming"),
        Command::Restart(name) => (name, Method::POST, Some("restart"), "restarting"),
        Command::Delete(name) => (name, Method::DELETE, None, "deleted"),
    };
    let config: Json = connect.get(&["connectors", &name, "config"], &[]).await?;
    if method == Method::DELETE {
        session.confirm_on(&format!("delete connector {name}"), connect.url())?;
    }
    let path = Vec::from_iter(["connectors", &name].into_iter().chain(action));
    let query = (action == Some("restart")).then_some(("includeTasks", "true"));
    let result = connect
        .call::<Json>(method, &path, query.as_slice(), None)
        .await;
    result.map_err(|error| anyhow!(Secrets::of(&config).hide(&error.message)))?;
    session.done("connector", &name, outcome)
}

async fn fetch_all(connect: &mut RestClient) -> Result<Json> {
    // Apache's runtime ignores the expansion `lag`.
    let query = ["status", "info", "lag"].map(|part| ("expand", part));
    Ok(connect.get(&["connectors"], &query).await?)
}

pub(super) async fn list(connect: &mut RestClient) -> Result<Value> {
    let rows = statuses(&fetch_all(connect).await?)
        .into_iter()
        .map(|connector| {
            fields! {
                name: connector.name,
                type: connector.kind,
                state: connector.state,
                tasks: Vec::from_iter(connector.tasks.iter().map(|task| &task.state)),
                lag: connector.lag,
                class: connector.class,
            }
        });
    Ok(rows.collect())
}

async fn describe(connect: &mut RestClient, name: &str, session: &Session) -> Result<()> {
    let all = fetch_all(connect).await?;
    let connector = statuses(&all)
        .into_iter()
        .find(|connector| connector.name == name)
        .with_context(|| format!("connector {name} does not exist"))?;
    let config = masked_config(&all[name]["info"]["config"]);
    let config = config
        .iter()
        .map(|(name, value)| fields! { name: name, value: value });
    let tasks = connector.tasks.iter();
    let mut result = fields! {
        name: name,
        type: connector.kind,
        state: connector.state,
        lag: connector.lag,
        tasks: Value::from_iter(tasks.map(|task| fields! { id: task.id, state: task.state })),
        config: Value::from_iter(config),
    };
    // A trace has many lines, so it does not fit in a table.
    let mut text = output::for_people(&result);
    if let Some(trace) = &connector.trace {
        text += &format!("\nERROR:\n{trace}\n");
    }
    for task in &connector.tasks {
        if let Some(trace) = &task.trace {
            text += &format!("\nERROR OF TASK {}:\n{trace}\n", task.id);
        }
    }
    result["trace"] = output::to_value(&connector.trace);
    result["tasks"] = output::to_value(&connector.tasks);
    session.output.print_or(&result, &text)
}

async fn apply(
    connect: &mut RestClient,
    file: &Path,
    name: Option<String>,
    session: &Session,
) -> Result<()> {
    let mut config = read_config(file)?;
    let name = name
        .or_else(|| config.get("name").cloned())
        .context("the file has no name for the connector; give one as an argument")?;
    config.insert("name".to_owned(), name.clone());
    if let Some((setting, _)) = config.iter().find(|(_, value)| *value == MASK) {
        bail!("{setting} has the mask that `describe` prints; put the secret in its place");
    }
    let path = ["connectors", &name, "config"];
    let config = json!(config);
    let names: Vec<String> = connect.get(&["connectors"], &[]).await?;
    if names.contains(&name) && connect.get::<Json>(&path, &[]).await? != config {
        session.confirm_on(
            &format!("replace all settings of connector {name}"),
            connect.url(),
        )?;
    }
    let result = connect
        .call::<Json>(Method::PUT, &path, &[], Some(&config))
        .await;
    result.map_err(|error| anyhow!(Secrets::of(&config).hide(&error.message)))?;
    session.done("connector", &name, "applied")
}

/// Reads flat settings, or the body with `name` and `config` that Connect's API takes.
fn read_config(file: &Path) -> Result<BTreeMap<String, String>> {
    let text = input::read_file(file)?;
    if file
        .extension()
        .is_some_and(|extension| extension == "properties")
    {
        let properties = Properties::parse(&text);
        return Ok(properties
            .iter()
            .map(|(name, value)| (name.into(), value.into()))
            .collect());
    }
    let Json::Object(mut settings) = input::parse_document(&text)? else {
        bail!("expected an object with the connector's settings");
    };
    if let Some(Json::Object(config)) = settings.get("config").cloned() {
        settings.remove("config");
        for field in settings.keys() {
            ensure!(
                field == "name",
                "the field {field} is not supported beside config"
            );
        }
        settings.extend(config);
    }
    settings
        .into_iter()
        .map(|(name, value)| match value {
            Json::String(text) => Ok((name, text)),
            Json::Bool(_) => Ok((name, value.to_string())),
            // A fraction would lose digits, as in the version 1.10.
            Json::Number(number) if number.is_i64() => Ok((name, number.to_string())),
            _ => bail!("the value of {name} must be a string in quotes"),
        })
        .collect()
}
