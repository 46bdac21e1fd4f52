//! Turns the panics of the `object_store` library into errors.
//!
//! The library panics on some malformed responses, such as the error for an object whose deletion
//! was not requested. A panic aborts the broker, and the same input reaches all brokers at once, so
//! it would also take down the topics that are not tiered.

use futures_util::stream::BoxStream;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, UploadPart,
};

/// A store or an upload whose requests fail instead of panicking.
#[derive(Debug)]
pub(crate) struct Contained<T>(pub T);

fn panic_error() -> object_store::Error {
    let reason = "the credentials or the store's response are malformed; see the panic in the log";
    object_store::Error::Generic {
        store: "client",
        source: reason.into(),
    }
}

async fn contain<T>(request: impl Future<Output = Result<T>>) -> Result<T> {
    millrace_process::contain_panic(request)
        .await
        .unwrap_or_else(|| Err(panic_error()))
}

/// Ends the stream with an error at its first panic.
fn contain_stream<T: Send + 'static>(
    results: BoxStream<'static, Result<T>>,
) -> BoxStream<'static, Result<T>> {
    let contained = stream::unfold(Some(results), |results| async {
        let mut results = results?;
        match millrace_process::contain_panic(results.next()).await {
            Some(result) => Some((result?, Some(results))),
            None => Some((Err(panic_error()), None)),
        }
    });
    contained.fuse().boxed()
}

impl<T: ObjectStore> std::fmt::Display for Contained<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Display::fmt(&self.0, f)
    }
}

#[async_trait::async_trait]
impl<T: ObjectStore> ObjectStore for Contained<T> {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        contain(self.0.put_opts(location, payload, options)).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        let upload = contain(self.0.put_multipart_opts(location, options)).await?;
        Ok(Box::new(Contained(upload)))
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        let mut response = contain(self.0.get_opts(location, options)).await?;
        // The body sends another request if its connection breaks.
        if let GetResultPayload::Stream(body) = response.payload {
            response.payload = GetResultPayload::Stream(contain_stream(body));
        }
        Ok(response)
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        contain_stream(self.0.delete_stream(locations))
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        contain_stream(self.0.list(prefix))
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        contain(self.0.list_with_delimiter(prefix)).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        contain(self.0.copy_opts(from, to, options)).await
    }
}

#[async_trait::async_trait]
impl MultipartUpload for Contained<Box<dyn MultipartUpload>> {
    fn put_part(&mut self, data: PutPayload) -> UploadPart {
        contain(self.0.put_part(data)).boxed()
    }

    async fn complete(&mut self) -> Result<PutResult> {
        contain(self.0.complete()).await
    }

    async fn abort(&mut self) -> Result<()> {
        contain(self.0.abort()).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[tokio::test]
    async fn panic_fails_a_request_and_ends_a_stream() {
        let result: Result<()> = contain(async { panic!("malformed") }).await;
        assert!(result.is_err());

        let numbers = stream::iter(1..=3).map(|number| {
            assert_ne!(number, 2, "malformed");
            Ok(number)
        });
        let results: Vec<_> = contain_stream(numbers.boxed()).collect().await;
        assert_matches!(results[..], [Ok(1), Err(_)]);
    }
}
