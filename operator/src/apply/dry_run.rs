//! Asks the API server whether an object could be created again, before the operator deletes it.

use crate::cluster::Error;
use crate::objects::Manifest;
use axum::http::{Request, StatusCode, header};
use kube::core::DynamicObject;
use kube::{Client, Resource as _};

/// Creates the object as a dry run, and returns the error that a real creation would get.
///
/// The API server looks for an object of the same name only after validation and admission, so
/// `AlreadyExists` means that the manifest is valid.
pub async fn check_creation(
    client: &Client,
    namespace: &str,
    manifest: &Manifest,
) -> Result<(), Error> {
    // `PostParams` cannot ask for strict validation, without which a misspelled field would pass.
    let collection = DynamicObject::url_path(&manifest.kind.resource(), Some(namespace));
    let request = Request::post(format!("{collection}?dryRun=All&fieldValidation=Strict"))
        .header(header::CONTENT_TYPE, "application/json")
        .body(manifest.body.to_string().into_bytes())
        .map_err(kube::Error::HttpError)?;

    let kind = manifest.kind.name();
    match client.request_text(request).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
        // An unknown field, a value of the wrong type and a webhook's denial have this code.
        Err(kube::Error::Api(status)) if status.code == StatusCode::BAD_REQUEST.as_u16() => {
            Err(Error::Rejected {
                kind,
                name: manifest.name.clone(),
                reason: status.message,
            })
        }
        Err(error) => Err(Error::for_object(kind, &manifest.name, error)),
    }
}
