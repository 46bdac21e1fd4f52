//! SaslHandshake on an established connection: starts a re-authentication (KIP-368). The first
//! handshake of a connection is handled in `net/login.rs`.

use crate::{Reply, RequestContext, code};
use millrace_wire::ErrorCode;
use millrace_wire::messages::{SaslHandshakeRequest, SaslHandshakeResponse};

/// After version 0, the client sends SASL messages without a request header.
pub const FIRST_VERSION_WITH_SASL_AUTHENTICATE: i16 = 1;

pub async fn handle(
    ctx: &RequestContext,
    request: SaslHandshakeRequest,
) -> Reply<SaslHandshakeResponse> {
    let session = ctx.caller.sasl.as_ref();
    let Some(session) = session.filter(|_| ctx.version >= FIRST_VERSION_WITH_SASL_AUTHENTICATE)
    else {
        return Reply::Response(
            SaslHandshakeResponse::default().with_error_code(code(ErrorCode::IllegalSaslState)),
        );
    };
    let mut session = session.lock().await;
    let response = session.handshake(&request.mechanism).await;
    if session.has_failed() {
        ctx.caller.closing.cancel();
    }
    Reply::Response(response)
}
