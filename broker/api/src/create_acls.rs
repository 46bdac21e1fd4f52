//! CreateAcls: always fails with SECURITY_DISABLED. See [`super::describe_acls`].

use super::{Reply, RequestContext, code, text};
use millrace_wire::ErrorCode;
use millrace_wire::messages::create_acls_response::AclCreationResult;
use millrace_wire::messages::{CreateAclsRequest, CreateAclsResponse};

pub async fn handle(_: &RequestContext, request: CreateAclsRequest) -> Reply<CreateAclsResponse> {
    let mut result = AclCreationResult::default();
    result.error_code = code(ErrorCode::SecurityDisabled);
    result.error_message = Some(text(
        "ACLs cannot be created because this broker has no authorizer.",
    ));
    let mut response = CreateAclsResponse::default();
    response.results = vec![result; request.creations.len()];
    Reply::Response(response)
}
