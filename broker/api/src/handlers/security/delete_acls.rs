//! DeleteAcls: deletes the ACLs that match filters, and returns them.

use super::acls::parse_filter;
use crate::{Reply, RequestContext, code, text};
use millrace_metadata::acls::{Acl, AclFilter};
use millrace_metadata::{MetadataCommand, MetadataOutput};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::delete_acls_response::{
    DeleteAclsFilterResult, DeleteAclsMatchingAcl,
};
use millrace_wire::messages::{DeleteAclsRequest, DeleteAclsResponse};

pub async fn handle(ctx: &RequestContext, request: DeleteAclsRequest) -> Reply<DeleteAclsResponse> {
    let mut filters = Vec::new();
    let validate = |filter| {
        ctx.broker.check_authorizer_enabled()?;
        filters.push(parse_filter(filter)?);
        Ok(())
    };
    let validated: Vec<Result<(), ApiError>> = request.filters.iter().map(validate).collect();
    let mut deleted = delete(ctx, filters).await.map(Vec::into_iter);
    let results = validated.into_iter().map(|validated| {
        let matches = validated.and_then(|()| {
            deleted
                .as_mut()
                .map(Iterator::next)
                .map_err(|error| error.clone())
        });
        let result = DeleteAclsFilterResult::default();
        match matches {
            Ok(matches) => {
                result.with_matching_acls(matches.into_iter().flatten().map(entry).collect())
            }
            Err(error) => result
                .with_error_code(code(error.code))
                .with_error_message(Some(text(error.message))),
        }
    });
    Reply::Response(DeleteAclsResponse::default().with_filter_results(results.collect()))
}

async fn delete(ctx: &RequestContext, filters: Vec<AclFilter>) -> Result<Vec<Vec<Acl>>, ApiError> {
    if filters.is_empty() {
        return Ok(Vec::new());
    }
    match ctx
        .change_metadata(MetadataCommand::DeleteAcls(filters), ctx.deadline(0))
        .await?
    {
        MetadataOutput::DeletedAcls(matches) => Ok(matches),
        _ => Err(ErrorCode::UnknownServerError.into()),
    }
}

fn entry(acl: Acl) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl::default()
        .with_resource_type(acl.resource_type.code())
        .with_resource_name(text(acl.name))
        .with_pattern_type(acl.pattern_type.code())
        .with_principal(text(acl.principal))
        .with_host(text(acl.host))
        .with_operation(acl.operation.code())
        .with_permission_type(acl.permission.code())
}
