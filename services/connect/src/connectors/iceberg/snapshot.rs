//! Builds the commit that appends data files to a table and stores the offsets.

use super::catalog::{CommitOutcome, Properties};
use super::files::FileGroup;
use super::progress::Progress;
use super::table::{Table, TableState};
use super::{format_error, upkeep};
use crate::error::Result;
use crate::sink::staged::{TopicOffsets, TopicPartitions};
use iceberg::spec::{
    FormatVersion, MAIN_BRANCH, ManifestFile, ManifestList, ManifestListWriter, ManifestWriter,
    ManifestWriterBuilder, Operation, PartitionSpec, SchemaRef, Snapshot, SnapshotRef,
    SnapshotReference, SnapshotRetention, Summary, TableMetadata, UNASSIGNED_SEQUENCE_NUMBER,
};
use iceberg::{TableRequirement, TableUpdate};
use millrace_client::uuid::Uuid;
use millrace_process::clock;
use serde_json::json;
use sha2::{Digest as _, Sha256};

/// The entry of a snapshot's summary that names the connector which has added the snapshot.
pub const CONNECTOR_PROPERTY: &str = "millrace.connector";
/// The start of the file name of each manifest that the sink writes.
pub const MANIFEST_PREFIX: &str = "millrace-";

/// A snapshot that is ready to be committed on top of any state of the table. Its manifests leave
/// the sequence number open, so they are not written again after a conflict.
pub struct Append {
    snapshot_id: i64,
    manifests: Vec<ManifestFile>,
    files: u64,
    records: u64,
    bytes: u64,
}

impl Append {
    /// Returns a snapshot without rows, which only changes the offsets.
    pub fn empty() -> Append {
        let (high, low) = Uuid::new_v4().as_u64_pair();
        Append {
            snapshot_id: ((high ^ low) >> 1) as i64,
            manifests: Vec::new(),
            files: 0,
            records: 0,
            bytes: 0,
        }
    }

    /// Writes a manifest for each group of files.
    pub async fn of_files(state: &TableState, groups: Vec<FileGroup>) -> Result<Append> {
        let mut append = Append::empty();
        for FileGroup {
            schema,
            spec,
            files,
        } in groups
        {
            for file in &files {
                append.files += 1;
                append.records += file.record_count();
                append.bytes += file.file_size_in_bytes();
            }

            let add_files = |writer: &mut ManifestWriter| {
                let mut files = files.into_iter();
                files.try_for_each(|file| writer.add_file(file, UNASSIGNED_SEQUENCE_NUMBER))
            };
            let manifest = write_manifest(state, append.snapshot_id, schema, &spec, add_files);
            append.manifests.push(manifest.await?);
        }
        Ok(append)
    }

    /// Adds the snapshot and replaces the connector's offsets, unless the table has been replaced
    /// or its branch `main` has moved since `state` was loaded.
    pub async fn commit(
        &self,
        table: &Table,
        state: &TableState,
        topic: &TopicPartitions,
        offsets: TopicOffsets,
    ) -> Result<CommitOutcome> {
        let metadata = &state.metadata;
        let sequence_number = metadata.next_sequence_number();
        let snapshot = Snapshot::builder()
            .with_snapshot_id(self.snapshot_id)
            .with_parent_snapshot_id(metadata.current_snapshot_id())
            .with_sequence_number(sequence_number)
            .with_timestamp_ms(clock::now_ms().max(metadata.last_updated_ms()))
            .with_manifest_list(self.write_manifest_list(table, state).await?)
            .with_summary(self.summary(table, state))
            .with_schema_id(metadata.current_schema_id())
            .build();

        // Moving a branch also replaces its retention settings.
        let retention = match state.refs.get(MAIN_BRANCH) {
            Some(main) => main.retention.clone(),
            None => SnapshotRetention::branch(None, None, None),
        };
        let move_main = TableUpdate::SetSnapshotRef {
            ref_name: MAIN_BRANCH.to_owned(),
            reference: SnapshotReference::new(self.snapshot_id, retention),
        };

        let property = Progress::property(table.connector());
        let store_offsets = if offsets.is_empty() {
            TableUpdate::RemoveProperties {
                removals: vec![property],
            }
        } else {
            let progress = Progress::new(topic, sequence_number, offsets);
            let json = serde_json::to_string(&progress).map_err(format_error)?;
            TableUpdate::SetProperties {
                updates: [(property, json)].into(),
            }
        };

        let requirements = [
            TableRequirement::UuidMatch {
                uuid: metadata.uuid(),
            },
            TableRequirement::RefSnapshotIdMatch {
                r#ref: MAIN_BRANCH.to_owned(),
                snapshot_id: metadata.current_snapshot_id(),
            },
        ];
        let updates = [
            TableUpdate::AddSnapshot { snapshot },
            move_main,
            store_offsets,
        ];
        table.commit(&requirements, &updates).await
    }

    /// Writes the list of the new and the current manifests, and returns its location.
    async fn write_manifest_list(&self, table: &Table, state: &TableState) -> Result<String> {
        let metadata = &state.metadata;
        let mut existing = Vec::new();
        if let Some(parent) = metadata.current_snapshot() {
            let content = state.storage.read(parent.manifest_list()).await?;
            let list = ManifestList::parse_with_version(&content, FormatVersion::V2);
            existing.extend(list.map_err(format_error)?.consume_entries());
        }
        upkeep::merge_manifests(table, state, self.snapshot_id, &mut existing).await;

        let location = format!(
            "{}/snap-{}-{}{}",
            state.metadata_directory(),
            self.snapshot_id,
            Uuid::new_v4(),
            manifest_list_suffix(table)
        );
        let written = state.storage.write(&location, async |output| {
            let mut writer = ManifestListWriter::v2(
                output.writer().await?,
                self.snapshot_id,
                metadata.current_snapshot_id(),
                metadata.next_sequence_number(),
            );
            writer.add_manifests(self.manifests.iter().cloned().chain(existing))?;
            writer.close().await
        });
        written.await?;
        Ok(location)
    }

    /// Returns the counts that query engines plan with. A total that the parent lacks is omitted.
    fn summary(&self, table: &Table, state: &TableState) -> Summary {
        let mut properties = Properties::new();
        properties.insert(CONNECTOR_PROPERTY.to_owned(), table.connector().to_owned());

        let parent = state.metadata.current_snapshot();
        for (name, added) in [
            ("data-files", self.files),
            ("records", self.records),
            ("files-size", self.bytes),
            ("delete-files", 0),
            ("position-deletes", 0),
            ("equality-deletes", 0),
        ] {
            if added > 0 {
                properties.insert(format!("added-{name}"), added.to_string());
            }

            let total = format!("total-{name}");
            let previous = parent.map_or(Some(0), |parent| {
                let text = parent.summary().additional_properties.get(&total)?;
                text.parse::<u64>().ok()
            });
            if let Some(previous) = previous {
                properties.insert(total, previous.saturating_add(added).to_string());
            }
        }

        Summary {
            operation: Operation::Append,
            additional_properties: properties,
        }
    }
}

/// Returns the end of the name of each manifest list that the sink writes for a table.
///
/// Any writer of a table can add a snapshot that names a file of another table. The suffix depends
/// only on the table's name, so it shows which files the sink may delete for that table.
pub fn manifest_list_suffix(table: &Table) -> String {
    let digest = Sha256::digest(&table.full_name);
    let hex = String::from_iter(digest[..12].iter().map(|byte| format!("{byte:02x}")));
    format!("-{hex}.avro")
}

/// Returns a snapshot and those of its ancestors that have not expired, newest first.
pub fn history(metadata: &TableMetadata, id: i64) -> impl Iterator<Item = &SnapshotRef> {
    let parent = |snapshot: &&SnapshotRef| metadata.snapshot_by_id(snapshot.parent_snapshot_id()?);

    // The number of steps is bounded, because a corrupt history could have a cycle.
    std::iter::successors(metadata.snapshot_by_id(id), parent).take(metadata.snapshots().len())
}

/// Writes a data manifest for the snapshot `snapshot_id`, with the entries that `fill` adds.
pub async fn write_manifest(
    state: &TableState,
    snapshot_id: i64,
    schema: SchemaRef,
    spec: &PartitionSpec,
    fill: impl FnOnce(&mut ManifestWriter) -> iceberg::Result<()>,
) -> Result<ManifestFile> {
    let directory = state.metadata_directory();
    let location = format!("{directory}/{MANIFEST_PREFIX}{}.avro", Uuid::new_v4());
    let spec = with_avro_names(spec)?;
    let written = state.storage.write(&location, async |output| {
        let builder = ManifestWriterBuilder::new(output, Some(snapshot_id), schema, spec);
        let mut writer = builder.build_v2_data();
        fill(&mut writer)?;
        writer.write_manifest_file().await
    });
    written.await
}

/// Returns a partitioning whose names are valid in a manifest, which is an Avro file. The `iceberg`
/// crate does not escape them. Readers match the fields by ID.
fn with_avro_names(spec: &PartitionSpec) -> Result<PartitionSpec> {
    let mut fields = spec.fields().to_vec();
    for field in &mut fields {
        field.name = avro_name(&field.name);
    }

    let escaped = json!({"spec-id": spec.spec_id(), "fields": fields});
    serde_json::from_value(escaped).map_err(format_error)
}

/// Escapes a name as Iceberg's Java library does: `a.b` becomes `a_x2Eb`, and `1a` becomes `_1a`.
fn avro_name(name: &str) -> String {
    let mut escaped = String::new();
    if name.starts_with(|first: char| first.is_ascii_digit()) {
        escaped.push('_');
    }
    for character in name.chars() {
        if character.is_ascii_alphanumeric() || character == '_' {
            escaped.push(character);
        } else {
            escaped += &format!("_x{:X}", u32::from(character));
        }
    }
    escaped
}
