//! GSSAPI (RFC 4752), which is Kerberos.
//!
//! 1. The client sends a ticket and an authenticator.
//! 2. If the client has asked for it, the server proves its identity, and the client acknowledges
//!    that with an empty message.
//! 3. The server offers its security layers, and the client selects one. Both messages are signed.
//!    Kafka uses no security layer, so only TLS protects the requests that follow.
//!
//! This module runs the exchange and maps principals to user names. The cryptography and the replay
//! cache belong to a [`GssLibrary`], which the crate `millrace-gssapi` installs. That library finds
//! its files through environment variables, so they are the same for the whole process.

pub(crate) mod client;
mod rules;
pub(crate) mod server;
#[cfg(test)]
mod tests;

pub use client::KerberosLogin;
pub use rules::PrincipalRules;
pub use server::{KerberosAcceptor, KerberosSettings};

use std::sync::OnceLock;
use tokio::sync::Semaphore;

/// The bit for "no security layer" in the first byte of an offer or a selection.
const NO_SECURITY_LAYER: u8 = 1;

/// Both the offer and the selection. The last three bytes are the size of the layer's buffer.
const LAYER_MESSAGE: [u8; 4] = [NO_SECURITY_LAYER, 0, 0, 0];

static LIBRARY: OnceLock<&'static dyn GssLibrary> = OnceLock::new();

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GssName {
    /// A name such as `kafka/host@REALM`. Without a realm, it is in the default realm.
    Principal(String),
    /// `service@host`. A server may omit `@host`, to accept every host in its keytab.
    Service(String),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct GssError {
    pub message: String,
    /// Whether the KDC was unreachable.
    pub is_retriable: bool,
}

impl GssError {
    pub fn new(message: impl Into<String>) -> GssError {
        GssError {
            message: message.into(),
            is_retriable: false,
        }
    }
}

/// An implementation of GSS-API (RFC 2743). Its calls block on files or on the KDC.
pub trait GssLibrary: Sync {
    fn default_realm(&self) -> Result<String, GssError>;

    /// Fails if the keytab has no key for `server`.
    fn server_context(&self, server: &GssName) -> Result<Box<dyn GssContext>, GssError>;

    /// The default for `client` is the principal of the ticket cache or the keytab.
    fn client_context(
        &self,
        client: Option<&GssName>,
        server: &GssName,
    ) -> Result<Box<dyn GssContext>, GssError>;
}

/// One side of a security context. Only its first step blocks.
pub trait GssContext: Send + Sync {
    /// Processes the peer's token and returns the next one. An absent token is empty.
    fn step(&mut self, token: &[u8]) -> Result<Vec<u8>, GssError>;

    fn is_established(&self) -> bool;

    fn client_principal(&self) -> Result<String, GssError>;

    /// `GSS_Wrap` without encryption.
    fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, GssError>;

    /// `GSS_Unwrap`
    fn verify(&mut self, token: &[u8]) -> Result<Vec<u8>, GssError>;
}

/// Sets the library of this process. Later calls have no effect.
pub fn install(library: &'static dyn GssLibrary) {
    LIBRARY.get_or_init(|| library);
}

/// Returns the installed library, or an error that says where Kerberos is available.
pub fn library() -> Result<&'static dyn GssLibrary, GssError> {
    LIBRARY.get().copied().ok_or_else(|| {
        GssError::new(
            "this program was built without Kerberos (GSSAPI); the broker and the command-line \
             tools have it in the images, in the packages and after `make build-dist`",
        )
    })
}

/// Runs one blocking call at a time, so that unauthenticated clients get at most one core, and a
/// silent KDC at most one thread. The connection limits and the login's deadline bound the queue.
async fn run_blocking<T: Send + 'static>(
    call: impl FnOnce() -> Result<T, GssError> + Send + 'static,
) -> Result<T, GssError> {
    static RUNNING: Semaphore = Semaphore::const_new(1);
    let permit = RUNNING.acquire().await;

    let task = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        call()
    });
    task.await
        .map_err(|error| GssError::new(error.to_string()))?
}
