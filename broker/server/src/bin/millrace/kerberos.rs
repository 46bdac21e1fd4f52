//! Tells MIT's library where the keytab, the replay cache and `krb5.conf` are.
//!
//! `libgssapi` has no calls for these paths, so they must be environment variables. Setting one is
//! unsafe in Rust, so the broker executes itself again with them, under the same process ID.

use millrace_config::{BrokerConfig, ConfigSources};
use millrace_wire::uuid;
use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::fs::OpenOptions;
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

/// The replay cache is in the first log directory, which is writable and survives a restart.
const REPLAY_CACHE_FILE: &str = "kerberos.rcache";
const REPLAY_CACHE_VARIABLE: &str = "KRB5RCACHENAME";
const REPLAY_CACHE_BYTES: usize = 1 << 20;

/// Replaces this process, unless it already has the variables that its listeners need.
pub fn ensure_environment(config: &BrokerConfig, sources: &ConfigSources) -> Result<(), String> {
    let mut missing = variables(config, sources)?;
    missing.retain(|name, value| env::var(name).ok().as_deref() != Some(value.as_str()));
    if missing.is_empty() {
        return Ok(());
    }

    let error = match env::current_exe() {
        Ok(program) => Command::new(program)
            .args(env::args_os().skip(1))
            .envs(&missing)
            .exec(),
        Err(error) => error,
    };
    Err(format!(
        "cannot restart with the variables {missing:?}: {error}"
    ))
}

/// Allocates a new replay cache, so that an administrator can still log in when the disk is full.
/// The log directory must be formatted.
pub fn allocate_replay_cache() {
    let name = env::var(REPLAY_CACHE_VARIABLE).unwrap_or_default();
    let Some(path) = name.strip_prefix("file2:") else {
        return;
    };

    // In MIT's format, a random seed of 16 bytes precedes hash tables whose free slots are zero.
    let mut contents = uuid::random().as_bytes().to_vec();
    contents.resize(REPLAY_CACHE_BYTES, 0);

    // Appending never overwrites the entry of a concurrent login.
    let result = OpenOptions::new()
        .append(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
        .and_then(|mut file| file.write_all(&contents));
    if let Err(error) = result
        && error.kind() != ErrorKind::AlreadyExists
    {
        tracing::warn!(path, %error, "cannot create the replay cache; Kerberos logins will fail");
    }
}

fn variables(
    config: &BrokerConfig,
    sources: &ConfigSources,
) -> Result<BTreeMap<&'static str, String>, String> {
    let mut keytabs: BTreeSet<Option<&str>> = config
        .listener_settings
        .values()
        .filter_map(|listener| listener.sasl.as_ref()?.kerberos.as_ref())
        .map(|kerberos| kerberos.keytab.as_deref())
        .collect();
    let Some(keytab) = keytabs.pop_first() else {
        return Ok(BTreeMap::new());
    };
    if !keytabs.is_empty() {
        let message = "all GSSAPI listeners must have the same keyTab; merge the files with ktutil";
        return Err(message.to_owned());
    }

    let mut variables = BTreeMap::new();
    if let Some(path) = keytab {
        variables.insert("KRB5_KTNAME", path.trim_start_matches("file:").to_owned());
    }
    if let Some(path) = sources.java_property("java.security.krb5.conf") {
        variables.insert("KRB5_CONFIG", path.to_owned());
    }
    if env::var_os(REPLAY_CACHE_VARIABLE).is_none() {
        let path = config.log_dirs[0].join(REPLAY_CACHE_FILE);
        variables.insert(REPLAY_CACHE_VARIABLE, format!("file2:{}", path.display()));
    }
    Ok(variables)
}
