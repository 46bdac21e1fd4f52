//! Decides what a cluster allows a KafkaUser to do. A KafkaUser in the cluster's own namespace may
//! do everything, and one in another namespace is bounded by `spec.grants`.

use crate::api::conditions::READY;
use crate::api::grant::{self, Access, Denial};
use crate::api::user::{AclRule, NamePattern, Operation, ResourceKind};
use crate::api::{KafkaCluster, KafkaUser};
use crate::dependent::Dependent as _;
use kube::ResourceExt as _;

/// The status reason of a KafkaUser whose user exists and may not be adopted.
pub const ADOPTION_NOT_ALLOWED: &str = "AdoptionNotAllowed";
/// The name of every client that does not authenticate.
const ANONYMOUS: &str = "ANONYMOUS";

/// Returns the KafkaUser's access to its user, or why it has none.
pub fn to_user(user: &KafkaUser, cluster: &KafkaCluster) -> Result<Access, String> {
    if is_local(user, cluster) {
        return Ok(Access::Adopt);
    }
    let (key, namespace) = (user.cluster_key(), user.namespace().unwrap_or_default());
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
    let mut super_users = cluster
        .spec
        .authorization
        .iter()
        .flat_map(|it| &it.super_users);
    if name == ANONYMOUS || super_users.any(|it| user.principals().contains(it)) {
        return Err(format!(
            "{name} is a super user or a reserved name in KafkaCluster {key}; use another name, \
             or create this KafkaUser in namespace {}",
            key.namespace
        ));
    }
    Ok(access)
}

/// Returns whether the rule is within the namespace's grants. This bounds deny rules too, because
/// any ACL closes a resource that `allow.everyone.if.no.acl.found` leaves open to other users.
pub fn is_rule_granted(rule: &AclRule, user: &KafkaUser, cluster: &KafkaCluster) -> bool {
    if is_local(user, cluster) {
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
    grant::access(&cluster.spec.grants, &namespace, common_prefix).is_ok()
}

/// Returns whether `other` names the same user and has the better claim: it already manages the
/// user, or else it is older and may manage it.
pub fn takes_precedence(other: &KafkaUser, user: &KafkaUser, cluster: &KafkaCluster) -> bool {
    let rank = |it: &KafkaUser| {
        (
            !it.is_managing(),
            it.metadata.creation_timestamp.clone(),
            it.uid(),
        )
    };
    let was_denied = || {
        let mut conditions = other.status.iter().flat_map(|status| &status.conditions);
        conditions.any(|it| it.type_ == READY && it.reason == ADOPTION_NOT_ALLOWED)
    };
    other.user_name() == user.user_name()
        && other.cluster_key() == user.cluster_key()
        && (other.is_managing() || (to_user(other, cluster).is_ok() && !was_denied()))
        && rank(other) < rank(user)
}

fn is_local(user: &KafkaUser, cluster: &KafkaCluster) -> bool {
    user.metadata.namespace == cluster.metadata.namespace
}
