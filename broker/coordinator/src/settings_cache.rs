//! Caches the coordinator's settings and rebuilds them when the dynamic broker configuration or a
//! group configuration changes.

use millrace_cluster::EffectiveConfig;
use millrace_config::BrokerConfig;
use millrace_group::settings::{CoordinatorSettings, SkippedSetting};
use millrace_metadata as metadata;
use std::sync::Arc;

pub struct SettingsCache {
    metadata: metadata::MetadataHandle,
    config: EffectiveConfig,
    /// The latest metadata image that `settings` is valid for.
    image: Arc<metadata::MetadataImage>,
    settings: Arc<CoordinatorSettings>,
    skipped: Vec<SkippedSetting>,
}

impl SettingsCache {
    pub fn new(
        metadata: metadata::MetadataHandle,
        startup_config: Arc<BrokerConfig>,
    ) -> SettingsCache {
        let settings = Arc::new(CoordinatorSettings::from_config(&startup_config));
        let mut cache = SettingsCache {
            metadata,
            config: EffectiveConfig::new(startup_config),
            image: Arc::default(),
            settings,
            skipped: Vec::new(),
        };
        cache.settings();
        cache
    }

    /// Returns the current settings. Returns the same `Arc` for as long as they are unchanged.
    pub fn settings(&mut self) -> Arc<CoordinatorSettings> {
        let image = self.metadata.image();
        let previous = std::mem::replace(&mut self.image, image.clone());
        if image.shares_configs_with(&previous) {
            return self.settings.clone();
        }
        self.config.update(&image);
        let config = self.config.current();
        let (settings, skipped) =
            CoordinatorSettings::from_config(config).with_group_overrides(&image, config);
        if skipped != self.skipped {
            for SkippedSetting { group, error } in &skipped {
                tracing::warn!(%group, %error, "ignoring invalid stored group setting");
            }
            self.skipped = skipped;
        }
        if settings != *self.settings {
            self.settings = Arc::new(settings);
        }
        self.settings.clone()
    }
}
