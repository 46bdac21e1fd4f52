//! Turns the options of `kafka-acls` into resources and ACL entries.

use super::options::AclsArgs;
use crate::failure::{self, Failure};
use millrace_admin::acls::{consumer_operations, producer_operations, supported_operations};
use millrace_client::admin::{
    AclEntry, AclOperation, AclPermission, AclResourceType, PatternType, ResourcePattern,
};
use std::collections::{BTreeMap, BTreeSet};

pub type AclsByResource = BTreeMap<ResourcePattern, BTreeSet<AclEntry>>;

/// Returns the ACLs to add or remove. With `--remove`, a resource without entries stands for all of
/// its ACLs.
pub fn changes(args: &AclsArgs) -> Result<AclsByResource, Failure> {
    let pattern_type = args.resource_pattern_type;
    if args.add && matches!(pattern_type, PatternType::Any | PatternType::Match) {
        return Err(Failure::usage(
            "--add needs the --resource-pattern-type literal or prefixed",
        ));
    }
    let mut resources = resources(args);
    if args.idempotent {
        resources.insert(ResourcePattern::cluster());
    }
    if resources.is_empty() {
        return Err(Failure::usage(
            "no resource selected: use an option such as --topic or --cluster",
        ));
    }
    let mut changes = AclsByResource::new();
    for resource in resources {
        let operations = operations(args, resource.resource_type)?;
        if operations.is_empty() {
            eprintln!("warning: skipping {resource}, for which the given role needs no ACL");
            continue;
        }
        let entries = entries(args, &operations)?;
        if entries.is_empty() && args.add {
            return Err(Failure::usage(
                "--add needs --allow-principal or --deny-principal",
            ));
        }
        changes.insert(resource, entries);
    }
    Ok(changes)
}

pub fn resources(args: &AclsArgs) -> BTreeSet<ResourcePattern> {
    let pattern_type = args.resource_pattern_type;
    let mut resources = BTreeSet::new();
    for (names, resource_type) in [
        (&args.topic, AclResourceType::Topic),
        (&args.group, AclResourceType::Group),
        (&args.transactional_id, AclResourceType::TransactionalId),
        (&args.delegation_token, AclResourceType::DelegationToken),
        (&args.user_principal, AclResourceType::User),
    ] {
        resources.extend(names.iter().map(|name| ResourcePattern {
            resource_type,
            // Kafka's tool trims every name except a transactional ID.
            name: match resource_type {
                AclResourceType::TransactionalId => name.to_owned(),
                _ => name.trim().to_owned(),
            },
            pattern_type,
        }));
    }
    match (args.cluster, pattern_type) {
        (false, _) => {}
        (true, PatternType::Literal) => _ = resources.insert(ResourcePattern::cluster()),
        (true, _) => failure::report("skipping --cluster, which needs the pattern type literal"),
    }
    resources
}

pub fn principals<'a>(names: &'a [String], option: &str) -> Result<BTreeSet<&'a str>, Failure> {
    let principals: BTreeSet<&str> = names.iter().map(|name| name.trim()).collect();
    match principals.iter().find(|name| !name.contains(':')) {
        Some(name) => Err(super::failure(&format!(
            "invalid value '{name}' for --{option}: expected type:name, such as User:{name}"
        ))),
        None => Ok(principals),
    }
}

/// Returns the selected operations for one type of resource. The list is empty if `--producer` or
/// `--consumer` does not concern that type.
fn operations(
    args: &AclsArgs,
    resource_type: AclResourceType,
) -> Result<Vec<AclOperation>, Failure> {
    use AclOperation::{All, IdempotentWrite};
    if args.producer || args.consumer {
        let is_cluster = resource_type == AclResourceType::Cluster;
        let roles = [
            (args.producer, producer_operations(resource_type)),
            (args.idempotent && is_cluster, &[IdempotentWrite]),
            (args.consumer, consumer_operations(resource_type)),
        ];
        let selected = roles.iter().filter(|(is_given, _)| *is_given);
        return Ok(selected.flat_map(|role| role.1).copied().collect());
    }
    if args.operation.is_empty() {
        return Ok(vec![All]);
    }
    let supported = supported_operations(resource_type);
    args.operation
        .iter()
        .map(|&operation| {
            let is_supported = operation == All || supported.contains(&operation);
            is_supported.then_some(operation).ok_or_else(|| {
                let names: Vec<String> =
                    supported.iter().map(|known| format!("{known:?}")).collect();
                Failure::usage(format!(
                    "invalid value '{operation:?}' for --operation: a {resource_type} resource \
                 supports {} and All",
                    names.join(", ")
                ))
            })
        })
        .collect()
}

/// Returns every combination of the selected principals, their hosts and `operations`.
fn entries(args: &AclsArgs, operations: &[AclOperation]) -> Result<BTreeSet<AclEntry>, Failure> {
    let mut entries = BTreeSet::new();
    for (permission, option, names, hosts) in [
        (
            AclPermission::Allow,
            "allow-principal",
            &args.allow_principal,
            &args.allow_host,
        ),
        (
            AclPermission::Deny,
            "deny-principal",
            &args.deny_principal,
            &args.deny_host,
        ),
    ] {
        let mut hosts: Vec<&str> = hosts.iter().map(|host| host.trim()).collect();
        if hosts.is_empty() {
            hosts.push("*");
        }
        for principal in principals(names, option)? {
            for host in &hosts {
                entries.extend(operations.iter().map(|operation| AclEntry {
                    principal: principal.to_owned(),
                    host: (*host).to_owned(),
                    operation: *operation,
                    permission,
                }));
            }
        }
    }
    Ok(entries)
}
