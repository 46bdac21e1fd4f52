//! DescribeAcls: returns the ACLs that match a filter, grouped by resource pattern.

use super::acls::{ACL_RESPONSE_BYTES, parse_filter};
use crate::{Reply, RequestContext, code, text};
use millrace_metadata::acls::Acl;
use millrace_wire::messages::delete_acls_request::DeleteAclsFilter;
use millrace_wire::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use millrace_wire::messages::{DescribeAclsRequest, DescribeAclsResponse};

pub async fn handle(
    ctx: &RequestContext,
    request: DescribeAclsRequest,
) -> Reply<DescribeAclsResponse> {
    let mut response = DescribeAclsResponse::default();
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(request.resource_type_filter)
        .with_resource_name_filter(request.resource_name_filter)
        .with_pattern_type_filter(request.pattern_type_filter)
        .with_principal_filter(request.principal_filter)
        .with_host_filter(request.host_filter)
        .with_operation(request.operation)
        .with_permission_type(request.permission_type);
    let filter = match ctx
        .broker
        .check_authorizer_enabled()
        .and_then(|()| parse_filter(&filter))
    {
        Ok(filter) => filter,
        Err(error) => {
            response.error_code = code(error.code);
            response.error_message = Some(text(error.message));
            return Reply::Response(response);
        }
    };

    let acls = ctx.broker.metadata.acls();
    let bytes =
        |acl: Acl| ACL_RESPONSE_BYTES + 2 * (acl.name.len() + acl.principal.len() + acl.host.len());
    let bytes = acls.matching(&filter).map(bytes).sum();
    if let Err(error) = ctx.reserve_response(bytes).await {
        return error.into();
    }

    for acl in acls.matching(&filter) {
        add(&mut response.resources, acl);
    }
    Reply::Response(response)
}

fn add(resources: &mut Vec<DescribeAclsResource>, acl: Acl) {
    let description = AclDescription::default()
        .with_principal(text(acl.principal))
        .with_host(text(acl.host))
        .with_operation(acl.operation.code())
        .with_permission_type(acl.permission.code());
    let pattern = (
        acl.resource_type.code(),
        acl.pattern_type.code(),
        acl.name.as_str(),
    );
    match resources.last_mut() {
        Some(last)
            if (
                last.resource_type,
                last.pattern_type,
                last.resource_name.as_str(),
            ) == pattern =>
        {
            last.acls.push(description);
        }
        _ => resources.push(
            DescribeAclsResource::default()
                .with_resource_type(pattern.0)
                .with_pattern_type(pattern.1)
                .with_resource_name(text(pattern.2))
                .with_acls(vec![description]),
        ),
    }
}
