//! `millracectl sql`, which replaces this process with `millrace-sql.sh`.

use crate::output::Format;
use crate::session::Session;
use crate::settings::REGISTRY;
use anyhow::{Context as _, Result, ensure};
use clap::Args;
use std::env;
use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;

const SCRIPT: &str = "millrace-sql.sh";

#[derive(Args)]
#[command(after_help = "Examples:
  millracectl sql
  millracectl --context prod sql --bounded --execute 'SELECT * FROM orders'
  millracectl sql -- --help")]
pub struct Options {
    /// Arguments for millrace-sql.sh. Without any, it opens a shell.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

pub fn run(options: Options, session: &Session) -> Result<()> {
    ensure!(
        session.output == Format::Table,
        "sql prints only tables; remove --output"
    );
    ensure!(
        session.connection.timeout.is_none(),
        "sql has no time limit; remove --timeout"
    );
    for option in [
        "--context",
        "--bootstrap-server",
        "--command-config",
        "--schema-registry-url",
    ] {
        let is_given = options
            .arguments
            .iter()
            .any(|argument| argument.to_string_lossy().starts_with(option));
        ensure!(!is_given, "put {option} before the word sql");
    }

    let script = find_script().context(
        "millrace-sql.sh is not installed. It needs a JDK (25 or later), and is in bin/ of the \
         archive millrace-VERSION-linux-ARCH.tar.gz and of the source code. Add that directory to \
         PATH, or use the image millrace.invalid/streams",
    )?;
    let settings = session.settings()?;
    let mut command = std::process::Command::new(&script);
    command.args(["--bootstrap-server", settings.bootstrap()]);
    // The secrets stay in the file, where other users cannot see them.
    if let Some(file) = &settings.file {
        command.arg("--command-config").arg(file);
    }

    if let Some(url) = settings.url(&REGISTRY) {
        if let (Some(context), None) = (&settings.context, &session.connection.context) {
            let is_own = crate::contexts::load(context)?.get("schema.registry.url") == Some(url);
            ensure!(
                is_own,
                "add --context {context} to use its login with another registry"
            );
        }
        command.args(["--schema-registry-url", url]);
    }

    let error = command.args(options.arguments).exec();
    Err(error).context(format!("cannot start {}", script.display()))
}

/// Looks beside this program, and then in PATH.
fn find_script() -> Option<PathBuf> {
    let beside = env::current_exe().map(|program| program.with_file_name(SCRIPT));
    let path = env::var_os("PATH").unwrap_or_default();
    let in_path = env::split_paths(&path)
        .filter(|directory| directory.is_absolute())
        .map(|directory| directory.join(SCRIPT));
    beside
        .into_iter()
        .chain(in_path)
        .find(|script| script.is_file())
}
