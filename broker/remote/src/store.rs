//! Creates the client of an object store from the settings and the environment.
//!
//! The library panics if a value cannot be part of a URL or a header. The common mistakes are
//! checked here, so that the error can name the variable. An invalid setting stops the broker.
//! Invalid credentials do not: they are often rotated without a review, and topics that are not
//! tiered should outlive such a mistake.

use crate::contained::Contained;
use millrace_config::BrokerConfig;
use object_store::aws::{AmazonS3Builder, AwsCredential};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::local::LocalFileSystem;
use object_store::{CredentialProvider, ObjectStore, RetryConfig};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;
use url::Url;

type Store = Arc<dyn ObjectStore>;

pub(crate) fn open_directory(path: &str, config: &BrokerConfig) -> Result<Store, String> {
    check_settings("file", config)?;
    let store = LocalFileSystem::new_with_prefix(path).map_err(|error| error.to_string())?;
    Ok(Arc::new(store.with_fsync(true)))
}

/// Opens the bucket `name` of the store that has the URL scheme `scheme`.
pub(crate) fn open_cloud(scheme: &str, name: &str, config: &BrokerConfig) -> Result<Store, String> {
    check_settings(scheme, config)?;
    check_name("the bucket's name", name)?;
    // This fails if the process has already chosen its provider.
    #[expect(deprecated, reason = "the workspace uses `ring`; see millrace-tls")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    let store = match scheme {
        "s3" => open_s3(name, config),
        "az" => open_azure(name, config),
        _ => open_google(name),
    };
    store.or_else(|reason| {
        // Every request of this client fails before it is sent, whatever the real store is.
        let builder = AmazonS3Builder::new()
            .with_bucket_name("none")
            .with_credentials(Arc::new(InvalidCredentials(reason)));
        shared(builder.build())
    })
}

fn open_s3(name: &str, config: &BrokerConfig) -> Result<Store, String> {
    let mut builder = AmazonS3Builder::new();
    for (key, value) in variables("AWS_")? {
        builder = builder.with_config(key, value);
    }
    if let Some(region) = &config.remote_storage_region {
        builder = builder.with_region(region);
    }
    if let Some(endpoint) = endpoint(config) {
        builder = builder.with_endpoint(endpoint).with_allow_http(true);
    }
    shared(builder.with_bucket_name(name).with_retry(retry()).build())
}

fn open_azure(name: &str, config: &BrokerConfig) -> Result<Store, String> {
    // This also reads the variable of a managed identity, which has another prefix.
    let mut builder = MicrosoftAzureBuilder::from_env();
    for (key, value) in variables("AZURE_")? {
        builder = builder.with_config(key, value);
    }
    if let Some(endpoint) = endpoint(config) {
        builder = builder.with_endpoint(endpoint.into()).with_allow_http(true);
    }
    let store = builder
        .with_container_name(name)
        .with_retry(retry())
        .build();
    shared(store).map_err(|reason| format!("the AZURE_ variables are invalid: {reason}"))
}

fn open_google(name: &str) -> Result<Store, String> {
    let builder = GoogleCloudStorageBuilder::from_env().with_bucket_name(name);
    // The library's error may quote the private key.
    shared(builder.with_retry(retry()).build()).map_err(|_| {
        "GOOGLE_SERVICE_ACCOUNT_KEY, or the file that another GOOGLE_ variable names, is not the \
         JSON key of a service account"
            .to_owned()
    })
}

fn shared(store: object_store::Result<impl ObjectStore>) -> Result<Store, String> {
    let store = store.map_err(|error| error.to_string())?;
    Ok(Arc::new(Contained(store)))
}

/// The tasks retry by themselves, and should report a failure soon.
fn retry() -> RetryConfig {
    RetryConfig {
        max_retries: 3,
        retry_timeout: Duration::from_secs(10),
        ..RetryConfig::default()
    }
}

fn endpoint(config: &BrokerConfig) -> Option<&str> {
    let endpoint = config.remote_storage_endpoint.as_deref();
    endpoint.map(|endpoint| endpoint.trim_end_matches('/'))
}

/// Returns the environment variables that have `prefix`, and that the library knows. The values are
/// trimmed, because a Secret that was made from a file often ends in a newline.
fn variables<K: FromStr>(prefix: &str) -> Result<Vec<(K, String)>, String> {
    let mut variables = Vec::new();
    for (name, value) in std::env::vars_os() {
        let name = name.to_string_lossy();
        let value = value.to_string_lossy();
        let key = name.to_ascii_lowercase().parse().ok();
        let value = value.trim();
        let Some(key) = key.filter(|_| name.starts_with(prefix) && !value.is_empty()) else {
            continue;
        };
        if value.contains(char::is_control) {
            return Err(format!("{name} contains a control character"));
        }
        if name.contains("ENDPOINT") {
            check_url(&name, value)?;
        } else if name.ends_with("_REGION") || name.ends_with("_ACCOUNT_NAME") {
            check_name(&name, value)?;
        }
        variables.push((key, value.to_owned()));
    }
    Ok(variables)
}

fn check_settings(scheme: &str, config: &BrokerConfig) -> Result<(), String> {
    if let Some(endpoint) = endpoint(config) {
        if !matches!(scheme, "s3" | "az") {
            return Err("millrace.remote.storage.endpoint applies only to s3:// and az://".into());
        }
        check_url("millrace.remote.storage.endpoint", endpoint)?;
    }
    if let Some(region) = &config.remote_storage_region {
        if scheme != "s3" {
            return Err("millrace.remote.storage.region applies only to s3://".into());
        }
        check_name("millrace.remote.storage.region", region)?;
    }
    Ok(())
}

fn check_name(subject: &str, name: &str) -> Result<(), String> {
    let is_valid = |it: char| it.is_ascii_alphanumeric() || "-._".contains(it);
    if name.is_empty() || !name.chars().all(is_valid) {
        return Err(format!(
            "{subject} must consist of letters, digits, '-', '.' and '_'"
        ));
    }
    Ok(())
}

fn check_url(subject: &str, text: &str) -> Result<(), String> {
    // The parser would encode other characters, but the library uses the text as it is.
    let is_valid = |it: char| it.is_ascii_alphanumeric() || "-._~:/[]".contains(it);
    let has_scheme = text.starts_with("http://") || text.starts_with("https://");
    if !has_scheme || !text.chars().all(is_valid) || Url::parse(text).is_err() {
        return Err(format!("{subject} must be a URL such as https://host:9000"));
    }
    Ok(())
}

/// Fails every request with the reason why the credentials in the environment cannot be used.
#[derive(Debug)]
struct InvalidCredentials(String);

#[async_trait::async_trait]
impl CredentialProvider for InvalidCredentials {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        Err(object_store::Error::Unauthenticated {
            path: "the bucket".to_owned(),
            source: self.0.clone().into(),
        })
    }
}
