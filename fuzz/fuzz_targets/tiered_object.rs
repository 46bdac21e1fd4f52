#![no_main]

millrace_fuzz_targets::entry_point!(tiered_object);
