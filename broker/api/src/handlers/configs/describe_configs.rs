//! DescribeConfigs: returns the configs of topics, brokers and groups, with the source of each
//! value.

use super::alter::{authorize_resource, resource};
use super::loggers;
use crate::{Reply, RequestContext, code, text};
use millrace_config::{
    BrokerConfig, ClientMetricsSettings, ConfigEntry, GroupSettings, Support, TopicSettings,
    topic_name,
};
use millrace_metadata::acls::Operation;
use millrace_metadata::{ConfigResource, MetadataImage};
use millrace_process::log_filter::LogFilter;
use millrace_serving::ApiError;
use millrace_wire::messages::StrBytes;
use millrace_wire::messages::describe_configs_request::DescribeConfigsResource;
use millrace_wire::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use millrace_wire::messages::traits::Encodable as _;
use millrace_wire::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use millrace_wire::{ErrorCode, ignored_config};
use std::collections::HashSet;

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeConfigsRequest,
) -> Reply<DescribeConfigsResponse> {
    let describer = ConfigDescriber {
        image: &ctx.broker.metadata.image(),
        config: &ctx.broker.config(),
        log_filter: ctx.broker.log_filter.as_ref(),
        with_synonyms: request.include_synonyms,
        with_documentation: request.include_documentation,
    };
    let mut response = DescribeConfigsResponse::default();
    // Deduplicate resources, so that a small request cannot cause a huge response.
    let mut seen = HashSet::new();
    for requested in request.resources {
        if !seen.insert((requested.resource_type, requested.resource_name.clone())) {
            continue;
        }
        let access = authorize_resource(
            ctx,
            Operation::DescribeConfigs,
            requested.resource_type,
            &requested.resource_name,
        );
        let result = describer.result(requested, access);
        // The structs are much larger than their encoding, so count them separately.
        let encoded_bytes = result.compute_size(ctx.version).unwrap_or(0);
        let bytes = size_of_val(&*result.configs) + 2 * encoded_bytes;
        if let Err(error) = ctx.grow_response(bytes, bytes).await {
            return error.into();
        }
        response.results.push(result);
    }
    Reply::Response(response)
}

struct ConfigDescriber<'a> {
    image: &'a MetadataImage,
    config: &'a BrokerConfig,
    log_filter: Option<&'a LogFilter>,
    with_synonyms: bool,
    with_documentation: bool,
}

impl ConfigDescriber<'_> {
    fn result(
        &self,
        requested: DescribeConfigsResource,
        access: Result<(), ErrorCode>,
    ) -> DescribeConfigsResult {
        let mut result = DescribeConfigsResult::default();
        match access
            .map_err(ApiError::from)
            .and_then(|()| self.settings(&requested))
        {
            Ok(mut settings) => {
                // As in Kafka, an empty list also selects all configs.
                if let Some(names) = requested
                    .configuration_keys
                    .filter(|names| !names.is_empty())
                {
                    let names: HashSet<StrBytes> = names.into_iter().collect();
                    settings.retain(|setting| names.contains(&setting.name));
                    settings.shrink_to_fit();
                }
                result.configs = settings;
            }
            Err(api_error) => {
                result.error_code = code(api_error.code);
                result.error_message = Some(text(api_error.message));
            }
        }
        result.resource_type = requested.resource_type;
        result.resource_name = requested.resource_name;
        result
    }

    fn settings(
        &self,
        requested: &DescribeConfigsResource,
    ) -> Result<Vec<DescribeConfigsResourceResult>, ApiError> {
        let invalid = |reason: String| Err(ApiError::new(ErrorCode::InvalidRequest, reason));
        let name = &*requested.resource_name;
        let node_id = self.config.node_id;

        let entries = match requested.resource_type {
            resource::TOPIC => self.topic(name)?,
            resource::BROKER if name.is_empty() => self.config.describe_cluster_defaults(),
            resource::BROKER if broker_id(name)? == node_id => self.config.describe(),
            resource::BROKER => {
                return invalid(format!(
                    "This is broker {node_id}; request the configs of broker {name} from that \
                     broker, or use an empty name for the cluster defaults."
                ));
            }
            resource::BROKER_LOGGER if name.is_empty() => {
                return invalid("The resource name is empty; logger configs must name a broker ID.".to_owned());
            }
            resource::BROKER_LOGGER if broker_id(name)? == node_id => {
                return Ok(loggers::describe(self.log_filter));
            }
            resource::BROKER_LOGGER => {
                return invalid(format!(
                    "This is broker {node_id}; request the loggers of broker {name} from that \
                     broker."
                ));
            }
            resource::CLIENT_METRICS if name.is_empty() => {
                return invalid("The subscription name is empty; client metrics configs must name a subscription.".to_owned());
            }
            resource::GROUP if name.is_empty() => {
                return invalid("The group name is empty; group configs must name a group.".to_owned());
            }
            resource::GROUP => self.group(name),
            resource::CLIENT_METRICS => self.client_metrics(name),
            _ => return invalid("The resource type is unknown; use a topic, broker, broker logger, group or client metrics resource.".to_owned()),
        };

        Ok(entries
            .into_iter()
            .map(|entry| self.setting(entry))
            .collect())
    }

    fn topic(&self, name: &str) -> Result<Vec<ConfigEntry>, ApiError> {
        topic_name::check(name)
            .map_err(|error| ApiError::new(ErrorCode::InvalidTopicException, error.to_string()))?;
        let topic = self.image.topic(name);
        // Kafka sends no error message in this case.
        let topic = topic.ok_or_else(|| ApiError::new(ErrorCode::UnknownTopicOrPartition, ""))?;
        let pairs = topic
            .configs
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        let (settings, _) = TopicSettings::from_stored(pairs);
        Ok(self.config.describe_topic(&settings))
    }

    /// Describes a group's configs. The group need not exist, because configs can be set before it
    /// is created.
    fn group(&self, name: &str) -> Vec<ConfigEntry> {
        let resource = ConfigResource::Group(name.to_owned());
        let pairs = self
            .image
            .configs(&resource)
            .into_iter()
            .flatten()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        let (settings, _) = GroupSettings::from_stored(pairs);
        self.config.describe_group(&settings)
    }

    /// Describes a client metrics subscription. As with groups, it need not exist.
    fn client_metrics(&self, name: &str) -> Vec<ConfigEntry> {
        let resource = ConfigResource::ClientMetrics(name.to_owned());
        let pairs = self
            .image
            .configs(&resource)
            .into_iter()
            .flatten()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        ClientMetricsSettings::from_stored(pairs).describe()
    }

    fn setting(&self, entry: ConfigEntry) -> DescribeConfigsResourceResult {
        let mut setting = DescribeConfigsResourceResult::default();
        setting.name = StrBytes::from_static_str(entry.name);
        setting.value = entry.value.map(text);
        setting.read_only = entry.is_read_only;
        setting.config_source = entry.source.id();
        setting.is_sensitive = entry.is_sensitive;
        setting.config_type = entry.kind.id();
        setting.documentation = self.with_documentation.then(|| match entry.support {
            Support::Ignored(reason) => text(ignored_config::documentation(entry.doc, reason)),
            Support::Supported | Support::Rejected(_) => StrBytes::from_static_str(entry.doc),
        });
        if self.with_synonyms {
            let synonyms = entry.synonyms.into_iter().map(|synonym| {
                let mut described = DescribeConfigsSynonym::default();
                described.name = text(synonym.name);
                described.value = synonym.value.map(text);
                described.source = synonym.source.id();
                described
            });
            setting.synonyms = synonyms.collect();
        }
        setting
    }
}

fn broker_id(name: &str) -> Result<i32, ApiError> {
    name.parse().map_err(|_| {
        let reason = format!("Broker resource name '{name}' is not a numeric broker ID.");
        ApiError::new(ErrorCode::InvalidRequest, reason)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_resource_name_must_be_numeric() {
        assert_eq!(broker_id("7"), Ok(7));
        let api_error = broker_id("seven").expect_err("not a number");
        assert_eq!(
            api_error.message,
            "Broker resource name 'seven' is not a numeric broker ID."
        );
    }
}
