//! The connection options that all tools share, and the client that is built from them.

use crate::args::Property;
use crate::failure::Failure;
use clap::Args;
use millrace_client::address::Address;
use millrace_client::producer::ProducerConfig;
use millrace_client::properties::Properties;
use millrace_client::{Client, ClientConfig};
use std::path::{Path, PathBuf};

/// The address used in place of an obsolete option such as `--zookeeper`. It matches the current
/// Kafka quickstart.
pub const DEFAULT_BOOTSTRAP: &str = "localhost:9092";

/// The client ID that Kafka's admin client has by default.
pub const ADMIN_CLIENT_ID: &str = "adminclient-1";

/// The options that say how to reach the cluster. `F` adds the option, if any, that the tool
/// accepts in place of `--bootstrap-server`.
#[derive(Debug, Args)]
pub struct Connection<F: BootstrapFallback = ()> {
    /// Brokers to contact first, separated by commas. Required unless another option names them.
    #[arg(long, global = true, value_name = "host:port,...")]
    pub bootstrap_server: Option<String>,
    #[command(flatten)]
    fallback: F,
    /// Read client settings from this properties file.
    #[arg(long, global = true, value_name = "file")]
    pub command_config: Option<PathBuf>,
}

impl<F: BootstrapFallback> Connection<F> {
    /// Reads `--command-config`.
    pub fn properties(&self) -> Result<Properties, Failure> {
        read_properties(self.command_config.as_deref())
    }

    /// Reads the `file` of the deprecated option `alias`, and then `--command-config` on top of it.
    pub fn properties_with_alias(
        &self,
        alias: &str,
        file: Option<&Path>,
    ) -> Result<Properties, Failure> {
        warn_if_deprecated(file.is_some(), alias, "command-config");
        let mut properties = read_properties(file)?;
        properties.extend(self.properties()?);
        Ok(properties)
    }

    /// Creates a client for the brokers on the command line, which are required.
    pub fn client(&self, properties: &Properties, client_id: &str) -> Result<Client, Failure> {
        let servers = self
            .bootstrap_server
            .as_deref()
            .or_else(|| self.fallback.servers());
        client(
            Some(servers.ok_or_else(missing_bootstrap)?),
            properties,
            client_id,
        )
    }

    /// Creates a client whose only settings are those of `--command-config`.
    pub fn admin_client(&self) -> Result<Client, Failure> {
        self.client(&self.properties()?, ADMIN_CLIENT_ID)
    }
}

/// An option that supplies the brokers if `--bootstrap-server` is absent.
pub trait BootstrapFallback: Args {
    /// Returns the brokers if the option was given, with a warning if it is obsolete.
    fn servers(&self) -> Option<&str>;
}

impl BootstrapFallback for () {
    fn servers(&self) -> Option<&str> {
        None
    }
}

#[derive(Debug, Args)]
pub struct BootstrapController {
    /// Controllers to contact instead of brokers, separated by commas.
    #[arg(long, global = true, value_name = "host:port,...")]
    bootstrap_controller: Option<String>,
}

impl BootstrapFallback for BootstrapController {
    fn servers(&self) -> Option<&str> {
        self.bootstrap_controller.as_deref()
    }
}

#[derive(Debug, Args)]
pub struct BrokerList {
    /// Obsolete alias of --bootstrap-server.
    #[arg(long, value_name = "host:port,...")]
    broker_list: Option<String>,
}

impl BootstrapFallback for BrokerList {
    fn servers(&self) -> Option<&str> {
        let servers = self.broker_list.as_deref();
        servers.inspect(|servers| warn_obsolete("--broker-list", servers))
    }
}

#[derive(Debug, Args)]
pub struct ZooKeeper {
    /// Obsolete; use --bootstrap-server. The value is ignored and localhost:9092 is used.
    #[arg(long, value_name = "host:port,...")]
    zookeeper: Option<String>,
}

impl BootstrapFallback for ZooKeeper {
    fn servers(&self) -> Option<&str> {
        let servers = self.zookeeper.is_some().then_some(DEFAULT_BOOTSTRAP);
        servers.inspect(|servers| warn_obsolete("--zookeeper", servers))
    }
}

#[derive(Debug, Args)]
pub struct ControllerOrZooKeeper {
    #[command(flatten)]
    controller: BootstrapController,
    #[command(flatten)]
    zookeeper: ZooKeeper,
}

impl BootstrapFallback for ControllerOrZooKeeper {
    fn servers(&self) -> Option<&str> {
        self.controller
            .servers()
            .or_else(|| self.zookeeper.servers())
    }
}

/// Reads a properties file. Returns no properties if there is no path.
pub fn read_properties(path: Option<&Path>) -> Result<Properties, Failure> {
    Ok(path.map(Properties::read).transpose()?.unwrap_or_default())
}

/// Applies the settings of a repeated `key=value` option.
pub fn set_all(properties: &mut Properties, settings: &[Property]) {
    for Property { key, value } in settings {
        properties.set(key, value);
    }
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
        return Err(missing_bootstrap());
    }
    Ok(Client::new(config))
}

/// Applies the properties to `config`. Settings that would change the records or their partitions
/// in Java's producer, but that this client lacks, are rejected.
pub fn configure_producer(
    config: &mut ProducerConfig,
    properties: &Properties,
) -> Result<(), Failure> {
    for (name, default) in [
        ("partitioner.class", ""),
        ("partitioner.ignore.keys", "false"),
        ("interceptor.classes", ""),
    ] {
        if let Some(value) = properties.get(name)
            && !value.trim().eq_ignore_ascii_case(default)
        {
            return Err(Failure::on_stderr(format!(
                "{name}={value} is not supported; remove the setting"
            )));
        }
    }
    Ok(config.apply(properties)?)
}

fn missing_bootstrap() -> Failure {
    Failure::usage("missing required option --bootstrap-server")
}

/// Warns that an option from ZooKeeper-era tutorials is obsolete, and says what is used instead.
fn warn_obsolete(old: &str, servers: &str) {
    eprintln!("warning: {old} is obsolete; using --bootstrap-server {servers} instead");
}

/// Warns if the deprecated option `old` was given. The warning goes to standard error, whereas
/// Kafka's tools mix it into the records on standard output.
pub fn warn_if_deprecated(is_given: bool, old: &str, replacement: &str) {
    if is_given {
        eprintln!("warning: --{old} is deprecated; use --{replacement}");
    }
}
