//! Converts panics of the product into violations, so that a failed assertion is reported with its seed.
//! Messages of panics during a run are not printed, because applications may panic on purpose.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Once;

use crate::observe::Violation;

thread_local! {
    static RUNS: Cell<bool> = const { Cell::new(false) };
}

/// Calls `run`, and converts a panic into [`Violation::Assertion`].
pub(crate) fn caught<T>(run: impl FnOnce() -> Result<T, Violation>) -> Result<T, Violation> {
    silence_runs();
    let before = RUNS.replace(true);
    let result = catch_unwind(AssertUnwindSafe(run));
    RUNS.set(before);
    result.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let said = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("no words");
        Err(Violation::Assertion(said.to_owned()))
    })
}

fn silence_runs() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let usual = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            if !RUNS.get() {
                usual(info);
            }
        }));
    });
}
