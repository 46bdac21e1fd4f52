//! `millracectl mirror schemas`.

use super::options::SourceOptions;
use crate::output::{self, fields};
use crate::session::Session;
use crate::settings::REGISTRY;
use anyhow::{Context as _, Result};
use clap::Args;
use millrace_mirror::schemas::{ImportOptions, ImportSummary, import};

#[derive(Args)]
pub struct Options {
    /// The URL of the registry to read, unless the source's context or file has it.
    #[arg(long, value_name = "URL")]
    #[arg(required_unless_present_any = ["source_context", "source_command_config"])]
    source_schema_registry_url: Option<String>,
    #[command(flatten)]
    source: SourceOptions,
    /// Accept a target that already has schemas.
    #[arg(long)]
    force: bool,
    /// Leave out the metadata of schemas, which Millrace does not store.
    #[arg(long)]
    drop_metadata: bool,
    /// Leave out another unsupported field or setting. This option can be repeated.
    #[arg(long, value_name = "FIELD")]
    drop: Vec<String>,
    /// Leave out a subject, or one of its versions. This option can be repeated.
    #[arg(long, value_name = "SUBJECT[:VERSION]")]
    skip: Vec<String>,
    /// Do not check that the source's login may read all subjects.
    #[arg(long)]
    assume_complete: bool,
}

pub async fn run(options: Options, session: &Session) -> Result<()> {
    let source = options
        .source
        .settings(session, options.source_schema_registry_url)?
        .optional_rest(&REGISTRY)?
        .context("the source has no schema registry: give --source-schema-registry-url")?;
    let target = session.settings()?.rest(&REGISTRY)?;
    let options = ImportOptions {
        force: options.force,
        drop_metadata: options.drop_metadata,
        drop: options.drop,
        skip: options.skip,
        assume_complete: options.assume_complete,
    };

    let mut warnings = Vec::new();
    let imported = import(source, target, &options, &mut warnings).await;
    for warning in warnings {
        output::note(format!("warning: {warning}"));
    }

    let ImportSummary { versions, subjects } = imported?;
    session.output.print_or(
        &fields! { versions: versions, subjects: subjects },
        &format!("Imported {versions} versions of {subjects} subjects."),
    )
}
