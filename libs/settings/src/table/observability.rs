//! Settings for monitoring and controlling the broker over HTTP, which replaces Kafka's JMX.

use super::settings;
use crate::setting::Support::Supported;
use crate::setting::Validator::{Any, AtLeast, Between};

settings! {
    "millrace.metrics.listener", String, ":9644", Any, Medium, ReadOnly, Supported,
        "The host:port of the HTTP server for /metrics, /healthz, /readyz, /version and \
         /restart-impact. An empty host means all interfaces, and an empty value disables the \
         server. If this is unset and the default port is in use, a free port is chosen.";
    "millrace.control.listener", String, "127.0.0.1:9645", Any, Medium, ReadOnly, Supported,
        "The host:port of the HTTP server for admin commands such as /log-level. It has no \
         authentication. An empty value disables the server. If this is unset and the default port \
         is in use, a free port is chosen.";
    "millrace.metrics.max.topics", Int, "2000", Between(0, 100_000), Low, ReadOnly, Supported,
        "How many topics get their own label in metrics. The remaining topics are aggregated as \
         _other.";
    "millrace.metrics.max.group.topics", Int, "10000", Between(0, 100_000), Low, ReadOnly, Supported,
        "How many group and topic pairs get their own lag metric. Groups with members come first, \
         and then those with the latest commits. The other pairs are aggregated as _other.";
    "millrace.slow.request.ms", Long, "1000", AtLeast(0), Low, ReadOnly, Supported,
        "Requests that take longer than this are logged, not counting the time that a fetch waits \
         for records. With 0, none are logged.";
}
