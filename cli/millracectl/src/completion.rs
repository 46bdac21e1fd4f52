//! Completion in bash, zsh and fish.
//!
//! The script that a shell loads calls this program again for each completion, with the variable
//! [`VARIABLE`] set and the words of the command line as arguments. Names are fetched from the
//! cluster that those words select. A failure yields no candidates and no message.

use crate::Cli;
use crate::session::Session;
use crate::settings::{CONNECT, REGISTRY};
use anyhow::{Context as _, Result};
use clap::{Args, CommandFactory as _, FromArgMatches as _};
use clap_complete::env::Shells;
use clap_complete::{ArgValueCandidates, CompleteEnv, CompletionCandidate};
use std::io::{self, Write as _};
use std::time::Duration;

const VARIABLE: &str = "MILLRACECTL_COMPLETE";
const PROGRAM: &str = "millracectl";
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Zsh loads a script in `fpath` at the first completion, which the script must then carry out.
const ZSH_AUTOLOAD: &str =
    "[[ $funcstack[1] != _millracectl ]] || _clap_dynamic_completer_millracectl\n";

#[derive(Args)]
#[command(after_help = "Examples:
  source <(millracectl completion bash)   # in ~/.bashrc
  source <(millracectl completion zsh)    # in ~/.zshrc, after compinit
  millracectl completion fish | source    # in ~/.config/fish/config.fish")]
pub struct Options {
    /// The shell.
    #[arg(value_parser = ["bash", "zsh", "fish"])]
    shell: String,
}

pub fn print_script(options: Options) -> Result<()> {
    let shells = Shells::builtins();
    let shell = shells.completer(&options.shell).context("unknown shell")?;
    shell.write_registration(VARIABLE, PROGRAM, PROGRAM, PROGRAM, &mut io::stdout())?;
    let addition = match options.shell.as_str() {
        "bash" => include_str!("completion.bash"),
        "zsh" => ZSH_AUTOLOAD,
        _ => "",
    };
    Ok(io::stdout().write_all(addition.as_bytes())?)
}

/// Prints the candidates and exits, if a shell has asked for them.
pub fn complete_if_requested() {
    CompleteEnv::with_factory(|| hide_options(Cli::command()))
        .var(VARIABLE)
        .complete();
}

/// Keeps the options out of a list of names or commands. clap still offers hidden options when
/// nothing else matches, as after a dash.
fn hide_options(mut command: clap::Command) -> clap::Command {
    // This adds --help and the global options to the subcommands.
    command.build();
    command
        .mut_args(|argument| {
            let is_option = !argument.is_positional();
            argument.hide(is_option)
        })
        .mut_subcommands(hide_options)
}

pub fn contexts() -> ArgValueCandidates {
    ArgValueCandidates::new(|| candidates(crate::contexts::names()))
}

pub fn topics() -> ArgValueCandidates {
    from_cluster(async |session| {
        let topics = session.kafka().await?.list_topics().await?;
        Ok(topics.into_iter().map(|topic| topic.name).collect())
    })
}

pub fn deleted_topics() -> ArgValueCandidates {
    from_cluster(async |session| {
        let deleted = session.kafka().await?.list_deleted_topics().await?;
        Ok(deleted.topics.into_iter().map(|topic| topic.name).collect())
    })
}

pub fn groups() -> ArgValueCandidates {
    from_cluster(async |session| {
        let groups = session
            .kafka()
            .await?
            .list_groups(&Default::default())
            .await?;
        Ok(groups.into_iter().map(|group| group.name).collect())
    })
}

pub fn subjects() -> ArgValueCandidates {
    from_cluster(async |session| {
        Ok(session
            .settings()?
            .rest(&REGISTRY)?
            .get(&["subjects"], &[])
            .await?)
    })
}

pub fn connectors() -> ArgValueCandidates {
    from_cluster(async |session| {
        Ok(session
            .settings()?
            .rest(&CONNECT)?
            .get(&["connectors"], &[])
            .await?)
    })
}

fn from_cluster(
    list: impl AsyncFn(&Session) -> Result<Vec<String>> + Send + Sync + 'static,
) -> ArgValueCandidates {
    let fetch = move || {
        let session = typed_session()?;
        let names = async { tokio::time::timeout(LOOKUP_TIMEOUT, list(&session)).await };
        millrace_process::block_on(&mut tokio::runtime::Builder::new_current_thread(), names)??
    };
    ArgValueCandidates::new(move || candidates(fetch()))
}

/// Parses the global options on the unfinished command line.
fn typed_session() -> Result<Session> {
    let words = std::env::args_os().skip_while(|word| word != "--").skip(1);
    let matches = Cli::command()
        .ignore_errors(true)
        .try_get_matches_from(words)?;
    Ok(Session::from_arg_matches(&matches)?)
}

/// Leaves out names that a shell would interpret. Bash inserts a candidate without quotes, and any
/// client can create a group with a name such as `$(command)`.
fn candidates(names: Result<Vec<String>>) -> Vec<CompletionCandidate> {
    let is_plain = |character: char| character.is_alphanumeric() || "._-@/".contains(character);
    let plain = names
        .unwrap_or_default()
        .into_iter()
        .filter(|name| name.chars().all(is_plain) && !name.starts_with('-'));
    plain.map(CompletionCandidate::new).collect()
}
