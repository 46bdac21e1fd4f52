//! The definition of a setting, which is one row of the settings tables.

use super::value::ConfigType;
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Setting {
    /// Kafka's name for the setting, or a name that starts with `millrace.`.
    pub name: &'static str,
    pub kind: ConfigType,
    /// The default as text, or `None` if the setting is null by default or required.
    pub default: Option<&'static str>,
    pub valid: Validator,
    pub importance: Importance,
    pub scope: Scope,
    pub support: Support,
    /// For a topic or group setting, the broker settings it falls back to, in order of precedence.
    pub synonyms: &'static [Synonym],
    pub doc: &'static str,
}

/// A constraint on a setting's values, in addition to its type.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Validator {
    Any,
    AtLeast(i64),
    Between(i64, i64),
    BetweenOr(i64, i64, i64),
    /// Bounds of a floating-point number.
    Within(f64, f64),
    OneOf(&'static [&'static str]),
    OneOfAnyCase(&'static [&'static str]),
    /// The allowed values for each item of a list.
    Items(&'static [&'static str]),
    NonEmpty,
    /// A regular expression in Java's syntax.
    Regex,
    /// `*`, or `partition:broker,partition:broker,...`
    Replicas,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Importance {
    High,
    Medium,
    Low,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// A static broker setting, read at startup.
    ReadOnly,
    /// Like `ReadOnly`, but Kafka does not list or document it.
    Internal,
    /// A broker setting that can be changed at runtime, for one broker at a time.
    PerBroker,
    /// Like `PerBroker`, but it can also be given a default for all brokers.
    ClusterWide,
    /// Like `ClusterWide`, but meant to be set only at runtime.
    DynamicOnly,
    Topic(TopicMirroring),
    Group(GroupMirroring),
}

/// Whether a mirror takes a topic setting from its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicMirroring {
    /// The source's effective value is copied, even if it is a default of the source's brokers.
    /// This suits a setting that decides which records a topic accepts or keeps.
    Copied,
    /// The target has a value of its own, as for replication, tiering and the layout of files.
    Local,
}

/// Whether a group takes a setting along when it moves to another cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupMirroring {
    /// For a share group, the source's effective value is copied. This suits a setting that decides
    /// which records the group receives, or where failed ones go.
    Copied,
    /// The value is copied only if the source's group sets it.
    CopiedIfSet,
    Local,
}

impl Scope {
    pub fn is_dynamic(self) -> bool {
        matches!(
            self,
            Scope::PerBroker | Scope::ClusterWide | Scope::DynamicOnly
        )
    }

    /// Returns true if Kafka lists the setting even when it is unset.
    pub fn is_listed(self) -> bool {
        !matches!(self, Scope::Internal | Scope::DynamicOnly)
    }
}

/// How Millrace treats a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Support {
    Supported,
    /// Accepted with a warning. Holds the reason why the setting has no effect.
    Ignored(&'static str),
    /// Any value other than the default is an error. Holds the reason and the alternative.
    Rejected(&'static str),
}

/// A broker setting that a topic or group setting falls back to, with a unit conversion factor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Synonym {
    pub name: &'static str,
    pub factor: i64,
}

impl Setting {
    /// Returns true if the value must never be displayed.
    pub fn is_sensitive(&self) -> bool {
        self.kind == ConfigType::Password
    }

    /// Returns the setting's environment variable, such as `MILLRACE_NUM_PARTITIONS` for
    /// `num.partitions`. The prefix is not repeated for `millrace.*` settings.
    pub fn variable(&self) -> String {
        let name = self.name.trim_prefix("millrace.");
        format!("MILLRACE_{}", name.replace('.', "_").to_uppercase())
    }
}

impl fmt::Display for Validator {
    /// Formats the constraint in Kafka's notation, such as `[1,...]`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Validator::Any => f.write_str("any"),
            Validator::AtLeast(min) => write!(f, "[{min},...]"),
            Validator::Between(min, max) => write!(f, "[{min},...,{max}]"),
            Validator::BetweenOr(min, max, or) => write!(f, "[{min},...,{max}] or {or}"),
            Validator::Within(min, max) => write!(f, "[{min},...,{max}]"),
            Validator::OneOf(options) | Validator::Items(options) => {
                write!(f, "[{}]", options.join(", "))
            }
            Validator::OneOfAnyCase(options) => {
                write!(f, "(case insensitive) [{}]", options.join(", "))
            }
            Validator::NonEmpty => f.write_str("non-empty string"),
            Validator::Regex => f.write_str("regular expression"),
            Validator::Replicas => f.write_str("* or partition:broker,partition:broker,..."),
        }
    }
}
