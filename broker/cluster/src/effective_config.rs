//! The broker's effective configuration: its static configuration plus dynamic overrides.

use millrace_config::{BrokerConfig, DynamicLevel, DynamicSettings};
use millrace_metadata::{ConfigResource, MetadataImage};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Caches the effective configuration, which requests read often. It is recomputed only when the
/// overrides change.
pub struct EffectiveConfig {
    static_config: Arc<BrokerConfig>,
    /// The per-broker and cluster-wide overrides from which `current` was computed. `None` before
    /// the first image.
    overrides: Option<[BTreeMap<String, String>; 2]>,
    current: Arc<BrokerConfig>,
}

impl EffectiveConfig {
    pub fn new(static_config: Arc<BrokerConfig>) -> EffectiveConfig {
        EffectiveConfig {
            current: static_config.clone(),
            static_config,
            overrides: None,
        }
    }

    pub fn current(&self) -> &Arc<BrokerConfig> {
        &self.current
    }

    /// Applies the overrides in `image`. Returns true if they changed.
    pub fn update(&mut self, image: &MetadataImage) -> bool {
        let own = image.configs(&ConfigResource::Broker(self.static_config.node_id));
        let all = image.configs(&ConfigResource::AllBrokers);
        let none = BTreeMap::new();
        let own = own.unwrap_or(&none);
        let all = all.unwrap_or(&none);
        if self
            .overrides
            .as_ref()
            .is_some_and(|overrides| [own, all] == [&overrides[0], &overrides[1]])
        {
            return false;
        }
        let current = self.static_config.with_dynamic(
            &read(own, DynamicLevel::Broker),
            &read(all, DynamicLevel::Cluster),
        );
        if current.ignores_connection_limits() {
            tracing::warn!(
                "ignoring a dynamic connection limit, because it would lock all clients out or \
                 millrace.ignore.dynamic.connection.limits is set"
            );
        }
        self.current = Arc::new(current);
        self.overrides = Some([own.clone(), all.clone()]);
        true
    }
}

fn read(stored: &BTreeMap<String, String>, level: DynamicLevel) -> DynamicSettings {
    let pairs = stored
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    let (settings, skipped) = DynamicSettings::from_stored(pairs, level);
    for error in skipped {
        tracing::warn!(%error, "skipping an invalid stored broker setting");
    }
    settings
}
