//! Access to the object store. A *key* is a path relative to the bucket's URL.
//!
//! [`Bucket`] can only read. A restore opens another cluster's bucket as that type, so it cannot
//! change the objects there.

use crate::{Operation, StoreError, store};
use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use millrace_config::BrokerConfig;
use millrace_tiered::footer::{MAX_BLOCK_BYTES, MAX_FOOTER_BYTES, TRAILER_BYTES};
use millrace_tiered::{Block, BlockLocation, Footer, ObjectName};
use object_store::buffered::BufWriter;
use object_store::path::Path;
use object_store::{GetOptions, GetRange, ObjectMeta, ObjectStore, ObjectStoreExt as _};
use std::ops::Deref;
use std::sync::Arc;
use tokio::io::AsyncWriteExt as _;

/// The size of one request of a large upload, and how many such requests run at once.
const PART_BYTES: usize = 8 << 20;
const CONCURRENT_PARTS: usize = 2;

/// A streamed copy holds one part of the smallest size that S3 accepts, so that several copies fit
/// into the memory for uploads.
const COPY_PART_BYTES: usize = 5 << 20;

/// The approximate size of the downloaded chunk that a streamed copy holds beside its part.
const COPY_CHUNK_BYTES: usize = 256 << 10;

const PAGE_OBJECTS: usize = 10_000;

/// The most memory that an [`ObjectSink`] holds.
pub(crate) const MAX_SINK_BYTES: usize = PART_BYTES * CONCURRENT_PARTS;

#[derive(Clone)]
pub(crate) struct Bucket {
    store: Arc<dyn ObjectStore>,
    /// The URL without the path inside the bucket.
    base_url: String,
    path: String,
}

/// An object in a listing.
#[derive(Clone, Debug)]
pub(crate) struct ListedObject {
    /// The last part of the key.
    pub name: String,
    pub modified_ms: i64,
    pub bytes: u64,
}

/// Returns the memory that streaming a copy of an object through the broker takes.
pub(crate) fn copy_memory_bytes(object_bytes: u64) -> usize {
    object_bytes.min(COPY_PART_BYTES as u64) as usize + COPY_CHUNK_BYTES
}

pub(crate) fn object_key(directory: &str, name: ObjectName) -> String {
    format!("{directory}/{name}")
}

impl Bucket {
    /// Opens a bucket without contacting the store. The credentials come from the environment.
    pub fn open(url: &str, config: &BrokerConfig) -> Result<Bucket, String> {
        let expected = "expected s3://bucket/path, gs://bucket/path, az://container/path or \
                        file:///path, without credentials or a query";
        let (scheme, rest) = url
            .split_once("://")
            .filter(|(_, rest)| !rest.contains(['@', '?', '#']))
            .ok_or(expected)?;
        let (name, path) = rest.split_once('/').unwrap_or((rest, ""));
        let path = path.trim_matches('/');
        if name.is_empty() != (scheme == "file") {
            return Err(expected.to_owned());
        }
        let store = match scheme {
            "s3" | "gs" | "az" => store::open_cloud(scheme, name, config)?,
            "file" => store::open_directory(&format!("/{path}"), config)?,
            _ => return Err(expected.to_owned()),
        };
        let (base_url, path) = match scheme {
            "file" => (format!("file:///{path}"), ""),
            _ => (format!("{scheme}://{name}"), path),
        };
        Ok(Bucket {
            store,
            base_url,
            path: path.to_owned(),
        })
    }

    pub fn url(&self, key: &str) -> String {
        let parts = [&self.base_url, &self.path, key];
        Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join("/")
    }

    /// Returns true for a `file://` URL. Its listings, unlike an object store's, are not sorted.
    pub fn is_file_system(&self) -> bool {
        self.base_url.starts_with("file:")
    }

    fn location(&self, key: &str) -> Path {
        Path::from(format!("{}/{key}", self.path))
    }

    fn failure(
        &self,
        operation: Operation,
        key: &str,
    ) -> impl Fn(object_store::Error) -> StoreError + use<> {
        let url = self.url(key);
        move |error| StoreError::new(operation, url.clone(), &error)
    }

    /// Downloads an object, or a range of it. More than `max_bytes` counts as corruption.
    pub async fn get(
        &self,
        key: &str,
        range: Option<GetRange>,
        max_bytes: u64,
    ) -> Result<Bytes, StoreError> {
        let failure = self.failure(Operation::Download, key);
        let options = GetOptions {
            range,
            ..GetOptions::default()
        };
        let response = self
            .store
            .get_opts(&self.location(key), options)
            .await
            .map_err(&failure)?;
        if response.range.end - response.range.start > max_bytes {
            let reason = "it is larger than any object that Millrace writes";
            return Err(StoreError::corrupt(self.url(key), reason));
        }
        response.bytes().await.map_err(failure)
    }

    /// Downloads and verifies the footer that begins at byte `position` of an object.
    pub async fn footer_at(
        &self,
        directory: &str,
        name: ObjectName,
        position: u64,
    ) -> Result<Footer, StoreError> {
        let key = object_key(directory, name);
        let range = Some(GetRange::Offset(position));
        let bytes = self.get(&key, range, MAX_FOOTER_BYTES).await?;
        Footer::from_bytes(name, &bytes).map_err(|error| StoreError::corrupt(self.url(&key), error))
    }

    /// Like [`Bucket::footer_at`], for an object that no manifest describes.
    pub async fn footer(&self, directory: &str, name: ObjectName) -> Result<Footer, StoreError> {
        let key = object_key(directory, name);
        // Azure cannot return the end of an object without its size.
        let size = self
            .store
            .head(&self.location(&key))
            .await
            .map_err(self.failure(Operation::Download, &key))?
            .size;
        let range = GetRange::Offset(size.saturating_sub(TRAILER_BYTES));
        let trailer = self.get(&key, Some(range), TRAILER_BYTES).await?;
        let footer_bytes = Footer::size_from_trailer(&trailer)
            .map_err(|error| StoreError::corrupt(self.url(&key), error))?;
        self.footer_at(directory, name, size.saturating_sub(footer_bytes))
            .await
    }

    /// Downloads and verifies a block of the object that has `footer`.
    pub async fn block(
        &self,
        directory: &str,
        footer: &Footer,
        location: &BlockLocation,
    ) -> Result<Block, StoreError> {
        let key = object_key(directory, footer.entry().object);
        let range = Some(GetRange::Bounded(location.bytes.clone()));
        let records = self.get(&key, range, MAX_BLOCK_BYTES.into()).await?;
        footer
            .verify(location, records)
            .map_err(|error| StoreError::corrupt(self.url(&key), error))
    }

    /// Lists the objects in a directory, and in any subdirectories.
    pub fn list(
        &self,
        directory: &str,
    ) -> impl Stream<Item = Result<ListedObject, StoreError>> + use<> {
        let listed = |object: ObjectMeta| ListedObject {
            name: object.location.filename().unwrap_or_default().to_owned(),
            modified_ms: object.last_modified.timestamp_millis(),
            bytes: object.size,
        };
        self.store
            .list(Some(&self.location(directory)))
            .map_ok(listed)
            .map_err(self.failure(Operation::List, directory))
    }

    pub async fn list_all(&self, directory: &str) -> Result<Vec<ListedObject>, StoreError> {
        self.list(directory).try_collect().await
    }

    /// Lists a partition's objects, and ignores files that Millrace did not write.
    pub fn list_objects(
        &self,
        directory: &str,
    ) -> impl Stream<Item = Result<ObjectName, StoreError>> + use<> {
        let parse = |object: ListedObject| std::future::ready(Ok(ObjectName::parse(&object.name)));
        self.list(directory).try_filter_map(parse)
    }

    /// Returns the names of the directories in `directory`, which is empty for the bucket's top.
    pub async fn subdirectories(&self, directory: &str) -> Result<Vec<String>, StoreError> {
        let directories = self
            .store
            .list_with_delimiter(Some(&self.location(directory)))
            .await
            .map_err(self.failure(Operation::List, directory))?;
        let names = directories.common_prefixes.iter().flat_map(Path::filename);
        Ok(names.map(str::to_owned).collect())
    }
}

/// This cluster's own bucket.
pub(crate) struct WritableBucket(Bucket);

impl Deref for WritableBucket {
    type Target = Bucket;

    fn deref(&self) -> &Bucket {
        &self.0
    }
}

impl WritableBucket {
    pub fn open(url: &str, config: &BrokerConfig) -> Result<WritableBucket, String> {
        if let Some(path) = url.strip_prefix("file:///") {
            std::fs::create_dir_all(format!("/{path}")).map_err(|error| error.to_string())?;
        }
        Bucket::open(url, config).map(WritableBucket)
    }

    pub async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        let mut sink = self.create(key);
        sink.write(bytes).await?;
        sink.finish().await
    }

    /// Begins an upload. The object appears only when it is finished.
    pub fn create(&self, key: &str) -> ObjectSink {
        self.create_in_parts(key, PART_BYTES, CONCURRENT_PARTS)
    }

    fn create_in_parts(&self, key: &str, part_bytes: usize, concurrency: usize) -> ObjectSink {
        let writer = BufWriter::with_capacity(self.store.clone(), self.location(key), part_bytes);
        ObjectSink {
            writer: Some(writer.with_max_concurrency(concurrency)),
            url: self.url(key),
        }
    }

    /// Returns true if the store can copy from `source` without sending the objects to the broker.
    pub fn can_copy_in_store(&self, source: &Bucket) -> bool {
        // On a file system, the store would make a hard link, which is no independent copy.
        source.base_url == self.base_url && !self.is_file_system()
    }

    /// Copies an object within the store if possible, and otherwise streams it through the broker.
    pub async fn copy(&self, source: &Bucket, from: &str, to: &str) -> Result<(), StoreError> {
        let location = source.location(from);
        if self.can_copy_in_store(source) {
            return self
                .store
                .copy(&location, &self.location(to))
                .await
                .map_err(self.failure(Operation::Upload, to));
        }
        let failure = source.failure(Operation::Download, from);
        let response = source.store.get(&location).await.map_err(&failure)?;
        let mut chunks = response.into_stream();
        let mut sink = self.create_in_parts(to, COPY_PART_BYTES, 1);
        while let Some(chunk) = chunks.next().await {
            sink.write(chunk.map_err(&failure)?).await?;
        }
        sink.finish().await
    }

    /// Deletes objects of one directory, and returns their number.
    pub async fn delete(
        &self,
        directory: &str,
        names: impl IntoIterator<Item = impl std::fmt::Display>,
    ) -> Result<u64, StoreError> {
        let keys = names.into_iter().map(|name| format!("{directory}/{name}"));
        let page = Vec::from_iter(keys.map(|key| self.location(&key)));
        self.delete_page(directory, page).await
    }

    /// Lists everything below a directory, in pages for [`Self::delete_page`].
    pub fn list_tree(&self, directory: &str) -> BoxStream<'static, Result<Vec<Path>, StoreError>> {
        let failure = self.failure(Operation::List, directory);
        self.store
            .list(Some(&self.location(directory)))
            .map_ok(|it| it.location)
            .try_chunks(PAGE_OBJECTS)
            .map_err(move |error| failure(error.1))
            .boxed()
    }

    pub async fn delete_page(&self, directory: &str, page: Vec<Path>) -> Result<u64, StoreError> {
        let locations = stream::iter(page).map(Ok).boxed();
        let mut results = self.store.delete_stream(locations);
        let mut count = 0;
        while let Some(result) = results.next().await {
            match result {
                Ok(_) => count += 1,
                // A previous leader has deleted it.
                Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(self.failure(Operation::Delete, directory)(error)),
            }
        }
        Ok(count)
    }
}

/// An upload in progress. Dropping it makes the store discard the parts that it has received.
pub(crate) struct ObjectSink {
    writer: Option<BufWriter>,
    pub url: String,
}

impl ObjectSink {
    pub async fn write(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        let writer = self
            .writer
            .as_mut()
            .expect("only `finish` takes the writer");
        writer
            .put(bytes)
            .await
            .map_err(|error| StoreError::new(Operation::Upload, self.url.clone(), &error))
    }

    pub async fn finish(mut self) -> Result<(), StoreError> {
        let mut writer = self.writer.take().expect("only `finish` takes the writer");
        writer.shutdown().await.map_err(|error| {
            let error = error
                .downcast()
                .unwrap_or_else(|error| object_store::Error::Generic {
                    store: "upload",
                    source: error.into(),
                });
            StoreError::new(Operation::Upload, self.url.clone(), &error)
        })
    }
}

impl Drop for ObjectSink {
    fn drop(&mut self) {
        let runtime = tokio::runtime::Handle::try_current();
        if let (Some(mut writer), Ok(runtime)) = (self.writer.take(), runtime) {
            // If this fails, the bucket's rule for incomplete uploads removes the parts.
            runtime.spawn(async move { writer.abort().await });
        }
    }
}
