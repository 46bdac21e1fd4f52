//! A cache of footers. Objects never change, so an entry is only ever dropped to make room.

use crate::StoreError;
use crate::bucket::{Bucket, object_key};
use millrace_tiered::{Footer, FooterSource, ManifestEntry};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

pub(crate) struct FooterCache {
    pub bucket: Bucket,
    max_bytes: usize,
    cached: Mutex<CachedFooters>,
}

#[derive(Default)]
struct CachedFooters {
    /// Each footer and the time of its last use, by the key of its object.
    by_key: HashMap<String, (Arc<Footer>, Instant)>,
    bytes: usize,
}

/// The footers of one partition.
pub(crate) struct PartitionFooters<'a> {
    cache: &'a FooterCache,
    directory: &'a str,
}

impl FooterCache {
    pub fn new(bucket: Bucket, max_bytes: usize) -> FooterCache {
        FooterCache {
            bucket,
            max_bytes,
            cached: Mutex::default(),
        }
    }

    pub fn of<'a>(&'a self, directory: &'a str) -> PartitionFooters<'a> {
        PartitionFooters {
            cache: self,
            directory,
        }
    }

    fn get(&self, key: &str) -> Option<Arc<Footer>> {
        let mut cached = self.cached.lock();
        let (footer, used_at) = cached.by_key.get_mut(key)?;
        *used_at = Instant::now();
        Some(footer.clone())
    }

    fn insert(&self, key: String, footer: Arc<Footer>) {
        let cached = &mut *self.cached.lock();
        cached.bytes += footer.memory_bytes();
        if let Some((replaced, _)) = cached.by_key.insert(key, (footer, Instant::now())) {
            cached.bytes -= replaced.memory_bytes();
        }
        if cached.bytes > self.max_bytes {
            // Dropping the older half at once spreads the cost of sorting over many insertions.
            let mut times = Vec::from_iter(cached.by_key.values().map(|(_, used_at)| *used_at));
            times.sort_unstable();
            let median = times[(times.len() - 1) / 2];
            cached.by_key.retain(|_, (_, used_at)| *used_at > median);
            cached.bytes = cached
                .by_key
                .values()
                .map(|(footer, _)| footer.memory_bytes())
                .sum();
        }
    }
}

impl FooterSource for PartitionFooters<'_> {
    type Error = StoreError;

    async fn footer(&self, entry: &ManifestEntry) -> Result<Arc<Footer>, StoreError> {
        let key = object_key(self.directory, entry.object);
        if let Some(footer) = self.cache.get(&key) {
            return Ok(footer);
        }
        let bucket = &self.cache.bucket;
        let footer = bucket.footer_at(self.directory, entry.object, entry.footer_position);
        let footer = Arc::new(footer.await?);
        self.cache.insert(key, footer.clone());
        Ok(footer)
    }
}
