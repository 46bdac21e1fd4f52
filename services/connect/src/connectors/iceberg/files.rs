//! Buffers the rows of a table, and writes them as one Parquet file for each partition.
//!
//! An open Parquet writer holds a dictionary and a compressor for each column, and a batch of
//! records can touch thousands of partitions. Rows therefore wait as Arrow batches, whose size is
//! known, and a Parquet writer exists only while its file is written.

use super::column::Column;
use super::format_error;
use super::row::{self, Row};
use super::storage::Storage;
use crate::error::Result;
use arrow_array::RecordBatch;
use arrow_array::cast::AsArray as _;
use arrow_select::concat::concat_batches;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use iceberg::arrow::RecordBatchPartitionSplitter;
use iceberg::spec::{DataFile, PartitionSpecRef, SchemaRef, Struct, TableMetadata};
use iceberg::writer::file_writer::{FileWriter as _, FileWriterBuilder as _, ParquetWriterBuilder};
use millrace_client::uuid::Uuid;
use parquet::basic::{Compression, ZstdLevel};
use parquet::file::properties::WriterProperties;
use std::collections::HashMap;

/// The latest rows become a batch when they reach one of these limits.
const MAX_BATCH_ROWS: usize = 1024;
const MAX_BATCH_BYTES: usize = 1 << 20;
/// A batch with fewer rows is joined with the next, because most of its memory is overhead.
const TINY_BATCH_ROWS: usize = 64;
const MAX_CONCURRENT_UPLOADS: usize = 8;

/// Data files that were written with the same schema and partitioning, and can share a manifest.
pub struct FileGroup {
    pub schema: SchemaRef,
    pub spec: PartitionSpecRef,
    pub files: Vec<DataFile>,
}

impl FileGroup {
    pub fn has_layout_of(&self, other: &FileGroup) -> bool {
        self.schema.schema_id() == other.schema.schema_id()
            && self.spec.spec_id() == other.spec.spec_id()
    }
}

/// The rows of a table that are not in a file yet.
pub struct RowBuffer {
    schema: SchemaRef,
    spec: PartitionSpecRef,
    /// `None` if the partitioning has no fields.
    splitter: Option<RecordBatchPartitionSplitter>,
    has_only_named_columns: bool,
    /// The rows that are not in a batch yet.
    latest: Column,
    latest_bytes: usize,
    /// The batches by their partition's values.
    batches: HashMap<Struct, Vec<RecordBatch>>,
    batch_bytes: usize,
}

impl RowBuffer {
    /// Returns an empty buffer for a table's current schema and partitioning.
    pub fn new(metadata: &TableMetadata) -> Result<RowBuffer> {
        let schema = metadata.current_schema().clone();
        let spec = metadata.default_partition_spec().clone();
        let mut splitter = None;
        if !spec.is_unpartitioned() {
            let created = RecordBatchPartitionSplitter::try_new_with_computed_values(
                schema.clone(),
                spec.clone(),
            );
            splitter = Some(created.map_err(format_error)?);
        }

        let mut columns = schema.as_struct().fields().iter();
        let has_named_column = columns.any(|column| !column.name.starts_with(row::RESERVED_PREFIX));
        Ok(RowBuffer {
            has_only_named_columns: has_named_column && schema.field_by_name(row::VALUE).is_none(),
            latest: Column::of_struct(schema.as_struct().clone())?,
            latest_bytes: 0,
            batches: HashMap::new(),
            batch_bytes: 0,
            schema,
            spec,
            splitter,
        })
    }

    pub fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    pub fn has_layout_of(&self, metadata: &TableMetadata) -> bool {
        self.schema.schema_id() == metadata.current_schema_id()
            && self.spec.spec_id() == metadata.default_partition_spec_id()
    }

    /// Returns whether the table has columns for the fields of values, and none for a whole value.
    pub fn has_only_named_columns(&self) -> bool {
        self.has_only_named_columns
    }

    /// Vectors that are still growing may have twice the capacity that they use.
    pub fn size_bytes(&self) -> usize {
        2 * self.latest_bytes + self.batch_bytes
    }

    /// Returns the number of partitions, apart from those of the latest rows.
    pub fn partition_count(&self) -> usize {
        self.batches.len()
    }

    /// Adds a row, or nothing if the inner error says why the row does not fit. With
    /// `omits_missing`, the table need not have the columns of the key and the metadata.
    pub fn append(&mut self, row: &Row<'_>, omits_missing: bool) -> Result<Result<(), String>> {
        let mut columns = match row.value_columns() {
            Ok(columns) => columns,
            Err(reason) => return Ok(Err(reason)),
        };
        let is_wanted = |name: &str| !omits_missing || self.latest.position(name, 0).is_some();
        columns.extend(row.kafka_columns().filter(|(name, _)| is_wanted(name)));

        let length = self.latest.len();
        let mut row_bytes = 0;
        if let Err(reason) = self
            .latest
            .append_fields(columns.into_iter(), &mut row_bytes)
        {
            self.latest.truncate(length);
            return Ok(Err(reason));
        }

        self.latest_bytes += row_bytes;
        if self.latest.len() >= MAX_BATCH_ROWS || self.latest_bytes >= MAX_BATCH_BYTES {
            self.finish_batch()?;
        }
        Ok(Ok(()))
    }

    /// Divides the latest rows among their partitions.
    fn finish_batch(&mut self) -> Result<()> {
        if self.latest.len() == 0 {
            return Ok(());
        }
        let batch = RecordBatch::from(self.latest.take()?.as_struct());
        self.latest_bytes = 0;

        let parts = match &self.splitter {
            Some(splitter) => {
                let parts = splitter.split(&batch).map_err(format_error)?.into_iter();
                parts
                    .map(|(key, part)| (key.data().clone(), part))
                    .collect()
            }
            // A table that was once partitioned may still have fields, whose values are all null.
            None => vec![(self.spec.fields().iter().map(|_| None).collect(), batch)],
        };
        for (partition, part) in parts {
            self.add_batch(partition, part)?;
        }
        Ok(())
    }

    fn add_batch(&mut self, partition: Struct, mut batch: RecordBatch) -> Result<()> {
        let batches = self.batches.entry(partition).or_default();
        let is_tiny = |last: &mut RecordBatch| {
            last.num_rows() < TINY_BATCH_ROWS && last.get_array_memory_size() < MAX_BATCH_BYTES
        };
        if let Some(last) = batches.pop_if(is_tiny) {
            self.batch_bytes -= last.get_array_memory_size();
            batch = concat_batches(&last.schema(), [&last, &batch]).map_err(format_error)?;
        }

        self.batch_bytes += batch.get_array_memory_size();
        batches.push(batch);
        Ok(())
    }

    /// Uploads all rows to new files in `directory`, and empties the buffer.
    pub async fn write(&mut self, storage: &Storage, directory: &str) -> Result<FileGroup> {
        self.finish_batch()?;
        let partitions = std::mem::take(&mut self.batches);
        self.batch_bytes = 0;

        let files = stream::iter(partitions)
            .map(|(partition, batches)| self.write_file(storage, directory, partition, batches))
            .buffer_unordered(MAX_CONCURRENT_UPLOADS)
            .try_collect()
            .await?;
        Ok(FileGroup {
            schema: self.schema.clone(),
            spec: self.spec.clone(),
            files,
        })
    }

    async fn write_file(
        &self,
        storage: &Storage,
        directory: &str,
        partition: Struct,
        batches: Vec<RecordBatch>,
    ) -> Result<DataFile> {
        // A file must have only one row group. The `iceberg` crate leaves a group with truncated
        // statistics out of the file's bounds, and queries would then skip matching rows.
        let properties = WriterProperties::builder()
            .set_compression(Compression::ZSTD(ZstdLevel::default()))
            .set_max_row_group_row_count(None)
            .build();

        let location = format!("{directory}/{}.parquet", Uuid::new_v4());
        let written = storage.write(&location, async |output| {
            let builder = ParquetWriterBuilder::new(properties, self.schema.clone());
            let mut writer = builder.build(output).await?;
            for batch in batches {
                writer.write(&batch).await?;
            }
            writer.close().await
        });

        let mut file = written.await?.pop().expect("a partition has rows");
        file.partition(partition)
            .partition_spec_id(self.spec.spec_id())
            .build()
            .map_err(format_error)
    }
}
