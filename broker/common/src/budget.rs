//! A memory budget shared by all connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Bytes per semaphore permit. A semaphore is only guaranteed to count to 2^29, so one permit per
/// byte would not be enough.
const UNIT_BYTES: usize = 1024;

/// Reservations up to this size never wait behind larger ones.
pub const MEDIUM_CLASS_BYTES: usize = 2 << 20;

/// The size classes: each one's largest reservation and its share of the budget in eighths.
/// Separate classes keep small reservations from waiting behind large ones.
const SIZE_CLASSES: [(usize, usize); 4] = [
    (4 << 10, 1),
    (64 << 10, 2),
    (MEDIUM_CLASS_BYTES, 2),
    (usize::MAX, 3),
];

/// A pool of bytes from which memory is reserved. A reservation is released when it is dropped. If
/// its size class is exhausted, the caller waits in that class's queue.
#[derive(Clone, Debug)]
pub struct MemoryBudget {
    classes: Arc<[SizeClass; SIZE_CLASSES.len()]>,
    limit_bytes: usize,
}

#[derive(Debug)]
struct SizeClass {
    permits: Arc<Semaphore>,
    units: u32,
    waiting: Arc<AtomicUsize>,
}

/// Bytes reserved from a budget.
#[derive(Debug)]
pub struct Reservation {
    _permit: OwnedSemaphorePermit,
    waiting: Arc<AtomicUsize>,
}

impl Reservation {
    /// Returns whether other callers are waiting for memory in this reservation's size class.
    pub fn has_waiters(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }
}

/// Counts a caller as waiting until it is dropped.
struct WaitingGuard<'a>(&'a AtomicUsize);

impl Drop for WaitingGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl MemoryBudget {
    pub fn new(limit_bytes: usize) -> MemoryBudget {
        MemoryBudget {
            classes: Arc::new(
                SIZE_CLASSES.map(|(_, eighths)| SizeClass::new(limit_bytes / 8 * eighths)),
            ),
            limit_bytes,
        }
    }

    /// Reserves `bytes`, waiting until they are free. A request larger than its size class reserves
    /// the whole class, so it still runs, but alone.
    pub async fn reserve(&self, bytes: usize) -> Reservation {
        let (class, needed) = self.class(bytes);
        let permit = match class.permits.clone().try_acquire_many_owned(needed) {
            Ok(permit) => permit,
            Err(_) => {
                class.waiting.fetch_add(1, Ordering::Relaxed);
                let _waiting = WaitingGuard(&class.waiting);
                let permits = class.permits.clone().acquire_many_owned(needed);
                permits.await.expect("the semaphore is never closed")
            }
        };
        class.reservation(permit)
    }

    /// Reserves memory for optional work. Returns `None` if that would leave less than half of the
    /// size class free.
    pub fn try_reserve_spare(&self, bytes: usize) -> Option<Reservation> {
        let (class, needed) = self.class(bytes);
        if class.permits.available_permits() < (needed + class.units / 2) as usize {
            return None;
        }
        let permit = class.permits.clone().try_acquire_many_owned(needed).ok()?;
        Some(class.reservation(permit))
    }

    /// Returns whether `bytes` could be reserved right now.
    pub fn is_available(&self, bytes: usize) -> bool {
        let (class, needed) = self.class(bytes);
        class.permits.available_permits() >= needed as usize
    }

    /// Returns the size class for `bytes` and the number of permits to take from it.
    fn class(&self, bytes: usize) -> (&SizeClass, u32) {
        let index = SIZE_CLASSES.iter().position(|(up_to, _)| bytes <= *up_to);
        let class = &self.classes[index.unwrap_or(SIZE_CLASSES.len() - 1)];
        (class, units(bytes).min(class.units))
    }

    pub fn limit_bytes(&self) -> usize {
        self.limit_bytes
    }

    pub fn reserved_bytes(&self) -> usize {
        let reserved = self
            .classes
            .iter()
            .map(|class| class.units as usize - class.permits.available_permits());
        reserved.sum::<usize>() * UNIT_BYTES
    }
}

impl SizeClass {
    fn new(bytes: usize) -> SizeClass {
        // At least one permit, or reservations in this class could never succeed.
        let units = units(bytes).max(1);
        SizeClass {
            permits: Arc::new(Semaphore::new(units as usize)),
            units,
            waiting: Arc::default(),
        }
    }

    fn reservation(&self, permit: OwnedSemaphorePermit) -> Reservation {
        Reservation {
            _permit: permit,
            waiting: self.waiting.clone(),
        }
    }
}

/// A byte count with a limit, for memory that a caller must not wait for.
#[derive(Debug)]
pub struct MemoryCounter {
    used_bytes: AtomicUsize,
    limit_bytes: usize,
}

/// Bytes added to a [`MemoryCounter`]. They are subtracted on drop.
#[derive(Debug)]
pub struct CountedBytes<'a> {
    counter: &'a MemoryCounter,
    bytes: usize,
}

impl MemoryCounter {
    pub fn new(limit_bytes: usize) -> MemoryCounter {
        MemoryCounter {
            used_bytes: AtomicUsize::new(0),
            limit_bytes,
        }
    }

    /// Adds `bytes`, unless the count would exceed the limit.
    pub fn try_add(&self, bytes: usize) -> Option<CountedBytes<'_>> {
        let add = |used: usize| {
            used.checked_add(bytes)
                .filter(|sum| *sum <= self.limit_bytes)
        };
        self.used_bytes
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, add)
            .ok()?;
        Some(CountedBytes {
            counter: self,
            bytes,
        })
    }

    pub fn used_bytes(&self) -> usize {
        self.used_bytes.load(Ordering::Relaxed)
    }
}

impl Drop for CountedBytes<'_> {
    fn drop(&mut self) {
        self.counter
            .used_bytes
            .fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

fn units(bytes: usize) -> u32 {
    u32::try_from(bytes.div_ceil(UNIT_BYTES)).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: usize = 1024;

    /// Returns a budget whose smallest size class has eight permits.
    fn budget() -> MemoryBudget {
        MemoryBudget::new(64 * UNIT_BYTES)
    }

    #[tokio::test]
    async fn dropping_a_reservation_releases_it() {
        let budget = budget();
        let mut reservations = Vec::new();
        for _ in 0..8 {
            reservations.push(budget.reserve(SMALL).await);
        }
        assert_eq!(budget.reserved_bytes(), 8 * UNIT_BYTES);
        assert!(!reservations[0].has_waiters());
        let late = budget.clone();
        let waits = tokio::spawn(async move { late.reserve(SMALL).await });
        tokio::task::yield_now().await;
        assert!(!waits.is_finished());
        assert!(reservations[0].has_waiters());
        reservations.pop();
        let last = waits.await.expect("it does not panic");
        assert!(!last.has_waiters());
        drop((reservations, last));
        assert_eq!(budget.reserved_bytes(), 0);
    }

    #[tokio::test]
    async fn smaller_class_stays_available_when_the_largest_is_exhausted() {
        let budget = MemoryBudget::new(64 << 20);
        assert!(budget.is_available(usize::MAX));
        let all = budget.reserve(usize::MAX).await;
        assert!(!budget.is_available(MEDIUM_CLASS_BYTES + 1));
        assert!(budget.is_available(MEDIUM_CLASS_BYTES));
        drop(all);
        assert!(budget.is_available(MEDIUM_CLASS_BYTES + 1));
    }

    #[tokio::test]
    async fn cancelled_waiter_is_not_counted() {
        let budget = budget();
        let all = budget.reserve(usize::MAX).await;
        let wait = tokio::time::timeout(std::time::Duration::ZERO, budget.reserve(usize::MAX));
        assert!(wait.await.is_err());
        assert!(!all.has_waiters());
    }

    #[tokio::test]
    async fn small_reservation_does_not_wait_behind_large_ones() {
        let budget = budget();
        let large = budget.reserve(usize::MAX).await;
        let small = budget.reserve(SMALL).await;
        assert_eq!(budget.reserved_bytes(), (24 + 1) * UNIT_BYTES);
        drop((large, small));
    }

    #[tokio::test]
    async fn zero_budget_still_admits_one_reservation() {
        let budget = MemoryBudget::new(0);
        for bytes in [0, 1, SMALL, 1 << 20, usize::MAX] {
            drop(budget.reserve(bytes).await);
        }
        assert_eq!(budget.reserved_bytes(), 0);
    }
}
