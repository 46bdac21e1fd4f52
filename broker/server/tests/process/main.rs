//! Tests that run the engine or whole brokers on real files and in real processes, and then kill
//! them, corrupt their data or fill their disks.

mod cluster;
mod corruption;
mod dump_log;
mod fail_fast;
mod failed_directory;
mod features;
mod full_disk;
mod full_disk_recovery;
mod hostile;
mod hung_directory;
mod joining;
mod kill;
mod kill_socket;
mod lost_directory;
mod metadata_limits;
mod old_format;
mod rebuild;
mod recover;
mod restart_memory;
mod safe_defaults;
mod support;
mod unclean_election;
