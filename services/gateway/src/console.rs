//! Serves the console, a single-page application, below `/ui/`.
//!
//! `tools/console.sh build` creates its files, and Cargo embeds them in the binary. For
//! development, `console.directory` serves them from disk instead. A path such as `/ui/topics`
//! names no file and gets `index.html`, so that links to the console's pages work.

use crate::Gateway;
use crate::error::{ApiError, Result};
use crate::http::Uncharged;
use axum::extract::State;
use axum::http::Uri;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::get;
use axum::{Extension, Router};
use std::borrow::Cow;
use std::sync::Arc;

#[derive(rust_embed::Embed)]
#[folder = "console/dist"]
#[allow_missing = true]
struct Files;

const NOT_BUILT: &str = "this gateway was built without the console; run `tools/console.sh build` \
                         and build the gateway again";

pub fn router() -> Router<Arc<Gateway>> {
    let redirect = get(async || Redirect::to("/ui/"));
    Router::new()
        .route("/", redirect.clone())
        .route("/ui", redirect)
        .route("/ui/", get(serve))
        .route("/ui/{*path}", get(serve))
}

async fn serve(State(gateway): State<Arc<Gateway>>, uri: Uri) -> Result<Response> {
    let path = uri.path().strip_prefix("/ui/").unwrap_or_default();
    let is_asset = path.starts_with("assets/");
    let (path, content) = match read(&gateway, path).await {
        Some(content) => (path, Some(content)),
        None if is_asset => return Err(ApiError::NotFound("no such file".into())),
        // The console's router interprets all other paths.
        None => ("index.html", read(&gateway, "index.html").await),
    };
    let content = content.ok_or_else(|| ApiError::NotFound(NOT_BUILT.into()))?;
    let content_type = match path.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("png") => "image/png",
        Some("woff2") => "font/woff2",
        _ => "text/plain; charset=utf-8",
    };
    // The name of an asset contains a hash of its content.
    let caching = if is_asset {
        "public, max-age=31536000, immutable"
    } else {
        "no-cache"
    };
    let headers = [(CONTENT_TYPE, content_type), (CACHE_CONTROL, caching)];
    Ok((headers, Extension(Uncharged), content).into_response())
}

async fn read(gateway: &Gateway, path: &str) -> Option<Cow<'static, [u8]>> {
    if (path.split('/')).any(|segment| segment.is_empty() || segment.starts_with('.')) {
        return None;
    }
    let Some(directory) = &gateway.config.console_directory else {
        return Files::get(path).map(|file| file.data);
    };
    let file = directory.join(path);
    let content = tokio::task::spawn_blocking(|| std::fs::read(file)).await;
    content.ok()?.ok().map(Cow::Owned)
}
