//! Stores objects so that none is ever replaced, and no record is in two of them.
//!
//! Each object's metadata has the IDs of its topic and of its range, which tell the repetition of
//! an interrupted range from a replay. A replay may also have other bounds, and then other keys.
//! Each partition therefore has a *marker*: an empty object whose metadata has the bounds and the
//! ID of its furthest range. It is written before that range's objects, so some may be missing.

use crate::error::{Error, Result, describe};
use crate::settings::Config;
use crate::sink::{BegunRange, Partitions, Range};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use millrace_client::TopicPartition;
use object_store::path::Path;
use object_store::{
    Attribute, Attributes, GetOptions, ObjectStore, PutMode, PutOptions, PutPayload,
};
use std::cell::RefCell;
use std::collections::BTreeMap;
use tokio::sync::OnceCell;

pub const MAX_CONCURRENT_REQUESTS: usize = 8;
/// Query engines skip a directory whose name starts with an underscore.
const MARKER_DIRECTORY: &str = "_millrace";
const TOPIC_ID: &str = "topic-id";
const RANGE_ID: &str = "range-id";
const START_OFFSET: &str = "start-offset";
const END_OFFSET: &str = "end-offset";

/// The part of a bucket below `topics.dir`, as one task sees it.
pub struct Bucket<S> {
    pub store: S,
    prefix: String,
    allows_overlap: bool,
    partitions: Partitions,
    markers: RefCell<BTreeMap<TopicPartition, BegunRange>>,
    has_conditional_puts: OnceCell<bool>,
}

impl<S: ObjectStore> Bucket<S> {
    pub fn new(store: S, config: &Config) -> Bucket<S> {
        Bucket {
            store,
            prefix: config.text("topics.dir").to_owned(),
            allows_overlap: config.text("behavior.on.overlap") == "duplicate",
            partitions: Partitions::new(),
            markers: RefCell::default(),
            has_conditional_puts: OnceCell::new(),
        }
    }

    /// Reads the markers of a new assignment. Reading them later could show a task that has lost
    /// its partitions the progress of its successor, which would look like an overlap.
    pub async fn assign(&mut self, partitions: &Partitions) -> Result<()> {
        self.partitions = partitions.clone();
        let reads = stream::iter(partitions.keys()).map(async |partition| {
            Ok::<_, Error>((partition.clone(), self.read_marker(partition).await?))
        });
        let markers = reads
            .buffered(MAX_CONCURRENT_REQUESTS)
            .try_collect()
            .await?;
        self.markers.replace(markers);
        Ok(())
    }

    /// Returns the range in a partition's marker, unless a replay should store it again.
    pub fn last_range(&self, partition: &TopicPartition) -> Option<BegunRange> {
        Some(self.marker(partition)).filter(|last| last.end > 0 && !self.allows_overlap)
    }

    /// Records that a range is about to be uploaded. Fails if another range had some of its
    /// offsets.
    pub async fn claim(&self, range: &Range) -> Result<()> {
        let partition = &range.partition;
        let key = self.marker_key(&range.partition);
        let last = self.marker(partition);
        if range.start < last.end && range.id != last.id && !self.allows_overlap {
            let evidence = format!(
                "the sink is at offset {} of {partition}, but {key} shows that the uploads before \
                 offset {} are complete, and that one from there to offset {} has begun",
                range.start,
                last.start,
                last.end - 1
            );
            let remedy = format!("Set the offset to {} to finish and continue", last.start);
            return Err(overlap(&evidence, &remedy));
        }
        if range.end < last.end {
            return Ok(());
        }
        let Range { start, end, id, .. } = *range;
        let marker = BegunRange { start, end, id };
        let attributes = attributes([
            (RANGE_ID, id.to_string()),
            (START_OFFSET, start.to_string()),
            (END_OFFSET, end.to_string()),
        ]);
        self.put(&key, PutPayload::new(), &attributes, PutMode::Overwrite)
            .await
            .map_err(failure)?;
        self.markers.borrow_mut().insert(partition.clone(), marker);
        Ok(())
    }

    /// Stores an object of a range, unless an earlier attempt has. That attempt's object is kept,
    /// because compaction or retention may have removed some of its records since. `key` returns
    /// the object's key with a suffix, which is empty unless another object has the usual key.
    pub async fn store(
        &self,
        range: &Range,
        key: impl Fn(&str) -> Path,
        payload: PutPayload,
    ) -> Result<()> {
        let topic_id = self.topic_id(&range.partition);
        let range_id = range.id.to_string();
        let own = attributes([(TOPIC_ID, topic_id.clone()), (RANGE_ID, range_id.clone())]);

        // The remedy includes deleting the marker, which already has this range and would reject
        // any offset within it.
        let taken = |evidence: String| {
            let remedy = format!(
                "Delete {} and any objects with the metadata {RANGE_ID}={range_id}, and then move \
                 the offset past the records that the other objects hold",
                self.marker_key(&range.partition)
            );
            overlap(&evidence, &remedy)
        };

        for suffix in [
            "",
            &format!("+{topic_id}"),
            &format!("+{topic_id}+{range_id}"),
        ] {
            let key = key(suffix);
            let Some(existing) = self.create(&key, payload.clone(), &own).await? else {
                return Ok(());
            };
            if attribute(&existing, TOPIC_ID).is_some_and(|id| id != topic_id) {
                continue;
            }
            if attribute(&existing, RANGE_ID).is_some_and(|id| id == range_id) {
                return Ok(());
            }
            if !self.allows_overlap {
                return Err(taken(format!("another upload has written {key}")));
            }
        }
        Err(taken(format!("{} and its alternatives exist", key(""))))
    }

    /// Creates an object. If the key is taken, returns the existing object's metadata instead.
    async fn create(
        &self,
        key: &Path,
        payload: PutPayload,
        attributes: &Attributes,
    ) -> Result<Option<Attributes>> {
        let probe = || self.probe_conditional_puts();
        let result = if *self.has_conditional_puts.get_or_try_init(probe).await? {
            self.put(key, payload, attributes, PutMode::Create).await
        } else if let Some(existing) = self.head(key).await.map_err(failure)? {
            return Ok(Some(existing));
        } else {
            self.put(key, payload, attributes, PutMode::Overwrite).await
        };
        let Err(object_store::Error::AlreadyExists { .. }) = result else {
            return result.map(|()| None).map_err(failure);
        };
        let existing = self.head(key).await.map_err(failure)?;
        existing
            .map(Some)
            .ok_or_else(|| Error::retriable(format!("another upload of {key} is in progress")))
    }

    /// Returns whether the server refuses to create an object twice. Some servers reject the
    /// condition, and others ignore it.
    async fn probe_conditional_puts(&self) -> Result<bool> {
        let key = self.own_key("conditional-put-check");
        for _ in 0..2 {
            match self
                .put(&key, PutPayload::new(), &Attributes::new(), PutMode::Create)
                .await
            {
                Ok(()) => {}
                Err(object_store::Error::AlreadyExists { .. }) => return Ok(true),
                Err(object_store::Error::NotImplemented { .. }) => break,
                Err(error) if describe(&error).contains("501 Not Implemented") => break,
                Err(error) => return Err(failure(error)),
            }
        }
        Ok(false)
    }

    fn marker(&self, partition: &TopicPartition) -> BegunRange {
        let markers = self.markers.borrow();
        markers.get(partition).copied().unwrap_or_default()
    }

    async fn read_marker(&self, partition: &TopicPartition) -> Result<BegunRange> {
        let key = self.marker_key(partition);
        let existing = match self.head(&key).await {
            // Without `s3:ListBucket`, S3 denies access to a missing object.
            Err(object_store::Error::PermissionDenied { .. }) => {
                self.create(&key, PutPayload::new(), &Attributes::new())
                    .await?
            }
            result => result.map_err(failure)?,
        };
        let marker = existing.and_then(|existing| {
            Some(BegunRange {
                start: attribute(&existing, START_OFFSET)?.parse().ok()?,
                id: attribute(&existing, RANGE_ID)?.parse().ok()?,
                end: attribute(&existing, END_OFFSET)?.parse().ok()?,
            })
        });
        Ok(marker.unwrap_or_default())
    }

    async fn head(&self, key: &Path) -> object_store::Result<Option<Attributes>> {
        let options = GetOptions {
            head: true,
            ..GetOptions::default()
        };
        match self.store.get_opts(key, options).await {
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            result => Ok(Some(result?.attributes)),
        }
    }

    async fn put(
        &self,
        key: &Path,
        payload: PutPayload,
        attributes: &Attributes,
        mode: PutMode,
    ) -> object_store::Result<()> {
        let options = PutOptions {
            mode,
            attributes: attributes.clone(),
            ..PutOptions::default()
        };
        self.store.put_opts(key, payload, options).await.map(drop)
    }

    fn topic_id(&self, partition: &TopicPartition) -> String {
        let id = self.partitions.get(partition);
        id.map(|id| id.simple().to_string()).unwrap_or_default()
    }

    fn marker_key(&self, partition: &TopicPartition) -> Path {
        let topic_id = self.topic_id(partition);
        self.own_key(&format!(
            "{}+{}+{topic_id}",
            partition.topic, partition.partition
        ))
    }

    fn own_key(&self, name: &str) -> Path {
        Path::from(format!("{}/{MARKER_DIRECTORY}/{name}", self.prefix))
    }
}

fn attributes<const N: usize>(entries: [(&'static str, String); N]) -> Attributes {
    Attributes::from_iter(entries.map(|(name, value)| (Attribute::Metadata(name.into()), value)))
}

fn attribute<'a>(attributes: &'a Attributes, name: &'static str) -> Option<&'a str> {
    attributes
        .get(&Attribute::Metadata(name.into()))
        .map(AsRef::as_ref)
}

fn overlap(evidence: &str, remedy: &str) -> Error {
    Error::fatal(format!(
        "{evidence}. The offsets have been reset or lost, or another connector has the same \
         topics.dir. {remedy}. Alternatively, use another topics.dir, or set \
         behavior.on.overlap=duplicate to store records twice"
    ))
}

fn failure(error: object_store::Error) -> Error {
    match error {
        object_store::Error::Generic { .. } => Error::retriable(describe(&error)),
        _ => Error::fatal(describe(&error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_client::uuid::Uuid;
    use object_store::ObjectStoreExt as _;
    use object_store::memory::InMemory;
    use std::assert_matches;
    use std::sync::Arc;

    fn partition() -> TopicPartition {
        TopicPartition::new("orders", 0)
    }

    fn range(start: i64, end: i64, id: u64) -> Range {
        Range {
            partition: partition(),
            start,
            end,
            records: Vec::new(),
            id,
        }
    }

    /// Returns the bucket of a new task, as after a restart.
    async fn open(store: &Arc<InMemory>, topic_id: u128) -> Result<Bucket<Arc<dyn ObjectStore>>> {
        let mut bucket = Bucket {
            store: store.clone() as Arc<dyn ObjectStore>,
            prefix: "topics".to_owned(),
            allows_overlap: false,
            partitions: Partitions::new(),
            markers: RefCell::default(),
            has_conditional_puts: OnceCell::new(),
        };
        bucket
            .assign(&[(partition(), Uuid::from_u128(topic_id))].into())
            .await?;
        Ok(bucket)
    }

    /// Uploads one object for a range from a new task.
    async fn upload(
        store: &Arc<InMemory>,
        is_conditional: bool,
        (start, end, id): (i64, i64, u64),
        content: &'static str,
    ) -> Result<()> {
        let mut bucket = open(store, 1).await?;
        let range = range(start, end, id);
        bucket.has_conditional_puts = OnceCell::new_with((!is_conditional).then_some(false));
        bucket.claim(&range).await?;
        bucket
            .store(
                &range,
                |suffix| format!("{start}{suffix}").into(),
                content.into(),
            )
            .await
    }

    #[tokio::test]
    async fn only_the_interrupted_range_is_repeated_and_its_object_is_kept() {
        for is_conditional in [true, false] {
            let store = Arc::new(InMemory::new());
            let upload = |range, content| upload(&store, is_conditional, range, content);
            upload((0, 4, 1), "abcd").await.expect("the first attempt");
            upload((0, 4, 1), "cd")
                .await
                .expect("a repetition after compaction");
            for replay in [(0, 4, 2), (0, 2, 2), (3, 9, 2)] {
                assert_matches!(upload(replay, "x").await, Err(Error::Fatal(_)));
            }
            upload((4, 6, 3), "ef").await.expect("the next range");
            store
                .put(&"6".into(), "foreign".into())
                .await
                .expect("stored");
            assert_matches!(upload((6, 7, 4), "g").await, Err(Error::Fatal(_)));
            for (key, content) in [("0", "abcd"), ("4", "ef"), ("6", "foreign")] {
                let object = store.get(&key.into()).await.expect("an object");
                assert_eq!(object.bytes().await.expect("content"), content);
            }
        }
    }

    #[tokio::test]
    async fn allowed_replay_does_not_move_the_marker_back() -> Result<()> {
        let store = Arc::new(InMemory::new());
        upload(&store, true, (4, 6, 1), "ef").await?;
        let mut replaying = open(&store, 1).await?;
        replaying.allows_overlap = true;
        replaying.claim(&range(0, 2, 2)).await?;
        let last = open(&store, 1).await?.last_range(&partition());
        assert_eq!(
            last.map(|last| (last.start, last.end, last.id)),
            Some((4, 6, 1))
        );
        Ok(())
    }

    #[tokio::test]
    async fn allowed_replay_does_not_resume_the_last_range() -> Result<()> {
        let store = Arc::new(InMemory::new());
        upload(&store, true, (4, 6, 1), "ef").await?;
        let mut replaying = open(&store, 1).await?;
        replaying.allows_overlap = true;
        assert_eq!(replaying.last_range(&partition()), None);
        Ok(())
    }

    #[tokio::test]
    async fn object_of_a_deleted_topic_is_no_earlier_attempt() -> Result<()> {
        let store = Arc::new(InMemory::new());
        upload(&store, true, (0, 4, 0), "old").await?;
        let recreated = open(&store, 2).await?;
        let key = |suffix: &str| Path::from(format!("0{suffix}"));
        recreated.store(&range(0, 4, 0), key, "new".into()).await?;
        let suffix = format!("+{}", recreated.topic_id(&partition()));
        assert!(store.get(&key(&suffix)).await.is_ok());
        Ok(())
    }
}
