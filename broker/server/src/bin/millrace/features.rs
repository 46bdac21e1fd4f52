//! `millrace features` prints the feature levels that this release supports.
//!
//! The operator runs it in an image before it gives that image to any broker. The operator may be
//! of any other release, so the command line and the output must stay compatible.

use clap::Args;
use std::io::Write as _;
use std::path::PathBuf;

#[derive(Args)]
pub struct FeaturesOptions {
    /// Write to this file instead of the standard output
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
}

pub fn run(options: &FeaturesOptions) -> Result<(), String> {
    let levels = serde_json::json!(millrace_metadata::features::supported());
    match &options.output {
        Some(path) => std::fs::write(path, format!("{levels}\n"))
            .map_err(|error| format!("cannot write {}: {error}", path.display())),
        None => writeln!(std::io::stdout(), "{levels}").map_err(|error| error.to_string()),
    }
}
