//! `kafka-server-start` and `kafka-dump-log` exec the broker binary. `kafka-server-stop` signals
//! running brokers to shut down.

use crate::Output;
use crate::args::{self, Property};
use crate::failure::Failure;
use clap::Parser;
use rustix::process::{Pid, Signal, kill_process};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The name of the broker binary, which is installed next to this one.
const BROKER_BINARY: &str = "millrace";

/// Start a broker.
#[derive(Debug, Parser)]
#[command(name = "kafka-server-start")]
struct StartArgs {
    /// Run in the background, and log to kafkaServer.out in $LOG_DIR or else in logs.
    #[arg(long)]
    daemon: bool,
    /// The broker's settings, such as config/server.properties.
    #[arg(value_name = "properties file")]
    config: PathBuf,
    /// Replace one setting of the file. Can be repeated.
    #[arg(long = "override", value_name = "key=value")]
    overrides: Vec<Property>,
}

pub async fn start(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: StartArgs = args::parse(args)?;
    if !args.config.is_file() {
        return Err(Failure::on_stderr(format!(
            "{} is not a file; pass a broker config such as config/server.properties",
            args.config.display()
        )));
    }

    let broker = find_broker()?;
    let mut command = Command::new(&broker);
    command.arg("server").arg(args.config);
    for Property { key, value } in args.overrides {
        command.arg("--override").arg(format!("{key}={value}"));
    }

    if !args.daemon {
        out.flush()?;
        // `exec` returns only on failure.
        let error = command.exec();
        return Err(Failure::on_stderr(format!(
            "cannot run {}: {error}",
            broker.display()
        )));
    }

    let log = std::env::var_os("LOG_DIR").map_or_else(|| PathBuf::from("logs"), PathBuf::from);
    std::fs::create_dir_all(&log)?;
    let path = log.join("kafkaServer.out");
    let file = std::fs::File::create(&path)?;
    command
        .stdin(Stdio::null())
        .stdout(file.try_clone()?)
        .stderr(file);
    // Use a new process group, so that Ctrl-C in the terminal does not reach the daemon.
    command.process_group(0);
    let child = command
        .spawn()
        .map_err(|error| Failure::on_stderr(format!("cannot run {}: {error}", broker.display())))?;
    writeln!(
        out,
        "started the broker as process {}, logging to {}",
        child.id(),
        path.display()
    )?;
    Ok(())
}

/// Runs `kafka-dump-log`, which the broker binary implements because it knows the storage format.
pub async fn dump_log(args: &[String], out: &mut Output) -> Result<(), Failure> {
    out.flush()?;
    let broker = find_broker()?;
    let error = Command::new(&broker).arg("dump-log").args(args).exec();
    Err(Failure::on_stderr(format!(
        "cannot run {}: {error}",
        broker.display()
    )))
}

fn find_broker() -> Result<PathBuf, Failure> {
    let exe = std::env::current_exe()?;
    // Resolve symlinks, to search next to the real binary.
    let exe = exe.canonicalize().unwrap_or(exe);
    let sibling = exe.with_file_name(BROKER_BINARY);
    let home = std::env::var_os("MILLRACE_HOME").map(PathBuf::from);
    let candidates = [
        Some(sibling.clone()),
        home.as_ref()
            .map(|home| home.join("bin").join(BROKER_BINARY)),
        home.map(|home| home.join("target/release").join(BROKER_BINARY)),
    ];
    let found = candidates.into_iter().flatten().find(|path| path.is_file());
    found.ok_or_else(|| {
        Failure::on_stderr(format!(
            "the broker binary {} does not exist; run `make build` first",
            sibling.display()
        ))
    })
}

/// Sends SIGTERM (or `$SIGNAL`) to all of this user's brokers, or only to those with the given node
/// ID or role.
pub async fn stop(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let filter: StopFilter = args::parse(args)?;
    let mut stopped = 0;
    for (pid, config) in running_brokers()? {
        if !filter.matches(&config) {
            continue;
        }
        let signal = match std::env::var("SIGNAL").as_deref() {
            Ok("KILL" | "9") => Signal::KILL,
            Ok("INT" | "2") => Signal::INT,
            Ok(_) | Err(_) => Signal::TERM,
        };
        kill_process(pid, signal).map_err(|error| {
            Failure::on_stderr(format!(
                "cannot stop process {}: {error}",
                pid.as_raw_nonzero()
            ))
        })?;
        stopped += 1;
    }
    match stopped {
        0 => Err(Failure::on_stdout("No kafka server to stop")),
        _ => Ok(out.flush()?),
    }
}

/// Stop the brokers that run on this machine.
#[derive(Debug, Default, Parser)]
#[command(name = "kafka-server-stop", args_override_self = true)]
struct StopFilter {
    /// Stop only the node with this ID. Overrides --process-role.
    #[arg(long, value_name = "id")]
    node_id: Option<i32>,
    /// Stop only the nodes with this role.
    #[arg(long = "process-role", value_name = "role", value_parser = ["broker", "controller"])]
    role: Option<String>,
}

impl StopFilter {
    /// Returns whether the broker with this config file matches the filter. As in Kafka's script,
    /// the node ID takes precedence over the role.
    fn matches(&self, config: &Path) -> bool {
        if self.node_id.is_none() && self.role.is_none() {
            return true;
        }
        let Ok(properties) = millrace_client::properties::Properties::read(config) else {
            return false;
        };
        match (&self.node_id, &self.role) {
            (Some(id), _) => {
                let configured = properties.get("node.id").or(properties.get("broker.id"));
                configured.map(args::parse_id) == Some(Ok(*id))
            }
            (None, Some(role)) => properties
                .get("process.roles")
                .unwrap_or("broker")
                .split(',')
                .any(|own| own.trim() == role),
            (None, None) => true,
        }
    }
}

/// Finds the running `millrace server FILE` processes and their config files.
fn running_brokers() -> Result<Vec<(Pid, PathBuf)>, Failure> {
    let mut found = Vec::new();
    let entries = std::fs::read_dir("/proc")
        .map_err(|error| Failure::on_stderr(format!("cannot list processes: {error}")))?;
    for entry in entries.flatten() {
        let Some(id) = entry
            .file_name()
            .to_str()
            .and_then(|name| name.parse::<i32>().ok())
        else {
            continue;
        };
        let Ok(command) = std::fs::read(entry.path().join("cmdline")) else {
            continue;
        };
        let Some(config) = broker_config(&command) else {
            continue;
        };
        let directory = std::fs::read_link(entry.path().join("cwd")).unwrap_or_default();
        if let Some(pid) = Pid::from_raw(id) {
            found.push((pid, directory.join(config)));
        }
    }
    Ok(found)
}

/// Returns the config file if the command line is that of a broker.
fn broker_config(command: &[u8]) -> Option<PathBuf> {
    let mut words = command
        .split(|&byte| byte == 0)
        .map(String::from_utf8_lossy);
    let program = words.next()?;
    let is_broker =
        Path::new(&*program).file_name()?.to_str()? == BROKER_BINARY && words.next()? == "server";
    let config = words
        .next()
        .filter(|config| is_broker && !config.is_empty())?;
    Some(PathBuf::from(&*config))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::tests::parse_line;

    #[test]
    fn only_brokers_are_stopped() {
        let check = |command: &[u8], config: Option<&str>| {
            assert_eq!(broker_config(command), config.map(PathBuf::from));
        };
        check(
            b"/opt/millrace\0server\0config/server.properties\0",
            Some("config/server.properties"),
        );
        check(b"/opt/millrace\0demo\0", None);
        check(b"/opt/millrace-tools\0server\0x\0", None);
        check(b"vi\0server\0x\0", None);
        check(b"", None);
    }

    #[test]
    fn overrides_are_pairs() {
        let check = |line: &str, is_valid: bool| {
            let args = parse_line::<StartArgs>(&format!("-daemon server.properties {line}"));
            assert_eq!(args.is_ok(), is_valid, "{line}");
        };
        check("", true);
        check("--override a=b --override c=d", true);
        check("--override=a=b", true);
        check("--override a", false);
        check("--override", false);
        check("more", false);
    }

    #[test]
    fn stop_filter_matches_the_config_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("server.properties");
        std::fs::write(&file, "node.id=3\nprocess.roles=broker,controller\n").expect("written");
        let filter = |arg: &str| parse_line::<StopFilter>(arg).expect("an option");
        assert!(filter("--node-id=3").matches(&file));
        assert!(!filter("--node-id=4").matches(&file));
        assert!(filter("--process-role=controller").matches(&file));
        assert!(StopFilter::default().matches(Path::new("/nowhere")));
        assert!(parse_line::<StopFilter>("--process-role=x").is_err());
    }
}
