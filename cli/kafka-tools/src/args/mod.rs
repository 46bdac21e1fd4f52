//! Runs clap with the conventions of Kafka's tools, and defines value types that tools share.
//!
//! Each tool derives [`Parser`] for its options and calls [`parse`]. On top of clap's syntax, a
//! long option may have a single dash, a required value may start with a dash, a flag may be
//! repeated, and a subcommand may follow its options. Usage errors exit with code 1. The tools
//! that accept abbreviated options in Kafka set `infer_long_args`.
//!
//! Unlike in Kafka, a stray positional argument is an error: if it were ignored,
//! `--delete --topic a b` would appear to have deleted both topics.
//!
//! Note that clap does not enforce `requires = "x"` if `x` conflicts with a given option. To limit
//! an option to one action, declare a conflict with the other actions instead.

#[cfg(test)]
pub mod tests;

use crate::failure::Failure;
use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Command, Parser};
use std::num::ParseIntError;
use std::str::FromStr;

/// The tools whose `--help` succeeds. The others print it on standard error and exit with code 1,
/// as most of Kafka's do.
const HELP_ON_STDOUT: [&str; 2] = ["kafka-cluster", "kafka-storage"];

/// Parses the arguments. `--help` and `--version` return a [`Failure`] that holds their output.
pub fn parse<T: Parser>(args: &[String]) -> Result<T, Failure> {
    let mut command = T::command()
        .version(env!("CARGO_PKG_VERSION"))
        .propagate_version(true)
        .disable_help_subcommand(true)
        .mut_args(relax)
        .mut_subcommands(|subcommand| subcommand.mut_args(relax));
    command.build();
    let mut normalized = normalize(&command, args);
    normalized.insert(0, command.get_name().to_owned());
    command
        .try_get_matches_from_mut(normalized)
        .and_then(|matches| T::from_arg_matches(&matches))
        .map_err(|error| to_failure(&error, command.get_name(), args))
}

/// Lets a flag be repeated, and lets an option with exactly one value take any next argument.
fn relax(arg: Arg) -> Arg {
    if arg.get_action().takes_values() {
        let has_one_value = !arg.is_positional() && arg.get_num_args().is_none();
        arg.allow_hyphen_values(has_one_value)
    } else {
        let id = arg.get_id().clone();
        arg.overrides_with(id)
    }
}

/// Rewrites `-name` as `--name`, and moves the subcommand to the front. Values are left alone.
fn normalize(command: &Command, args: &[String]) -> Vec<String> {
    let mut subcommand = None;
    let mut normalized = Vec::new();
    let mut args = args.iter().cloned();
    while let Some(mut arg) = args.next() {
        if subcommand.is_none() && command.find_subcommand(&arg).is_some() {
            subcommand = Some(arg);
            continue;
        }
        if find_long(command, &format!("-{arg}")).is_some() {
            arg.insert(0, '-');
        }
        let takes_next = !arg.contains('=')
            && find_long(command, &arg).is_some_and(Arg::is_allow_hyphen_values_set);
        normalized.push(arg);
        if takes_next {
            normalized.extend(args.next());
        }
    }
    subcommand.into_iter().chain(normalized).collect()
}

/// Finds the option for `--name` or `--name=value` in the command or any of its subcommands.
fn find_long<'a>(command: &'a Command, arg: &str) -> Option<&'a Arg> {
    let name = arg.strip_prefix("--")?.split('=').next()?;
    let commands = command.get_subcommands().chain([command]);
    commands.flat_map(Command::get_arguments).find(|option| {
        let names = option.get_long_and_visible_aliases();
        names.is_some_and(|names| names.contains(&name))
    })
}

fn to_failure(error: &clap::Error, tool: &str, args: &[String]) -> Failure {
    let text = error.to_string();
    let is_option = error
        .get(ContextKind::InvalidArg)
        .is_some_and(|arg| arg.to_string().starts_with("--"));
    match error.kind() {
        ErrorKind::DisplayVersion => Failure::version(),
        ErrorKind::DisplayHelp if HELP_ON_STDOUT.contains(&tool) => Failure {
            exit_code: 0,
            ..Failure::on_stdout(text.trim_end())
        },
        // The shell may have split a password that contains a space, and clap would print the rest.
        ErrorKind::UnknownArgument
            if !is_option && args.iter().any(|arg| arg.contains("password=")) =>
        {
            Failure::usage(
                "an argument is not the value of any option; put quotes around values with spaces",
            )
        }
        _ => Failure::on_stderr(text.trim_end()),
    }
}

/// Returns the actions that are not `allowed`, for an option's `conflicts_with_all`.
pub fn except(actions: &[&'static str], allowed: &[&str]) -> Vec<&'static str> {
    actions
        .iter()
        .filter(|action| !allowed.contains(action))
        .copied()
        .collect()
}

/// Parses a broker or partition ID in a list, which may have spaces around its commas.
pub fn parse_id(text: &str) -> Result<i32, ParseIntError> {
    text.trim().parse()
}

/// Broker or partition IDs, separated by commas. Empty items are skipped.
#[derive(Clone, Debug, Default)]
pub struct IdList(pub Vec<i32>);

impl FromStr for IdList {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<IdList, ParseIntError> {
        let ids = text.split(',').filter(|id| !id.is_empty());
        ids.map(parse_id).collect::<Result<_, _>>().map(IdList)
    }
}

/// A setting given as `key=value`. The value may be empty, or contain more equals signs.
#[derive(Clone, Debug)]
pub struct Property {
    pub key: String,
    pub value: String,
}

impl FromStr for Property {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Property, Self::Err> {
        let (key, value) = text.split_once('=').ok_or("expected key=value")?;
        Ok(Property {
            key: key.trim().to_owned(),
            value: value.to_owned(),
        })
    }
}
