//! The code that all entry points in `fuzz/fuzz_targets/` share.

use std::path::Path;

pub use crate::cost::run_metered;

/// Defines libFuzzer's entry point for the module `$target`, with limits on each input's cost.
#[macro_export]
macro_rules! entry_point {
    ($target:ident) => {
        libfuzzer_sys::fuzz_target!(
            init: $crate::libfuzzer::prepare($crate::$target::run, $crate::$target::seeds),
            |input: &[u8]| $crate::libfuzzer::run_metered($crate::$target::run, input)
        );
    };
}

/// Adds the seeds to the corpus in `$FUZZ_CORPUS`. Also runs one of them, so that no input is
/// charged for starting a server.
pub fn prepare(run: fn(&[u8]) -> bool, seeds: fn() -> Vec<Vec<u8>>) {
    // libFuzzer's hook aborts on every panic, but `millrace_schema` catches those of the Protobuf
    // compiler. A panic that unwinds up to libFuzzer, or fails an HTTP request, is still a failure.
    let abort = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if !panic
            .location()
            .is_some_and(|location| location.file().contains("/prost-reflect"))
        {
            abort(panic);
        }
    }));
    let seeds = seeds();
    run(&seeds[0]);
    if let Some(corpus) = std::env::var_os("FUZZ_CORPUS") {
        for (number, seed) in seeds.iter().enumerate() {
            let path = Path::new(&corpus).join(format!("seed-{number}"));
            std::fs::write(path, seed).expect("write a seed to the corpus");
        }
    }
}
