//! Share groups (KIP-932): membership, start offsets, and fetching and acknowledging records.
//!
//! `millrace_delivery` delivers the records. `request` and `dead_letter_host` implement its two
//! traits, and `response` builds the parts that ShareFetch and ShareAcknowledge responses share.

pub(crate) mod alter_share_group_offsets;
mod dead_letter_host;
pub(crate) mod delete_share_group_offsets;
pub(crate) mod describe_share_group_offsets;
mod request;
mod response;
pub(crate) mod share_acknowledge;
pub(crate) mod share_fetch;
pub(crate) mod share_group_describe;
pub(crate) mod share_group_heartbeat;
