//! Generates the brokers' settings file. In increasing precedence, it contains defaults for the
//! cluster's size, the user's settings, and the settings that the operator manages.

use super::{ClusterPlan, PlannedNodePool, names, pod, security, tiered_storage};
use millrace_settings::{Scope, Setting, Support, table};
use std::collections::BTreeMap;

pub const DATA_DIR: &str = "/var/lib/millrace";
/// A subdirectory of the volume, whose root may contain entries such as `lost+found`.
const LOG_DIRECTORY: &str = "/var/lib/millrace/log";
/// The directory in which the brokers' shared Secret is mounted.
pub const PEER_SECRET_DIR: &str = "/etc/millrace/peers";

/// The default replication factor, if the cluster has enough brokers.
const DEFAULT_REPLICATION_FACTOR: usize = 3;

type Properties = BTreeMap<String, String>;

/// Returns the settings file of a node pool's brokers.
pub fn file(plan: &ClusterPlan<'_>, pool: &PlannedNodePool) -> String {
    let mut all = restart_settings(plan, pool);
    all.extend(dynamic_settings(plan));
    render(&all)
}

/// Returns the settings whose change restarts a node pool's brokers.
pub fn restart_settings(plan: &ClusterPlan<'_>, pool: &PlannedNodePool) -> Properties {
    let mut all = static_settings(plan);
    all.extend(managed_settings(plan, pool));
    all
}

pub fn is_dynamic(setting: &Setting) -> bool {
    setting.scope == Scope::ClusterWide && setting.support == Support::Supported
}

/// Returns the defaults for the cluster's size, and the user's settings that are not dynamic.
pub fn static_settings(plan: &ClusterPlan<'_>) -> Properties {
    let mut all = replication_defaults(plan.brokers().count());
    if plan.cluster.spec.rack.is_some() {
        let selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
        all.insert("replica.selector.class".to_owned(), selector.to_owned());
    }
    let dynamic = dynamic_settings(plan);
    let user_settings = plan
        .cluster
        .spec
        .config
        .iter()
        .filter(|(name, _)| !dynamic.contains_key(*name));
    all.extend(user_settings.map(|(name, value)| (name.clone(), value.to_string())));
    all
}

/// Returns the user's settings that brokers can apply without a restart, normalized as the brokers
/// report them. All other settings are read only at startup.
pub fn dynamic_settings(plan: &ClusterPlan<'_>) -> Properties {
    let user_settings = plan.cluster.spec.config.iter().filter_map(|(name, value)| {
        let setting = table::broker_setting(name)?;
        let value = setting.parse(&value.to_string()).ok()?;
        is_dynamic(setting).then(|| (name.clone(), value.to_string()))
    });
    user_settings.collect()
}

/// Returns the settings that `kafka-storage.sh format` reads. They include `node.id`, because that
/// tool takes the broker's identity only from a file.
pub fn format_settings(plan: &ClusterPlan<'_>, pool: &PlannedNodePool, id: i32) -> Properties {
    let required = [
        "controller.quorum.bootstrap.servers",
        "log.dirs",
        "process.roles",
    ];
    let mut all = managed_settings(plan, pool);
    all.retain(|name, _| required.contains(&name.as_str()));
    all.insert("node.id".to_owned(), id.to_string());
    all
}

/// Returns the `--override` arguments for the settings that depend on the pod's name, ordinal or
/// rack.
pub fn overrides(plan: &ClusterPlan<'_>, pool: &PlannedNodePool) -> Vec<String> {
    let host = plan.pod_host("$(POD_NAME)");
    let advertised = security::listeners(plan, pool)
        .into_iter()
        .map(|listener| {
            let name = listener.name;
            if plan.assigned_listeners().any(|it| it.port == listener.port) {
                format!("{name}://$({})", pod::address_variable(&name))
            } else {
                format!("{name}://{host}:{}", listener.port)
            }
        })
        .collect::<Vec<_>>()
        .join(",");
    let mut all = vec![
        "node.id=$(BROKER_ID)".to_owned(),
        format!("advertised.listeners={advertised}"),
    ];
    if plan.cluster.spec.rack.is_some() {
        all.push("broker.rack=$(RACK)".to_owned());
    }
    all.into_iter()
        .flat_map(|setting| ["--override".to_owned(), setting])
        .collect()
}

/// Returns replication defaults with which one broker can fail without data loss, and one can
/// restart without interrupting writes.
fn replication_defaults(brokers: usize) -> Properties {
    let replicas = brokers.clamp(1, DEFAULT_REPLICATION_FACTOR);
    let in_sync = (replicas - 1).max(1);
    let all = [
        ("default.replication.factor", replicas),
        ("min.insync.replicas", in_sync),
        ("offsets.topic.replication.factor", replicas),
        ("transaction.state.log.replication.factor", replicas),
        ("transaction.state.log.min.isr", in_sync),
    ];
    all.map(|(name, value)| (name.to_owned(), value.to_string()))
        .into()
}

fn managed_settings(plan: &ClusterPlan<'_>, pool: &PlannedNodePool) -> Properties {
    let service = names::headless_service(&plan.name());
    let peers = format!("{service}.{}.svc:{}", plan.namespace(), names::PEER_PORT);
    let roles = match (pool.spec.is_broker(), pool.spec.is_controller()) {
        (true, true) => "broker,controller",
        (true, false) => "broker",
        (false, _) => "controller",
    };
    let all = [
        ("process.roles", roles.to_owned()),
        ("controller.quorum.bootstrap.servers", peers),
        ("controller.listener.names", names::PEER_LISTENER.to_owned()),
        ("log.dirs", LOG_DIRECTORY.to_owned()),
        (
            "millrace.peer.secret.files",
            format!("{PEER_SECRET_DIR}/{}", names::PEERS_FILE),
        ),
        (
            "millrace.metrics.listener",
            format!(":{}", names::ADMIN_PORT),
        ),
    ];
    let all = all.map(|(name, value)| (name.to_owned(), value));
    all.into_iter()
        .chain(security::settings(plan, pool))
        .chain(tiered_storage::settings(plan))
        .collect()
}

/// Renders a Java properties file. Unlike Java, it leaves colons unescaped for readability.
pub fn render(properties: &Properties) -> String {
    let lines = properties
        .iter()
        .map(|(name, value)| format!("{name}={}\n", escaped(value)));
    lines.collect()
}

fn escaped(value: &str) -> String {
    let mut escaped = String::with_capacity(value.len());
    for (index, character) in value.chars().enumerate() {
        match character {
            '\\' => escaped.push_str("\\\\"),
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            '\t' => escaped.push_str("\\t"),
            ' ' if index == 0 => escaped.push_str("\\ "),
            character if character.is_ascii() => escaped.push(character),
            character => {
                for unit in character.encode_utf16(&mut [0; 2]) {
                    escaped.push_str(&format!("\\u{unit:04x}"));
                }
            }
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replication_defaults_scale_with_the_broker_count() {
        let defaults_for = |brokers| {
            let all = replication_defaults(brokers);
            let get = |name: &str| all[name].clone();
            [
                get("default.replication.factor"),
                get("min.insync.replicas"),
            ]
        };
        assert_eq!(defaults_for(1), ["1", "1"]);
        assert_eq!(defaults_for(2), ["2", "1"]);
        assert_eq!(defaults_for(3), ["3", "2"]);
        assert_eq!(defaults_for(50), ["3", "2"]);
    }

    #[test]
    fn values_round_trip_through_a_properties_file() {
        for value in [" a\\b ", "a\nb\tc", "a=b#c", "\u{e9}", ""] {
            let text = render(&BTreeMap::from([("name".to_owned(), value.to_owned())]));
            let read = millrace_client::properties::Properties::parse(&text);
            assert_eq!(read.get("name"), Some(value), "{text}");
        }
    }
}
