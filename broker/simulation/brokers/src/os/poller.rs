//! Edge-triggered epoll, as far as Tokio uses it. A descriptor belongs to at most one instance, and
//! is reported with all its events, whatever its interest.

use super::network::Fd;
use std::collections::{BTreeMap, BTreeSet};

struct Registration {
    epoll: Fd,
    token: u64,
}

/// A descriptor whose state has changed since it was last reported.
pub(super) struct ChangedDescriptor {
    pub fd: Fd,
    pub token: u64,
}

#[derive(Default)]
pub(super) struct Poller {
    registrations: BTreeMap<Fd, Registration>,
    /// The changed descriptors of each epoll instance.
    changed: BTreeMap<Fd, BTreeSet<Fd>>,
    /// The instances whose waiting threads have yet to be woken.
    signaled: Vec<Fd>,
}

impl Poller {
    pub fn register(&mut self, epoll: Fd, fd: Fd, token: u64) {
        self.registrations.insert(fd, Registration { epoll, token });
        self.notify(fd);
    }

    pub fn deregister(&mut self, fd: Fd) {
        if let Some(registration) = self.registrations.remove(&fd) {
            let changed = self.changed.entry(registration.epoll).or_default();
            changed.remove(&fd);
        }
    }

    /// Records that `fd` may have become readable or writable.
    pub fn notify(&mut self, fd: Fd) {
        if let Some(registration) = self.registrations.get(&fd) {
            let changed = self.changed.entry(registration.epoll).or_default();
            changed.insert(fd);
            self.signaled.push(registration.epoll);
        }
    }

    pub fn take_signaled(&mut self) -> Vec<Fd> {
        std::mem::take(&mut self.signaled)
    }

    pub fn pop_changed(&mut self, epoll: Fd) -> Option<ChangedDescriptor> {
        let fd = self.changed.get_mut(&epoll)?.pop_first()?;
        let token = self.registrations[&fd].token;
        Some(ChangedDescriptor { fd, token })
    }
}
