//! Builds a client from command-line options.

use crate::args::Args;
use crate::failure::Failure;
use millrace_client::address::Address;
use millrace_client::properties::Properties;
use millrace_client::{Client, ClientConfig};
use std::path::Path;

/// The address used in place of an obsolete option such as `--zookeeper`. It matches the current
/// Kafka quickstart.
pub const DEFAULT_BOOTSTRAP: &str = "localhost:9092";

/// Help text for `--bootstrap-controller`, shared by all tools that have the option.
pub const BOOTSTRAP_CONTROLLER_HELP: &str =
    "Same as --bootstrap-server: every Millrace broker accepts controller requests.";

/// Returns `--bootstrap-server`, or else `--bootstrap-controller`, since any broker accepts
/// controller requests.
pub fn bootstrap(args: &Args) -> Result<Option<&str>, Failure> {
    let servers = args.value("bootstrap-server")?;
    Ok(servers.or(args.value("bootstrap-controller")?))
}

/// Reads the properties file named by `option`. Returns no properties if the option is absent.
pub fn properties_file(args: &Args, option: &str) -> Result<Properties, Failure> {
    match args.value(option)? {
        Some(path) => Ok(Properties::read(Path::new(path))?),
        None => Ok(Properties::default()),
    }
}

/// Collects the `name=value` arguments of a repeated option. As in Kafka, `name=` sets the empty
/// string.
pub fn property_pairs(args: &Args, option: &str) -> Result<Properties, Failure> {
    let mut properties = Properties::default();
    for pair in args.values(option) {
        if let Some(name) = pair.strip_suffix('=') {
            properties.set(name, "");
            continue;
        }
        properties.set_pair(pair).map_err(|_| {
            Failure::on_stderr(format!("invalid property '{pair}': expected key=value"))
        })?;
    }
    Ok(properties)
}

/// Creates a client from the properties in the tool's files and options. `bootstrap` overrides
/// their `bootstrap.servers`.
pub fn client(
    bootstrap: Option<&str>,
    properties: &Properties,
    client_id: &str,
) -> Result<Client, Failure> {
    let mut config = ClientConfig::new(Vec::new()).with_client_id(client_id);
    config.apply(properties)?;
    if let Some(bootstrap) = bootstrap {
        config.bootstrap = Address::parse_list(bootstrap)
            .map_err(|error| Failure::on_stderr(error.to_string()))?;
    }
    if config.bootstrap.is_empty() {
        return Err(Failure::on_stderr(
            "missing required option --bootstrap-server",
        ));
    }
    Ok(Client::new(config))
}

/// Warns that an option from ZooKeeper-era tutorials is obsolete, and says what is used instead.
pub fn warn_obsolete(old: &str, replacement: &str) {
    eprintln!("warning: {old} is obsolete; using {replacement} instead");
}

/// Warns if the deprecated option `old` was given. The warning goes to standard error, whereas
/// Kafka's tools mix it into the records on standard output.
pub fn warn_if_deprecated(args: &Args, old: &str, replacement: &str) {
    if args.has(old) {
        eprintln!("warning: --{old} is deprecated; use --{replacement}");
    }
}
