//! DescribeAcls: ACLs are not supported yet, so this returns SECURITY_DISABLED, like a Kafka broker
//! without an authorizer.

use super::{Reply, RequestContext, code, text};
use millrace_wire::ErrorCode;
use millrace_wire::messages::{DescribeAclsRequest, DescribeAclsResponse};

pub async fn handle(_: &RequestContext, _: DescribeAclsRequest) -> Reply<DescribeAclsResponse> {
    let mut response = DescribeAclsResponse::default();
    response.error_code = code(ErrorCode::SecurityDisabled);
    response.error_message = Some(text(
        "ACLs cannot be listed because this broker has no authorizer.",
    ));
    Reply::Response(response)
}
