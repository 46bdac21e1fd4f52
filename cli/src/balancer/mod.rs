//! `millrace-balancer`: shows and controls Millrace's balancer, and drains and removes brokers.

mod drain;
mod format;

use crate::args::{Args, ToolSpec, flag, value};
use crate::failure::{self, CommandError, Failure};
use crate::{Output, connect};
use millrace_client::Client;
use millrace_client::admin::{AlterConfig, BrokerState, ConfigResource, ResourceType};

const SPEC: ToolSpec = ToolSpec {
    about: "Inspect and control the balancer, and drain or remove brokers.\n\
        usage: millrace-balancer --bootstrap-server HOST:PORT COMMAND [options]\n\n\
        status        Show each node's state and load.\n\
        plan          Show the moves that the balancer would make, without making them.\n\
        pause         Stop starting moves, except for draining brokers.\n\
        resume        Balance again.\n\
        cordon        Assign no new replicas to --brokers.\n\
        drain         Move all replicas and metadata votes off --brokers.\n\
        uncordon      Make --brokers active again. This cancels a drain.\n\
        decommission  Drain --brokers and remove them for good. They then stop.\n\
        pin           Keep the balancer from moving --topic, except off draining and dead brokers.\n\
        unpin         Let the balancer move --topic.\n",
    options: &[
        value(
            "bootstrap-server",
            "host:port,...",
            "Brokers to contact first, separated by commas.",
        ),
        value(
            "command-config",
            "file",
            "Read client settings from this properties file.",
        ),
        value(
            "brokers",
            "id,...",
            "The node IDs to act on, separated by commas.",
        ),
        value("topic", "name", "The topic to pin or unpin."),
        flag(
            "dry-run",
            "With drain or decommission: only check that the brokers could be drained.",
        ),
        flag("no-wait", "With drain: return once the drain has started."),
    ],
};

/// Each command, and the options that it takes.
const COMMANDS: [(&str, &[&str]); 10] = [
    ("status", &[]),
    ("plan", &[]),
    ("pause", &[]),
    ("resume", &[]),
    ("cordon", &["brokers"]),
    ("drain", &["brokers", "dry-run", "no-wait"]),
    ("uncordon", &["brokers"]),
    ("decommission", &["brokers", "dry-run"]),
    ("pin", &["topic"]),
    ("unpin", &["topic"]),
];

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let (command, args) = SPEC.parse_command(args, &COMMANDS.map(|(name, _)| name))?;
    let Some((command, options)) = COMMANDS
        .into_iter()
        .find(|(name, _)| Some(*name) == command)
    else {
        return Err(args.usage(format!("missing command\n{}", SPEC.about)));
    };
    let mut specific = COMMANDS.iter().flat_map(|(_, options)| *options);
    if let Some(option) = specific.find(|option| args.has(option) && !options.contains(option)) {
        return Err(Failure::on_stderr(format!(
            "{command} does not take --{option}"
        )));
    }
    let settings = connect::properties_file(&args, "command-config")?;
    let client = connect::client(
        args.value("bootstrap-server")?,
        &settings,
        "millrace-balancer",
    )?;
    execute(&client, command, &args, out)
        .await
        .map_err(|error| match error {
            CommandError::Client(error) => {
                Failure::on_stderr(format!("error: {}", failure::message(&error)))
            }
            CommandError::Local(failure) => failure,
        })
}

async fn execute(
    client: &Client,
    command: &str,
    args: &Args,
    out: &mut Output,
) -> Result<(), CommandError> {
    match command {
        "status" => write!(
            out,
            "{}",
            format::status(&client.describe_balancer(false).await?)
        )?,
        "plan" => write!(
            out,
            "{}",
            format::plan(&client.describe_balancer(true).await?)
        )?,
        "pause" | "resume" => {
            let all_brokers = ConfigResource {
                kind: ResourceType::Broker,
                name: String::new(),
            };
            let change = AlterConfig::Set(
                "millrace.balancer.enabled".to_owned(),
                (command == "resume").to_string(),
            );
            client.alter_configs(&all_brokers, &[change], false).await?;
            match command {
                "pause" => writeln!(
                    out,
                    "The balancer is paused. Moves in progress and drains continue."
                )?,
                _ => writeln!(out, "The balancer is running.")?,
            }
        }
        "pin" | "unpin" => {
            let topic = required(args, command, "topic")?;
            client.alter_topic_pin(topic, command == "pin").await?;
            writeln!(out, "Topic {topic} is {command}ned.")?;
        }
        "cordon" | "uncordon" => {
            let brokers = brokers(args, command)?;
            let state = if command == "cordon" {
                BrokerState::Cordoned
            } else {
                BrokerState::Active
            };
            client.alter_broker_states(&brokers, state, false).await?;
            writeln!(
                out,
                "{} {}.",
                format::subject(&brokers),
                format::state(state)
            )?;
        }
        _ => {
            let brokers = brokers(args, command)?;
            let subject = format::subject(&brokers);
            client
                .alter_broker_states(&brokers, BrokerState::Draining, args.has("dry-run"))
                .await?;
            if args.has("dry-run") {
                writeln!(
                    out,
                    "The remaining brokers can take over. Nothing was changed."
                )?;
            } else if args.has("no-wait") {
                writeln!(
                    out,
                    "{subject} draining. Follow the progress with the status command."
                )?;
            } else {
                drain::wait(client, &brokers, out).await?;
                writeln!(out, "{subject} drained.")?;
                if command == "decommission" {
                    drain::unregister(client, &brokers, out).await?;
                }
            }
        }
    }
    Ok(())
}

fn required<'a>(args: &'a Args, command: &str, option: &str) -> Result<&'a str, Failure> {
    args.value(option)?
        .ok_or_else(|| Failure::on_stderr(format!("{command} needs --{option}")))
}

fn brokers(args: &Args, command: &str) -> Result<Vec<i32>, Failure> {
    let text = required(args, command, "brokers")?;
    let ids: Result<std::collections::BTreeSet<i32>, _> =
        text.split(',').map(|id| id.trim().parse()).collect();
    ids.map(Vec::from_iter).map_err(|_| {
        Failure::on_stderr(format!(
            "invalid value '{text}' for --brokers: expected node IDs such as 4,5"
        ))
    })
}
