//! Changes the log filter at runtime, either as one filter string over HTTP or per logger, as
//! Kafka's tools do.

use std::collections::BTreeMap;
use std::str::FromStr as _;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::{EnvFilter, Registry, reload};

/// The name of the default logger, which covers all modules without a level of their own.
pub const ROOT: &str = "root";

/// The longest filter. Each log statement may be compared with all of its directives.
const MAX_FILTER_BYTES: usize = 16 << 10;

/// Log levels by module path, plus [`ROOT`].
pub type LogLevels = BTreeMap<String, LevelFilter>;

/// A handle to the process's log filter.
#[derive(Clone)]
pub struct LogFilter {
    handle: reload::Handle<EnvFilter, Registry>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogFilterError {
    #[error(
        "the filter is empty; use a level or a filter, such as info or info,millrace_api::net=debug"
    )]
    Empty,
    #[error("the filter has {0} bytes, and the limit is {MAX_FILTER_BYTES}")]
    TooLong(usize),
    #[error(
        "{0:?} is not a log level; use error, warn, info, debug, trace or off, or target=level as \
         in millrace_api::net=debug"
    )]
    InvalidLevel(String),
    #[error(
        "{directive:?} is not a valid filter: {error}; use target=level, as in \
         millrace_api::net=debug"
    )]
    Malformed { directive: String, error: String },
    #[error("logging has shut down")]
    ShutDown,
}

impl LogFilter {
    /// Returns the filter layer and its handle. The layer must be installed below the one that
    /// writes the log.
    pub fn new(filter: EnvFilter) -> (reload::Layer<EnvFilter, Registry>, LogFilter) {
        let (layer, handle) = reload::Layer::new(filter);
        (layer, LogFilter { handle })
    }

    pub fn current(&self) -> String {
        let text = self.handle.with_current(ToString::to_string);
        text.unwrap_or_else(|_| LevelFilter::OFF.to_string())
    }

    /// Replaces the filter and returns the one now in effect.
    pub fn set(&self, text: &str) -> Result<String, LogFilterError> {
        let filter = parse(text)?;
        let before = self.current();
        self.handle
            .reload(filter)
            .map_err(|_| LogFilterError::ShutDown)?;
        let now = self.current();
        tracing::info!(before, now, "log level changed");
        Ok(now)
    }

    pub fn levels(&self) -> LogLevels {
        levels(&self.current())
    }

    pub fn set_levels(&self, levels: &LogLevels) -> Result<String, LogFilterError> {
        self.set(&text(levels))
    }
}

fn levels(filter: &str) -> LogLevels {
    let mut levels = LogLevels::from([(ROOT.to_owned(), LevelFilter::OFF)]);
    let directives = filter.split(',').map(|directive| {
        let (name, level) = directive.rsplit_once('=').unwrap_or((ROOT, directive));
        (name.to_owned(), LevelFilter::from_str(level))
    });
    levels.extend(directives.filter_map(|(name, level)| Some((name, level.ok()?))));
    levels
}

fn text(levels: &LogLevels) -> String {
    let directive = |(name, level): (&String, &LevelFilter)| match name.as_str() {
        ROOT => level.to_string(),
        name => format!("{name}={level}"),
    };
    let directives: Vec<String> = levels.iter().map(directive).collect();
    directives.join(",")
}

/// Parses a filter more strictly than `EnvFilter`, which would take a misspelled level such as
/// `inof` for a target name and disable all other logging.
pub(crate) fn parse(text: &str) -> Result<EnvFilter, LogFilterError> {
    if text.len() > MAX_FILTER_BYTES {
        return Err(LogFilterError::TooLong(text.len()));
    }
    let directives: Vec<&str> = text
        .split(',')
        .map(str::trim)
        .filter(|item| !item.is_empty())
        .collect();
    if directives.is_empty() {
        return Err(LogFilterError::Empty);
    }
    for directive in &directives {
        let level = directive
            .rsplit_once('=')
            .map_or(*directive, |(_, level)| level);
        if LevelFilter::from_str(level).is_err() {
            return Err(LogFilterError::InvalidLevel(level.to_owned()));
        }
    }
    // By default, a field's value is compiled as a regular expression, without any size limit.
    EnvFilter::builder()
        .with_regex(false)
        .parse(directives.join(","))
        .map_err(|error| LogFilterError::Malformed {
            directive: directives.join(","),
            error: error.to_string(),
        })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn levels_and_targets_are_accepted() {
        assert_eq!(parse("debug").unwrap().to_string(), "debug");
        assert_eq!(parse(" OFF\n").unwrap().to_string(), "off");
        let both = parse("info, millrace_api::net=trace").unwrap().to_string();
        assert!(
            both.contains("millrace_api::net=trace") && both.contains("info"),
            "{both}"
        );
    }

    #[test]
    fn each_directive_becomes_a_logger() {
        let both = levels("millrace_api::net=trace,warn");
        let expected = [
            ("millrace_api::net", LevelFilter::TRACE),
            (ROOT, LevelFilter::WARN),
        ];
        let expected = expected.map(|(name, level)| (name.to_owned(), level));
        assert_eq!(both, LogLevels::from(expected));
        assert_eq!(levels(&parse(&text(&both)).unwrap().to_string()), both);
        let one = levels("millrace=debug");
        assert_eq!(one[ROOT], LevelFilter::OFF, "nothing else is logged");
    }

    #[test]
    fn invalid_filter_is_rejected_with_a_hint() {
        assert_eq!(parse(" , ").unwrap_err(), LogFilterError::Empty);
        let error_text = |text: &str| parse(text).unwrap_err().to_string();
        assert!(error_text("inof").contains("\"inof\" is not a log level"));
        assert!(error_text("info,millrace=debgu").contains("\"debgu\" is not a log level"));
        assert!(error_text("millrace_api").contains("target=level"));
        assert!(error_text("a[b=debug").contains("target=level"));
    }

    #[test]
    fn filter_is_short_and_has_no_regular_expressions() {
        assert!(parse("[span{field=(}]=debug").is_ok());
        let long = "a=info,".repeat(5000);
        assert_eq!(parse(&long).unwrap_err(), LogFilterError::TooLong(35_000));
    }
}
