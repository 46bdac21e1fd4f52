//! `millrace dump-log`, which backs `kafka-dump-log`: prints the contents of a broker's files,
//! using Kafka's flags and output format.
//!
//! The shared log holds many partitions, so what Kafka prints per file is printed per file and
//! partition. Files are opened read-only, so the broker may be running. Corruption is reported on
//! standard error with its file and position, and intact data after it is still printed.

mod metadata;
mod names;
mod print;
mod sources;

use names::PartitionNames;
use print::{Decoder, Printer};
use std::io::{BufWriter, Write as _};
use std::path::PathBuf;

/// Print the record batches in a broker's log files, and report any corruption.
#[derive(clap::Args)]
pub struct DumpLogOptions {
    /// Comma-separated paths to dump: shared log segments (log.dirs/log/*.log), table files
    /// (log.dirs/families/*.sst), or whole log directories, which are dumped partition by partition
    #[arg(
        long,
        value_name = "file1, file2, ...",
        value_delimiter = ',',
        required = true
    )]
    files: Vec<PathBuf>,
    /// Dump only this partition, such as orders-0, or __cluster_metadata-0 for the metadata. Can be
    /// repeated or comma-separated
    #[arg(long, value_name = "topic-partition", value_delimiter = ',')]
    topic_partition: Vec<String>,
    /// Print each record's key and value
    #[arg(long)]
    print_data_log: bool,
    /// Print a line for each record in a batch. Implied by --print-data-log
    #[arg(long)]
    deep_iteration: bool,
    /// Omit each record's offset, timestamp, sizes, sequence and header keys
    #[arg(long)]
    skip_record_metadata: bool,
    /// Also print raft state: indexes, terms, votes and log start changes
    #[arg(long)]
    print_raft: bool,
    /// Stop after this many bytes of batches
    #[arg(long, value_name = "size", default_value_t = u64::MAX, hide_default_value = true)]
    max_bytes: u64,
    /// Ignored. Batches of any size that the broker accepted can be dumped
    #[arg(long, value_name = "size")]
    max_message_size: Option<u64>,
    /// Verify all checksums and print only corruption. Millrace has no index files
    #[arg(long)]
    verify_index_only: bool,
    /// Like --verify-index-only, and also report each file that passes
    #[arg(long)]
    index_sanity_check: bool,
    /// How to print keys: StringDecoder (the default), IntegerDecoder, LongDecoder, DoubleDecoder,
    /// or DefaultDecoder for hex
    #[arg(long, value_name = "class", default_value = "StringDecoder")]
    key_decoder_class: Decoder,
    /// How to print values. Takes the same classes as --key-decoder-class
    #[arg(long, value_name = "class", default_value = "StringDecoder")]
    value_decoder_class: Decoder,
    /// Print the metadata log, with each change as JSON
    #[arg(long)]
    cluster_metadata_decoder: bool,
    /// Not supported yet: decoding __consumer_offsets
    #[arg(long)]
    offsets_decoder: bool,
    /// Not supported yet: decoding __transaction_state
    #[arg(long)]
    transaction_log_decoder: bool,
    /// Not supported: decoding __share_group_state
    #[arg(long)]
    share_group_state_decoder: bool,
    /// Not supported: decoding __remote_log_metadata
    #[arg(long)]
    remote_log_metadata_decoder: bool,
}

impl DumpLogOptions {
    /// Returns whether to verify only, printing nothing but corruption.
    fn is_verify_only(&self) -> bool {
        self.verify_index_only || self.index_sanity_check
    }

    fn validate(&self) -> Result<(), String> {
        let unsupported = [
            (
                self.offsets_decoder,
                "offsets-decoder",
                "__consumer_offsets",
            ),
            (
                self.transaction_log_decoder,
                "transaction-log-decoder",
                "__transaction_state",
            ),
            (
                self.share_group_state_decoder,
                "share-group-state-decoder",
                "__share_group_state",
            ),
            (
                self.remote_log_metadata_decoder,
                "remote-log-metadata-decoder",
                "__remote_log_metadata",
            ),
        ];
        for (is_set, flag, topic) in unsupported {
            if is_set {
                return Err(format!(
                    "--{flag} is not supported: this release cannot decode {topic}; remove the flag"
                ));
            }
        }
        Ok(())
    }
}

/// Dumps the files. Fails if any of them could not be read completely.
pub fn run(options: &DumpLogOptions) -> Result<(), String> {
    options.validate()?;
    let out = BufWriter::with_capacity(64 << 10, std::io::stdout().lock());
    let mut printer = Printer::new(out, options);
    for path in &options.files {
        let errors_before = printer.errors();
        printer.begin_file();
        if let Err(error) = sources::dump(path, &mut printer) {
            match error {
                // The reader closed the pipe, as `head` does.
                sources::DumpError::Output(error)
                    if error.kind() == std::io::ErrorKind::BrokenPipe =>
                {
                    return Ok(());
                }
                sources::DumpError::Unknown(reason) => {
                    printer.report_error(&format!(
                        "Ignoring unknown file {}: {reason}",
                        path.display()
                    ));
                }
                error => printer.report_error(&format!("{}: {error}", path.display())),
            }
        }
        if options.index_sanity_check && printer.errors() == errors_before {
            let passed = writeln!(printer.out, "{} passed sanity check.", path.display());
            passed.map_err(|error| error.to_string())?;
        }
    }
    printer.out.flush().map_err(|error| error.to_string())?;
    match printer.errors() {
        0 => Ok(()),
        1 => Err("found 1 error".to_owned()),
        errors => Err(format!("found {errors} errors")),
    }
}
