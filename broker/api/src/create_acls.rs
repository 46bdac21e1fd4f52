//! CreateAcls: see [`super::describe_acls`].

use super::{Call, Reply, code, text};
use millrace_wire::ErrorCode;
use millrace_wire::messages::create_acls_response::AclCreationResult;
use millrace_wire::messages::{CreateAclsRequest, CreateAclsResponse};

pub async fn handle(_: &Call, request: CreateAclsRequest) -> Reply<CreateAclsResponse> {
    let mut refused = AclCreationResult::default();
    refused.error_code = code(ErrorCode::SecurityDisabled);
    refused.error_message = Some(text("No Authorizer is configured."));
    let mut response = CreateAclsResponse::default();
    response.results = vec![refused; request.creations.len()];
    Reply::Answer(response)
}
