//! Describing and changing SCRAM credentials (KIP-554). The client derives the salted password, so
//! the password itself is never sent.

use crate::Error;
use crate::client::Client;
use crate::wire::ErrorCode;
use crate::wire::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use crate::wire::messages::describe_user_scram_credentials_request::UserName;
use crate::wire::messages::{
    AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest, StrBytes,
};
use millrace_sasl::scram::{self, MAX_ITERATIONS, MIN_ITERATIONS, ScramMechanism};
use millrace_tls::Password;
use std::collections::BTreeMap;

/// The number of iterations of each credential that a user has.
pub type ScramIterations = BTreeMap<ScramMechanism, i32>;

/// Sets or deletes a user's credential for one SCRAM mechanism.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScramChange {
    Set {
        mechanism: ScramMechanism,
        iterations: u32,
        password: Password,
    },
    Delete(ScramMechanism),
}

impl Client {
    /// Returns the credentials of `users`, or of all users if the list is empty. A listed user
    /// without credentials has the error `ResourceNotFound`.
    pub async fn describe_scram_credentials(
        &self,
        users: &[String],
    ) -> Result<BTreeMap<String, Result<ScramIterations, Error>>, Error> {
        let names = users.iter().map(|user| {
            let mut name = UserName::default();
            name.name = StrBytes::from_string(user.clone());
            name
        });
        let mut request = DescribeUserScramCredentialsRequest::default();
        request.users = (!users.is_empty()).then(|| names.collect());
        self.retry("describeUserScramCredentials", || async {
            let response = self.query(&request).await?;
            Error::check(response.error_code, response.error_message.as_deref())?;
            let results = response.results.iter().map(|result| {
                let known = result.credential_infos.iter().filter_map(|info| {
                    Some((ScramMechanism::from_code(info.mechanism)?, info.iterations))
                });
                let status = Error::check(result.error_code, result.error_message.as_deref());
                (result.user.to_string(), status.map(|()| known.collect()))
            });
            Ok(results.collect())
        })
        .await
    }

    /// Applies `changes` in order, with one request each, because Kafka rejects a request that
    /// changes a user twice. On error, the earlier changes remain.
    pub async fn alter_scram_credentials(
        &self,
        user: &str,
        changes: &[ScramChange],
    ) -> Result<(), Error> {
        let requests = changes.iter().map(|change| alter_request(user, change));
        for request in requests.collect::<Result<Vec<_>, _>>()? {
            self.retry("alterUserScramCredentials", || async {
                let response = self.controller().await?.send(&request).await?;
                let result = response.results.first().ok_or_else(|| {
                    Error::Invalid(format!("the broker sent no result for user {user}"))
                })?;
                Error::check(result.error_code, result.error_message.as_deref())
            })
            .await?;
        }
        Ok(())
    }
}

fn alter_request(
    user: &str,
    change: &ScramChange,
) -> Result<AlterUserScramCredentialsRequest, Error> {
    let unacceptable = |message: &str| {
        Err(Error::from_code(
            ErrorCode::UnacceptableCredential,
            Some(message),
        ))
    };

    let name = StrBytes::from_string(user.to_owned());
    let mut request = AlterUserScramCredentialsRequest::default();
    match *change {
        ScramChange::Delete(mechanism) => {
            let mut deletion = ScramCredentialDeletion::default();
            deletion.name = name;
            deletion.mechanism = mechanism.code();
            request.deletions.push(deletion);
        }
        ScramChange::Set {
            mechanism,
            iterations,
            ref password,
        } => {
            // The broker cannot detect an empty password, and would check the iterations only after
            // the client has computed them.
            if password.0.is_empty() {
                return unacceptable("the password is empty");
            }
            if !(MIN_ITERATIONS..=MAX_ITERATIONS).contains(&iterations) {
                return unacceptable(&format!(
                    "iterations must be between {MIN_ITERATIONS} and {MAX_ITERATIONS}"
                ));
            }

            let salt = scram::random_salt();
            let salted_password = scram::salted_password(mechanism, &password.0, &salt, iterations);
            let mut upsertion = ScramCredentialUpsertion::default();
            upsertion.name = name;
            upsertion.mechanism = mechanism.code();
            upsertion.iterations = iterations.cast_signed();
            upsertion.salt = salt.into();
            upsertion.salted_password = salted_password.into();
            request.upsertions.push(upsertion);
        }
    }
    Ok(request)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(iterations: u32, password: &str) -> Result<AlterUserScramCredentialsRequest, Error> {
        let change = ScramChange::Set {
            mechanism: ScramMechanism::Sha512,
            iterations,
            password: Password(password.to_owned()),
        };
        alter_request("alice", &change)
    }

    #[test]
    fn each_credential_gets_a_new_salt() {
        let [one, other] =
            [(); 2].map(|()| set(4096, "grist").expect("valid").upsertions.remove(0));
        assert_ne!(one.salt, other.salt);
        let expected = scram::salted_password(ScramMechanism::Sha512, "grist", &one.salt, 4096);
        assert_eq!(one.salted_password, expected);
    }

    #[test]
    fn weak_or_expensive_credential_is_rejected() {
        for (iterations, password) in [(4096, ""), (4095, "grist"), (u32::MAX, "grist")] {
            let error = set(iterations, password).expect_err("unacceptable");
            assert_eq!(error.code(), Some(ErrorCode::UnacceptableCredential));
        }
    }
}
