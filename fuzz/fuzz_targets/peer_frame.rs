#![no_main]

millrace_fuzz_targets::entry_point!(peer_frame);
