//! Decides what a cluster allows a KafkaUser to do. A KafkaUser in the cluster's own namespace may
//! do everything, and one in another namespace is bounded by `spec.grants`.

use crate::api::grant::{self, Access, Denial};
use crate::api::user::{AclRule, NamePattern, Operation, ResourceKind};
use crate::api::{KafkaCluster, KafkaUser};
use crate::dependent::Dependent as _;
use crate::dependent::ledger::{Owners, Recorded};
use crate::dependent::owner::{self, Contender};
use crate::objects::names::{REGISTRY_USER, SCHEMA_OPERATOR_USER};
use kube::ResourceExt as _;

/// The name of every client that does not authenticate.
const ANONYMOUS: &str = "ANONYMOUS";

/// Returns the KafkaUser's access to its user, or why it has none.
pub fn to_user(user: &KafkaUser, cluster: &KafkaCluster) -> Result<Access, String> {
    if user.is_local() {
        return Ok(Access::Adopt);
    }
    let key = user.cluster_key();
    let namespace = user.namespace().unwrap_or_default();
    let name = user.user_name();
    let access = grant::access(&cluster.spec.grants, &namespace, name).map_err(|denial| match denial {
        Denial::NoGrant => format!(
            "KafkaCluster {key} does not allow users from this namespace; add {namespace} to its \
             spec.grants"
        ),
        Denial::OutsidePrefixes(prefixes) => format!(
            "KafkaCluster {key} allows this namespace only user names that start with {}; use \
             such a name, or extend its spec.grants",
            prefixes.join(" or ")
        ),
    })?;
    if is_reserved(name, cluster) {
        return Err(format!(
            "{name} is a super user or a reserved name in KafkaCluster {key}; use another name, \
             or create this KafkaUser in namespace {}",
            key.namespace
        ));
    }
    Ok(access)
}

/// Returns whether no other namespace may have this user, whatever its grants.
pub fn is_reserved(name: &str, cluster: &KafkaCluster) -> bool {
    // The brokers keep a removed super user until they restart.
    let on_brokers = cluster.status.iter().flat_map(|status| &status.super_users);
    let mut super_users = cluster
        .spec
        .authorization
        .iter()
        .flat_map(|authorization| &authorization.super_users)
        .chain(on_brokers);
    let principals = KafkaUser::principals_of(name);
    [ANONYMOUS, REGISTRY_USER, SCHEMA_OPERATOR_USER].contains(&name)
        || super_users.any(|super_user| principals.contains(super_user))
}

/// Returns whether the rule is within the namespace's grants. This bounds deny rules too, because
/// any ACL closes a resource that `allow.everyone.if.no.acl.found` leaves open to other users.
pub fn is_rule_granted(rule: &AclRule, user: &KafkaUser, cluster: &KafkaCluster) -> bool {
    if user.is_local() {
        return true;
    }
    let resource = &rule.resource;
    if resource.kind == ResourceKind::Cluster {
        return rule
            .operations
            .iter()
            .all(|it| *it == Operation::IdempotentWrite);
    }
    // Every name that the rule matches starts with this.
    let common_prefix = match (resource.name.as_deref(), resource.pattern_type) {
        (Some("*"), NamePattern::Literal) | (None, _) => "",
        (Some(name), _) => name,
    };
    let namespace = user.namespace().unwrap_or_default();
    grant::is_granted(&cluster.spec.grants, &namespace, common_prefix)
}

impl Contender for KafkaUser {
    const NAME_FIELD: &'static str = "userName";

    fn kafka_name(&self) -> &str {
        self.user_name()
    }

    fn owned_id(&self) -> Option<&str> {
        self.is_managing().then(|| self.user_name())
    }

    /// The ledger names a tenant's object, so it needs no help from the status. That status lacks
    /// the user after an interrupted handover, or a restore of the cluster's original volumes.
    fn is_owner(&self, owners: &Owners) -> bool {
        (self.is_managing() || !self.is_local()) && owners.confirms(self, self.user_name())
    }

    fn access(&self, cluster: &KafkaCluster) -> Option<Access> {
        to_user(self, cluster).ok()
    }

    /// An object that has lost its grant competes until it has revoked the user.
    fn competes(&self, cluster: &KafkaCluster, owners: &Owners) -> bool {
        let conditions = self.status.iter().flat_map(|status| &status.conditions);
        self.is_owner(owners)
            || (self.access(cluster).is_some() && !owner::is_adoption_denied(conditions))
    }
}

impl Recorded for KafkaUser {
    /// The user must still be revoked when its grant is withdrawn.
    const KEEPS_ABANDONED: bool = true;
    const IS_BOUND_TO_OBJECT: bool = true;
    const IS_BOUND_TO_CLUSTER_ID: bool = true;

    fn owned_ids(&self) -> Vec<String> {
        Vec::from_iter(self.owned_id().map(str::to_owned))
    }

    fn is_granted(&self, cluster: &KafkaCluster) -> bool {
        self.access(cluster).is_some()
    }
}
