//! What a broker logs, as Kafka's tools see it: `kafka-configs.sh --entity-type broker-loggers`. A logger is a module that has a level of its own, or
//! `root`. Nothing of it is kept: a broker starts with what `MILLRACE_LOG` says.

use super::alter::invalid_request;
use super::refusal::Refused;
use super::{Call, text};
use millrace_config::Change;
use millrace_common::log_filter::{LogFilter, ROOT};
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_configs_response::DescribeConfigsResourceResult;
use tracing::level_filters::LevelFilter;

/// `DYNAMIC_BROKER_LOGGER_CONFIG`
const OF_LOGGER: i8 = 6;
const STRING: i8 = 2;

/// Whose modules may be named before they have a level.
const OURS: &str = "millrace";

pub fn describe(filter: Option<&LogFilter>) -> Vec<DescribeConfigsResourceResult> {
    let levels = match filter {
        Some(filter) => filter.levels(),
        None => [(ROOT.to_owned(), LevelFilter::current())].into(),
    };
    let describe = |(name, level): (String, LevelFilter)| {
        let mut setting = DescribeConfigsResourceResult::default();
        setting.name = text(name);
        setting.value = Some(text(level.to_string().to_uppercase()));
        setting.read_only = filter.is_none();
        setting.config_source = OF_LOGGER;
        setting.config_type = STRING;
        setting.documentation = None;
        setting
    };
    levels.into_iter().map(describe).collect()
}

pub fn alter<'a>(
    call: &Call,
    node: &str,
    changes: impl Iterator<Item = (&'a str, &'a Change)>,
    validate_only: bool,
) -> Result<(), Refused> {
    let me = call.broker.id();
    match node.parse::<i32>() {
        Ok(id) if id == me => {}
        Ok(_) => {
            let why = format!("Unexpected node id. Expected {me}, but received {node}");
            return Err(invalid_request(&why));
        }
        Err(_) => {
            let why = format!("Node id must be an integer, but it is: {node}");
            return Err(invalid_request(&why));
        }
    }
    let Some(filter) = &call.broker.log_filter else {
        let why = "this program writes its log without a filter that can be changed";
        return Err(invalid_request(why));
    };
    let mut levels = filter.levels();
    for (name, change) in changes {
        let is_there = levels.contains_key(name) || is_module(name);
        if !is_there {
            let why = format!(
                "Logger {name} does not exist! There are {ROOT} and modules, as in millrace_broker::net"
            );
            return Err(Refused::new(ErrorCode::InvalidConfig, why));
        }
        match change {
            Change::Set(value) => {
                levels.insert(name.to_owned(), level(name, value)?);
            }
            Change::Delete if name == ROOT => {
                let why = "Removing the log level of the root logger is not allowed";
                return Err(invalid_request(why));
            }
            Change::Delete => {
                levels.remove(name);
            }
            Change::Append(_) | Change::Subtract(_) => {
                let why = "APPEND and SUBTRACT are not allowed for the BROKER_LOGGER resource";
                return Err(invalid_request(why));
            }
        }
    }
    if validate_only {
        return Ok(());
    }
    let set = filter.set_levels(&levels);
    set.map(drop)
        .map_err(|error| invalid_request(&error.to_string()))
}

fn is_module(name: &str) -> bool {
    let is_word = |word: &str| {
        let mut letters = word.chars();
        !word.is_empty() && letters.all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
    };
    name.starts_with(OURS) && name.split("::").all(is_word)
}

fn level(name: &str, value: &str) -> Result<LevelFilter, Refused> {
    Ok(match value {
        "OFF" => LevelFilter::OFF,
        "FATAL" | "ERROR" => LevelFilter::ERROR,
        "WARN" => LevelFilter::WARN,
        "INFO" => LevelFilter::INFO,
        "DEBUG" => LevelFilter::DEBUG,
        "TRACE" => LevelFilter::TRACE,
        _ => {
            let why = format!(
                "Cannot set the log level of {name} to {value} as it is not a supported log level. \
                 Valid log levels are OFF, FATAL, ERROR, WARN, INFO, DEBUG and TRACE"
            );
            return Err(Refused::new(ErrorCode::InvalidConfig, why));
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modules_of_ours_may_be_named_and_nothing_that_would_be_two_filters() {
        assert!(is_module("millrace_broker") && is_module("millrace_broker::net"));
        for name in [
            "kafka.server.KafkaApis",
            "millrace_broker::",
            "millrace,x",
            "millrace[a]",
            "",
        ] {
            assert!(!is_module(name), "{name}");
        }
    }
}
