//! OAUTHBEARER (RFC 7628, KIP-768): the client presents a JSON Web Token (JWT) from an identity
//! provider, and the server verifies it with the provider's JSON Web Key Set (JWKS).
//!
//! | Module | Responsibility |
//! |---|---|
//! | `exchange` | The SASL messages |
//! | `jwt`, `jwks`, `claims` | Verifying a token, without I/O or a clock |
//! | `validator` | The server's cache of signing keys |
//! | `token_source` | Obtaining tokens for a client |
//! | `endpoint` | Reading `http`, `https` and `file` URLs |

mod claims;
mod endpoint;
pub(crate) mod exchange;
mod jwks;
mod jwt;
#[cfg(test)]
mod tests;
mod token_source;
mod validator;

pub use claims::{ClaimRules, ValidToken};
pub use endpoint::FetchError;
pub use exchange::Extensions;
pub use jwks::KeySet;
pub use jwt::{Jwt, TokenError};
pub use token_source::{ClientCredentials, TokenSource, TokenSourceSettings};
pub use validator::{TokenValidator, ValidatorSettings};
