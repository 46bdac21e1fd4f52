//! The notice with which DescribeConfigs reports that the broker ignores a setting.
//!
//! The notice is the last sentence of the setting's documentation (KIP-569), so that other
//! projects' tools can show it too. Apache Kafka's documentation never contains it.

const NOTICE: &str = " It has no effect in Millrace: ";

/// Returns the documentation of a setting that is ignored for `reason`.
pub fn documentation(description: &str, reason: &str) -> String {
    format!("{description}{NOTICE}{reason}.")
}

/// Returns why the setting with this documentation is ignored, or `None` if it takes effect.
pub fn reason(documentation: &str) -> Option<&str> {
    let (_, reason) = documentation.split_once(NOTICE)?;
    reason.strip_suffix('.')
}
