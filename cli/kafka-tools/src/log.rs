//! Logging to standard error in the layout of Kafka's tools: `[time] LEVEL message (source)`.

use millrace_client::admin::{ConfigResource, ResourceType};
use millrace_process::{InvalidLogVariable, Logging};
use std::fmt;
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::FmtContext;
use tracing_subscriber::fmt::format::{FormatEvent, FormatFields, Writer};
use tracing_subscriber::registry::LookupSpan;

struct KafkaLayout;

impl<S, N> FormatEvent<S, N> for KafkaLayout
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let metadata = event.metadata();
        write!(writer, "[{}] {} ", now(), metadata.level())?;
        context
            .field_format()
            .format_fields(writer.by_ref(), event)?;
        writeln!(writer, " ({})", metadata.target().replace("::", "."))
    }
}

/// Installs the logger. It prints warnings and errors unless `MILLRACE_LOG` sets another filter.
pub fn init() -> Result<(), InvalidLogVariable> {
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    Logging::new("warn").install_with(lines.event_format(KafkaLayout))?;
    Ok(())
}

fn now() -> String {
    jiff::ZonedDateTime::now()
        .strftime("%Y-%m-%d %H:%M:%S,%3f")
        .to_string()
}

/// Logs a fatal error as Kafka's tools log a caught exception: the message, then the source on the
/// next line.
pub fn fatal(source: &str, message: &str) {
    eprintln!("[{}] ERROR {message}\n ({source})", now());
}

/// Logs an error as Kafka's tools do, with its cause on the next line.
pub fn error(source: &str, message: &str, cause: &str) {
    eprintln!("[{}] ERROR {message} ({source})\n{cause}", now());
}

/// Prints warnings about the settings of a topic or a broker. They go to standard error, because
/// scripts parse the output.
pub fn config_warnings(resource: &ConfigResource, warnings: &[String]) {
    let owner = match resource.kind {
        ResourceType::Broker if resource.name.is_empty() => "all brokers".to_owned(),
        ResourceType::Broker => format!("broker {}", resource.name),
        _ => format!("topic {}", resource.name),
    };
    for warning in warnings {
        eprintln!("Warning: on {owner}, {warning}");
    }
}
