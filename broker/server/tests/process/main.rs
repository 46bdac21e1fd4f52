//! Tests that run the engine or whole brokers on real files and in real processes, and then kill
//! them, corrupt their data or fill their disks.

mod cluster;
mod corruption;
mod dump_log;
mod failed_directory;
mod full_disk;
mod hostile;
mod joining;
mod kill;
mod kill_socket;
mod lost_directory;
mod metadata_limits;
mod rebuild;
mod recover;
mod safe_defaults;
mod support;
