//! DescribeAcls: nobody is kept out by rules yet, and Kafka says so of a broker without an authorizer.

use super::{Call, Reply, code, text};
use millrace_wire::ErrorCode;
use millrace_wire::messages::{DescribeAclsRequest, DescribeAclsResponse};

pub async fn handle(_: &Call, _: DescribeAclsRequest) -> Reply<DescribeAclsResponse> {
    let mut response = DescribeAclsResponse::default();
    response.error_code = code(ErrorCode::SecurityDisabled);
    response.error_message = Some(text("No Authorizer is configured on the broker"));
    Reply::Answer(response)
}
