//! Millrace's own APIs for mirrors, which are read-only copies of another cluster's partitions. See
//! docs/design/mirroring.md.
//!
//! `helpers` has the steps that AlterMirrors and MirrorAppend share.

pub(crate) mod alter_mirrors;
pub(crate) mod describe_mirrors;
mod helpers;
pub(crate) mod mirror_append;
