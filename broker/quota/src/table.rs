//! The configured quotas, indexed for lookup.

use super::kind::QuotaKind;
use millrace_limits::Holder;
use millrace_metadata::{QuotaName, Quotas};
use std::collections::HashMap;
use std::net::IpAddr;

/// The user and client ID of a request.
#[derive(Clone, Copy, Debug)]
pub struct ClientIdentity<'a> {
    pub user: &'a str,
    pub client_id: &'a str,
    pub is_administrator: bool,
}

impl ClientIdentity<'_> {
    /// Returns the holder to which the client's meters are charged.
    pub(crate) fn holder(&self) -> Holder {
        let principal = format!("User:{}", self.user);
        if self.is_administrator {
            Holder::administrator(principal)
        } else {
            Holder::tenant(principal)
        }
    }
}

/// Which clients share a quota's allowance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum QuotaScope {
    /// Clients with the same user and client ID.
    UserAndClientId,
    /// All client IDs of the user.
    User,
    /// All users with the client ID.
    ClientId,
}

/// The quota that applies to a client.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct QuotaLimit {
    pub bound: f64,
    pub scope: QuotaScope,
}

#[derive(Debug, Default)]
pub struct QuotaTable {
    kinds: HashMap<QuotaKind, QuotaLevels>,
    addresses: HashMap<IpAddr, f64>,
    default_address: Option<f64>,
}

/// The quotas of one kind, at each level of precedence.
#[derive(Debug, Default)]
struct QuotaLevels {
    users: HashMap<String, UserQuotas>,
    default_user: UserQuotas,
    /// Client ID quotas that apply to any user.
    clients: ClientIdQuotas,
}

#[derive(Debug, Default)]
struct UserQuotas {
    clients: ClientIdQuotas,
    user_bound: Option<f64>,
}

#[derive(Debug, Default)]
struct ClientIdQuotas {
    by_id: HashMap<String, f64>,
    default: Option<f64>,
}

impl ClientIdQuotas {
    fn get(&self, client_id: &str) -> Option<f64> {
        self.by_id.get(client_id).copied().or(self.default)
    }

    fn set(&mut self, client_id: &QuotaName, bound: f64) {
        match client_id {
            QuotaName::Default => self.default = Some(bound),
            QuotaName::Named(id) => {
                self.by_id.insert(id.clone(), bound);
            }
        }
    }
}

impl UserQuotas {
    fn get(&self, client_id: &str) -> Option<QuotaLimit> {
        let client_limit = self.clients.get(client_id).map(|bound| QuotaLimit {
            bound,
            scope: QuotaScope::UserAndClientId,
        });
        let user_limit = || {
            Some(QuotaLimit {
                bound: self.user_bound?,
                scope: QuotaScope::User,
            })
        };
        client_limit.or_else(user_limit)
    }
}

impl QuotaLevels {
    /// Returns the first match in Kafka's order of precedence:
    ///
    /// 1. The user with the client ID, with the default client ID, and alone.
    /// 2. The same three for the default user.
    /// 3. The client ID alone, then the default client ID.
    fn get(&self, client: ClientIdentity<'_>) -> Option<QuotaLimit> {
        let user = self.users.get(client.user);
        let user_limit = user.and_then(|user| user.get(client.client_id));
        let default_user_limit = || self.default_user.get(client.client_id);
        let client_id_limit = || {
            Some(QuotaLimit {
                bound: self.clients.get(client.client_id)?,
                scope: QuotaScope::ClientId,
            })
        };
        user_limit
            .or_else(default_user_limit)
            .or_else(client_id_limit)
    }

    fn set(&mut self, user: Option<&QuotaName>, client_id: Option<&QuotaName>, bound: f64) {
        let user = match user {
            None => {
                if let Some(client_id) = client_id {
                    self.clients.set(client_id, bound);
                }
                return;
            }
            Some(QuotaName::Default) => &mut self.default_user,
            Some(QuotaName::Named(name)) => self.users.entry(name.clone()).or_default(),
        };
        match client_id {
            Some(client_id) => user.clients.set(client_id, bound),
            None => user.user_bound = Some(bound),
        }
    }
}

impl QuotaTable {
    /// Builds the table from the metadata. Quota keys that this release does not know are ignored.
    pub fn new(quotas: &Quotas) -> QuotaTable {
        let mut table = QuotaTable::default();
        for (entity, values) in quotas.iter() {
            for kind in QuotaKind::ALL {
                let Some(bound) = values.get(kind.key()).copied() else {
                    continue;
                };
                match &entity.ip {
                    Some(ip) if kind.is_per_ip() => table.set_address(ip, bound),
                    None if !kind.is_per_ip() => {
                        let levels = table.kinds.entry(kind).or_default();
                        levels.set(entity.user.as_ref(), entity.client_id.as_ref(), bound);
                    }
                    _ => {}
                }
            }
        }
        table
    }

    fn set_address(&mut self, ip: &QuotaName, bound: f64) {
        match ip {
            QuotaName::Default => self.default_address = Some(bound),
            QuotaName::Named(name) => {
                if let Ok(ip) = name.parse::<IpAddr>() {
                    self.addresses.insert(ip.to_canonical(), bound);
                }
            }
        }
    }

    pub fn has(&self, kind: QuotaKind) -> bool {
        if kind.is_per_ip() {
            self.default_address.is_some() || !self.addresses.is_empty()
        } else {
            self.kinds.contains_key(&kind)
        }
    }

    pub fn limit(&self, kind: QuotaKind, client: ClientIdentity<'_>) -> Option<QuotaLimit> {
        self.kinds.get(&kind)?.get(client)
    }

    /// Returns the limit on connections per second from `ip`.
    pub fn ip_limit(&self, ip: IpAddr) -> Option<f64> {
        self.addresses.get(&ip).copied().or(self.default_address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_metadata::QuotaEntity;
    use std::collections::BTreeMap;

    fn name(name: &str) -> Option<QuotaName> {
        match name {
            "" => None,
            "*" => Some(QuotaName::Default),
            name => Some(QuotaName::Named(name.to_owned())),
        }
    }

    fn table(kind: QuotaKind, set: &[(&str, &str, f64)]) -> QuotaTable {
        let quotas = set.iter().map(|(user, client_id, bound)| {
            let entity = QuotaEntity {
                user: name(user),
                client_id: name(client_id),
                ip: None,
            };
            (entity, BTreeMap::from([(kind.key().to_owned(), *bound)]))
        });
        QuotaTable::new(&Quotas::new(quotas.collect()))
    }

    #[test]
    fn lookup_follows_kafka_precedence() {
        let order = [
            ("u", "c", QuotaScope::UserAndClientId),
            ("u", "*", QuotaScope::UserAndClientId),
            ("u", "", QuotaScope::User),
            ("*", "c", QuotaScope::UserAndClientId),
            ("*", "*", QuotaScope::UserAndClientId),
            ("*", "", QuotaScope::User),
            ("", "c", QuotaScope::ClientId),
            ("", "*", QuotaScope::ClientId),
        ];
        let client = ClientIdentity {
            user: "u",
            client_id: "c",
            is_administrator: false,
        };
        for (first, (_, _, scope)) in order.iter().enumerate() {
            let set: Vec<_> = order[first..]
                .iter()
                .zip(first..)
                .map(|((user, client_id, _), index)| (*user, *client_id, 1.0 + index as f64))
                .collect();
            let limit = QuotaLimit {
                bound: 1.0 + first as f64,
                scope: *scope,
            };
            let table = table(QuotaKind::Produce, &set);
            assert_eq!(table.limit(QuotaKind::Produce, client), Some(limit));
            assert_eq!(table.limit(QuotaKind::Fetch, client), None);
        }
    }

    #[test]
    fn quotas_of_other_clients_do_not_apply() {
        let table = table(
            QuotaKind::Fetch,
            &[("v", "", 1.0), ("u", "d", 2.0), ("", "d", 3.0)],
        );
        let client = ClientIdentity {
            user: "u",
            client_id: "c",
            is_administrator: false,
        };
        assert_eq!(table.limit(QuotaKind::Fetch, client), None);
        assert!(table.has(QuotaKind::Fetch) && !table.has(QuotaKind::Produce));
    }

    #[test]
    fn ip_quota_falls_back_to_default() {
        let ip_quota = |ip: &str, bound| {
            let entity = QuotaEntity {
                ip: name(ip),
                ..Default::default()
            };
            let key = QuotaKind::ConnectionCreation.key().to_owned();
            (entity, BTreeMap::from([(key, bound)]))
        };
        let quotas = BTreeMap::from([ip_quota("10.0.0.1", 1.0), ip_quota("::ffff:10.0.0.2", 2.0)]);
        let ip = |last: u8| IpAddr::from([10, 0, 0, last]);
        let table = QuotaTable::new(&Quotas::new(quotas.clone()));
        assert_eq!(
            [1, 2, 3].map(|last| table.ip_limit(ip(last))),
            [Some(1.0), Some(2.0), None]
        );
        let mut quotas = quotas;
        quotas.extend([ip_quota("*", 3.0)]);
        let table = QuotaTable::new(&Quotas::new(quotas));
        assert_eq!(table.ip_limit(ip(3)), Some(3.0));
        assert!(table.has(QuotaKind::ConnectionCreation));
    }
}
