//! What is logged, changed while the broker runs: as one text over HTTP, or by logger, as Kafka's tools do.

use std::collections::BTreeMap;
use std::str::FromStr as _;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::{EnvFilter, Registry, reload};

/// What has no level of its own.
pub const ROOT: &str = "root";

/// Modules by their paths, and [`ROOT`].
pub type Levels = BTreeMap<String, LevelFilter>;

/// Holds the filter of the process's log.
#[derive(Clone)]
pub struct LogFilter {
    handle: reload::Handle<EnvFilter, Registry>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    #[error(
        "nothing was sent; write a level or a filter, as in info, or info,millrace_broker::net=debug"
    )]
    Empty,
    #[error(
        "{0:?} is no level; there are error, warn, info, debug, trace and off, and target=level as in millrace_broker::net=debug"
    )]
    NoLevel(String),
    #[error(
        "{directive:?} is no filter: {error}; write target=level, as in millrace_broker::net=debug"
    )]
    Malformed { directive: String, error: String },
    #[error("the log has ended")]
    Gone,
}

impl LogFilter {
    /// The layer belongs below the one that writes.
    pub fn new(filter: EnvFilter) -> (reload::Layer<EnvFilter, Registry>, LogFilter) {
        let (layer, handle) = reload::Layer::new(filter);
        (layer, LogFilter { handle })
    }

    pub fn in_effect(&self) -> String {
        let text = self.handle.with_current(ToString::to_string);
        text.unwrap_or_else(|_| LevelFilter::OFF.to_string())
    }

    /// Returns what is in effect now.
    pub fn set(&self, text: &str) -> Result<String, Refused> {
        let filter = parse(text)?;
        let before = self.in_effect();
        self.handle.reload(filter).map_err(|_| Refused::Gone)?;
        let now = self.in_effect();
        tracing::info!(before, now, "log level changed");
        Ok(now)
    }

    pub fn levels(&self) -> Levels {
        levels(&self.in_effect())
    }

    pub fn set_levels(&self, levels: &Levels) -> Result<String, Refused> {
        self.set(&text(levels))
    }
}

fn levels(filter: &str) -> Levels {
    let mut levels = Levels::from([(ROOT.to_owned(), LevelFilter::OFF)]);
    let directives = filter.split(',').map(|directive| {
        let (name, level) = directive.rsplit_once('=').unwrap_or((ROOT, directive));
        (name.to_owned(), LevelFilter::from_str(level))
    });
    levels.extend(directives.filter_map(|(name, level)| Some((name, level.ok()?))));
    levels
}

fn text(levels: &Levels) -> String {
    let directive = |(name, level): (&String, &LevelFilter)| match name.as_str() {
        ROOT => level.to_string(),
        name => format!("{name}={level}"),
    };
    let directives: Vec<String> = levels.iter().map(directive).collect();
    directives.join(",")
}

/// Stricter than the syntax: a word alone would be a target of which everything is logged, and nothing else, which nobody
/// means who writes `inof`.
fn parse(text: &str) -> Result<EnvFilter, Refused> {
    let directives: Vec<&str> = text
        .split(',')
        .map(str::trim)
        .filter(|item| !item.is_empty())
        .collect();
    if directives.is_empty() {
        return Err(Refused::Empty);
    }
    for directive in &directives {
        let level = directive
            .rsplit_once('=')
            .map_or(*directive, |(_, level)| level);
        if LevelFilter::from_str(level).is_err() {
            return Err(Refused::NoLevel(level.to_owned()));
        }
    }
    EnvFilter::builder()
        .parse(directives.join(","))
        .map_err(|error| Refused::Malformed {
            directive: directives.join(","),
            error: error.to_string(),
        })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn levels_and_targets_are_taken() {
        assert_eq!(parse("debug").unwrap().to_string(), "debug");
        assert_eq!(parse(" OFF\n").unwrap().to_string(), "off");
        let both = parse("info, millrace_broker::net=trace")
            .unwrap()
            .to_string();
        assert!(
            both.contains("millrace_broker::net=trace") && both.contains("info"),
            "{both}"
        );
    }

    #[test]
    fn a_filter_is_as_many_loggers_as_it_has_directives() {
        let both = levels("millrace_broker::net=trace,warn");
        let expected = [
            ("millrace_broker::net", LevelFilter::TRACE),
            (ROOT, LevelFilter::WARN),
        ];
        let expected = expected.map(|(name, level)| (name.to_owned(), level));
        assert_eq!(both, Levels::from(expected));
        assert_eq!(levels(&parse(&text(&both)).unwrap().to_string()), both);
        let one = levels("millrace_broker=debug");
        assert_eq!(one[ROOT], LevelFilter::OFF, "nothing else is logged");
    }

    #[test]
    fn what_is_no_filter_is_refused_with_what_would_be_right() {
        assert_eq!(parse(" , ").unwrap_err(), Refused::Empty);
        let why = |text: &str| parse(text).unwrap_err().to_string();
        assert!(why("inof").contains("\"inof\" is no level"));
        assert!(why("info,millrace_broker=debgu").contains("\"debgu\" is no level"));
        assert!(why("millrace_broker").contains("target=level"));
        assert!(why("a[b=debug").contains("target=level"));
    }
}
