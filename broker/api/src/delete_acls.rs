//! DeleteAcls: see [`super::describe_acls`].

use super::{Call, Reply, code, text};
use millrace_wire::ErrorCode;
use millrace_wire::messages::delete_acls_response::DeleteAclsFilterResult;
use millrace_wire::messages::{DeleteAclsRequest, DeleteAclsResponse};

pub async fn handle(_: &Call, request: DeleteAclsRequest) -> Reply<DeleteAclsResponse> {
    let mut refused = DeleteAclsFilterResult::default();
    refused.error_code = code(ErrorCode::SecurityDisabled);
    refused.error_message = Some(text("No Authorizer is configured."));
    let mut response = DeleteAclsResponse::default();
    response.filter_results = vec![refused; request.filters.len()];
    Reply::Answer(response)
}
