//! Tests of a log directory on a fake disk and fake column families. Acknowledged data must survive
//! every crash.

mod aborted;
mod concurrent_deletion;
mod crash;
mod damage;
mod early_drop;
mod erase;
mod full_disk;
mod harness;
mod indexed;
mod invariants;
mod log_dir;
mod many_groups;
mod moving;
mod planned_read;
mod positions;
mod relocation;
mod replicas;
mod runs;
mod writer;
