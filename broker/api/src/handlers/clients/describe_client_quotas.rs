//! DescribeClientQuotas: returns the quotas of the entities that match a filter (KIP-546).

use crate::{Reply, RequestContext, code, text};
use millrace_metadata::{QuotaEntity, QuotaName, QuotaValues};
use millrace_quota::rules::{CLIENT_ID, IP, USER};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_client_quotas_request::ComponentData;
use millrace_wire::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use millrace_wire::messages::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};

/// The match types of a filter component.
mod match_type {
    pub const EXACT: i8 = 0;
    pub const DEFAULT: i8 = 1;
    pub const SPECIFIED: i8 = 2;
}

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeClientQuotasRequest,
) -> Reply<DescribeClientQuotasResponse> {
    let mut response = DescribeClientQuotasResponse::default();
    // Kafka sends an empty string rather than null.
    response.error_message = Some(text(""));
    match QuotaFilter::from_request(&request) {
        Ok(filter) => {
            let quotas = ctx.broker.metadata.image().quotas.clone();
            let found = quotas.iter().filter(|(entity, _)| filter.matches(entity));
            response.entries = Some(found.map(entry).collect());
        }
        Err(api_error) => {
            response.entries = None;
            response.error_code = code(api_error.code);
            response.error_message = Some(text(api_error.message));
        }
    }
    Reply::Response(response)
}

/// The condition on an entity's name for one entity type.
#[derive(Debug)]
enum NameMatcher {
    Exact(QuotaName),
    /// Matches any name, including the default.
    Any,
}

impl NameMatcher {
    fn matches(&self, name: &Option<QuotaName>) -> bool {
        match self {
            NameMatcher::Exact(expected) => name.as_ref() == Some(expected),
            NameMatcher::Any => name.is_some(),
        }
    }
}

#[derive(Debug, Default)]
struct QuotaFilter {
    user: Option<NameMatcher>,
    client_id: Option<NameMatcher>,
    ip: Option<NameMatcher>,
    /// Excludes entities that have a type which the filter does not list.
    is_strict: bool,
}

impl QuotaFilter {
    fn from_request(request: &DescribeClientQuotasRequest) -> Result<QuotaFilter, ApiError> {
        let invalid = |reason: &str| Err(ApiError::new(ErrorCode::InvalidRequest, reason));
        let mut filter = QuotaFilter {
            is_strict: request.strict,
            ..QuotaFilter::default()
        };

        for component in &request.components {
            let kind = &*component.entity_type;
            let slot = match kind {
                "" => {
                    return invalid(
                        "A filter component has an empty entity type; use user, client-id or ip.",
                    );
                }
                USER => &mut filter.user,
                CLIENT_ID => &mut filter.client_id,
                IP => &mut filter.ip,
                other => {
                    let reason = format!(
                        "Entity type '{other}' is not supported; use user, client-id or ip."
                    );
                    return Err(ApiError::new(ErrorCode::UnsupportedVersion, reason));
                }
            };
            if slot.is_some() {
                return invalid(&format!(
                    "The filter repeats entity type '{kind}'; list each type only once."
                ));
            }
            *slot = Some(parse_matcher(component)?);
        }

        if filter.ip.is_some() && (filter.user.is_some() || filter.client_id.is_some()) {
            return invalid(
                "A filter on ip cannot be combined with a filter on user or client-id.",
            );
        }
        Ok(filter)
    }

    fn matches(&self, entity: &QuotaEntity) -> bool {
        let kinds = [
            (&self.user, &entity.user),
            (&self.client_id, &entity.client_id),
            (&self.ip, &entity.ip),
        ];
        kinds.into_iter().all(|(matcher, name)| match matcher {
            Some(matcher) => matcher.matches(name),
            None => !self.is_strict || name.is_none(),
        })
    }
}

fn parse_matcher(component: &ComponentData) -> Result<NameMatcher, ApiError> {
    let invalid = |reason: String| Err(ApiError::new(ErrorCode::InvalidRequest, reason));
    let unexpected_match_string =
        |kind: &str| invalid(format!("The match string must be null for {kind}."));
    match (component.match_type, component._match.as_deref()) {
        (match_type::EXACT, Some(name)) => {
            Ok(NameMatcher::Exact(QuotaName::Named(name.to_owned())))
        }
        (match_type::EXACT, None) => {
            invalid("MATCH_TYPE_EXACT needs a non-null match string.".to_owned())
        }
        (match_type::DEFAULT, None) => Ok(NameMatcher::Exact(QuotaName::Default)),
        (match_type::DEFAULT, Some(_)) => unexpected_match_string("MATCH_TYPE_DEFAULT"),
        (match_type::SPECIFIED, None) => Ok(NameMatcher::Any),
        (match_type::SPECIFIED, Some(_)) => unexpected_match_string("MATCH_TYPE_SPECIFIED"),
        (other, _) => invalid(format!(
            "Match type {other} is not valid; use 0 (exact), 1 (default) or 2 (any)."
        )),
    }
}

fn entry((entity, values): (&QuotaEntity, &QuotaValues)) -> EntryData {
    let kinds = [
        (USER, &entity.user),
        (CLIENT_ID, &entity.client_id),
        (IP, &entity.ip),
    ];
    let parts = kinds.into_iter().filter_map(|(kind, name)| {
        let mut part = EntityData::default();
        part.entity_type = text(kind);
        part.entity_name = name.as_ref()?.name().map(text);
        Some(part)
    });
    let values = values.iter().map(|(key, value)| {
        let mut data = ValueData::default();
        data.key = text(key.as_str());
        data.value = *value;
        data
    });
    let mut entry = EntryData::default();
    entry.entity = parts.collect();
    entry.values = values.collect();
    entry
}
