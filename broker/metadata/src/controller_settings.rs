//! The static settings that Kafka reads on the active controller instead of the brokers.
//!
//! In Millrace, the broker that receives a request validates it and fills in its defaults. The
//! active controller therefore sends these settings with its response to every command, including
//! the read barrier that precedes such a request.

use millrace_config::BrokerConfig;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Settings that have an effect on Kafka's controllers, but that only Millrace's brokers read.
const READ_BY_BROKERS: [&str; 6] = [
    "authorizer.class.name",
    "controller.quota.window.num",
    "controller.quota.window.size.seconds",
    "delegation.token.expiry.time.ms",
    "delegation.token.max.lifetime.ms",
    "min.insync.replicas",
];

/// The settings of a node that apply to the whole cluster while it is the active controller.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ControllerSettings {
    pub num_partitions: i32,
    pub default_replication_factor: i32,
    pub delete_topic_enable: bool,
    pub auto_leader_rebalance_enable: bool,
    pub leader_imbalance_check_interval_seconds: i64,
    /// The settings in `READ_BY_BROKERS` that a dedicated controller sets, with their values.
    broker_settings: BTreeMap<String, String>,
}

/// A setting that is missing on the nodes that read it.
#[derive(Debug)]
pub struct MisplacedSetting<'a> {
    pub name: &'a str,
    pub controller_value: String,
    /// The nodes on which the setting belongs: "controllers" or "brokers".
    pub belongs_on: &'static str,
}

impl ControllerSettings {
    pub fn from_config(config: &BrokerConfig) -> ControllerSettings {
        let broker_settings = READ_BY_BROKERS
            .into_iter()
            .filter(|name| config.is_dedicated_controller && config.is_explicit(name))
            .filter_map(|name| Some((name.to_owned(), config.get(name)?)))
            .collect();
        ControllerSettings {
            num_partitions: config.num_partitions,
            default_replication_factor: config.default_replication_factor,
            delete_topic_enable: config.delete_topic_enable,
            auto_leader_rebalance_enable: config.auto_leader_rebalance_enable,
            leader_imbalance_check_interval_seconds: config.leader_imbalance_check_interval_seconds,
            broker_settings,
        }
    }

    /// Returns the settings on which this controller and a broker disagree, such that a value that
    /// the user has chosen does not apply.
    pub fn misplaced(&self, broker: &BrokerConfig) -> Vec<MisplacedSetting<'_>> {
        let read_by_controller: [(&str, &dyn ToString); 5] = [
            ("num.partitions", &self.num_partitions),
            (
                "default.replication.factor",
                &self.default_replication_factor,
            ),
            ("delete.topic.enable", &self.delete_topic_enable),
            (
                "auto.leader.rebalance.enable",
                &self.auto_leader_rebalance_enable,
            ),
            (
                "leader.imbalance.check.interval.seconds",
                &self.leader_imbalance_check_interval_seconds,
            ),
        ];

        // A node with the controller role has these settings for the time when it is active.
        let for_controllers = read_by_controller
            .into_iter()
            .filter(|(name, _)| !broker.is_controller && broker.is_explicit(name))
            .map(|(name, value)| MisplacedSetting {
                name,
                controller_value: value.to_string(),
                belongs_on: "controllers",
            });
        let for_brokers = self
            .broker_settings
            .iter()
            .filter(|(name, _)| !broker.is_dedicated_controller && !broker.is_explicit(name))
            .map(|(name, value)| MisplacedSetting {
                name,
                controller_value: value.clone(),
                belongs_on: "brokers",
            });

        for_controllers
            .chain(for_brokers)
            .filter(|setting| broker.get(setting.name).as_ref() != Some(&setting.controller_value))
            .collect()
    }
}
