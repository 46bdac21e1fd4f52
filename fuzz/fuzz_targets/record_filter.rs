#![no_main]

millrace_fuzz_targets::entry_point!(record_filter);
