//! Asks the API server whether an object could be created again, before the operator deletes it.

use super::unavailable_kind;
use crate::cluster::Error;
use crate::objects::Manifest;
use axum::http::{Request, StatusCode, header};
use k8s_openapi::api::core::v1::Pod;
use kube::core::{ApiResource, DynamicObject};
use kube::{Client, Resource as _};
use serde_json::Value;

/// Creates the object as a dry run, and returns the error that a real creation would get.
///
/// The API server looks for an object of the same name only after validation and admission, so
/// `AlreadyExists` means that the manifest is valid.
pub async fn check_creation(
    client: &Client,
    namespace: &str,
    manifest: &Manifest,
) -> Result<(), Error> {
    let kind = manifest.kind;
    match dry_run(
        client,
        namespace,
        &kind.resource(),
        kind.name(),
        &manifest.body,
    )
    .await
    {
        Err(Error::Api(kube::Error::Api(status)))
            if kind.add_on().is_some() && status.code == 404 =>
        {
            Err(unavailable_kind(manifest, &status))
        }
        result => result,
    }
}

/// Like [`check_creation`], for a pod.
pub async fn check_pod_creation(
    client: &Client,
    namespace: &str,
    pod: &Value,
) -> Result<(), Error> {
    dry_run(
        client,
        namespace,
        &ApiResource::erase::<Pod>(&()),
        "Pod",
        pod,
    )
    .await
}

async fn dry_run(
    client: &Client,
    namespace: &str,
    resource: &ApiResource,
    kind: &'static str,
    body: &Value,
) -> Result<(), Error> {
    // `PostParams` cannot ask for strict validation, without which a misspelled field would pass.
    let collection = DynamicObject::url_path(resource, Some(namespace));
    let request = Request::post(format!("{collection}?dryRun=All&fieldValidation=Strict"))
        .header(header::CONTENT_TYPE, "application/json")
        .body(body.to_string().into_bytes())
        .map_err(kube::Error::HttpError)?;

    let name = body["metadata"]["name"].as_str().unwrap_or_default();
    match client.request_text(request).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
        // An unknown field, a value of the wrong type and a webhook's denial have this code.
        Err(kube::Error::Api(status)) if status.code == StatusCode::BAD_REQUEST.as_u16() => {
            Err(Error::Rejected {
                kind,
                name: name.to_owned(),
                reason: status.message,
            })
        }
        Err(error) => Err(Error::for_object(kind, name, error)),
    }
}
