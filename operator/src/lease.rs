//! Leader election among operator replicas, using a Kubernetes Lease that the leader keeps
//! renewing.
//!
//! **Invariant:** an operator that may have lost the lease writes nothing. Every write checks the
//! [`Fence`], which stays open only as long as no other replica can have acquired the lease,
//! measured on this process's own clock. A process that was paused finds the fence closed when it
//! resumes. The fence cannot recall a request that has been sent.

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::api::{Api, PostParams};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::Instant;

/// How long the lease stays valid without being renewed.
pub const LEASE_DURATION: Duration = Duration::from_secs(5);

/// How often the leader renews the lease. The interval runs from the start of one attempt to the
/// start of the next, because the fence also counts from the start.
const RENEW_INTERVAL: Duration = Duration::from_millis(1500);

/// How often a standby tries to acquire the lease, and how often the leader repeats a renewal that
/// has failed. After a timeout, the next regular renewal would come too late.
const ACQUIRE_INTERVAL: Duration = Duration::from_millis(500);

/// The timeout for one request to the API server.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Tracks whether this process is allowed to write.
#[derive(Clone, Debug)]
pub struct Fence {
    created_at: Instant,
    /// Milliseconds since `created_at`. 0 means closed.
    open_until_ms: Arc<AtomicU64>,
}

impl Fence {
    pub fn closed() -> Fence {
        Fence {
            created_at: Instant::now(),
            open_until_ms: Arc::default(),
        }
    }

    #[cfg(test)]
    pub fn always_open() -> Fence {
        Fence {
            open_until_ms: Arc::new(u64::MAX.into()),
            ..Fence::closed()
        }
    }

    pub fn is_open(&self) -> bool {
        self.is_open_at(Instant::now())
    }

    /// Runs `operation`, and pauses it while the fence is closed, so that it starts no request
    /// then. Canceling it would lose a response even if the lease is renewed only a moment late.
    ///
    /// `lease_runtime` is the runtime that renews the lease. In tests, it has its own clock.
    pub async fn run_while_open<T>(
        &self,
        lease_runtime: &Handle,
        operation: impl Future<Output = T>,
    ) -> T {
        let is_open = || {
            let _clock = lease_runtime.enter();
            self.is_open()
        };
        let mut operation = pin!(operation);
        loop {
            let until_closed = poll_fn(|context| {
                if is_open() {
                    operation.as_mut().poll(context).map(Some)
                } else {
                    Poll::Ready(None)
                }
            });
            match until_closed.await {
                Some(output) => return output,
                None => tokio::time::sleep(ACQUIRE_INTERVAL).await,
            }
        }
    }

    fn is_open_at(&self, now: Instant) -> bool {
        let now = now.duration_since(self.created_at).as_millis();
        now < u128::from(self.open_until_ms.load(Ordering::Acquire))
    }

    /// Opens the fence for one lease duration from `requested_at`, when the successful lease write
    /// began. Other replicas start counting later, so the fence closes before they can take over.
    fn open(&self, requested_at: Instant) {
        let until = requested_at.duration_since(self.created_at) + LEASE_DURATION;
        let until = u64::try_from(until.as_millis()).unwrap_or(u64::MAX);
        self.open_until_ms.store(until, Ordering::Release);
    }

    pub(crate) fn close(&self) {
        self.open_until_ms.store(0, Ordering::Release);
    }
}

/// The name of the Lease and the identity under which this process competes for it.
#[derive(Clone, Debug)]
pub struct Candidate {
    pub name: String,
    /// Must be unique among all processes that can run at the same time.
    pub identity: String,
}

pub struct LeaderElector {
    leases: Api<Lease>,
    candidate: Candidate,
    fence: Fence,
    observed: Option<ObservedLease>,
    /// A former leader must not acquire the lease again after another operator has held it, because
    /// its caches and paused operations do not reflect that operator's writes.
    has_led: bool,
}

/// The Lease as last read or written, and when this version was first observed.
struct ObservedLease {
    lease: Lease,
    since: Instant,
}

/// The state of the lease from a candidate's point of view.
#[derive(Debug, PartialEq, Eq)]
enum LeaseState {
    HeldBySelf,
    Free,
    HeldByOther,
}

#[derive(Debug, PartialEq, Eq)]
enum ElectionResult {
    Leader,
    Standby,
    /// The write conflicted, but this process is still the holder. Try again.
    Retry,
}

impl LeaderElector {
    pub fn new(leases: Api<Lease>, candidate: Candidate, fence: Fence) -> LeaderElector {
        LeaderElector {
            leases,
            candidate,
            fence,
            observed: None,
            has_led: false,
        }
    }

    pub fn identity(&self) -> &str {
        &self.candidate.identity
    }

    /// Checks that the API server is reachable and allows reading the Lease.
    pub async fn check_access(&self) -> Result<(), Error> {
        with_timeout(REQUEST_TIMEOUT, self.leases.get_opt(&self.candidate.name)).await?;
        Ok(())
    }

    /// Waits until this process holds the lease.
    pub async fn acquire(&mut self) {
        let mut has_logged = false;
        loop {
            match self.try_acquire_or_renew().await {
                Ok(ElectionResult::Leader) => return,
                Ok(ElectionResult::Standby) if !has_logged => {
                    has_logged = true;
                    let lease = &self.candidate.name;
                    let holder = self.holder();
                    tracing::info!(
                        lease,
                        holder,
                        "another operator holds the lease; standing by"
                    );
                }
                Ok(_) => {}
                Err(error) => {
                    let lease = &self.candidate.name;
                    tracing::warn!(lease, %error, "cannot acquire the lease");
                }
            }
            tokio::time::sleep(ACQUIRE_INTERVAL).await;
        }
    }

    /// Keeps renewing the lease. Returns once another operator has acquired it.
    pub async fn keep_renewing(&mut self) {
        let mut was_open = true;
        let renewed_at = self.observed.as_ref().map(|observed| observed.since);
        let mut next_attempt = renewed_at.unwrap_or_else(Instant::now) + RENEW_INTERVAL;
        loop {
            tokio::time::sleep_until(next_attempt).await;
            let started_at = Instant::now();
            next_attempt = started_at + ACQUIRE_INTERVAL;
            match self.try_acquire_or_renew().await {
                Ok(ElectionResult::Standby) => {
                    self.fence.close();
                    let lease = &self.candidate.name;
                    let holder = self.holder();
                    tracing::error!(lease, holder, "lost the lease to another operator");
                    return;
                }
                Ok(ElectionResult::Leader) => next_attempt = started_at + RENEW_INTERVAL,
                Ok(ElectionResult::Retry) => {}
                Err(error) => tracing::debug!(%error, "cannot renew the lease"),
            }
            let is_open = self.fence.is_open();
            let lease = &self.candidate.name;
            match (was_open, is_open) {
                (true, false) => {
                    tracing::warn!(
                        lease,
                        "the lease was not renewed in time; suspending writes"
                    );
                }
                (false, true) => tracing::info!(lease, "renewed the lease; resuming writes"),
                _ => {}
            }
            was_open = is_open;
        }
    }

    /// Releases the lease so that a standby can take over immediately. No writes may be in
    /// progress.
    pub async fn release(&mut self) {
        self.fence.close();
        // A renewal may have taken effect without a response, so the version must be read again.
        if let Err(error) = self.read().await {
            tracing::debug!(%error, "cannot read the lease; it will expire");
            return;
        }
        let Some(ObservedLease { mut lease, .. }) = self.observed.take() else {
            return;
        };
        let me = Some(self.candidate.identity.as_str());
        match &mut lease.spec {
            Some(spec) if spec.holder_identity.as_deref() == me => spec.holder_identity = None,
            _ => return,
        }
        if let Err(error) = self.write(&lease).await {
            tracing::debug!(%error, "cannot release the lease; it will expire");
        }
    }

    fn holder(&self) -> Option<&str> {
        let spec = self.observed.as_ref()?.lease.spec.as_ref()?;
        spec.holder_identity.as_deref()
    }

    async fn try_acquire_or_renew(&mut self) -> Result<ElectionResult, Error> {
        let requested_at = Instant::now();
        // The leader can skip the read: if another process has written the Lease since, the
        // resource version conflicts.
        if !self.fence.is_open() {
            self.read().await?;
        }

        let me = &self.candidate.identity;
        let next = match &self.observed {
            None => Lease {
                metadata: ObjectMeta {
                    name: Some(self.candidate.name.clone()),
                    ..ObjectMeta::default()
                },
                spec: Some(acquired_spec(&LeaseSpec::default(), me)),
            },
            Some(ObservedLease { lease, since }) => {
                let spec = lease.spec.clone().unwrap_or_default();
                match lease_state(&spec, me, requested_at.duration_since(*since)) {
                    LeaseState::HeldByOther => return Ok(ElectionResult::Standby),
                    LeaseState::Free if self.has_led => return Ok(ElectionResult::Standby),
                    LeaseState::Free | LeaseState::HeldBySelf => {}
                }
                Lease {
                    metadata: lease.metadata.clone(),
                    spec: Some(acquired_spec(&spec, me)),
                }
            }
        };

        match self.write(&next).await {
            Ok(lease) => {
                self.has_led = true;
                self.fence.open(requested_at);
                self.observed = Some(ObservedLease {
                    lease,
                    since: requested_at,
                });
                Ok(ElectionResult::Leader)
            }
            Err(Error::Api(kube::Error::Api(status)))
                if status.is_conflict() || status.is_already_exists() =>
            {
                self.read().await?;
                if self.holder() == Some(&self.candidate.identity) {
                    Ok(ElectionResult::Retry)
                } else {
                    Ok(ElectionResult::Standby)
                }
            }
            Err(error) => Err(error),
        }
    }

    /// Reads the Lease. Keeps the `since` time if its resource version is unchanged.
    async fn read(&mut self) -> Result<(), Error> {
        let read = self.leases.get_opt(&self.candidate.name);
        let read = with_timeout(REQUEST_TIMEOUT, read).await?;
        // The holder may have renewed the lease at any time before the response arrived.
        let now = Instant::now();
        self.observed = read.map(|lease| {
            let before = self.observed.take();
            let same = before.filter(|before| {
                before.lease.metadata.resource_version == lease.metadata.resource_version
            });
            let since = same.map_or(now, |same| same.since);
            ObservedLease { lease, since }
        });
        Ok(())
    }

    async fn write(&self, lease: &Lease) -> Result<Lease, Error> {
        let parameters = PostParams::default();
        match lease.metadata.resource_version {
            None => with_timeout(REQUEST_TIMEOUT, self.leases.create(&parameters, lease)).await,
            Some(_) => {
                let written = self
                    .leases
                    .replace(&self.candidate.name, &parameters, lease);
                with_timeout(REQUEST_TIMEOUT, written).await
            }
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Api(#[from] kube::Error),
    #[error("no response within {0:?}")]
    TimedOut(Duration),
}

async fn with_timeout<T>(
    timeout: Duration,
    request: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, Error> {
    match tokio::time::timeout(timeout, request).await {
        Ok(response) => Ok(response?),
        Err(_) => Err(Error::TimedOut(timeout)),
    }
}

/// Determines who holds the lease. Expiry depends only on how long this process has seen the Lease
/// unchanged, so clocks are never compared across machines.
fn lease_state(spec: &LeaseSpec, me: &str, unchanged: Duration) -> LeaseState {
    let holder = spec.holder_identity.as_deref().unwrap_or_default();
    let duration = spec.lease_duration_seconds.unwrap_or_default();
    let duration = Duration::from_secs(u64::try_from(duration).unwrap_or_default());
    match holder {
        "" => LeaseState::Free,
        holder if holder == me => LeaseState::HeldBySelf,
        _ if unchanged > duration => LeaseState::Free,
        _ => LeaseState::HeldByOther,
    }
}

fn acquired_spec(before: &LeaseSpec, me: &str) -> LeaseSpec {
    let now = MicroTime(k8s_openapi::jiff::Timestamp::now());
    let is_mine = before.holder_identity.as_deref() == Some(me);
    let transitions = before.lease_transitions.unwrap_or_default();
    LeaseSpec {
        holder_identity: Some(me.to_owned()),
        lease_duration_seconds: i32::try_from(LEASE_DURATION.as_secs()).ok(),
        acquire_time: if is_mine {
            before.acquire_time.clone()
        } else {
            Some(now.clone())
        },
        renew_time: Some(now),
        lease_transitions: Some(transitions.saturating_add(i32::from(!is_mine))),
        ..LeaseSpec::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn held_by(holder: &str) -> LeaseSpec {
        LeaseSpec {
            holder_identity: Some(holder.to_owned()),
            lease_duration_seconds: Some(5),
            lease_transitions: Some(3),
            ..LeaseSpec::default()
        }
    }

    #[test]
    fn lease_is_free_after_going_unrenewed_for_its_duration() {
        let lease = held_by("other");
        let after = |seconds| lease_state(&lease, "me", Duration::from_secs(seconds));
        assert_eq!(after(0), LeaseState::HeldByOther);
        assert_eq!(after(5), LeaseState::HeldByOther);
        assert_eq!(after(6), LeaseState::Free);
        assert_eq!(
            lease_state(&held_by("me"), "me", Duration::ZERO),
            LeaseState::HeldBySelf
        );
        assert_eq!(
            lease_state(&held_by(""), "me", Duration::ZERO),
            LeaseState::Free
        );
    }

    #[test]
    fn new_holder_increments_lease_transitions() {
        assert_eq!(
            acquired_spec(&held_by("other"), "me").lease_transitions,
            Some(4)
        );
        assert_eq!(
            acquired_spec(&held_by("me"), "me").lease_transitions,
            Some(3)
        );
    }

    #[test]
    fn fence_closes_before_another_replica_can_take_the_lease() {
        let fence = Fence::closed();
        let requested_at = Instant::now();
        assert!(!fence.is_open_at(requested_at));
        fence.open(requested_at);
        assert!(fence.is_open_at(requested_at + LEASE_DURATION / 2));
        assert!(!fence.is_open_at(requested_at + LEASE_DURATION));
        fence.open(requested_at);
        fence.close();
        assert!(!fence.is_open_at(requested_at));
    }
}
