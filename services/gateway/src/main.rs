//! The `millrace-gateway` binary. `MILLRACE_LOG` sets the log filter.

use anyhow::bail;
use clap::{ArgMatches, CommandFactory as _, FromArgMatches as _, Parser};
use millrace_client::properties::Properties;
use millrace_gateway::config::Config;
use millrace_process::{LogFormat, Logging, PanicPolicy, Shutdown};
use rustix::process::{Resource, getrlimit, setrlimit};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;
use tokio::runtime::Builder;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Serve the REST API, the schema registry and the web console
#[derive(Parser)]
#[command(name = "millrace-gateway", version)]
struct Arguments {
    /// Settings, as .properties files
    files: Vec<PathBuf>,
    /// Set a setting; later files and overrides take precedence
    #[arg(long = "override", value_name = "NAME=VALUE")]
    overrides: Vec<String>,
}

fn main() -> ExitCode {
    let properties = read_settings(&Arguments::command().get_matches());
    millrace_process::exit_code("millrace-gateway", properties.and_then(run))
}

/// Merges the files and the overrides in their order on the command line.
fn read_settings(matches: &ArgMatches) -> anyhow::Result<Properties> {
    let Arguments { files, overrides } = Arguments::from_arg_matches(matches)?;
    let positions = |name| matches.indices_of(name).into_iter().flatten();
    let mut sources = BTreeMap::new();
    for (position, path) in positions("files").zip(files) {
        sources.insert(position, Properties::read(&path)?);
    }
    for (position, pair) in positions("overrides").zip(overrides) {
        sources.entry(position).or_default().set_pair(&pair)?;
    }
    let mut properties = Properties::default();
    for source in sources.into_values() {
        properties.extend(source);
    }
    Ok(properties)
}

fn run(properties: Properties) -> anyhow::Result<()> {
    let mut logging = Logging::new("info");
    logging.format = match properties.get("log.format") {
        None => None,
        Some("text") => Some(LogFormat::Text),
        Some("json") => Some(LogFormat::Json),
        Some(other) => bail!("log.format={other}: expected text or json"),
    };
    logging.install()?;
    // The usual soft limit of 1,024 files would be reached before the limit on connections.
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    let _ = setrlimit(Resource::Nofile, files);
    // The Protobuf compiler panics on some malformed schemas, which must fail only their request.
    PanicPolicy::Unwind.install();
    millrace_process::block_on(&mut Builder::new_multi_thread(), async {
        millrace_gateway::run(Config::new(&properties)?, Shutdown::listen()?.token()).await
    })?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_files_and_overrides_take_precedence() -> anyhow::Result<()> {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, "a=file\nb=file\n")?;
        let path = file.path().to_string_lossy();
        let line = ["gateway", "--override", "a=1", &path, "--override", "b=2"];
        let settings = read_settings(&Arguments::command().try_get_matches_from(line)?)?;
        assert_eq!(settings.get("a"), Some("file"));
        assert_eq!(settings.get("b"), Some("2"));
        Ok(())
    }
}
