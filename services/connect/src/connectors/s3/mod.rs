//! Writes records to objects in S3, exactly once.
//!
//! A partitioner assigns each record of a [`Range`] to a directory, and the range becomes one
//! object in each of those directories. An object's key depends only on the records and on the
//! start of their range, and a range that is retried has the same bounds
//! ([`Batching::repeats_ranges`]). A retry therefore finds the objects that are already stored, and
//! adds the others. The [`Bucket`] tells such a retry from a replay.

mod bucket;
mod partitioner;
mod settings;

use super::PluginDescription;
use super::render::{self, ON_EMBEDDED_SEPARATOR};
use crate::data::Record;
use crate::error::{Error, Result, describe};
use crate::file_access::FileAccess;
use crate::settings::{Config, SettingError, fixed, without_vendor_package};
use crate::sink::{Batch, Batching, BegunRange, Offsets, Partitions, Range, Sink, SinkRecord};
use async_trait::async_trait;
use bucket::{Bucket, MAX_CONCURRENT_REQUESTS};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use millrace_client::TopicPartition;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::path::{Path, PathPart};
use object_store::{GetOptions, ObjectStore as _, RetryConfig};
use partitioner::Partitioner;
use settings::SETTINGS;
use std::collections::BTreeMap;
use std::io::Write as _;
use std::time::Duration;

/// An S3 object that is ready to be compressed and uploaded.
struct Object<'a> {
    /// The key without its extension.
    stem: String,
    range: &'a Range,
    content: Vec<u8>,
}

/// One task of the S3 sink. It holds no records itself: each batch is uploaded in full.
pub struct S3Sink {
    config: Config,
    partitioner: Partitioner,
    is_json: bool,
    separator: String,
    /// Whether a value in `ByteArrayFormat` must not contain the separator.
    rejects_separator: bool,
    /// Whether logical types are written as `JsonConverter` writes them.
    keeps_encoding: bool,
    bucket: Option<Bucket<AmazonS3>>,
}

#[async_trait(?Send)]
impl Sink for S3Sink {
    fn describe() -> PluginDescription {
        PluginDescription {
            fixed: fixed::S3,
            ..PluginDescription::new("dev.millrace.connect.S3SinkConnector", SETTINGS)
        }
    }

    fn new(config: &Config, _files: &FileAccess) -> Result<S3Sink, SettingError> {
        let is_json = match without_vendor_package(config.text("format.class")) {
            "JsonFormat" => true,
            "ByteArrayFormat" => false,
            _ => {
                return Err(SettingError::new(
                    "format.class",
                    "expected JsonFormat or ByteArrayFormat",
                ));
            }
        };

        if config.optional("store.url").is_some_and(|url| {
            !reqwest::Url::parse(url).is_ok_and(|url| url.scheme().starts_with("http"))
        }) {
            return Err(SettingError::new(
                "store.url",
                "expected a URL such as https://s3.example.com",
            ));
        }

        let names = [
            "format.bytearray.separator",
            "format.bytearray.extension",
            ON_EMBEDDED_SEPARATOR.name,
        ];
        config.forbid_unless(!is_json, &names, "format.class=ByteArrayFormat")?;
        config.forbid_unless(is_json, &["json.logical.types"], "format.class=JsonFormat")?;
        config.forbid_without("aws.access.key.id", "aws.secret.access.key")?;
        config.forbid_without("aws.secret.access.key", "aws.access.key.id")?;

        let separator = config
            .text(names[0])
            .replace("\\n", "\n")
            .replace("\\r", "\r")
            .replace("\\t", "\t");
        if separator.contains('\\') {
            return Err(SettingError::new(
                names[0],
                r"the only escapes are \n, \r and \t",
            ));
        }

        Ok(S3Sink {
            separator,
            // An object with one value need not be split.
            rejects_separator: config.text(ON_EMBEDDED_SEPARATOR.name) == "fail"
                && config.number("flush.size") > 1,
            keeps_encoding: config.text("json.logical.types") == "encoded",
            config: config.clone(),
            partitioner: Partitioner::new(config)?,
            is_json,
            bucket: None,
        })
    }

    fn uses_keys(&self) -> bool {
        false
    }

    fn batching(&self) -> Batching {
        let linger_ms = Some(self.config.number("rotate.schedule.interval.ms"))
            .filter(|interval_ms| *interval_ms > 0);
        Batching {
            max_records: self.config.number("flush.size"),
            linger: Duration::from_millis(linger_ms.unwrap_or(86_400_000) as u64),
            max_bytes: self.config.number("s3.buffer.bytes"),
            repeats_ranges: true,
        }
    }

    async fn open(&mut self, partitions: &Partitions) -> Result<Offsets> {
        if self.bucket.is_none() {
            let store = self.connect().map_err(Error::fatal)?;
            self.bucket = Some(Bucket::new(store, &self.config));
        }
        let bucket = self.bucket.as_mut().expect("the sink is open");
        bucket.assign(partitions).await?;
        Ok(Offsets::new())
    }

    fn last_range(&self, partition: &TopicPartition) -> Option<BegunRange> {
        self.bucket().last_range(partition)
    }

    /// Reads an object that need not exist. Without `s3:ListBucket`, S3 denies access to a missing
    /// object, so only the error's code tells that from wrong credentials.
    async fn check(&mut self) -> Result<()> {
        let store = &self.bucket().store;
        let key = self.key(&format!(
            "{}/connection-check",
            self.config.text("topics.dir")
        ));
        let Err(error) = store.get_opts(&key, GetOptions::default()).await else {
            return Ok(());
        };
        let message = describe(&error);
        let has = |code| message.contains(code);
        if has("InvalidAccessKeyId") || has("SignatureDoesNotMatch") {
            Err(Error::Fatal(message))
        } else if has("NoSuchBucket") || matches!(error, object_store::Error::Generic { .. }) {
            Err(Error::Retriable(message))
        } else {
            Ok(())
        }
    }

    async fn write(&mut self, batch: &Batch<'_>) -> Result<()> {
        let this = &*self;
        // A range is encoded only when an upload slot is free.
        let encoded = stream::iter(batch.ranges).map(async |range| {
            let objects = this.encode(batch, range)?;
            if !objects.is_empty() {
                this.bucket().claim(range).await?;
            }
            Ok::<_, Error>(objects)
        });
        let objects = encoded
            .buffer_unordered(MAX_CONCURRENT_REQUESTS)
            .map_ok(|objects| stream::iter(objects).map(Ok))
            .try_flatten();
        objects
            .try_for_each_concurrent(MAX_CONCURRENT_REQUESTS, |object| this.upload(object))
            .await
    }
}

impl S3Sink {
    fn bucket(&self) -> &Bucket<AmazonS3> {
        self.bucket.as_ref().expect("the sink is open")
    }

    fn connect(&self) -> object_store::Result<AmazonS3> {
        let config = &self.config;
        let retry = RetryConfig {
            max_retries: 2,
            retry_timeout: Duration::from_secs(30),
            ..RetryConfig::default()
        };
        let mut builder = AmazonS3Builder::from_env()
            .with_bucket_name(config.text("s3.bucket.name"))
            .with_retry(retry);
        if let Some(region) = config.optional("s3.region") {
            builder = builder.with_region(region);
        }
        if let Some(url) = config.optional("store.url") {
            builder = builder
                .with_endpoint(url.trim_end_matches('/'))
                .with_allow_http(true);
        }
        if let Some(key) = config.optional("aws.access.key.id") {
            builder = builder
                .with_access_key_id(key)
                .with_secret_access_key(config.text("aws.secret.access.key"));
        }
        builder.build()
    }

    /// Returns the uncompressed objects of a range.
    fn encode<'a>(&self, batch: &Batch<'a>, range: &'a Range) -> Result<Vec<Object<'a>>> {
        let mut directories = BTreeMap::<String, Vec<u8>>::new();
        for item in batch.records_of(range) {
            let SinkRecord { record, origin } = item?;
            if let Err(reason) = self.append(&mut directories, record, origin.partition) {
                batch.reject(origin, &reason)?;
            }
        }
        let partition = &range.partition;
        let name = format!(
            "{}+{}+{:010}",
            partition.topic, partition.partition, range.start
        );
        let objects = directories.into_iter().map(|(directory, content)| Object {
            stem: format!("{}/{directory}/{name}", self.config.text("topics.dir")),
            range,
            content,
        });
        Ok(objects.collect())
    }

    /// Appends a record's value to the content of the object for the record's directory.
    fn append(
        &self,
        directories: &mut BTreeMap<String, Vec<u8>>,
        record: Record,
        partition: i32,
    ) -> Result<(), String> {
        if record.value.is_null() {
            let reason =
                "the record has no value; set behavior.on.null.values=ignore to skip tombstones";
            return match self.config.text("behavior.on.null.values") {
                "ignore" => Ok(()),
                _ => Err(reason.to_owned()),
            };
        }

        let directory = self
            .partitioner
            .directory(&self.config, &record, partition)?;
        let value = if self.keeps_encoding {
            record.value.value
        } else {
            render::decode(record.value)?
        };

        if self.is_json {
            let content = directories.entry(directory).or_default();
            value.write_json(content);
            content.push(b'\n');
            return Ok(());
        }

        let bytes = value.to_bytes();
        let separator = self.separator.as_bytes();
        if self.rejects_separator && render::is_split_by(&bytes, separator) {
            let reason = "the value contains format.bytearray.separator; set another separator, \
                          format.class=JsonFormat or behavior.on.embedded.separator=write";
            return Err(reason.to_owned());
        }
        let content = directories.entry(directory).or_default();
        content.extend_from_slice(&bytes);
        content.extend_from_slice(separator);
        Ok(())
    }

    async fn upload(&self, mut object: Object<'_>) -> Result<()> {
        let content = std::mem::take(&mut object.content);
        let content = match self.config.text("s3.compression.type") {
            "gzip" => {
                let mut encoder =
                    flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
                encoder.write_all(&content).and_then(|()| encoder.finish())
            }
            "zstd" => zstd::encode_all(&content[..], 0),
            _ => Ok(content),
        };
        let key = |suffix: &str| self.key(&format!("{}{suffix}", object.stem));
        let payload = content.map_err(Error::fatal)?.into();
        self.bucket().store(object.range, key, payload).await
    }

    fn key(&self, stem: &str) -> Path {
        let format = if self.is_json {
            ".json"
        } else {
            self.config.text("format.bytearray.extension")
        };
        let compression = match self.config.text("s3.compression.type") {
            "gzip" => ".gz",
            "zstd" => ".zst",
            _ => "",
        };
        Path::from_iter(
            format!("{stem}{format}{compression}")
                .split('/')
                // The values of fields are already escaped, and must not be escaped twice.
                .map(|part| PathPart::parse(part).unwrap_or_else(|_| part.into())),
        )
    }
}
