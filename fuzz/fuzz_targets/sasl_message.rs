#![no_main]

millrace_fuzz_targets::entry_point!(sasl_message);
