//! `kafka-features`: shows and changes the cluster's finalized feature levels.

pub mod versions;

use crate::args::{Args, ToolSpec, flag, value};
use crate::failure::{Failure, message};
use crate::{Output, connect};
use millrace_client::Client;
use millrace_client::admin::{Features, UpgradeType};
use std::collections::BTreeMap;
use versions::METADATA_VERSION;

const SPEC: ToolSpec = ToolSpec {
    about: "Show or change the feature levels of a cluster.\nusage: kafka-features \
         [--bootstrap-server HOST:PORT] \
         {describe,upgrade,downgrade,disable,version-mapping,feature-dependencies} ...",
    options: &[
        value(
            "bootstrap-server",
            "host:port,...",
            "Brokers to contact first, separated by commas.",
        ),
        value(
            "bootstrap-controller",
            "host:port,...",
            connect::BOOTSTRAP_CONTROLLER_HELP,
        ),
        value(
            "command-config",
            "file",
            "Read client settings from this properties file.",
        ),
        value(
            "feature",
            "name[=level]",
            "The feature to act on: name=level for upgrade, downgrade and feature-dependencies, or \
             just the name for disable. Can be repeated.",
        ),
        value(
            "release-version",
            "release",
            "Set every feature to its level in this Kafka release, such as 4.0. With \
             version-mapping: show those levels.",
        ),
        value(
            "metadata",
            "version",
            "Deprecated; use --release-version. Sets metadata.version only.",
        ),
        flag(
            "unsafe",
            "With downgrade or disable: proceed even if metadata would be lost.",
        ),
        flag(
            "dry-run",
            "Ask whether the change would succeed, without applying it.",
        ),
    ],
};

const COMMANDS: [&str; 6] = [
    "describe",
    "upgrade",
    "downgrade",
    "disable",
    "version-mapping",
    "feature-dependencies",
];

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let (command, args) = SPEC.parse_command(args, &COMMANDS)?;
    match command {
        None => Err(Failure::on_stderr("missing command; see --help")),
        Some("version-mapping") => version_mapping(&args, out),
        Some("feature-dependencies") => dependencies(&args, out),
        Some("describe") => {
            let features = client(&args)?.describe_features().await?;
            Ok(write!(out, "{}", format_features(&features))?)
        }
        Some(command) => update(command, &args, out).await,
    }
}

fn client(args: &Args) -> Result<Client, Failure> {
    let bootstrap = connect::bootstrap(args)?;
    if bootstrap.is_none() {
        return Err(Failure::on_stderr(
            "missing required option --bootstrap-server (or --bootstrap-controller)",
        ));
    }
    let properties = connect::properties_file(args, "command-config")?;
    connect::client(bootstrap, &properties, "adminclient-1")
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

fn version_mapping(args: &Args, out: &mut Output) -> Result<(), Failure> {
    let (release, requested) = match args.value("release-version")? {
        Some(text) => (versions::parse(text).map_err(Failure::on_stderr)?, text),
        None => (versions::latest(), versions::latest().name),
    };
    writeln!(out, "{METADATA_VERSION}={} ({requested})", release.level)?;
    for (name, level) in versions::features_of(release) {
        writeln!(out, "{name}={level}")?;
    }
    Ok(())
}

fn dependencies(args: &Args, out: &mut Output) -> Result<(), Failure> {
    let requested: Vec<&str> = args.values("feature").collect();
    if requested.is_empty() {
        return Err(args.usage("feature-dependencies needs --feature"));
    }
    for text in requested {
        let (name, level) = parse_level(text)?;
        let label = match name == METADATA_VERSION {
            true => format!("{name}={level} ({})", versions::level_text(&name, level)),
            false => format!("{name}={level}"),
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
fn target_levels(command: &str, args: &Args) -> Result<BTreeMap<String, i16>, Failure> {
    let mut levels = BTreeMap::new();
    if command == "disable" {
        levels.extend(args.values("feature").map(|name| (name.to_owned(), 0)));
    } else {
        for text in args.values("feature") {
            let (name, level) = parse_level(text)?;
            if levels.insert(name.clone(), level).is_some() {
                return Err(Failure::on_stderr(format!(
                    "--feature {name} can be given only once"
                )));
            }
        }
        if let Some(text) = args.value("metadata")? {
            connect::warn_if_deprecated(args, "metadata", "release-version");
            let release = versions::parse(text).map_err(Failure::on_stderr)?;
            levels.insert(METADATA_VERSION.to_owned(), release.level);
        }
        if let Some(text) = args.value("release-version")? {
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
    match levels.is_empty() {
        true => Err(Failure::on_stderr(format!(
            "nothing to {command}: add --feature"
        ))),
        false => Ok(levels),
    }
}

async fn update(command: &str, args: &Args, out: &mut Output) -> Result<(), Failure> {
    let mut levels = target_levels(command, args)?;
    let client = client(args)?;
    if args.has("release-version") {
        // A feature that this cluster does not know needs no update to level 0.
        let known = client.describe_features().await?.by_name;
        levels.retain(|name, level| *level > 0 || known.contains_key(name));
    }
    let upgrade_type = match (command, args.has("unsafe")) {
        ("upgrade", _) => UpgradeType::Upgrade,
        (_, false) => UpgradeType::SafeDowngrade,
        (_, true) => UpgradeType::UnsafeDowngrade,
    };
    let is_dry_run = args.has("dry-run");
    let results = client
        .update_features(&levels, upgrade_type, is_dry_run)
        .await?;
    let mut failures = 0;
    let suffix = |level: i16| match command {
        "disable" => String::new(),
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
    use millrace_client::admin::Feature;

    fn check(command: &str, line: &str) -> Result<BTreeMap<String, i16>, String> {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let levels = SPEC
            .parse(&args)
            .and_then(|args| target_levels(command, &args));
        levels.map_err(|failure| failure.stderr)
    }

    #[test]
    fn levels_come_from_features_or_a_release() {
        let one = check("upgrade", "--feature group.version=1");
        assert_eq!(one, Ok([("group.version".to_owned(), 1)].into()));
        let none = check("disable", "--feature group.version");
        assert_eq!(none, Ok([("group.version".to_owned(), 0)].into()));
        let release = check("upgrade", "--release-version 4.0").expect("levels");
        assert_eq!(release.get(METADATA_VERSION), Some(&25));
        assert_eq!(release.get("transaction.version"), Some(&2));
        let assert_rejected = |line: &str, expected: &str| {
            assert_eq!(check("upgrade", line), Err(expected.to_owned()));
        };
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
