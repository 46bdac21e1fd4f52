//! `kafka-features`: shows and changes the cluster's finalized feature levels.

pub mod versions;

use crate::connect::{self, BootstrapController, Connection};
use crate::failure::{Failure, message};
use crate::{Output, args};
use clap::{Parser, Subcommand};
use millrace_client::admin::{Features, UpgradeType};
use std::collections::BTreeMap;
use std::fmt;
use versions::METADATA_VERSION;

/// Show or change the feature levels of a cluster.
#[derive(Debug, Parser)]
#[command(name = "kafka-features", infer_long_args = true)]
struct FeaturesArgs {
    #[command(flatten)]
    connection: Connection<BootstrapController>,
    /// The feature to act on: name=level for upgrade, downgrade and feature-dependencies, or just
    /// the name for disable. Can be repeated.
    #[arg(long, value_name = "name[=level]", global = true)]
    feature: Vec<String>,
    /// Set every feature to its level in this Kafka release, such as 4.0. With version-mapping:
    /// show those levels.
    #[arg(long, value_name = "release", global = true)]
    release_version: Option<String>,
    /// Deprecated; use --release-version. Sets metadata.version only.
    #[arg(long, value_name = "version", global = true)]
    metadata: Option<String>,
    /// With downgrade or disable: proceed even if metadata would be lost.
    #[arg(long = "unsafe", global = true)]
    allow_unsafe: bool,
    /// Ask whether the change would succeed, without applying it.
    #[arg(long, global = true)]
    dry_run: bool,
    #[command(subcommand)]
    command: FeaturesCommand,
}

#[derive(Debug, PartialEq, Eq, Subcommand)]
enum FeaturesCommand {
    /// Show the supported and finalized levels of each feature.
    Describe,
    #[command(flatten)]
    Update(UpdateCommand),
    /// Show the feature levels of a Kafka release.
    VersionMapping,
    /// Show the levels that each --feature depends on.
    FeatureDependencies,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Subcommand)]
enum UpdateCommand {
    /// Raise feature levels.
    Upgrade,
    /// Lower feature levels.
    Downgrade,
    /// Set features to level 0.
    Disable,
}

impl fmt::Display for UpdateCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            UpdateCommand::Upgrade => "upgrade",
            UpdateCommand::Downgrade => "downgrade",
            UpdateCommand::Disable => "disable",
        })
    }
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: FeaturesArgs = args::parse(args)?;
    match args.command {
        FeaturesCommand::VersionMapping => version_mapping(&args, out),
        FeaturesCommand::FeatureDependencies => dependencies(&args, out),
        FeaturesCommand::Describe => {
            let features = args.connection.admin_client()?.describe_features().await?;
            Ok(write!(out, "{}", format_features(&features))?)
        }
        FeaturesCommand::Update(command) => update(command, &args, out).await,
    }
}

fn format_features(features: &Features) -> String {
    let mut text = String::new();
    let epoch = features
        .epoch
        .map_or("-".to_owned(), |epoch| epoch.to_string());
    for (name, feature) in &features.by_name {
        let level = |level: i16| versions::level_text(name, level);
        let (min, max) = feature.supported.unwrap_or_default();
        let finalized = level(feature.finalized.unwrap_or(0));
        text.push_str(&format!(
            "Feature: {name:<42}SupportedMinVersion: {:<17}SupportedMaxVersion: \
             {:<17}FinalizedVersionLevel: {finalized:<17}Epoch: {epoch}\n",
            level(min),
            level(max),
        ));
    }
    text
}

fn version_mapping(args: &FeaturesArgs, out: &mut Output) -> Result<(), Failure> {
    let (release, requested) = match args.release_version.as_deref() {
        Some(text) => (versions::parse(text).map_err(Failure::on_stderr)?, text),
        None => (versions::latest(), versions::latest().name),
    };
    writeln!(out, "{METADATA_VERSION}={} ({requested})", release.level)?;
    for (name, level) in versions::features_of(release) {
        writeln!(out, "{name}={level}")?;
    }
    Ok(())
}

fn dependencies(args: &FeaturesArgs, out: &mut Output) -> Result<(), Failure> {
    if args.feature.is_empty() {
        return Err(Failure::usage("feature-dependencies needs --feature"));
    }
    for text in &args.feature {
        let (name, level) = parse_level(text)?;
        let label = if name == METADATA_VERSION {
            format!("{name}={level} ({})", versions::level_text(&name, level))
        } else {
            format!("{name}={level}")
        };
        match versions::dependency(&name, level).map_err(Failure::on_stderr)? {
            None => writeln!(out, "{label} has no dependencies.")?,
            Some(required_level) => writeln!(
                out,
                "{label} requires:\n    {METADATA_VERSION}={required_level} ({})",
                versions::level_text(METADATA_VERSION, required_level)
            )?,
        }
    }
    Ok(())
}

pub fn parse_level(text: &str) -> Result<(String, i16), Failure> {
    millrace_client::wire::features::parse_level(text).map_err(|reason| {
        Failure::on_stderr(format!("invalid value '{text}' for --feature: {reason}"))
    })
}

/// Returns the features to change and their target levels.
fn target_levels(
    command: UpdateCommand,
    args: &FeaturesArgs,
) -> Result<BTreeMap<String, i16>, Failure> {
    let mut levels = BTreeMap::new();
    if command == UpdateCommand::Upgrade && args.allow_unsafe {
        return Err(Failure::usage(
            "--unsafe applies only to downgrade and disable",
        ));
    }

    if command == UpdateCommand::Disable {
        if args.release_version.is_some() || args.metadata.is_some() {
            return Err(Failure::usage(
                "disable takes neither --release-version nor --metadata; use --feature",
            ));
        }
        levels.extend(args.feature.iter().map(|name| (name.to_owned(), 0)));
    } else {
        for text in &args.feature {
            let (name, level) = parse_level(text)?;
            if levels.insert(name.clone(), level).is_some() {
                return Err(Failure::on_stderr(format!(
                    "--feature {name} can be given only once"
                )));
            }
        }

        if let Some(text) = args.metadata.as_deref() {
            connect::warn_if_deprecated(args.metadata.is_some(), "metadata", "release-version");
            let release = versions::parse(text).map_err(Failure::on_stderr)?;
            if levels
                .insert(METADATA_VERSION.to_owned(), release.level)
                .is_some()
            {
                return Err(Failure::usage(format!(
                    "--metadata cannot be combined with --feature {METADATA_VERSION}"
                )));
            }
        }

        if let Some(text) = args.release_version.as_deref() {
            if !levels.is_empty() {
                return Err(Failure::on_stderr(
                    "--release-version cannot be combined with --feature or --metadata",
                ));
            }
            let release = versions::parse(text).map_err(Failure::on_stderr)?;
            levels.insert(METADATA_VERSION.to_owned(), release.level);
            let others = versions::features_of(release).into_iter();
            levels.extend(others.map(|(name, level)| (name.to_owned(), level)));
        }
    }

    if levels.is_empty() {
        Err(Failure::on_stderr(format!(
            "nothing to {command}: add --feature"
        )))
    } else {
        Ok(levels)
    }
}

/// Returns whether `--release-version` sets this feature. It skips the features that the cluster
/// lacks, such as `kraft.version` in Millrace. An upgrade also keeps a level that is already higher.
fn applies_to_cluster(command: UpdateCommand, name: &str, level: i16, cluster: &Features) -> bool {
    if name == METADATA_VERSION {
        return true;
    }
    cluster.by_name.get(name).is_some_and(|feature| {
        command != UpdateCommand::Upgrade || feature.finalized.unwrap_or(0) <= level
    })
}

async fn update(
    command: UpdateCommand,
    args: &FeaturesArgs,
    out: &mut Output,
) -> Result<(), Failure> {
    let mut levels = target_levels(command, args)?;
    let client = args.connection.admin_client()?;
    if args.release_version.is_some() {
        let cluster = client.describe_features().await?;
        levels.retain(|name, level| applies_to_cluster(command, name, *level, &cluster));
    }

    let upgrade_type = match (command, args.allow_unsafe) {
        (UpdateCommand::Upgrade, _) => UpgradeType::Upgrade,
        (_, false) => UpgradeType::SafeDowngrade,
        (_, true) => UpgradeType::UnsafeDowngrade,
    };
    let is_dry_run = args.dry_run;
    let results = client
        .update_features(&levels, upgrade_type, is_dry_run)
        .await?;

    let mut failures = 0;
    let suffix = |level: i16| match command {
        UpdateCommand::Disable => String::new(),
        _ => format!(" to {level}"),
    };
    for (name, result) in &results {
        let suffix = suffix(levels.get(name).copied().unwrap_or(0));
        match result {
            Ok(()) if is_dry_run => writeln!(out, "{name} can be {command}d{suffix}.")?,
            Ok(()) => writeln!(out, "{name} was {command}d{suffix}.")?,
            Err(error) => {
                failures += 1;
                let reason = message(error);
                let prefix = if is_dry_run { "Can not" } else { "Could not" };
                writeln!(out, "{prefix} {command} {name}{suffix}. {reason}")?;
            }
        }
    }

    match failures {
        0 => Ok(()),
        n => Err(Failure::on_stderr(format!(
            "{n} of {} feature updates failed",
            results.len()
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::tests::{parse_line, summary};
    use millrace_client::admin::Feature;

    fn check(command: UpdateCommand, line: &str) -> Result<BTreeMap<String, i16>, String> {
        parse_line(&format!("{command} {line}"))
            .and_then(|args| target_levels(command, &args))
            .map_err(summary)
    }

    #[test]
    fn levels_come_from_features_or_a_release() {
        let one = check(UpdateCommand::Upgrade, "--feature group.version=1");
        assert_eq!(one, Ok([("group.version".to_owned(), 1)].into()));
        let none = check(UpdateCommand::Disable, "--feature group.version");
        assert_eq!(none, Ok([("group.version".to_owned(), 0)].into()));
        let release = check(UpdateCommand::Upgrade, "--release-version 4.0").expect("levels");
        assert_eq!(release.get(METADATA_VERSION), Some(&25));
        assert_eq!(release.get("transaction.version"), Some(&2));
        let assert_rejected = |line: &str, expected: &str| {
            assert_eq!(
                check(UpdateCommand::Upgrade, line),
                Err(expected.to_owned())
            );
        };
        assert_rejected(
            "--feature a=1 --unsafe",
            "--unsafe applies only to downgrade and disable",
        );
        assert_rejected(
            "--feature metadata.version=25 --metadata 4.1",
            "--metadata cannot be combined with --feature metadata.version",
        );
        assert_rejected("", "nothing to upgrade: add --feature");
        assert_rejected(
            "--feature group.version",
            "invalid value 'group.version' for --feature: expected name=level",
        );
        assert_rejected(
            "--feature a=1 --release-version 4.0",
            "--release-version cannot be combined with --feature or --metadata",
        );
    }

    #[test]
    fn release_skips_unknown_features_and_an_upgrade_lowers_none() {
        let feature = Feature {
            supported: Some((0, 2)),
            finalized: Some(2),
        };
        let cluster = Features {
            by_name: [("share.version".to_owned(), feature)].into(),
            epoch: None,
        };
        let applies = |command, name, level| applies_to_cluster(command, name, level, &cluster);

        assert!(!applies(UpdateCommand::Upgrade, "kraft.version", 1));
        assert!(!applies(UpdateCommand::Upgrade, "share.version", 1));
        assert!(applies(UpdateCommand::Upgrade, "share.version", 2));
        assert!(applies(UpdateCommand::Downgrade, "share.version", 1));
    }

    #[test]
    fn features_are_shown_with_their_levels() {
        let feature = |supported, finalized| Feature {
            supported: Some(supported),
            finalized,
        };
        let features = Features {
            by_name: [
                ("group.version".to_owned(), feature((0, 1), None)),
                (METADATA_VERSION.to_owned(), feature((7, 30), Some(30))),
            ]
            .into(),
            epoch: Some(185),
        };
        assert_eq!(
            format_features(&features),
            "Feature: group.version                             SupportedMinVersion: \
             0                SupportedMaxVersion: 1                FinalizedVersionLevel: \
             0                Epoch: 185\nFeature: metadata.version                          \
             SupportedMinVersion: 3.3-IV3          SupportedMaxVersion: 4.3-IV0          \
             FinalizedVersionLevel: 4.3-IV0          Epoch: 185\n"
        );
    }
}
