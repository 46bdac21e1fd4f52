//! The types that describe access control lists (ACLs). They are displayed as Kafka's tools print
//! them.
//!
//! An [`AclBinding`] pairs a [`ResourcePattern`], which selects resources, with an [`AclEntry`],
//! which allows or denies an operation on them. An [`AclFilter`] selects existing bindings.

use std::fmt;

/// Defines an enum with its protocol codes and Kafka's names. A code that a newer broker sends
/// becomes `Unknown`.
macro_rules! protocol_enum {
    ($(#[$doc:meta])* $kind:ident { $($variant:ident = $code:literal $name:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $kind {
            Unknown = 0,
            $($variant = $code,)*
        }

        impl $kind {
            pub fn code(self) -> i8 {
                self as i8
            }

            pub fn from_code(code: i8) -> Self {
                match code {
                    $($code => Self::$variant,)*
                    _ => Self::Unknown,
                }
            }

            /// Parses a name, ignoring case and underscores: `AlterConfigs` or `ALTER_CONFIGS`.
            pub fn from_name(name: &str) -> Option<Self> {
                let name = name.replace('_', "");
                $(if name.eq_ignore_ascii_case(stringify!($variant)) {
                    return Some(Self::$variant);
                })*
                None
            }
        }

        impl fmt::Display for $kind {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self {
                    Self::Unknown => "UNKNOWN",
                    $(Self::$variant => $name,)*
                })
            }
        }
    };
}

protocol_enum! {
    /// The kind of resource that an ACL protects. `Any` is valid only in a filter.
    AclResourceType {
        Any = 1 "ANY",
        Topic = 2 "TOPIC",
        Group = 3 "GROUP",
        Cluster = 4 "CLUSTER",
        TransactionalId = 5 "TRANSACTIONAL_ID",
        DelegationToken = 6 "DELEGATION_TOKEN",
        User = 7 "USER",
    }
}

protocol_enum! {
    /// The way in which a pattern's name is compared with a resource's name (KIP-290).
    ///
    /// `Any` and `Match` are valid only in a filter. `Any` selects patterns with exactly the given
    /// name, and `Match` selects all patterns that apply to a resource of that name.
    PatternType {
        Any = 1 "ANY",
        Match = 2 "MATCH",
        Literal = 3 "LITERAL",
        Prefixed = 4 "PREFIXED",
    }
}

protocol_enum! {
    /// The action that an ACL allows or denies. `Any` is valid only in a filter.
    AclOperation {
        Any = 1 "ANY",
        All = 2 "ALL",
        Read = 3 "READ",
        Write = 4 "WRITE",
        Create = 5 "CREATE",
        Delete = 6 "DELETE",
        Alter = 7 "ALTER",
        Describe = 8 "DESCRIBE",
        ClusterAction = 9 "CLUSTER_ACTION",
        DescribeConfigs = 10 "DESCRIBE_CONFIGS",
        AlterConfigs = 11 "ALTER_CONFIGS",
        IdempotentWrite = 12 "IDEMPOTENT_WRITE",
        CreateTokens = 13 "CREATE_TOKENS",
        DescribeTokens = 14 "DESCRIBE_TOKENS",
        TwoPhaseCommit = 15 "TWO_PHASE_COMMIT",
    }
}

protocol_enum! {
    /// Whether an ACL allows or denies its operation. `Any` is valid only in a filter.
    AclPermission {
        Any = 1 "ANY",
        Deny = 2 "DENY",
        Allow = 3 "ALLOW",
    }
}

/// The resources to which an ACL applies. The literal name `*` stands for all of a type.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ResourcePattern {
    pub resource_type: AclResourceType,
    pub name: String,
    pub pattern_type: PatternType,
}

impl ResourcePattern {
    pub fn cluster() -> ResourcePattern {
        ResourcePattern {
            resource_type: AclResourceType::Cluster,
            name: "kafka-cluster".to_owned(),
            pattern_type: PatternType::Literal,
        }
    }
}

impl fmt::Display for ResourcePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "ResourcePattern(resourceType={}, name={}, patternType={})",
            self.resource_type, self.name, self.pattern_type
        )
    }
}

/// Allows or denies one operation to a principal, such as `User:alice`, from a host or from `*`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AclEntry {
    pub principal: String,
    pub host: String,
    pub operation: AclOperation,
    pub permission: AclPermission,
}

impl fmt::Display for AclEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "(principal={}, host={}, operation={}, permissionType={})",
            self.principal, self.host, self.operation, self.permission
        )
    }
}

/// One ACL: an access rule, and the resources to which it applies.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AclBinding {
    pub pattern: ResourcePattern,
    pub entry: AclEntry,
}

impl fmt::Display for AclBinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "(pattern={}, entry={})", self.pattern, self.entry)
    }
}

/// Selects ACLs. `None` and `Any` match every value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclFilter {
    pub resource_type: AclResourceType,
    pub name: Option<String>,
    pub pattern_type: PatternType,
    pub principal: Option<String>,
    pub host: Option<String>,
    pub operation: AclOperation,
    pub permission: AclPermission,
}

impl AclFilter {
    pub const ANY: AclFilter = AclFilter {
        resource_type: AclResourceType::Any,
        name: None,
        pattern_type: PatternType::Any,
        principal: None,
        host: None,
        operation: AclOperation::Any,
        permission: AclPermission::Any,
    };

    /// Selects all ACLs of `pattern`, which may have the pattern type `Any` or `Match`.
    pub fn for_pattern(pattern: &ResourcePattern) -> AclFilter {
        AclFilter {
            resource_type: pattern.resource_type,
            name: Some(pattern.name.clone()),
            pattern_type: pattern.pattern_type,
            ..AclFilter::ANY
        }
    }

    /// Selects the ACLs of `pattern` that have exactly this entry.
    pub fn for_entry(pattern: &ResourcePattern, entry: &AclEntry) -> AclFilter {
        AclFilter {
            principal: Some(entry.principal.clone()),
            host: Some(entry.host.clone()),
            operation: entry.operation,
            permission: entry.permission,
            ..AclFilter::for_pattern(pattern)
        }
    }
}
