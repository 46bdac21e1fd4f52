//! The memory for the responses of pods, summed over all reconciles.
//!
//! A response is charged to an [`Account`] before it is buffered, and again before it is decoded.
//! An account only grows, and is released as a whole. Each reconcile has one for its HTTP
//! responses, and each Kafka client has one too.
//!
//! A charge above the namespace's allowance fails at once, and the reconcile is retried. Waiting
//! could deadlock, because a reconcile holds its earlier responses.

use millrace_client::connection::MemoryMeter;
use millrace_limits::{AllowanceRule, Holder, Pool, Reservation};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// With the caches of a few thousand objects, this fits in the chart's limit of 128 MiB.
const POOL_BYTES: usize = 48 << 20;

tokio::task_local! {
    /// The account of the running reconcile.
    static CURRENT: Account;
}

pub fn new_memory_pool() -> Pool {
    Pool::new(POOL_BYTES, AllowanceRule::DEFAULT)
}

/// The memory that one reconcile or one Kafka client has been charged.
#[derive(Debug)]
pub struct Account {
    pool: Pool,
    namespace: Holder,
    reservation: Mutex<Option<Reservation>>,
    was_refused: AtomicBool,
    /// The accounts of the Kafka clients whose results a reconcile may still hold.
    retained: Mutex<Vec<Arc<Account>>>,
}

impl Account {
    pub fn new(pool: &Pool, namespace: &str) -> Account {
        Account {
            pool: pool.clone(),
            namespace: Holder::tenant(namespace),
            reservation: Mutex::default(),
            was_refused: AtomicBool::new(false),
            retained: Mutex::default(),
        }
    }

    pub fn bytes(&self) -> usize {
        self.reservation
            .lock()
            .as_ref()
            .map_or(0, Reservation::amount)
    }

    pub fn was_refused(&self) -> bool {
        self.was_refused.load(Ordering::Relaxed)
    }

    /// Runs `work` with this as the current account, and then releases the account.
    pub fn scope<T>(self, work: impl Future<Output = T>) -> impl Future<Output = T> {
        CURRENT.scope(self, work)
    }

    /// Keeps this account's memory reserved until the current account is released.
    pub fn retain(self: Arc<Self>) {
        let _ = CURRENT.try_with(|current| current.retained.lock().push(self));
    }
}

impl MemoryMeter for Account {
    fn charge(&self, bytes: usize) -> Result<(), String> {
        let mut reservation = self.reservation.lock();
        let charged = match reservation.as_mut() {
            Some(reservation) => reservation.try_grow(bytes),
            None => (self.pool.try_reserve(&self.namespace, bytes))
                .map(|first| *reservation = Some(first)),
        };
        // The message has no amounts, because each change of a status triggers a reconcile.
        charged.map_err(|_| {
            self.was_refused.store(true, Ordering::Relaxed);
            format!(
                "the responses of the pods in namespace {} exceed its allowance of the operator's \
                 memory",
                self.namespace
            )
        })
    }
}

/// Charges the current account, if there is one.
pub fn charge(bytes: usize) -> Result<(), String> {
    CURRENT
        .try_with(|account| account.charge(bytes))
        .unwrap_or(Ok(()))
}

/// Releases the charges of `work` as soon as it ends. Its result must have a small, fixed bound.
pub async fn transient<T>(work: impl Future<Output = T>) -> T {
    match CURRENT.try_with(|outer| Account::new(&outer.pool, outer.namespace.name())) {
        Ok(account) => account.scope(work).await,
        Err(_) => work.await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn accounts_of_one_namespace_have_one_allowance() {
        let pool = new_memory_pool();
        let first = Account::new(&pool, "shop");
        assert!(first.charge(20 << 20).is_ok());
        let second = Account::new(&pool, "shop").scope(async {
            assert!(charge(2 << 20).is_err());
            for _ in 0..3 {
                assert!(transient(async { charge(1 << 20) }).await.is_ok());
            }
        });
        second.await;
        assert!(Account::new(&pool, "bank").charge(10 << 20).is_ok());
        drop(first);
        assert_eq!(pool.used(), 0);
    }
}
