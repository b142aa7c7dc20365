//! The number of executions and the seed of a fuzzer, and a message that repeats a failure.

/// The number of executions: `usual` times the environment variable `SMRCLOUD_FUZZ_TIMES`, which defaults to
/// 1.
///
/// # Panics
/// If the variable is not a number.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "tests alone ask, and how long they run decides nothing")]
pub fn executions(usual: u64) -> u64 {
    match std::env::var("SMRCLOUD_FUZZ_TIMES") {
        Ok(times) => usual * times.parse::<u64>().expect("SMRCLOUD_FUZZ_TIMES is a number"),
        Err(_) => usual,
    }
}

/// The seed of all random choices: the environment variable `SMRCLOUD_FUZZ_SEED`, which defaults to 1.
///
/// # Panics
/// If the variable is not a number.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "tests alone ask, and print the answer")]
pub fn seed() -> u64 {
    match std::env::var("SMRCLOUD_FUZZ_SEED") {
        Ok(seed) => seed.parse().expect("SMRCLOUD_FUZZ_SEED is a number"),
        Err(_) => 1,
    }
}

/// Counts executions. On a panic, it prints the number of the failed one and the seed.
#[derive(Debug)]
pub struct Counted {
    what: &'static str,
    executions: u64,
}

impl Counted {
    #[must_use]
    pub fn new(what: &'static str) -> Counted {
        Counted { what, executions: 0 }
    }

    pub fn one(&mut self) {
        self.executions += 1;
    }

    #[must_use]
    pub fn executions(&self) -> u64 {
        self.executions
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!(
                "{}: execution {} failed; SMRCLOUD_FUZZ_SEED={} repeats it",
                self.what,
                self.executions,
                seed()
            );
        }
    }
}
