//! Installs the process's logger, which writes the lines that `MILLRACE_LOG` selects to standard
//! error.

use crate::log_filter::{self, LogFilter, LogFilterError};
use std::io::{IsTerminal as _, stderr};
use tracing_subscriber::layer::{Layered, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer, Registry, fmt, reload};

const VARIABLE: &str = "MILLRACE_LOG";

/// The layout of a log line.
#[derive(Clone, Copy)]
pub enum LogFormat {
    Text,
    /// One object per line, with the event's fields at the top level.
    Json,
}

/// A program's logging options.
pub struct Logging {
    /// The filter that applies if `MILLRACE_LOG` is unset or empty.
    pub default_filter: &'static str,
    /// Levels for noisy libraries, as `target=level`. They apply unless `MILLRACE_LOG` names the
    /// same target.
    pub library_levels: &'static str,
    /// `None` selects text on a terminal, and JSON otherwise.
    pub format: Option<LogFormat>,
    /// Whether a JSON line includes the fields of the enclosing spans.
    pub includes_spans: bool,
}

/// The error for a value of `MILLRACE_LOG` that is not a log filter.
#[derive(Debug, thiserror::Error)]
#[error("{VARIABLE}: {0}")]
pub struct InvalidLogVariable(LogFilterError);

impl Logging {
    pub fn new(default_filter: &'static str) -> Logging {
        Logging {
            default_filter,
            library_levels: "",
            format: None,
            includes_spans: true,
        }
    }

    /// Installs the logger, and returns a handle that changes its filter. Panics if the process
    /// already has a logger.
    pub fn install(&self) -> Result<LogFilter, InvalidLogVariable> {
        let is_terminal = stderr().is_terminal();
        let lines = fmt::layer().with_writer(stderr);
        self.install_with(match (self.format, is_terminal) {
            (Some(LogFormat::Text) | None, true) => lines.boxed(),
            (Some(LogFormat::Text), false) => lines.with_ansi(false).boxed(),
            (Some(LogFormat::Json), _) | (None, false) => lines
                .json()
                .flatten_event(true)
                .with_current_span(self.includes_spans)
                .with_span_list(self.includes_spans)
                .boxed(),
        })
    }

    /// Like [`Logging::install`], for a program that has its own layout.
    pub fn install_with(
        &self,
        lines: impl Layer<Layered<reload::Layer<EnvFilter, Registry>, Registry>> + Send + Sync,
    ) -> Result<LogFilter, InvalidLogVariable> {
        let variable = std::env::var_os(VARIABLE).unwrap_or_default();
        // Of two directives for the same target, the later one wins.
        let directives = match variable.to_string_lossy().trim() {
            "" => [self.library_levels, self.default_filter].join(","),
            filter => [self.library_levels, filter].join(","),
        };
        let filter = log_filter::parse(&directives).map_err(InvalidLogVariable)?;
        let (filter, handle) = LogFilter::new(filter);
        Registry::default().with(filter).with(lines).init();
        Ok(handle)
    }
}
