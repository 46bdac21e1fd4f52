//! The options of `kafka-acls`.

use crate::args::{Args, ToolSpec, flag, value};
use crate::connect;
use crate::failure::Failure;

pub const SPEC: ToolSpec = ToolSpec {
    about: "Add, remove or list ACLs. Options for resources, principals, hosts and operations can \
         be repeated.",
    options: &[
        value(
            "bootstrap-server",
            "host:port,...",
            "Brokers to contact first, separated by commas.",
        ),
        value(
            "bootstrap-controller",
            "host:port,...",
            connect::BOOTSTRAP_CONTROLLER_HELP,
        ),
        value(
            "command-config",
            "file",
            "Read client settings from this properties file.",
        ),
        flag("add", "Add ACLs to the selected resources."),
        flag(
            "remove",
            "Remove ACLs from the selected resources. Without --allow-principal or \
             --deny-principal, remove all of their ACLs.",
        ),
        flag(
            "list",
            "Show the ACLs of the selected resources, or all ACLs.",
        ),
        flag("force", "With --remove: do not ask for confirmation."),
        value("topic", "name", "Select this topic, or '*' for all topics."),
        value("group", "id", "Select this group, or '*' for all groups."),
        flag("cluster", "Select the cluster."),
        value(
            "transactional-id",
            "id",
            "Select this transactional ID, or '*' for all of them.",
        ),
        value(
            "delegation-token",
            "id",
            "Select this delegation token. Only Apache Kafka has delegation tokens.",
        ),
        value(
            "user-principal",
            "principal",
            "Select this user as the owner of delegation tokens.",
        ),
        value(
            "resource-pattern-type",
            "type",
            "How to read resource names: 'literal' (the default) or 'prefixed'. --list and \
             --remove also accept 'any', which selects both types with exactly that name, and \
             'match', which selects every ACL that applies to the resource, including wildcards \
             and prefixes.",
        ),
        value(
            "allow-principal",
            "type:name",
            "Allow this principal, such as User:alice. 'User:*' is every user.",
        ),
        value(
            "deny-principal",
            "type:name",
            "Deny this principal, even if another ACL allows it.",
        ),
        value(
            "allow-host",
            "address",
            "Limit --allow-principal to this IP address. The default is '*'.",
        ),
        value(
            "deny-host",
            "address",
            "Limit --deny-principal to this IP address. The default is '*'.",
        ),
        value(
            "operation",
            "name",
            "One of All (the default), Read, Write, Create, Delete, Alter, Describe, \
             ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite, CreateTokens, \
             DescribeTokens or TwoPhaseCommit.",
        ),
        flag(
            "producer",
            "Use a producer's operations: Write, Describe and Create for --topic, and Write and \
             Describe for --transactional-id.",
        ),
        flag(
            "idempotent",
            "With --producer: also IdempotentWrite for the cluster.",
        ),
        flag(
            "consumer",
            "Use a consumer's operations: Read and Describe for --topic, and Read for --group.",
        ),
        value(
            "principal",
            "type:name",
            "With --list: show only the ACLs of this principal.",
        ),
    ],
};

pub fn validate(args: &Args) -> Result<(), Failure> {
    args.forbid("bootstrap-server", &["bootstrap-controller"])?;
    if !args.has("bootstrap-controller") {
        args.require(&["bootstrap-server"])?;
    }
    let actions = ["add", "remove", "list"].into_iter();
    if actions.filter(|action| args.has(action)).count() != 1 {
        return Err(args.usage("expected exactly one of --add, --remove or --list"));
    }
    args.forbid("list", &["allow-principal", "allow-host"])?;
    args.forbid("list", &["deny-principal", "deny-host"])?;
    for role in ["producer", "consumer"] {
        args.forbid(role, &["list", "operation", "deny-principal", "deny-host"])?;
    }
    if !args.has("producer") {
        args.forbid("consumer", &["cluster", "transactional-id"])?;
    }
    for (option, needed) in [
        ("principal", "list"),
        ("producer", "topic"),
        ("idempotent", "producer"),
        ("consumer", "topic"),
        ("consumer", "group"),
    ] {
        if args.has(option) && !args.has(needed) {
            return Err(args.usage(format!("--{option} needs --{needed}")));
        }
    }
    Ok(())
}
