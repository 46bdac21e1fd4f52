//! The options of `kafka-acls`.

use crate::connect::{BootstrapController, Connection};
use crate::failure::Failure;
use clap::{ArgGroup, Parser};
use millrace_client::admin::{AclOperation, PatternType};

/// Add, remove or list ACLs. Options for resources, principals, hosts and operations can be
/// repeated.
#[derive(Debug, Parser)]
#[command(name = "kafka-acls")]
#[command(group = ArgGroup::new("action").required(true))]
#[command(mut_arg("bootstrap_controller", |arg| arg.conflicts_with("bootstrap_server")))]
pub struct AclsArgs {
    #[command(flatten)]
    pub connection: Connection<BootstrapController>,
    /// Add ACLs to the selected resources.
    #[arg(long, group = "action")]
    pub add: bool,
    /// Remove ACLs from the selected resources. Without --allow-principal or --deny-principal,
    /// remove all of their ACLs.
    #[arg(long, group = "action")]
    pub remove: bool,
    /// Show the ACLs of the selected resources, or all ACLs.
    #[arg(long, group = "action")]
    pub list: bool,
    /// With --remove: do not ask for confirmation.
    #[arg(long)]
    pub force: bool,
    /// Select this topic, or '*' for all topics.
    #[arg(long, value_name = "name")]
    pub topic: Vec<String>,
    /// Select this group, or '*' for all groups.
    #[arg(long, value_name = "id")]
    pub group: Vec<String>,
    /// Select the cluster.
    #[arg(long)]
    pub cluster: bool,
    /// Select this transactional ID, or '*' for all of them.
    #[arg(long, value_name = "id")]
    pub transactional_id: Vec<String>,
    /// Select the delegation token with this ID.
    #[arg(long, value_name = "id")]
    pub delegation_token: Vec<String>,
    /// Select this user as the owner of delegation tokens.
    #[arg(long, value_name = "principal")]
    pub user_principal: Vec<String>,
    /// How to read resource names: 'literal' (the default) or 'prefixed'. --list and --remove also
    /// accept 'any', which selects both types with exactly that name, and 'match', which selects
    /// every ACL that applies to the resource, including wildcards and prefixes.
    #[arg(long, value_name = "type", default_value = "literal", value_parser = parse_pattern_type)]
    pub resource_pattern_type: PatternType,
    /// Allow this principal, such as User:alice. 'User:*' is every user.
    #[arg(long, value_name = "type:name", conflicts_with = "list")]
    pub allow_principal: Vec<String>,
    /// Deny this principal, even if another ACL allows it.
    #[arg(long, value_name = "type:name", conflicts_with = "list")]
    pub deny_principal: Vec<String>,
    /// Limit --allow-principal to this IP address. The default is '*'.
    #[arg(long, value_name = "address", conflicts_with = "list")]
    pub allow_host: Vec<String>,
    /// Limit --deny-principal to this IP address. The default is '*'.
    #[arg(long, value_name = "address", conflicts_with = "list")]
    pub deny_host: Vec<String>,
    /// One of All (the default), Read, Write, Create, Delete, Alter, Describe, ClusterAction,
    /// DescribeConfigs, AlterConfigs, IdempotentWrite, CreateTokens, DescribeTokens or
    /// TwoPhaseCommit.
    #[arg(long, value_name = "name", value_parser = parse_operation)]
    pub operation: Vec<AclOperation>,
    /// Use a producer's operations: Write, Describe and Create for --topic, and Write and Describe
    /// for --transactional-id.
    #[arg(long, requires = "topic", conflicts_with_all = ROLE_CONFLICTS)]
    pub producer: bool,
    /// With --producer: also IdempotentWrite for the cluster.
    #[arg(long, requires = "producer", conflicts_with_all = ROLE_CONFLICTS)]
    pub idempotent: bool,
    /// Use a consumer's operations: Read and Describe for --topic, and Read for --group.
    #[arg(long, requires_all = ["topic", "group"], conflicts_with_all = ROLE_CONFLICTS)]
    pub consumer: bool,
    /// With --list: show only the ACLs of this principal.
    #[arg(long, value_name = "type:name", conflicts_with_all = ["add", "remove"])]
    pub principal: Vec<String>,
}

const ROLE_CONFLICTS: [&str; 4] = ["list", "operation", "deny_principal", "deny_host"];

fn parse_pattern_type(name: &str) -> Result<PatternType, &'static str> {
    PatternType::from_name(name).ok_or("expected literal, prefixed, any or match")
}

fn parse_operation(name: &str) -> Result<AclOperation, &'static str> {
    AclOperation::from_name(name.trim()).ok_or("expected an operation such as Read or Write")
}

pub fn validate(args: &AclsArgs) -> Result<(), Failure> {
    if args.consumer && !args.producer && (args.cluster || !args.transactional_id.is_empty()) {
        return Err(Failure::usage(
            "--consumer with --cluster or --transactional-id also needs --producer",
        ));
    }
    // Kafka ignores such a host, so the command would add or remove ACLs for all hosts.
    for (kind, hosts, principals) in [
        ("allow", &args.allow_host, &args.allow_principal),
        ("deny", &args.deny_host, &args.deny_principal),
    ] {
        if !hosts.is_empty() && principals.is_empty() {
            return Err(Failure::usage(format!(
                "--{kind}-host needs --{kind}-principal"
            )));
        }
    }
    Ok(())
}
