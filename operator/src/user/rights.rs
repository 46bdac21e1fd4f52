//! The ACLs and quotas of a user, and the changes that turn the actual ones into the desired ones.

use crate::api::KafkaUser;
use crate::api::user::{AclRule, AclRuleType, NamePattern, Operation, ResourceKind};
use millrace_client::admin::{
    AclBinding, AclEntry, AclOperation, AclPermission, AclResourceType, PatternType, QuotaChange,
    ResourcePattern,
};
use std::collections::{BTreeMap, BTreeSet};

/// The fixed part of what the brokers charge for an ACL in `millrace.metadata.max.bytes`.
const ACL_OVERHEAD_BYTES: usize = 640;

/// The ACLs and quotas of both principals of a user.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rights {
    pub acls: BTreeSet<AclBinding>,
    /// By principal and quota name.
    pub quotas: BTreeMap<(String, String), f64>,
}

/// In the order in which they must be applied. Creating before deleting never interrupts an
/// operation that is allowed both before and after.
#[derive(Debug, Default, PartialEq)]
pub struct RightsChanges {
    /// Deny rules come first.
    pub create: Vec<AclBinding>,
    /// Deny rules come last.
    pub delete: Vec<AclBinding>,
    pub quotas: BTreeMap<String, Vec<QuotaChange>>,
}

impl RightsChanges {
    /// Drops the changes that add ACLs, and those that would lift a denial without its replacement.
    pub fn keep_only_acl_withdrawals(&mut self) {
        self.create.clear();
        self.delete
            .retain(|acl| acl.entry.permission != AclPermission::Deny);
    }
}

/// Returns the size of the ACLs in the brokers' metadata.
pub fn acl_bytes<'a>(acls: impl IntoIterator<Item = &'a AclBinding>) -> usize {
    let bytes = |AclBinding { pattern, entry }: &AclBinding| {
        ACL_OVERHEAD_BYTES + 2 * (pattern.name.len() + entry.principal.len() + entry.host.len())
    };
    acls.into_iter().map(bytes).sum()
}

impl Rights {
    pub fn desired<'a>(user: &KafkaUser, rules: impl Iterator<Item = &'a AclRule>) -> Rights {
        let principal = user.principal();
        let spec = user.spec.quotas.clone().unwrap_or_default();
        let quotas = [
            (
                "producer_byte_rate",
                spec.producer_byte_rate.map(|it| it as f64),
            ),
            (
                "consumer_byte_rate",
                spec.consumer_byte_rate.map(|it| it as f64),
            ),
            ("request_percentage", spec.request_percentage.map(f64::from)),
            ("controller_mutation_rate", spec.controller_mutation_rate),
        ];
        let quotas = quotas.into_iter();
        Rights {
            acls: rules.flat_map(|rule| bindings(rule, &principal)).collect(),
            quotas: quotas
                .filter_map(|(name, value)| Some(((principal.clone(), name.to_owned()), value?)))
                .collect(),
        }
    }

    pub fn changes_to(&self, desired: &Rights) -> RightsChanges {
        let mut changes = RightsChanges {
            create: desired.acls.difference(&self.acls).cloned().collect(),
            delete: self.acls.difference(&desired.acls).cloned().collect(),
            quotas: BTreeMap::new(),
        };
        let is_deny = |acl: &AclBinding| acl.entry.permission == AclPermission::Deny;
        changes.create.sort_by_key(|acl| !is_deny(acl));
        changes.delete.sort_by_key(is_deny);
        for key in BTreeSet::from_iter(self.quotas.keys().chain(desired.quotas.keys())) {
            let (principal, name) = key.clone();
            let change = match desired.quotas.get(key) {
                value if value == self.quotas.get(key) => continue,
                Some(value) => QuotaChange::Set(name, *value),
                None => QuotaChange::Remove(name),
            };
            changes.quotas.entry(principal).or_default().push(change);
        }
        changes
    }
}

fn bindings(rule: &AclRule, principal: &str) -> Vec<AclBinding> {
    let named = |resource_type| ResourcePattern {
        resource_type,
        name: rule.resource.name.clone().unwrap_or_default(),
        pattern_type: match rule.resource.pattern_type {
            NamePattern::Literal => PatternType::Literal,
            NamePattern::Prefix => PatternType::Prefixed,
        },
    };
    let pattern = match rule.resource.kind {
        ResourceKind::Topic => named(AclResourceType::Topic),
        ResourceKind::Group => named(AclResourceType::Group),
        ResourceKind::TransactionalId => named(AclResourceType::TransactionalId),
        ResourceKind::Cluster => ResourcePattern::cluster(),
    };
    let bindings = rule.operations.iter().map(|operation| AclBinding {
        pattern: pattern.clone(),
        entry: AclEntry {
            principal: format!("User:{principal}"),
            host: rule.host.as_deref().unwrap_or("*").to_owned(),
            operation: acl_operation(*operation),
            permission: match rule.kind {
                AclRuleType::Allow => AclPermission::Allow,
                AclRuleType::Deny => AclPermission::Deny,
            },
        },
    });
    bindings.collect()
}

fn acl_operation(operation: Operation) -> AclOperation {
    match operation {
        Operation::Read => AclOperation::Read,
        Operation::Write => AclOperation::Write,
        Operation::Create => AclOperation::Create,
        Operation::Delete => AclOperation::Delete,
        Operation::Alter => AclOperation::Alter,
        Operation::Describe => AclOperation::Describe,
        Operation::ClusterAction => AclOperation::ClusterAction,
        Operation::AlterConfigs => AclOperation::AlterConfigs,
        Operation::DescribeConfigs => AclOperation::DescribeConfigs,
        Operation::IdempotentWrite => AclOperation::IdempotentWrite,
        Operation::All => AclOperation::All,
    }
}
