//! The console producer and consumers.

pub mod consumer;
mod formatter;
pub mod producer;
mod reader;
pub mod share_consumer;

use crate::args::Property;
use crate::connect;
use crate::failure::Failure;
use millrace_client::properties::Properties;
use std::collections::BTreeSet;

/// Applies a consumer's `--command-property` and `--group` to the properties from its file.
fn apply_options(
    properties: &mut Properties,
    settings: &[Property],
    group: Option<&str>,
) -> Result<(), Failure> {
    // As in Kafka, no source overrides another one's group, because the wrong group would commit.
    let groups: BTreeSet<&str> = settings
        .iter()
        .filter(|property| property.key == "group.id")
        .map(|property| property.value.as_str())
        .chain(group)
        .chain(properties.get("group.id"))
        .collect();
    if groups.len() > 1 {
        return Err(Failure::usage(format!(
            "--group and group.id name the groups {groups:?}; keep only one of them"
        )));
    }

    connect::set_all(properties, settings);
    if let Some(group) = group {
        properties.set("group.id", group);
    }
    Ok(())
}
