//! `millrace strays`: lists, adopts and deletes the replicas that a running broker keeps because the
//! metadata does not account for them. The broker does the work; see `admin/strays.rs`.

use crate::backup::BrokerArgs;
use crate::serve;
use millrace_cluster::reconcile::Stray;
use millrace_config::{BrokerConfig, HostPort};
use millrace_server::admin::strays::{REQUEST_TIMEOUT, StrayRequest, request_path};
use millrace_wire::meta_properties::{self, MetaProperties};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use uuid::Uuid;

/// The description of a stray takes a few hundred bytes.
const MAX_RESPONSE_BYTES: u64 = 256 << 20;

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
    let listed = send(&config, &StrayRequest::List)?;
    let strays: Vec<Stray> = serde_json::from_str(&listed)
        .map_err(|error| format!("the broker's response is invalid: {error}"))?;
    let change = |group: u64, request: StrayRequest, done: &str| -> Result<(), String> {
        send(&config, &request).map_err(|error| format!("group {group}: {error}"))?;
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
        let cells = row.iter().zip(widths.iter().copied());
        let cells: Vec<String> = cells
            .map(|(text, width)| format!("{text:width$}"))
            .collect();
        println!("{}", cells.join("  ").trim_end());
    }
}

/// Has the broker execute `request`, and returns the body of its response.
fn send(config: &BrokerConfig, request: &StrayRequest) -> Result<String, String> {
    // Nothing may be written to a directory of another format.
    for directory in &config.log_dirs {
        if let Err(error @ meta_properties::Error::Malformed { .. }) =
            MetaProperties::read(directory)
        {
            return Err(error.to_string());
        }
    }
    let address = config.control_listener.as_ref().ok_or(
        "millrace.control.listener is empty, but this command needs it: set it, and restart the \
         broker",
    )?;
    let id = Uuid::new_v4();
    let path = request_path(&config.log_dirs[0], id);
    let bytes = serde_json::to_vec(request).map_err(|error| error.to_string())?;
    std::fs::write(&path, bytes).map_err(|error| format!("{}: {error}", path.display()))?;
    let response = post(address, &id.to_string());
    std::fs::remove_file(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    let response = response.map_err(|error| {
        format!("no response from the control port {address}: {error}; the broker must be running")
    })?;
    match response.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.1 200") => Ok(body.to_owned()),
        Some((_, reason)) => Err(reason.trim().to_owned()),
        None => Err(format!("{address} did not send an HTTP response")),
    }
}

fn post(address: &HostPort, body: &str) -> std::io::Result<String> {
    let host = match address.host.as_str() {
        "" => "localhost",
        host => host,
    };
    let mut stream = TcpStream::connect((host, address.port))?;
    stream.set_read_timeout(Some(REQUEST_TIMEOUT * 2))?;
    let request = format!(
        "POST /strays HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes())?;
    let mut response = String::new();
    stream
        .take(MAX_RESPONSE_BYTES)
        .read_to_string(&mut response)?;
    Ok(response)
}
