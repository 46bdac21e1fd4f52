//! Keeps dynamic connection limits from locking administrators out. These limits are stored in the
//! metadata, so they survive a restart, and only a client that can connect can change them.

use super::broker::BrokerConfig;
use super::dynamic::{DynamicConfigError, DynamicSettings};
use std::net::IpAddr;

/// An admin client opens one connection to bootstrap and a second one for its requests.
const MIN_CONNECTIONS: i64 = 2;

impl BrokerConfig {
    /// Returns how many connections `address` may have open.
    pub fn max_connections_from(&self, address: IpAddr) -> i64 {
        let own = self.max_connections_by_address.get(&address.to_string());
        own.map_or(self.max_connections_per_ip.into(), |max| (*max).into())
    }

    /// Restores the limits of `static_config` wherever a dynamic limit would admit no admin client
    /// at all, or everywhere if `millrace.ignore.dynamic.connection.limits` is set. The dynamic
    /// values stay in the layers, so that they can still be described and deleted.
    pub(super) fn ignore_lockouts(&mut self, static_config: &BrokerConfig) {
        let ignore_all = self.ignore_dynamic_connection_limits;
        if ignore_all || i64::from(self.max_connections) < MIN_CONNECTIONS {
            self.max_connections = static_config.max_connections;
        }
        if ignore_all || self.max_connection_creation_rate < 1 {
            self.max_connection_creation_rate = static_config.max_connection_creation_rate;
        }
        let highest = self
            .max_connections_by_address
            .values()
            .fold(self.max_connections_per_ip.into(), |highest: i64, max| {
                highest.max((*max).into())
            });
        if ignore_all || highest < MIN_CONNECTIONS {
            self.max_connections_per_ip = static_config.max_connections_per_ip;
            self.max_connections_by_address = static_config.max_connections_by_address.clone();
        }
    }

    /// Returns true if a dynamic connection limit is stored but not enforced.
    pub fn ignores_connection_limits(&self) -> bool {
        *self != self.with_layers(self.layers.clone())
    }

    /// Rejects a change of the dynamic settings after which the client at `requester` could not
    /// connect to undo it. Each pair holds the per-broker and the cluster-wide settings.
    pub fn check_lockout(
        &self,
        before: [&DynamicSettings; 2],
        after: [&DynamicSettings; 2],
        requester: IpAddr,
    ) -> Result<(), DynamicConfigError> {
        let limits = |[broker, cluster]: [&DynamicSettings; 2]| -> [i64; 3] {
            let config = self.with_dynamic_unchecked(broker, cluster);
            [
                config.max_connections.into(),
                config.max_connections_from(requester),
                config.max_connection_creation_rate.into(),
            ]
        };
        let (before, after) = (limits(before), limits(after));
        let minimums = [
            ("max.connections", MIN_CONNECTIONS),
            ("max.connections.per.ip or its override", MIN_CONNECTIONS),
            ("max.connection.creation.rate", 1),
        ];
        for (at, (name, min)) in minimums.into_iter().enumerate() {
            let value = after[at];
            if value < min && value != before[at] {
                return Err(DynamicConfigError::Lockout {
                    name,
                    value,
                    min,
                    requester,
                });
            }
        }
        Ok(())
    }
}
