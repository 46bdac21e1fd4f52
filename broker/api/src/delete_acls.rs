//! DeleteAcls: always fails with SECURITY_DISABLED. See [`super::describe_acls`].

use super::{Reply, RequestContext, code, text};
use millrace_wire::ErrorCode;
use millrace_wire::messages::delete_acls_response::DeleteAclsFilterResult;
use millrace_wire::messages::{DeleteAclsRequest, DeleteAclsResponse};

pub async fn handle(_: &RequestContext, request: DeleteAclsRequest) -> Reply<DeleteAclsResponse> {
    let mut result = DeleteAclsFilterResult::default();
    result.error_code = code(ErrorCode::SecurityDisabled);
    result.error_message = Some(text(
        "ACLs cannot be deleted because this broker has no authorizer.",
    ));
    let mut response = DeleteAclsResponse::default();
    response.filter_results = vec![result; request.filters.len()];
    Reply::Response(response)
}
