//! The `settings` and `alter` commands that topics, groups, brokers and the cluster have in common.

use crate::input;
use crate::output::{self, Format, fields};
use crate::session::Session;
use anyhow::Result;
use clap::Args;
use millrace_admin::{ignored_settings, settings, units};
use millrace_client::Client;
use millrace_client::admin::{AlterConfig, ConfigResource};
use millrace_settings::secrets::{MASK, hide_setting};

#[derive(Args)]
#[group(required = true, multiple = true)]
pub struct Changes {
    /// A setting. Times and sizes can have a unit, as in 7d or 1GiB. This option can be repeated.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = parse_setting)]
    config: Vec<(String, String)>,
    /// Return a setting to its default. This option can be repeated.
    #[arg(long, value_name = "NAME")]
    unset: Vec<String>,
}

#[derive(Args)]
pub struct Search {
    /// Only the settings whose name contains this text.
    text: Option<String>,
}

/// Parses `NAME=VALUE`, and converts a value such as `7d` to the setting's unit.
pub fn parse_setting(text: &str) -> Result<(String, String)> {
    let (name, value) = input::parse_pair(text)?;
    let value = units::to_plain(&name, &value)?;
    Ok((name, value))
}

/// Returns whether a change to this setting can make the brokers delete records.
pub fn affects_retention(name: &str) -> bool {
    ["retention.", "cleanup.policy", "remote.", "compaction.lag"]
        .iter()
        .any(|part| name.contains(part))
}

pub fn to_changes(set: &[(String, String)], unset: &[String]) -> Vec<AlterConfig> {
    set.iter()
        .map(|(name, value)| AlterConfig::Set(name.clone(), value.clone()))
        .chain(unset.iter().cloned().map(AlterConfig::Delete))
        .collect()
}

/// Warns about those of the new settings that have no effect.
pub async fn warn_about_ignored(
    kafka: &Client,
    resource: &ConfigResource,
    settings: &[(String, String)],
) {
    let names = Vec::from_iter(settings.iter().map(|(name, _)| name.as_str()));
    for warning in ignored_settings::after_change(kafka, resource, &names).await {
        output::note(format!("warning: {warning}"));
    }
}

pub async fn show(
    kafka: &Client,
    resource: &ConfigResource,
    search: Search,
    session: &Session,
) -> Result<()> {
    let text = search.text.unwrap_or_default();
    let mut found = settings::describe(kafka, resource).await?;
    found.retain(|setting| setting.name.contains(&text));

    // Scripts get plain numbers in the stated unit.
    let is_table = session.output == Format::Table;
    let rows = found.iter().map(|setting| {
        let value = setting
            .readable_value
            .as_deref()
            .filter(|_| is_table)
            .or(setting.value.as_deref())
            .map(|value| hide_setting(&setting.name, value));
        let plain_default = setting
            .default_value
            .as_deref()
            .filter(|_| !is_table)
            .and_then(|default| units::to_plain(&setting.name, default).ok());
        let note = setting
            .ignored_reason
            .as_ref()
            .map(|reason| format!("No effect: {reason}."));
        fields! {
            name: setting.name,
            value: if setting.is_sensitive { Some(MASK) } else { value },
            default: plain_default.as_ref().or(setting.default_value.as_ref()),
            unit: setting.unit,
            source: setting.source,
            description: note.as_deref().or(setting.description),
        }
    });
    session.print(&rows.collect())
}

/// Changes the settings of a group of any type. The group need not exist.
pub async fn alter_group(
    name: &str,
    options: Changes,
    is_dry_run: bool,
    session: &Session,
) -> Result<()> {
    let kafka = session.kafka().await?;
    let changes = to_changes(&options.config, &options.unset);
    kafka
        .alter_configs(&ConfigResource::group(name), &changes, is_dry_run)
        .await?;

    if is_dry_run {
        output::note("This is a dry run, so nothing was changed.");
        session.done("group", name, "validated")
    } else {
        session.done("group", name, "altered")
    }
}

/// Changes the settings of one broker, or without an ID the defaults for all brokers.
pub async fn alter_brokers(
    kafka: &Client,
    id: Option<i32>,
    options: Changes,
    session: &Session,
) -> Result<()> {
    let resource = settings::broker_resource(id);
    let changes = to_changes(&options.config, &options.unset);
    kafka.alter_configs(&resource, &changes, true).await?;
    if id.is_none() {
        output::note(
            "If the Kubernetes operator manages this cluster, it reverts this change within about \
             ten minutes. Change spec.config of the cluster's resource instead.",
        );
    }
    if changes
        .iter()
        .any(|change| affects_retention(change.name()))
    {
        session.confirm("change how records are kept or backed up, which can delete some,")?;
    }

    kafka.alter_configs(&resource, &changes, false).await?;
    warn_about_ignored(kafka, &resource, &options.config).await;
    match id {
        Some(_) => session.done("broker", &resource.name, "altered"),
        None => session.done("cluster", "settings", "altered"),
    }
}
