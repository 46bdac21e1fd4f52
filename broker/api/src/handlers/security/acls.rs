//! Helpers shared by the ACL API handlers.

use crate::Broker;
use millrace_metadata::acls::{
    AclFilter, Operation, PatternFilter, PatternType, Permission, ResourceType,
};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::delete_acls_request::DeleteAclsFilter;

/// In a filter, the code that matches every value.
const ANY: i8 = 1;
/// The pattern type that selects the ACLs which apply to a resource.
const MATCH: i8 = 2;

/// The memory for one ACL in a response, without its strings.
pub const ACL_RESPONSE_BYTES: usize = 512;

impl Broker {
    pub(super) fn check_authorizer_enabled(&self) -> Result<(), ApiError> {
        let reason = "ACLs are disabled on this broker; set authorizer.class.name to enable them.";
        if self.static_config.has_authorizer() {
            Ok(())
        } else {
            Err(ApiError::new(ErrorCode::SecurityDisabled, reason))
        }
    }
}

/// Converts the code in the field `what` to its value.
pub fn decode<T>(what: &str, code: i8, from_code: fn(i8) -> Option<T>) -> Result<T, ApiError> {
    from_code(code).ok_or_else(|| {
        ApiError::new(
            ErrorCode::InvalidRequest,
            format!("{code} is not a valid {what} here."),
        )
    })
}

pub fn parse_filter(filter: &DeleteAclsFilter) -> Result<AclFilter, ApiError> {
    fn unless_any<T>(
        what: &str,
        code: i8,
        from_code: fn(i8) -> Option<T>,
    ) -> Result<Option<T>, ApiError> {
        (code != ANY)
            .then(|| decode(what, code, from_code))
            .transpose()
    }
    Ok(AclFilter {
        resource_type: unless_any(
            "resource type",
            filter.resource_type_filter,
            ResourceType::from_code,
        )?,
        pattern: match filter.pattern_type_filter {
            ANY => PatternFilter::Any,
            MATCH => PatternFilter::Match,
            code => PatternFilter::Only(decode("pattern type", code, PatternType::from_code)?),
        },
        name: filter.resource_name_filter.as_deref().map(str::to_owned),
        principal: filter.principal_filter.as_deref().map(str::to_owned),
        host: filter.host_filter.as_deref().map(str::to_owned),
        operation: unless_any("operation", filter.operation, Operation::from_code)?,
        permission: unless_any(
            "permission type",
            filter.permission_type,
            Permission::from_code,
        )?,
    })
}
