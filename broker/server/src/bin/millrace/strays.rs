//! `millrace strays`: lists, adopts and deletes the replicas that a running broker keeps because the
//! metadata does not account for them. The broker does the work; see `admin/strays.rs`.

use crate::backup::BrokerArgs;
use crate::{control, serve};
use millrace_cluster::reconcile::Stray;
use millrace_server::admin::strays::{ENDPOINT, StrayRequest};

#[derive(clap::Args)]
pub struct StraysOptions {
    #[command(subcommand)]
    command: StraysCommand,
}

#[derive(clap::Subcommand)]
enum StraysCommand {
    /// List the broker's strays
    List {
        #[command(flatten)]
        broker: BrokerArgs,
        /// Print JSON instead of a table
        #[arg(long)]
        json: bool,
    },
    /// Continue partitions from their strays, and recreate their topic if necessary
    Adopt {
        #[command(flatten)]
        broker: BrokerArgs,
        #[command(flatten)]
        selection: StraySelection,
        /// A new name for the topic, if its name or partition is now in use
        #[arg(long = "as", value_name = "TOPIC")]
        name: Option<String>,
        /// Replace the partition's other replicas even if they may have records that the stray lacks
        #[arg(long)]
        force: bool,
    },
    /// Delete strays and their records
    Delete {
        #[command(flatten)]
        broker: BrokerArgs,
        #[command(flatten)]
        selection: StraySelection,
        /// Confirm the deletion, which cannot be undone
        #[arg(long)]
        yes: bool,
    },
}

#[derive(clap::Args)]
#[group(required = true, multiple = false)]
struct StraySelection {
    /// Comma-separated raft group IDs, as shown by `list`
    #[arg(long, value_name = "ID,...", value_delimiter = ',')]
    groups: Vec<u64>,
    /// Select all strays with this topic name
    #[arg(long)]
    topic: Option<String>,
}

pub fn run(options: &StraysOptions) -> Result<(), String> {
    let (StraysCommand::List { broker, .. }
    | StraysCommand::Adopt { broker, .. }
    | StraysCommand::Delete { broker, .. }) = &options.command;
    let config = serve::load(&broker.settings, &broker.overrides)?;
    let listed = control::send(&config, ENDPOINT, &StrayRequest::List)?;
    let strays: Vec<Stray> = serde_json::from_str(&listed)
        .map_err(|error| format!("the broker's response is invalid: {error}"))?;

    let change = |group: u64, request: StrayRequest, done: &str| -> Result<(), String> {
        control::send(&config, ENDPOINT, &request)
            .map_err(|error| format!("group {group}: {error}"))?;
        println!("{done} the stray of group {group}.");
        Ok(())
    };

    match &options.command {
        StraysCommand::List { json: true, .. } => println!("{listed}"),
        StraysCommand::List { json: false, .. } => print_table(&strays),
        StraysCommand::Adopt {
            selection,
            name,
            force,
            ..
        } => {
            // A partition that another broker has adopted must not keep the later ones offline.
            let mut failed = 0_usize;
            for Stray { group, .. } in selection.select(strays)? {
                let request = StrayRequest::Adopt {
                    group,
                    name: name.clone(),
                    is_forced: *force,
                };
                if let Err(error) = change(group, request, "Adopted") {
                    eprintln!("{error}");
                    failed += 1;
                }
            }
            if failed > 0 {
                return Err(format!("the adoption failed for {failed} of the strays"));
            }
        }
        StraysCommand::Delete { selection, yes, .. } => {
            let selected = selection.select(strays)?;
            if !*yes {
                print_table(&selected);
                return Err("nothing was deleted; add --yes to delete these strays".to_owned());
            }
            for Stray { group, .. } in selected {
                change(group, StrayRequest::Delete { group }, "Deleted")?;
            }
        }
    }
    Ok(())
}

impl StraySelection {
    fn select(&self, mut strays: Vec<Stray>) -> Result<Vec<Stray>, String> {
        if let Some(topic) = &self.topic {
            strays.retain(|stray| stray.topic == self.topic);
            if strays.is_empty() {
                return Err(format!("this broker has no stray of topic {topic}"));
            }
            return Ok(strays);
        }
        let find = |group: &u64| {
            let found = strays.iter().find(|stray| stray.group == *group).cloned();
            found.ok_or_else(|| format!("this broker has no stray of group {group}"))
        };
        self.groups.iter().map(find).collect()
    }
}

fn print_table(strays: &[Stray]) {
    fn cell(value: Option<impl ToString>) -> String {
        value.map_or_else(|| "-".to_owned(), |value| value.to_string())
    }
    let header = "GROUP TOPIC PARTITION EPOCH START END BYTES BLOCKING DIRECTORY";
    let mut rows: Vec<Vec<String>> = vec![header.split(' ').map(str::to_owned).collect()];
    rows.extend(strays.iter().map(|stray| {
        vec![
            stray.group.to_string(),
            cell(stray.topic.as_deref()),
            cell(stray.partition),
            cell(stray.leader_epoch),
            cell(stray.start_offset),
            cell(stray.end_offset),
            cell(stray.bytes),
            stray.is_blocking.to_string(),
            cell(stray.directory.as_deref()),
        ]
    }));
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..rows[0].len()).map(width).collect();
    for row in &rows {
        let cells: Vec<String> = row
            .iter()
            .zip(widths.iter().copied())
            .map(|(text, width)| format!("{text:width$}"))
            .collect();
        println!("{}", cells.join("  ").trim_end());
    }
}
