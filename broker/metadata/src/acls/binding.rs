//! One ACL, its stored form, and filters over ACLs. The numeric codes are those of Kafka's protocol.

use crate::machine::MetadataFault;
use serde::{Deserialize, Serialize};
use std::fmt;

/// As a literal resource name or as a host, this matches everything.
pub const WILDCARD: &str = "*";

macro_rules! coded_enum {
    ($(#[$doc:meta])* $name:ident { $($variant:ident = $code:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum $name {
            $($variant = $code,)*
        }

        impl $name {
            pub fn code(self) -> i8 {
                self as i8
            }

            pub fn from_code(code: i8) -> Option<$name> {
                match code {
                    $($code => Some($name::$variant),)*
                    _ => None,
                }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(self, f)
            }
        }
    };
}

coded_enum! {
    ResourceType {
        Topic = 2,
        Group = 3,
        Cluster = 4,
        TransactionalId = 5,
        DelegationToken = 6,
        User = 7,
    }
}

coded_enum! {
    /// How an ACL's name is compared with the name of a resource.
    PatternType {
        Literal = 3,
        Prefixed = 4,
    }
}

coded_enum! {
    Operation {
        All = 2,
        Read = 3,
        Write = 4,
        Create = 5,
        Delete = 6,
        Alter = 7,
        Describe = 8,
        ClusterAction = 9,
        DescribeConfigs = 10,
        AlterConfigs = 11,
        IdempotentWrite = 12,
        CreateTokens = 13,
        DescribeTokens = 14,
        TwoPhaseCommit = 15,
    }
}

coded_enum! {
    Permission {
        Deny = 2,
        Allow = 3,
    }
}

/// Allows or denies one operation on a set of resources to a principal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Acl {
    pub resource_type: ResourceType,
    pub pattern_type: PatternType,
    pub name: String,
    /// With its type, as in `User:alice`.
    pub principal: String,
    pub host: String,
    pub operation: Operation,
    pub permission: Permission,
}

impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {} to {} from {} on {} {} {}",
            self.permission,
            self.operation,
            self.principal,
            self.host,
            self.pattern_type,
            self.resource_type,
            self.name
        )
    }
}

/// The stored form of an [`Acl`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct AclRecord {
    #[prost(int32, tag = "1")]
    pub resource_type: i32,
    #[prost(int32, tag = "2")]
    pub pattern_type: i32,
    #[prost(string, tag = "3")]
    pub name: String,
    #[prost(string, tag = "4")]
    pub principal: String,
    #[prost(string, tag = "5")]
    pub host: String,
    #[prost(int32, tag = "6")]
    pub operation: i32,
    #[prost(int32, tag = "7")]
    pub permission: i32,
}

impl From<Acl> for AclRecord {
    fn from(acl: Acl) -> AclRecord {
        AclRecord {
            resource_type: acl.resource_type.code().into(),
            pattern_type: acl.pattern_type.code().into(),
            name: acl.name,
            principal: acl.principal,
            host: acl.host,
            operation: acl.operation.code().into(),
            permission: acl.permission.code().into(),
        }
    }
}

impl AclRecord {
    /// Fails on an unknown code, because skipping a Deny ACL would grant access.
    pub fn to_acl(&self) -> Result<Acl, MetadataFault> {
        fn decode<T>(code: i32, from_code: fn(i8) -> Option<T>) -> Result<T, MetadataFault> {
            let decoded = i8::try_from(code).ok().and_then(from_code);
            decoded.ok_or_else(|| {
                MetadataFault(format!(
                    "an ACL has code {code}, which this release does not support"
                ))
            })
        }
        Ok(Acl {
            resource_type: decode(self.resource_type, ResourceType::from_code)?,
            pattern_type: decode(self.pattern_type, PatternType::from_code)?,
            name: self.name.clone(),
            principal: self.principal.clone(),
            host: self.host.clone(),
            operation: decode(self.operation, Operation::from_code)?,
            permission: decode(self.permission, Permission::from_code)?,
        })
    }
}

/// Selects ACLs to describe or delete. A field that is `None` matches every value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclFilter {
    pub resource_type: Option<ResourceType>,
    pub pattern: PatternFilter,
    pub name: Option<String>,
    pub principal: Option<String>,
    pub host: Option<String>,
    pub operation: Option<Operation>,
    pub permission: Option<Permission>,
}

/// How an [`AclFilter`] compares its name with the names of ACLs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PatternFilter {
    /// The names are equal.
    #[default]
    Any,
    /// The names are equal, and the ACL has this pattern type.
    Only(PatternType),
    /// The ACL applies to the resource that has the filter's name.
    Match,
}
