//! Finds how far a partition's directory in the bucket reaches, for a recovery that has to choose
//! between the bucket and the surviving replicas.

use crate::StoreError;
use crate::bucket::Bucket;
use crate::restore::newest_footer;
use futures_util::TryStreamExt as _;
use millrace_common::ports::Term;
use millrace_config::BrokerConfig;
use millrace_metadata::BucketSource;
use millrace_tiered::ObjectName;

/// The newest intact object of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewestObject {
    pub source: BucketSource,
    /// The term of the leader that uploaded it.
    pub term: Term,
    /// The highest term of any object in the directory, including damaged ones.
    pub highest_term: Term,
    pub end_offset: i64,
}

/// Read-only access to the bucket, which needs no running broker.
pub struct BucketLookup(Bucket);

impl BucketLookup {
    pub fn open(config: &BrokerConfig) -> Result<BucketLookup, String> {
        let url = config.remote_storage_url.as_ref();
        let url = url.ok_or("millrace.remote.storage.url is not set")?;
        Bucket::open(url, config).map(BucketLookup)
    }

    pub async fn newest_object(&self, directory: &str) -> Result<Option<NewestObject>, StoreError> {
        let names: Vec<ObjectName> = self.0.list_objects(directory).try_collect().await?;
        let footer = newest_footer(&self.0, directory, &names, &mut Vec::new()).await?;

        Ok(footer.map(|footer| {
            let object = footer.entry().object;
            NewestObject {
                source: BucketSource {
                    object: object.to_string(),
                    is_backup: footer.is_backup,
                },
                term: object.term(),
                highest_term: names
                    .iter()
                    .map(ObjectName::term)
                    .fold(Term::ZERO, Term::max),
                end_offset: footer.manifest().end_offset().0,
            }
        }))
    }
}
