//! Describing and altering the configuration of topics, brokers and other resources.
//!
//! Requests about one broker or its loggers go to that broker, and the others to any broker.
//! Changes are incremental (KIP-339): settings that a request does not name keep their values.

use super::topics::{classify_result, missing_result};
use crate::Error;
use crate::client::Client;
use crate::connection::Connection;
use crate::wire::messages::describe_configs_request::DescribeConfigsResource;
use crate::wire::messages::describe_configs_response::DescribeConfigsResourceResult;
use crate::wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use crate::wire::messages::{
    DescribeConfigsRequest, IncrementalAlterConfigsRequest, ListConfigResourcesRequest, StrBytes,
};
use crate::wire::{ErrorCode, ignored_config};

const FIRST_VERSION_WITH_DOCUMENTATION: i16 = 3;

/// Bounds the size of a response with the settings of many topics or groups.
const MAX_RESOURCES_PER_REQUEST: usize = 200;

/// The kind of resource that a configuration belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResourceType {
    Topic,
    Broker,
    BrokerLogger,
    ClientMetrics,
    Group,
}

impl ResourceType {
    const ALL: [ResourceType; 5] = [
        ResourceType::Topic,
        ResourceType::Broker,
        ResourceType::BrokerLogger,
        ResourceType::ClientMetrics,
        ResourceType::Group,
    ];

    fn from_code(code: i8) -> Option<ResourceType> {
        ResourceType::ALL
            .into_iter()
            .find(|kind| kind.code() == code)
    }

    fn code(self) -> i8 {
        match self {
            ResourceType::Topic => 2,
            ResourceType::Broker => 4,
            ResourceType::BrokerLogger => 8,
            ResourceType::ClientMetrics => 16,
            ResourceType::Group => 32,
        }
    }
}

/// A configurable resource. A broker resource with an empty name means the cluster-wide defaults.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConfigResource {
    pub kind: ResourceType,
    pub name: String,
}

impl ConfigResource {
    pub fn topic(name: impl Into<String>) -> ConfigResource {
        ConfigResource {
            kind: ResourceType::Topic,
            name: name.into(),
        }
    }

    pub fn group(name: impl Into<String>) -> ConfigResource {
        ConfigResource {
            kind: ResourceType::Group,
            name: name.into(),
        }
    }

    /// Returns the broker to which requests must go, since only a broker knows its own settings.
    fn broker(&self) -> Option<i32> {
        match self.kind {
            ResourceType::Broker | ResourceType::BrokerLogger => self.name.parse().ok(),
            ResourceType::Topic | ResourceType::ClientMetrics | ResourceType::Group => None,
        }
    }
}

/// The origin of a setting's value. Dynamic values were set through the API, and static ones when
/// the broker started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigSource {
    DynamicTopic,
    DynamicBroker,
    DynamicDefaultBroker,
    StaticBroker,
    Default,
    DynamicBrokerLogger,
    ClientMetrics,
    Group,
    Unknown,
}

impl ConfigSource {
    fn from_code(code: i8) -> ConfigSource {
        match code {
            1 => ConfigSource::DynamicTopic,
            2 => ConfigSource::DynamicBroker,
            3 => ConfigSource::DynamicDefaultBroker,
            4 => ConfigSource::StaticBroker,
            5 => ConfigSource::Default,
            6 => ConfigSource::DynamicBrokerLogger,
            7 => ConfigSource::ClientMetrics,
            8 => ConfigSource::Group,
            _ => ConfigSource::Unknown,
        }
    }

    /// Returns the name that Kafka's tools print.
    pub fn name(self) -> &'static str {
        match self {
            ConfigSource::DynamicTopic => "DYNAMIC_TOPIC_CONFIG",
            ConfigSource::DynamicBroker => "DYNAMIC_BROKER_CONFIG",
            ConfigSource::DynamicDefaultBroker => "DYNAMIC_DEFAULT_BROKER_CONFIG",
            ConfigSource::StaticBroker => "STATIC_BROKER_CONFIG",
            ConfigSource::Default => "DEFAULT_CONFIG",
            ConfigSource::DynamicBrokerLogger => "DYNAMIC_BROKER_LOGGER_CONFIG",
            ConfigSource::ClientMetrics => "DYNAMIC_CLIENT_METRICS_CONFIG",
            ConfigSource::Group => "DYNAMIC_GROUP_CONFIG",
            ConfigSource::Unknown => "UNKNOWN",
        }
    }
}

/// One of the values that a setting has or inherits, such as the broker's `log.retention.ms` for a
/// topic's `retention.ms`.
#[derive(Clone, Debug)]
pub struct ConfigSynonym {
    pub name: String,
    pub value: Option<String>,
    pub source: ConfigSource,
}

/// The effective value of one setting, with its source, and its synonyms in order of precedence.
#[derive(Clone, Debug)]
pub struct ConfigEntry {
    pub name: String,
    /// `None` if unset or sensitive.
    pub value: Option<String>,
    pub source: ConfigSource,
    pub is_sensitive: bool,
    pub is_read_only: bool,
    /// The reason why the setting has no effect. Only Millrace's brokers report one.
    pub ignored_reason: Option<String>,
    pub synonyms: Vec<ConfigSynonym>,
}

/// A change to one setting, as its name and a value. `Delete` restores the inherited value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AlterConfig {
    Set(String, String),
    Delete(String),
}

impl AlterConfig {
    pub fn name(&self) -> &str {
        match self {
            AlterConfig::Set(name, _) | AlterConfig::Delete(name) => name,
        }
    }
}

impl Client {
    /// Lists the resources that have or can have their own configuration (KIP-1142). Groups are
    /// listed only if they have at least one setting.
    pub async fn list_config_resources(
        &self,
        kinds: &[ResourceType],
    ) -> Result<Vec<ConfigResource>, Error> {
        let listed = self
            .retry("listConfigResources", || async {
                let mut request = ListConfigResourcesRequest::default();
                let connection = self.any_broker().await?;
                let version =
                    connection.negotiated_version::<ListConfigResourcesRequest>(i16::MAX)?;
                // Version 0 has no type filter and lists only client metrics resources.
                if version == 0 && kinds != [ResourceType::ClientMetrics] {
                    return Err(Error::from_code(ErrorCode::UnsupportedVersion, None));
                }
                if version > 0 {
                    request.resource_types = kinds.iter().map(|kind| kind.code()).collect();
                }
                let response = connection.send_version(version, &request).await?;
                let checked = classify_result(response.error_code, None)?;
                Ok(checked.map(|()| response.config_resources))
            })
            .await??;
        let listed = listed.into_iter().filter_map(|resource| {
            Some(ConfigResource {
                kind: ResourceType::from_code(resource.resource_type)?,
                name: resource.resource_name.to_string(),
            })
        });
        Ok(listed.collect())
    }

    pub async fn describe_configs(
        &self,
        resource: &ConfigResource,
    ) -> Result<Vec<ConfigEntry>, Error> {
        let mut requested = DescribeConfigsResource::default();
        requested.resource_type = resource.kind.code();
        requested.resource_name = StrBytes::from_string(resource.name.clone());
        requested.configuration_keys = None;
        let mut request = DescribeConfigsRequest::default();
        request.resources = vec![requested];
        request.include_synonyms = true;

        let operation_name = "describeConfigs";
        if resource.broker().is_some() && self.metadata().brokers.is_empty() {
            self.retry(operation_name, || async {
                self.refresh(crate::client::TopicSelection::None, false)
                    .await
            })
            .await?;
        }

        let entries = self
            .retry(operation_name, || async {
                let connection = self.connection_for(resource).await?;
                let version = connection.negotiated_version::<DescribeConfigsRequest>(i16::MAX)?;
                let mut request = request.clone();
                request.include_documentation = version >= FIRST_VERSION_WITH_DOCUMENTATION;

                let response = connection.send_version(version, &request).await?;
                let result = response
                    .results
                    .into_iter()
                    .next()
                    .ok_or_else(|| missing_result(&resource.name))?;
                let checked = classify_result(result.error_code, result.error_message.as_deref())?;
                Ok(checked.map(|()| result.configs))
            })
            .await??;

        Ok(entries.iter().map(config_entry).collect())
    }

    /// Describes the settings `keys` of many topics or groups, in the order of `names`.
    pub async fn describe_settings(
        &self,
        kind: ResourceType,
        names: &[String],
        keys: &[&str],
    ) -> Result<Vec<Result<Vec<ConfigEntry>, Error>>, Error> {
        let keys = Vec::from_iter(
            keys.iter()
                .map(|&key| StrBytes::from_string(key.to_owned())),
        );
        let mut results = Vec::new();
        for chunk in names.chunks(MAX_RESOURCES_PER_REQUEST) {
            let send = |names| self.send_describe_settings(kind, names, &keys);
            results.extend(self.send_batch("describeConfigs", chunk, send).await?);
        }
        Ok(results)
    }

    async fn send_describe_settings(
        &self,
        kind: ResourceType,
        names: Vec<String>,
        keys: &[StrBytes],
    ) -> Result<Vec<Result<Vec<ConfigEntry>, Error>>, Error> {
        let mut request = DescribeConfigsRequest::default();
        for name in &names {
            let mut resource = DescribeConfigsResource::default();
            resource.resource_type = kind.code();
            resource.resource_name = StrBytes::from_string(name.clone());
            resource.configuration_keys = Some(keys.to_vec());
            request.resources.push(resource);
        }
        let response = self.query(&request).await?;

        let mut results = Vec::new();
        for name in &names {
            let result = response
                .results
                .iter()
                .find(|result| result.resource_name.as_str() == name.as_str())
                .ok_or_else(|| missing_result(name))?;
            let checked = Error::check(result.error_code, result.error_message.as_deref());
            results.push(checked.map(|()| result.configs.iter().map(config_entry).collect()));
        }
        Ok(results)
    }

    pub async fn alter_configs(
        &self,
        resource: &ConfigResource,
        changes: &[AlterConfig],
        validate_only: bool,
    ) -> Result<(), Error> {
        let mut altered = AlterConfigsResource::default();
        altered.resource_type = resource.kind.code();
        altered.resource_name = StrBytes::from_string(resource.name.clone());
        for change in changes {
            let (operation, value) = match change {
                AlterConfig::Set(_, value) => (0, Some(value)),
                AlterConfig::Delete(_) => (1, None),
            };
            let mut config = AlterableConfig::default();
            config.name = StrBytes::from_string(change.name().to_owned());
            config.config_operation = operation;
            config.value = value.cloned().map(StrBytes::from_string);
            altered.configs.push(config);
        }

        let mut request = IncrementalAlterConfigsRequest::default();
        request.resources = vec![altered];
        request.validate_only = validate_only;

        let operation_name = "incrementalAlterConfigs";
        if resource.broker().is_some() && self.metadata().brokers.is_empty() {
            self.retry(operation_name, || async {
                self.refresh(crate::client::TopicSelection::None, false)
                    .await
            })
            .await?;
        }

        self.retry(operation_name, || async {
            let connection = self.connection_for(resource).await?;
            let response = connection.send(&request).await?;
            let result = response
                .responses
                .into_iter()
                .next()
                .ok_or_else(|| missing_result(&resource.name))?;
            classify_result(result.error_code, result.error_message.as_deref())
        })
        .await?
    }

    /// Returns a connection to the node that serves the resource's configs.
    async fn connection_for(&self, resource: &ConfigResource) -> Result<Connection, Error> {
        let Some(id) = resource.broker() else {
            return self.any_broker().await;
        };

        // A controller lists no brokers, and answers in their place.
        if !self.metadata().brokers.contains_key(&id) {
            let connection = self.any_broker().await?;
            if connection.versions().is_controller() {
                return Ok(connection);
            }
        }
        self.broker(id).await
    }
}

fn config_entry(config: &DescribeConfigsResourceResult) -> ConfigEntry {
    let synonyms = config.synonyms.iter().map(|synonym| ConfigSynonym {
        name: synonym.name.to_string(),
        value: synonym.value.as_ref().map(ToString::to_string),
        source: ConfigSource::from_code(synonym.source),
    });
    ConfigEntry {
        name: config.name.to_string(),
        value: config.value.as_ref().map(ToString::to_string),
        source: ConfigSource::from_code(config.config_source),
        is_sensitive: config.is_sensitive,
        is_read_only: config.read_only,
        ignored_reason: config
            .documentation
            .as_deref()
            .and_then(ignored_config::reason)
            .map(str::to_owned),
        synonyms: synonyms.collect(),
    }
}
