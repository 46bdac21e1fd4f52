//! Turns the options of `kafka-acls` into resources and ACL entries.

use crate::args::Args;
use crate::failure::Failure;
use millrace_client::admin::{
    AclEntry, AclOperation, AclPermission, AclResourceType, PatternType, ResourcePattern,
};
use std::collections::{BTreeMap, BTreeSet};

pub type AclsByResource = BTreeMap<ResourcePattern, BTreeSet<AclEntry>>;

const RESOURCE_OPTIONS: [(&str, AclResourceType); 5] = [
    ("topic", AclResourceType::Topic),
    ("group", AclResourceType::Group),
    ("transactional-id", AclResourceType::TransactionalId),
    ("delegation-token", AclResourceType::DelegationToken),
    ("user-principal", AclResourceType::User),
];

/// Returns the ACLs to add or remove. With `--remove`, a resource without entries stands for all of
/// its ACLs.
pub fn changes(args: &Args) -> Result<AclsByResource, Failure> {
    let pattern_type = pattern_type(args)?;
    if args.has("add") && matches!(pattern_type, PatternType::Any | PatternType::Match) {
        return Err(args.usage("--add needs the --resource-pattern-type literal or prefixed"));
    }
    let mut resources = resources(args)?;
    if args.has("idempotent") {
        resources.insert(ResourcePattern::cluster());
    }
    if resources.is_empty() {
        return Err(args.usage("no resource selected: use an option such as --topic or --cluster"));
    }
    let mut changes = AclsByResource::new();
    for resource in resources {
        let operations = operations(args, resource.resource_type)?;
        if operations.is_empty() {
            continue;
        }
        let entries = entries(args, &operations)?;
        if entries.is_empty() && args.has("add") {
            return Err(args.usage("--add needs --allow-principal or --deny-principal"));
        }
        changes.insert(resource, entries);
    }
    Ok(changes)
}

pub fn resources(args: &Args) -> Result<BTreeSet<ResourcePattern>, Failure> {
    let pattern_type = pattern_type(args)?;
    let mut resources = BTreeSet::new();
    for (option, resource_type) in RESOURCE_OPTIONS {
        resources.extend(args.values(option).map(|name| ResourcePattern {
            resource_type,
            // Kafka's tool trims every name except a transactional ID.
            name: match resource_type {
                AclResourceType::TransactionalId => name.to_owned(),
                _ => name.trim().to_owned(),
            },
            pattern_type,
        }));
    }
    match (args.has("cluster"), pattern_type) {
        (false, _) => {}
        (true, PatternType::Literal) => _ = resources.insert(ResourcePattern::cluster()),
        (true, _) => eprintln!("warning: ignoring --cluster, which needs the pattern type literal"),
    }
    Ok(resources)
}

pub fn principals<'a>(args: &'a Args, option: &str) -> Result<BTreeSet<&'a str>, Failure> {
    let principals: BTreeSet<&str> = args.values(option).map(str::trim).collect();
    match principals.iter().find(|name| !name.contains(':')) {
        Some(name) => Err(super::failure(&format!(
            "invalid value '{name}' for --{option}: expected type:name, such as User:{name}"
        ))),
        None => Ok(principals),
    }
}

fn pattern_type(args: &Args) -> Result<PatternType, Failure> {
    let name = args.value("resource-pattern-type")?.unwrap_or("literal");
    PatternType::from_name(name).ok_or_else(|| {
        Failure::on_stderr(format!(
            "invalid value '{name}' for --resource-pattern-type: expected literal, prefixed, any \
             or match"
        ))
    })
}

/// Returns the selected operations for one type of resource. The list is empty if `--producer` or
/// `--consumer` does not concern that type.
fn operations(args: &Args, resource_type: AclResourceType) -> Result<Vec<AclOperation>, Failure> {
    use AclOperation::{All, Create, Describe, IdempotentWrite, Read, Write};
    use AclResourceType::{Cluster, Group, Topic, TransactionalId};
    if args.has("producer") || args.has("consumer") {
        let roles: [(_, _, &[AclOperation]); 5] = [
            ("producer", Topic, &[Write, Describe, Create]),
            ("producer", TransactionalId, &[Write, Describe]),
            ("idempotent", Cluster, &[IdempotentWrite]),
            ("consumer", Topic, &[Read, Describe]),
            ("consumer", Group, &[Read]),
        ];
        let selected = roles
            .iter()
            .filter(|(option, kind, _)| args.has(option) && *kind == resource_type);
        return Ok(selected.flat_map(|role| role.2).copied().collect());
    }
    if !args.has("operation") {
        return Ok(vec![All]);
    }
    let supported = supported_operations(resource_type);
    let operations = args.values("operation").map(|name| {
        let operation = AclOperation::from_name(name.trim());
        let operation = operation.filter(|found| *found == All || supported.contains(found));
        operation.ok_or_else(|| {
            let names: Vec<String> = supported.iter().map(|known| format!("{known:?}")).collect();
            args.usage(format!(
                "invalid value '{name}' for --operation: a {resource_type} resource supports {} \
                 and All",
                names.join(", ")
            ))
        })
    });
    operations.collect()
}

fn supported_operations(resource_type: AclResourceType) -> &'static [AclOperation] {
    use AclOperation::*;
    match resource_type {
        AclResourceType::Topic => &[
            Read,
            Write,
            Create,
            Delete,
            Alter,
            Describe,
            DescribeConfigs,
            AlterConfigs,
        ],
        AclResourceType::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
        AclResourceType::Cluster => &[
            Create,
            Alter,
            Describe,
            ClusterAction,
            DescribeConfigs,
            AlterConfigs,
            IdempotentWrite,
        ],
        AclResourceType::TransactionalId => &[Write, Describe, TwoPhaseCommit],
        AclResourceType::DelegationToken => &[Describe],
        AclResourceType::User => &[CreateTokens, DescribeTokens],
        AclResourceType::Any | AclResourceType::Unknown => &[],
    }
}

/// Returns every combination of the selected principals, their hosts and `operations`.
fn entries(args: &Args, operations: &[AclOperation]) -> Result<BTreeSet<AclEntry>, Failure> {
    let mut entries = BTreeSet::new();
    for (permission, principal_option, host_option) in [
        (AclPermission::Allow, "allow-principal", "allow-host"),
        (AclPermission::Deny, "deny-principal", "deny-host"),
    ] {
        let mut hosts: Vec<&str> = args.values(host_option).map(str::trim).collect();
        if hosts.is_empty() {
            hosts.push("*");
        }
        for principal in principals(args, principal_option)? {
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
