//! The kinds of quotas.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum QuotaKind {
    /// Bytes of Produce requests per second.
    Produce,
    /// Bytes of Fetch responses per second.
    Fetch,
    /// Broker thread time in percent, where 100 is one fully used thread.
    Request,
    /// Partitions created or deleted per second.
    ControllerMutation,
    /// Connections accepted per second from one IP address.
    ConnectionCreation,
}

/// The numeric type of a quota's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ValueType {
    Int,
    Long,
    Double,
}

impl QuotaKind {
    pub const ALL: [QuotaKind; 5] = [
        QuotaKind::Produce,
        QuotaKind::Fetch,
        QuotaKind::Request,
        QuotaKind::ControllerMutation,
        QuotaKind::ConnectionCreation,
    ];

    /// Returns the config key that sets this quota.
    pub fn key(self) -> &'static str {
        match self {
            QuotaKind::Produce => "producer_byte_rate",
            QuotaKind::Fetch => "consumer_byte_rate",
            QuotaKind::Request => "request_percentage",
            QuotaKind::ControllerMutation => "controller_mutation_rate",
            QuotaKind::ConnectionCreation => "connection_creation_rate",
        }
    }

    /// Returns the name used in metrics and logs.
    pub fn name(self) -> &'static str {
        match self {
            QuotaKind::Produce => "produce",
            QuotaKind::Fetch => "fetch",
            QuotaKind::Request => "request",
            QuotaKind::ControllerMutation => "controller_mutation",
            QuotaKind::ConnectionCreation => "connection_creation",
        }
    }

    pub(super) fn value_type(self) -> ValueType {
        match self {
            QuotaKind::Produce | QuotaKind::Fetch => ValueType::Long,
            QuotaKind::Request | QuotaKind::ControllerMutation => ValueType::Double,
            QuotaKind::ConnectionCreation => ValueType::Int,
        }
    }

    /// Returns whether the quota applies to IP addresses rather than users and client IDs.
    pub(super) fn is_per_ip(self) -> bool {
        self == QuotaKind::ConnectionCreation
    }
}
