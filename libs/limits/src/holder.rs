//! The identity to which work and shared resources are charged.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

/// A caller that uses a shared resource: a principal, or an address before its login.
///
/// Usage is counted by name, so a principal keeps its usage when it becomes an administrator.
#[derive(Clone, Debug)]
pub struct Holder {
    name: Arc<str>,
    is_administrator: bool,
}

impl Holder {
    /// Returns a principal that may use only its allowance of each pool.
    pub fn tenant(name: impl Into<Arc<str>>) -> Holder {
        Holder {
            name: name.into(),
            is_administrator: false,
        }
    }

    /// Returns a principal that may use all of each pool. Without access control, every caller is
    /// an administrator, so a cluster with one principal keeps its full capacity.
    pub fn administrator(name: impl Into<Arc<str>>) -> Holder {
        Holder {
            name: name.into(),
            is_administrator: true,
        }
    }

    /// Returns the tenant for a caller that has not logged in. One IPv6 host can usually choose any
    /// address of a /64 network, so the network counts as one caller.
    pub fn address(address: IpAddr) -> Holder {
        Holder::tenant(match address.to_canonical() {
            IpAddr::V4(address) => format!("Address:{address}"),
            IpAddr::V6(address) => {
                let network = Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64));
                format!("Address:{network}/64")
            }
        })
    }

    pub fn name(&self) -> &Arc<str> {
        &self.name
    }

    pub fn is_administrator(&self) -> bool {
        self.is_administrator
    }

    /// Returns true if stored state of `owner` must fit in this holder's allowance before the
    /// holder takes it over. Otherwise two tenants could fill a pool by passing state to each
    /// other. State without an owner has the empty name, and is free so that its users keep
    /// working.
    pub fn pays_to_take_from(&self, owner: &str) -> bool {
        !self.is_administrator && !owner.is_empty() && *owner != *self.name
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.name)
    }
}
