//! The client's side of GSSAPI. It always asks the server to prove its identity.

use super::{
    GssContext, GssError, GssName, LAYER_MESSAGE, NO_SECURITY_LAYER, library, run_blocking,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KerberosLogin {
    /// The first component of the brokers' principals.
    pub service: String,
    /// The default is the principal of the ticket cache or the keytab.
    pub principal: Option<String>,
}

/// Obtains a ticket for the broker at `host`, and returns the context and its first message.
pub(crate) async fn start(
    login: &KerberosLogin,
    host: &str,
) -> Result<(Box<dyn GssContext>, Vec<u8>), GssError> {
    let client = login.principal.clone().map(GssName::Principal);
    let server = GssName::Service(format!("{}@{host}", login.service));

    run_blocking(move || {
        let mut context = library()?.client_context(client.as_ref(), &server)?;
        let message = context.step(&[])?;
        Ok((context, message))
    })
    .await
}

/// Returns the response to the server's offer of security layers.
pub(crate) fn select_layer(
    mut context: Box<dyn GssContext>,
    offer: &[u8],
) -> Result<Vec<u8>, GssError> {
    let offer = context.verify(offer)?;
    match offer[..] {
        [layers, _, _, _] if layers & NO_SECURITY_LAYER != 0 => context.sign(&LAYER_MESSAGE),
        _ => Err(GssError::new("the server requires a SASL security layer")),
    }
}
