//! The brokers' credentials for tiered storage. The operator copies the cloud variables of the
//! user's Secret to a Secret of its own, from which the pods take their environment.
//!
//! **Invariant:** the copy keeps its content while the user's Secret is missing or unusable, so a
//! mistake in that Secret neither restarts a broker nor keeps one from starting.

use super::Error;
use super::keystores::Source;
use crate::api::KafkaCluster;
use crate::objects::{CredentialVariables, names};
use crate::secrets::{SecretData, SecretStore, short_hash};
use kube::{Client, ResourceExt as _};

/// Other variables, such as `LD_PRELOAD` and `MILLRACE_*`, would let the author of the Secret
/// reconfigure the brokers.
const VARIABLE_PREFIXES: [&str; 3] = ["AWS_", "AZURE_", "GOOGLE_"];

#[derive(Default)]
pub struct BucketCredentials {
    variables: SecretData,
    /// Why the user's Secret cannot be used.
    pub problem: Option<String>,
}

impl BucketCredentials {
    /// Reads the user's Secret, or else the copy. Sends no request if the spec names no Secret.
    pub async fn read(client: &Client, cluster: &KafkaCluster) -> Result<Self, Error> {
        let tiered = cluster.spec.tiered_storage.as_ref();
        let Some(secret) = tiered.and_then(|tiered| tiered.credentials_ref.as_ref()) else {
            return Ok(BucketCredentials::default());
        };
        let store = SecretStore::of_cluster(client, cluster);
        let source = Source::new(&secret.name, store.read(&secret.name).await?);
        let problem = match source.parse(cloud_variables) {
            Ok(variables) => {
                let problem = None;
                return Ok(BucketCredentials { variables, problem });
            }
            Err(problem) => Some(problem),
        };
        let name = names::environment_secret(&cluster.name_any());
        let copy = store.read(&name).await?.unwrap_or_default();
        let variables = cloud_variables(&copy).unwrap_or_default();
        Ok(BucketCredentials { variables, problem })
    }

    /// Returns whether the spec names a Secret that has never been usable.
    pub fn are_missing(&self) -> bool {
        self.problem.is_some() && self.variables.is_empty()
    }

    pub fn describe(&self) -> CredentialVariables {
        CredentialVariables {
            names: self.variables.keys().cloned().collect(),
            version: short_hash(&serde_json::json!(self.variables).to_string()),
        }
    }

    /// Updates the copy. The pods read keys that name a version, and earlier versions are kept
    /// until `is_rolled_out`, so that a pod with an earlier template starts with what worked for
    /// it.
    pub async fn write_copy(
        &self,
        client: &Client,
        cluster: &KafkaCluster,
        is_rolled_out: bool,
    ) -> Result<(), Error> {
        let is_empty = self.variables.is_empty();
        if cluster.spec.tiered_storage.is_none() || (is_empty && !is_rolled_out) {
            return Ok(());
        }
        let store = SecretStore::of_cluster(client, cluster);
        let name = names::environment_secret(&cluster.name_any());
        let current = store.read_owned(&name).await?;

        let mut data = self.variables.clone();
        let described = self.describe();
        for (name, value) in &self.variables {
            data.insert(described.key(name), value.clone());
        }
        if !is_rolled_out {
            let earlier = current.data.iter().filter(|(key, _)| key.contains('.'));
            data.extend(earlier.map(|(key, value)| (key.clone(), value.clone())));
        }

        if !is_empty || !current.data.is_empty() {
            store.write(&current, &data, Default::default()).await?;
        }
        Ok(())
    }
}

/// Returns the entries that may reach a broker. Values are trimmed, because a Secret that was
/// created from a file usually has a final newline.
fn cloud_variables(secret: &SecretData) -> Result<SecretData, String> {
    let is_allowed = |key: &str| {
        let is_variable = |byte: u8| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_');
        key.bytes().all(is_variable)
            && VARIABLE_PREFIXES
                .into_iter()
                .any(|prefix| key.starts_with(prefix))
    };
    let variables: SecretData = secret
        .iter()
        .filter(|(key, _)| is_allowed(key.as_str()))
        .map(|(key, value)| (key.clone(), value.trim_ascii().to_vec()))
        .collect();
    if variables.is_empty() {
        return Err(format!(
            "no key starts with any of {}; name the keys like environment variables, such as \
             AWS_ACCESS_KEY_ID",
            VARIABLE_PREFIXES.join(", ")
        ));
    }
    Ok(variables)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secret(keys: &[&str], value: &str) -> SecretData {
        let entry = |key: &&str| ((*key).to_owned(), value.as_bytes().to_vec());
        keys.iter().map(entry).collect()
    }

    #[test]
    fn only_cloud_variables_are_passed_on() {
        let allowed = ["AWS_REGION", "AZURE_CLIENT_ID", "GOOGLE_BUCKET"];
        let others = secret(
            &["LD_PRELOAD", "MILLRACE_LOG", "AWS_a.b", "aws_region"],
            "a",
        );
        assert!(cloud_variables(&others).is_err());
        let mut all = secret(&allowed, "a\n");
        all.extend(others);
        assert_eq!(cloud_variables(&all), Ok(secret(&allowed, "a")));
    }
}
