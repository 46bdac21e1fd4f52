//! Decides the address of each listener and of each broker on it, from the spec, the Services and
//! the nodes.

use crate::api::listener::{
    BrokerAddressStatus, Listener, ListenerStatus, ListenerType, NODE_ADDRESS_TYPES,
};
use crate::objects::ClusterPlan;
use crate::objects::names::{self, CLUSTER_DOMAIN};
use crate::observed::ClusterSnapshot;
use k8s_openapi::api::core::v1::{NodeAddress, Service};
use millrace_client::address::Address;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

/// The number of nodes in the bootstrap address of a `nodePort` listener.
const MAX_BOOTSTRAP_NODES: usize = 3;
/// The port that a `tlsRoute` listener advertises by default.
const DEFAULT_GATEWAY_PORT: i32 = 443;

/// What Kubernetes has assigned so far.
#[derive(Debug, Default)]
pub struct Assignments {
    pub services: BTreeMap<String, Service>,
    /// The addresses of each scheduled broker's node.
    pub nodes: BTreeMap<i32, Vec<NodeAddress>>,
}

#[derive(Debug, Default)]
pub struct Addresses {
    by_listener: BTreeMap<String, ListenerAddresses>,
    /// A Service that has no address yet.
    pub pending_service: Option<String>,
}

#[derive(Debug, Default)]
struct ListenerAddresses {
    /// Empty while it is unknown.
    bootstrap: Vec<Address>,
    /// The addresses that the operator assigns, as far as they are known.
    brokers: BTreeMap<i32, Address>,
    /// The addresses that a change on trial will bring, as far as they are known.
    upcoming: Vec<Address>,
}

impl Addresses {
    pub fn resolve(plan: &ClusterPlan<'_>, assignments: &Assignments) -> Addresses {
        let mut all = Addresses::default();
        let pending_service = OnceCell::new();

        for listener in plan.bootstrap_listeners() {
            let resolver = |listener| Resolver {
                plan,
                listener,
                assignments,
                pending_service: &pending_service,
            };
            let mut addresses = ListenerAddresses::default();
            for (id, pod) in plan.brokers() {
                // During a trial, the canary's listener differs from that of the others.
                let mut own = plan.listeners_of(id).iter();
                let own = own.find(|own| own.name == listener.name && own.has_assigned_addresses());
                if let Some(own) = own
                    && let Some(address) = resolver(own).broker(id, &pod)
                {
                    addresses.brokers.insert(id, address);
                }
            }
            addresses.bootstrap = (resolver(listener).bootstrap()).unwrap_or_default();

            let mut desired = plan.cluster.spec.listeners.iter();
            if let Some(desired) = desired.find(|it| it.name == listener.name && *it != listener) {
                // A Service gets another type only together with its broker, so it cannot be
                // awaited.
                let ignored = OnceCell::new();
                let mut resolver = resolver(desired);
                if desired.kind != listener.kind {
                    resolver.pending_service = &ignored;
                }
                addresses.upcoming = resolver.all();
            }
            all.by_listener.insert(listener.name.clone(), addresses);
        }

        all.pending_service = pending_service.into_inner();
        all
    }

    /// Returns each listener's name and the broker's assigned address on it.
    pub fn of_broker(&self, id: i32) -> impl Iterator<Item = (&str, String)> {
        self.by_listener
            .iter()
            .filter_map(move |(name, it)| Some((name.as_str(), it.brokers.get(&id)?.to_string())))
    }

    /// Returns the brokers that were started with an address that has since changed.
    pub fn outdated_brokers(&self, snapshot: &ClusterSnapshot) -> BTreeSet<i32> {
        let pods = snapshot.pods.values().filter(|pod| {
            let mut desired = self.of_broker(pod.id);
            desired.any(|(name, address)| pod.addresses.get(name).is_some_and(|it| *it != address))
        });
        pods.map(|pod| pod.id).collect()
    }

    /// Returns the names that a listener's certificate needs. They include the addresses that
    /// outdated brokers still advertise, and those that a rollout will bring.
    pub fn certificate_hosts(
        &self,
        plan: &ClusterPlan<'_>,
        listener: &Listener,
        snapshot: &ClusterSnapshot,
    ) -> BTreeSet<String> {
        // During a trial, most brokers may still have the listener's previous type.
        let working = plan.bootstrap_listeners().iter();
        let versions = working.filter(|other| other.name == listener.name);
        let mut hosts = BTreeSet::new();
        for version in versions.chain([listener]) {
            hosts.extend(match version.kind {
                ListenerType::Internal => internal_hosts(plan),
                _ => service_hosts(plan, &names::listener_service(&plan.name(), &version.name)),
            });
            let bootstrap = version.configuration.bootstrap.iter();
            hosts.extend(bootstrap.flat_map(|it| it.alternative_names.clone()));
        }

        let known = self
            .by_listener
            .get(&listener.name)
            .into_iter()
            .flat_map(|it| {
                it.bootstrap
                    .iter()
                    .chain(it.brokers.values())
                    .chain(&it.upcoming)
            });
        hosts.extend(known.map(|address| address.host.clone()));
        let advertised = snapshot
            .pods
            .values()
            .filter_map(|pod| pod.addresses.get(&listener.name));
        hosts.extend(advertised.filter_map(|text| Some(Address::parse(text).ok()?.host)));
        hosts
    }

    /// Returns a listener's status, with the certificates of `before`. Addresses that are unknown
    /// while a pod is recreated keep their values, so that users' Secrets do not change.
    pub fn status(
        &self,
        plan: &ClusterPlan<'_>,
        listener: &Listener,
        before: Option<&ListenerStatus>,
    ) -> ListenerStatus {
        let mut status = before.cloned().unwrap_or_default();
        status.name = listener.name.clone();
        let Some(known) = self.by_listener.get(&listener.name) else {
            return status;
        };
        if !known.bootstrap.is_empty() {
            let servers = Vec::from_iter(known.bootstrap.iter().map(ToString::to_string));
            status.bootstrap_servers = Some(servers.join(","));
        }
        let assigned = plan.brokers().filter(|_| listener.has_assigned_addresses());
        let brokers = assigned.filter_map(|(broker, _)| match known.brokers.get(&broker) {
            Some(address) => Some(BrokerAddressStatus {
                broker,
                address: address.to_string(),
            }),
            None => status
                .brokers
                .iter()
                .find(|it| it.broker == broker)
                .cloned(),
        });
        status.brokers = brokers.collect();
        status
    }
}

/// Returns the names under which the brokers are reached within the Kubernetes cluster.
pub fn internal_hosts(plan: &ClusterPlan<'_>) -> BTreeSet<String> {
    let mut hosts = service_hosts(plan, &names::bootstrap_service(&plan.name()));
    hosts.extend(service_hosts(plan, &names::headless_service(&plan.name())));
    let pods = plan.pod_host("*");
    hosts.extend([format!("{pods}.{CLUSTER_DOMAIN}"), pods]);
    hosts
}

fn service_hosts(plan: &ClusterPlan<'_>, service: &str) -> BTreeSet<String> {
    names::service_hosts(service, &plan.namespace())
}

/// Resolves the addresses of one listener. Its methods return `None` for what is not assigned yet.
struct Resolver<'a> {
    plan: &'a ClusterPlan<'a>,
    listener: &'a Listener,
    assignments: &'a Assignments,
    /// The first Service that has no address yet.
    pending_service: &'a OnceCell<String>,
}

impl Resolver<'_> {
    fn all(&self) -> Vec<Address> {
        let mut all = self.bootstrap().unwrap_or_default();
        if self.listener.has_assigned_addresses() {
            all.extend(
                self.plan
                    .brokers()
                    .filter_map(|(id, pod)| self.broker(id, &pod)),
            );
        }
        all
    }

    fn broker(&self, id: i32, pod: &str) -> Option<Address> {
        let service = names::broker_service(&self.plan.name(), &self.listener.name, id);
        let port = self.port(self.listener.configured_port(id), &service)?;
        let host = match (self.listener.configured_host(id), self.listener.kind) {
            (Some(host), _) => host,
            (None, ListenerType::Internal) => self.plan.pod_host(pod),
            (None, ListenerType::ClusterIp) => self.plan.service_host(&service),
            (None, ListenerType::LoadBalancer) => self.load_balancer_host(&service)?,
            (None, ListenerType::NodePort) => self.node_host(id)?,
            (None, ListenerType::TlsRoute) => return None,
        };
        Some(Address::new(host, port))
    }

    fn bootstrap(&self) -> Option<Vec<Address>> {
        let plan = self.plan;
        let listener = self.listener;
        let service = match listener.kind {
            ListenerType::Internal => names::bootstrap_service(&plan.name()),
            _ => names::listener_service(&plan.name(), &listener.name),
        };
        let configured = listener.configuration.bootstrap.clone().unwrap_or_default();
        let port = self.port(configured.advertised_port, &service)?;
        let hosts = match (configured.advertised_host, listener.kind) {
            (Some(host), _) => BTreeSet::from([host]),
            (None, ListenerType::Internal | ListenerType::ClusterIp) => {
                [plan.service_host(&service)].into()
            }
            (None, ListenerType::TlsRoute) => return None,
            (None, ListenerType::LoadBalancer) => [self.load_balancer_host(&service)?].into(),
            (None, ListenerType::NodePort) => {
                let brokers = plan.brokers().take(MAX_BOOTSTRAP_NODES);
                let hosts =
                    brokers.map(|(id, _)| listener.configured_host(id).or(self.node_host(id)));
                hosts.collect::<Option<_>>()?
            }
        };
        Some(Vec::from_iter(
            hosts.into_iter().map(|host| Address::new(host, port)),
        ))
    }

    fn port(&self, configured: Option<i32>, service: &str) -> Option<u16> {
        let port = match (configured, self.listener.kind) {
            (Some(port), _) => port,
            (None, ListenerType::NodePort) => self.read_service(service, |it| {
                it.spec.as_ref()?.ports.as_ref()?.first()?.node_port
            })?,
            (None, ListenerType::TlsRoute) => {
                let common = self.listener.configuration.advertised_port;
                common.unwrap_or(DEFAULT_GATEWAY_PORT)
            }
            (None, _) => self.listener.port,
        };
        port.try_into().ok()
    }

    fn load_balancer_host(&self, service: &str) -> Option<String> {
        self.read_service(service, |service| {
            let load_balancer = service.status.as_ref()?.load_balancer.as_ref()?;
            let ingress = load_balancer.ingress.as_ref()?.first()?;
            ingress.hostname.clone().or_else(|| ingress.ip.clone())
        })
    }

    fn node_host(&self, broker: i32) -> Option<String> {
        let addresses = self.assignments.nodes.get(&broker)?;
        let preferred = &self.listener.configuration.preferred_node_port_address_type;
        let mut types = preferred.as_deref().into_iter().chain(NODE_ADDRESS_TYPES);
        let found = types.find_map(|kind| addresses.iter().find(|it| it.type_ == kind));
        found.map(|it| it.address.clone())
    }

    /// Records the Service as pending if it lacks the value.
    fn read_service<T>(&self, name: &str, read: impl Fn(&Service) -> Option<T>) -> Option<T> {
        let value = self.assignments.services.get(name).and_then(read);
        if value.is_none() {
            self.pending_service.get_or_init(|| name.to_owned());
        }
        value
    }
}

#[cfg(test)]
mod tests;
