//! Adapts the image's settings file to the user's settings. Apache's image discards its whole file
//! as soon as one variable is set. This image keeps its file, so that a single variable is enough,
//! and removes only the values that would change the meaning of the user's settings.

use super::SETTINGS_FILE_VARIABLE;
use crate::sources::ParsedSources;
use crate::{ConfigOrigin, ConfigProblem, Properties};
use millrace_wire::meta_properties;
use std::path::Path;

const LISTENERS: &str = "listeners";
const ADVERTISED: &str = "advertised.listeners";
const LOG_DIRS: &str = "log.dirs";

/// The paths at which compose files for Apache's image mount their data volume.
const APACHE_LOG_DIRS: [&str; 3] = [
    "/var/lib/kafka/data",
    "/tmp/kraft-combined-logs",
    "/tmp/kafka-logs",
];

/// The paths at which compose files for Bitnami's image mount their data volume.
const BITNAMI_VOLUMES: [&str; 3] = ["/bitnami", "/bitnami/kafka", "/bitnami/kafka/data"];

/// The image sets these to 1, which would leave the internal topics of a cluster unreplicated.
const SINGLE_BROKER_SETTINGS: [&str; 3] = [
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
    "transaction.state.log.min.isr",
];

/// A node with any of these may be part of a cluster.
const CLUSTER_SETTINGS: [&str; 3] = [
    "process.roles",
    "controller.quorum.voters",
    "controller.quorum.bootstrap.servers",
];

const SHIPPED_FILE: &str = include_str!("../../../../config/image/server.properties");

pub(super) fn adapt(parsed: &mut ParsedSources, image_file: &str, root: &Path) {
    let mut defaults = ImageDefaults {
        parsed,
        image_file,
        shipped: Properties::parse_lossy(SHIPPED_FILE),
    };
    for (alias, name) in [("broker.id", "node.id"), ("log.dir", LOG_DIRS)] {
        if defaults.parsed.static_values.contains_key(alias) {
            defaults.remove(name);
        }
    }
    if CLUSTER_SETTINGS
        .iter()
        .any(|name| defaults.parsed.static_values.contains_key(*name))
    {
        for name in SINGLE_BROKER_SETTINGS {
            defaults.remove(name);
        }
    }
    defaults.adapt_listeners();
    defaults.use_mounted_volume(root);
}

pub(super) fn allow_unauthenticated_peers(parsed: &mut ParsedSources) {
    let name = "millrace.peer.allow.unauthenticated";
    if !parsed.static_values.contains_key(name) {
        parsed.add_by_name(name, "true", image_origin());
    }
}

fn image_origin() -> ConfigOrigin {
    ConfigOrigin::Environment(SETTINGS_FILE_VARIABLE.to_owned())
}

/// The values of the image's file that no other source has replaced. The user may have mounted an
/// edited copy over that file, in which only the unchanged values are defaults.
struct ImageDefaults<'a> {
    parsed: &'a mut ParsedSources,
    image_file: &'a str,
    shipped: Properties,
}

impl ImageDefaults<'_> {
    fn get(&self, name: &str) -> Option<String> {
        let given = self.parsed.static_values.get(name)?;
        matches!(&given.origin, ConfigOrigin::File { path, .. } if path == self.image_file)
            .then(|| given.value.to_string())
            .filter(|value| self.shipped.get(name) == Some(value))
    }

    fn remove(&mut self, name: &str) {
        if self.get(name).is_some() {
            self.parsed.static_values.remove(name);
        }
    }

    fn adapt_listeners(&mut self) {
        if self.get(LISTENERS).as_deref() != Some("PLAINTEXT://:9092") {
            return;
        }
        let variable = ConfigOrigin::Environment("KAFKA_ADVERTISED_LISTENERS".to_owned());
        match self.parsed.static_values.get(ADVERTISED).cloned() {
            Some(advertised) if advertised.origin == variable => {
                let advertised = advertised.value.to_string();
                let listeners: Vec<String> =
                    advertised.split(',').filter_map(without_host).collect();
                self.parsed
                    .add_by_name(LISTENERS, &listeners.join(","), variable);
            }
            // Publishing the port is then enough for clients on the host.
            None if !self.parsed.static_values.contains_key("process.roles") => {
                self.parsed
                    .add_by_name(ADVERTISED, "PLAINTEXT://localhost:9092", image_origin());
            }
            _ => {}
        }
    }

    /// Selects the directory that already has data, or else one of Apache's paths that is on a
    /// volume. Otherwise the volume would stay empty, and removing the container would lose data.
    fn use_mounted_volume(&mut self, root: &Path) {
        let Some(default) = self.get(LOG_DIRS) else {
            return;
        };
        let has_data = |path: &&str| root.join(&path[1..]).join(meta_properties::FILE).exists();
        let with_data = Vec::from_iter(
            [&*default]
                .into_iter()
                .chain(APACHE_LOG_DIRS)
                .filter(has_data),
        );
        let mounts = std::fs::read_to_string(root.join("proc/self/mounts")).unwrap_or_default();
        let mount_points = Vec::from_iter(mounts.lines().filter_map(|line| line.split(' ').nth(1)));
        // A volume at /var/lib/kafka counts too. One at /tmp does not, as it is scratch space.
        let is_on_volume = |path: &&str| {
            mount_points.contains(path) || mount_points.contains(&path.trim_end_matches("/data"))
        };
        let volume = APACHE_LOG_DIRS.into_iter().find(is_on_volume);
        let bitnami_volume = BITNAMI_VOLUMES
            .into_iter()
            .find(|path| mount_points.contains(path));

        let problem = match (&with_data[..], volume) {
            (_, None) if let Some(volume) = bitnami_volume => {
                format!("the volume at {volume} would stay empty, unless it is moved to {default}")
            }
            ([], None) => return,
            (&[path], Some(volume)) if !APACHE_LOG_DIRS.contains(&path) => {
                format!("the data is in {path}, so the volume for {volume} would stay empty")
            }
            (&[path], _) | (&[], Some(path)) => {
                return self.parsed.add_by_name(LOG_DIRS, path, image_origin());
            }
            (paths, _) => format!("there is data in {}", paths.join(" and ")),
        };
        self.parsed.errors.push(ConfigProblem {
            origin: None,
            setting: LOG_DIRS.to_owned(),
            message: format!("{problem}; select a directory with KAFKA_LOG_DIRS"),
        });
    }
}

/// Turns `NAME://host:port` into `NAME://:port`, which binds to all interfaces.
fn without_host(listener: &str) -> Option<String> {
    let (name, address) = listener.split_once("://")?;
    let (_, port) = address.rsplit_once(':')?;
    Some(format!("{name}://:{port}"))
}
