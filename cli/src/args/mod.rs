//! An option parser that accepts the same syntax as Kafka's tools.
//!
//! Both `--name value` and `--name=value` work, options can be repeated, and abbreviations are not
//! accepted. Unlike in Kafka, a stray positional argument is an error: if it were ignored,
//! `--delete --topic a b` would appear to have deleted both topics.

mod help;

use crate::failure::Failure;
use std::collections::BTreeMap;
use std::str::FromStr;

/// Whether an option takes a value.
#[derive(Clone, Copy, Debug)]
pub enum Arity {
    Flag,
    /// A required value, with the placeholder shown in the help text.
    Value(&'static str),
    /// An optional value, with its placeholder.
    OptionalValue(&'static str),
}

/// The definition of one option.
#[derive(Clone, Copy, Debug)]
pub struct Opt {
    pub name: &'static str,
    pub arity: Arity,
    pub about: &'static str,
}

pub const fn flag(name: &'static str, about: &'static str) -> Opt {
    Opt {
        name,
        arity: Arity::Flag,
        about,
    }
}

pub const fn value(name: &'static str, placeholder: &'static str, about: &'static str) -> Opt {
    Opt {
        name,
        arity: Arity::Value(placeholder),
        about,
    }
}

/// A tool's description and the options it accepts.
#[derive(Clone, Copy, Debug)]
pub struct ToolSpec {
    pub about: &'static str,
    pub options: &'static [Opt],
}

const HELP: Opt = flag("help", "Show this help.");
const VERSION: Opt = flag("version", "Show the version of these tools.");

/// The parsed options of one invocation.
#[derive(Clone, Debug)]
pub struct Args {
    spec: ToolSpec,
    given: BTreeMap<&'static str, Vec<Option<String>>>,
}

impl ToolSpec {
    fn all(&self) -> impl Iterator<Item = &'static Opt> {
        self.options.iter().chain([&HELP, &VERSION])
    }

    /// Parses the arguments. `--help` and `--version` return a [`Failure`] that holds their output.
    pub fn parse(&self, args: &[String]) -> Result<Args, Failure> {
        let (positionals, parsed) = self.split(args)?;
        match positionals.first() {
            // The shell may have split a password that contains a space.
            Some(_) if args.iter().any(|arg| arg.contains("password=")) => Err(Failure::on_stderr(
                "an argument is not the value of any option; put quotes around values with spaces",
            )),
            Some(positional) => Err(Failure::on_stderr(format!(
                "unexpected argument '{positional}': it is not the value of any option"
            ))),
            None => Ok(parsed),
        }
    }

    /// Like [`Self::parse`], for a tool that takes one subcommand, which may come before or after
    /// the options.
    pub fn parse_command(
        &self,
        args: &[String],
        commands: &[&'static str],
    ) -> Result<(Option<&'static str>, Args), Failure> {
        let (positionals, parsed) = self.split(args)?;
        let Some(positional) = positionals.first() else {
            return Ok((None, parsed));
        };
        let Some(command) = commands.iter().find(|command| *command == positional) else {
            let choices = commands.join(", ");
            return Err(Failure::on_stderr(format!(
                "unknown command '{positional}'; expected one of: {choices}"
            )));
        };
        match positionals.get(1) {
            Some(positional) => Err(Failure::on_stderr(format!(
                "unexpected argument '{positional}' after the command"
            ))),
            None => Ok((Some(command), parsed)),
        }
    }

    /// Splits the arguments into positional arguments and options.
    fn split<'a>(&self, args: &'a [String]) -> Result<(Vec<&'a str>, Args), Failure> {
        let mut positionals = Vec::new();
        let mut given: BTreeMap<&'static str, Vec<Option<String>>> = BTreeMap::new();
        let mut tokens = args.iter().peekable();
        while let Some(token) = tokens.next() {
            let Some(option) = token
                .strip_prefix("--")
                .or_else(|| token.strip_prefix('-').filter(|rest| !rest.is_empty()))
            else {
                positionals.push(token.as_str());
                continue;
            };
            let (name, attached) = match option.split_once('=') {
                Some((name, value)) => (name, Some(value.to_owned())),
                None => (option, None),
            };
            let Some(known) = self.all().find(|known| known.name == name) else {
                return Err(Failure::on_stderr(format!(
                    "unknown option --{name}; see --help"
                )));
            };
            let value = match (known.arity, attached) {
                (Arity::Flag, None) => None,
                (Arity::Flag, Some(_)) => {
                    return Err(Failure::on_stderr(format!(
                        "--{name} does not take a value"
                    )));
                }
                (Arity::Value(_) | Arity::OptionalValue(_), Some(value)) => Some(value),
                (Arity::Value(_), None) => match tokens.next() {
                    Some(value) => Some(value.clone()),
                    None => {
                        return Err(Failure::on_stderr(format!("--{name} needs a value")));
                    }
                },
                (Arity::OptionalValue(_), None) => {
                    tokens.next_if(|next| !next.starts_with('-')).cloned()
                }
            };
            given.entry(known.name).or_default().push(value);
        }
        let args = Args { spec: *self, given };
        if args.has("help") {
            return Err(Failure::on_stderr(format!(
                "{}\n{}",
                self.about,
                self.help()
            )));
        }
        if args.has("version") {
            return Err(Failure::version());
        }
        Ok((positionals, args))
    }

    /// Returns a usage error: the message, followed by the option table.
    pub fn usage(&self, message: impl AsRef<str>) -> Failure {
        Failure::on_stderr(format!("{}\n{}", message.as_ref(), self.help()))
    }
}

impl Args {
    pub fn has(&self, name: &str) -> bool {
        self.given.contains_key(name)
    }

    pub fn usage(&self, message: impl AsRef<str>) -> Failure {
        self.spec.usage(message)
    }

    /// Returns the value of an option, or an error if the option was repeated.
    pub fn value(&self, name: &str) -> Result<Option<&str>, Failure> {
        match self.given.get(name).map(Vec::as_slice) {
            None | Some([]) => Ok(None),
            Some([value]) => Ok(value.as_deref()),
            Some(_) => Err(Failure::on_stderr(format!(
                "--{name} can be given only once"
            ))),
        }
    }

    pub fn values(&self, name: &str) -> impl Iterator<Item = &str> {
        self.given
            .get(name)
            .into_iter()
            .flatten()
            .filter_map(|value| value.as_deref())
    }

    pub fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Failure> {
        let Some(text) = self.value(name)? else {
            return Ok(None);
        };
        match text.parse() {
            Ok(number) => Ok(Some(number)),
            Err(_) => Err(Failure::on_stderr(format!(
                "invalid value '{text}' for --{name}: not a number, or out of range"
            ))),
        }
    }

    pub fn require(&self, names: &[&str]) -> Result<(), Failure> {
        match names.iter().find(|name| !self.has(name)) {
            Some(missing) => Err(self.usage(format!("missing required option --{missing}"))),
            None => Ok(()),
        }
    }

    /// Fails if `name` is combined with any of `others`.
    pub fn forbid(&self, name: &str, others: &[&str]) -> Result<(), Failure> {
        if !self.has(name) {
            return Ok(());
        }
        match others.iter().find(|other| self.has(other)) {
            Some(other) => Err(self.usage(format!("--{name} cannot be combined with --{other}"))),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SPEC: ToolSpec = ToolSpec {
        about: "A test tool.",
        options: &[
            flag("list", "List all."),
            value("topic", "String: topic", "The topic."),
            Opt {
                name: "codec",
                arity: Arity::OptionalValue("String: codec"),
                about: "The codec.",
            },
        ],
    };

    fn parse(line: &str) -> Result<Args, Failure> {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        SPEC.parse(&args)
    }

    #[test]
    fn value_follows_a_space_or_equals_sign() {
        let args = parse("--topic a --list").expect("options");
        assert_eq!(args.value("topic").expect("one"), Some("a"));
        assert!(args.has("list"));
        let args = parse("--topic=a=b").expect("options");
        assert_eq!(args.value("topic").expect("one"), Some("a=b"));
        let args = parse("--codec --list").expect("options");
        assert!(args.has("codec") && args.has("list"));
        assert_eq!(args.value("codec").expect("one"), None);
    }

    #[test]
    fn command_may_appear_anywhere() {
        let check = |line: &str| {
            let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            let parsed = SPEC.parse_command(&args, &["start", "stop"]);
            parsed.map(|(command, _)| command).map_err(|f| f.stderr)
        };
        assert_eq!(check("--topic a start --list"), Ok(Some("start")));
        assert_eq!(check("stop --topic start"), Ok(Some("stop")));
        assert_eq!(check("--list"), Ok(None));
        assert_eq!(
            check("go"),
            Err("unknown command 'go'; expected one of: start, stop".to_owned())
        );
        assert_eq!(
            check("start stop"),
            Err("unexpected argument 'stop' after the command".to_owned())
        );
    }

    fn parse_error(line: &str) -> String {
        parse(line).expect_err("invalid options").stderr
    }

    #[test]
    fn usage_errors_name_the_option() {
        assert_eq!(
            parse_error("--topic a b"),
            "unexpected argument 'b': it is not the value of any option"
        );
        assert_eq!(parse_error("--foo"), "unknown option --foo; see --help");
        assert_eq!(parse_error("--topic"), "--topic needs a value");
        let twice = parse("--topic a --topic b")
            .expect("options")
            .value("topic")
            .expect_err("twice");
        assert_eq!(twice.stderr, "--topic can be given only once");
        let number = parse("--topic a")
            .expect("options")
            .number::<i32>("topic")
            .expect_err("none");
        assert_eq!(
            number.stderr,
            "invalid value 'a' for --topic: not a number, or out of range"
        );
        let missing = parse("--list")
            .expect("options")
            .require(&["list", "topic"])
            .expect_err("missing");
        assert!(
            missing
                .stderr
                .starts_with("missing required option --topic\nOption ")
        );
        let both = parse("--list --topic a")
            .expect("options")
            .forbid("topic", &["list"])
            .expect_err("both");
        assert!(
            both.stderr
                .starts_with("--topic cannot be combined with --list\n")
        );
    }
}
