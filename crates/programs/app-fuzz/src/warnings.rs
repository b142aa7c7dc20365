//! Collects the observations that fail no run.

use std::collections::{BTreeMap, BTreeSet};

use smr_exec::CommandOutcome;
use smr_trial::Tried;

use crate::history::{Step, printable, shown};
use crate::report::{Warning, WarningKind};

/// A command that takes this long holds up the replies of all later ones.
const COSTLY_MS: u128 = 200;

/// A command that writes this many bytes, and a thousand times its size, fills a state quickly.
const COSTLY_BYTES: usize = 256 << 10;

/// Memory counts as growing if it does so by this much in each third of the life of a process.
const GROWTH_BYTES: u64 = 4 << 20;

const WARNINGS_MAX: usize = 100;

/// Keeps the first warning of each kind for each verb.
#[derive(Default)]
pub(crate) struct Warnings {
    all: BTreeMap<(WarningKind, String), String>,
    /// The verbs that were slow once. That may be an import, or a pause of the machine.
    slow: BTreeSet<String>,
    /// The memory of the current process at the beginning of each history, when the state is empty.
    resident_bytes: Vec<u64>,
}

impl Warnings {
    pub(crate) fn add(&mut self, kind: WarningKind, verb: &str, message: &str) {
        if self.all.len() < WARNINGS_MAX {
            self.all.entry((kind, printable(verb))).or_insert_with(|| printable(message));
        }
    }

    pub(crate) fn observe(&mut self, step: &Step, tried: &Tried) {
        for failure in &tried.failures {
            let call = step.calls().iter().find(|call| call.reply.is_none() && call.verb() == failure.verb);
            let command = shown(call.map_or(failure.verb.as_bytes(), |call| &call.command));
            self.add(WarningKind::Exception, &failure.verb, &format!("{command} fails: {}", failure.why));
        }
        let [call] = step.calls() else { return };
        let mut warn =
            |kind, text: String| self.add(kind, &call.verb(), &format!("{} {text}", shown(&call.command)));
        if let [Some(CommandOutcome::Fault(fault))] = &tried.outcomes[..]
            && tried.failures.is_empty()
        {
            warn(WarningKind::Exception, format!("gets no reply: {fault}"));
        }
        let bytes: usize =
            tried.writes.iter().map(|(_, it)| it.key.len() + it.value.as_ref().map_or(0, Vec::len)).sum();
        if bytes >= COSTLY_BYTES.max(1000 * call.command.len()) {
            warn(WarningKind::Costly, format!("writes {} KiB", bytes >> 10));
        }
        if tried.took_ms >= COSTLY_MS && !self.slow.insert(call.verb()) {
            let message = format!(
                "{} takes {} ms, for which all later replies wait",
                shown(&call.command),
                tried.took_ms
            );
            self.add(WarningKind::Costly, &call.verb(), &message);
        }
    }

    pub(crate) fn note_memory(&mut self, resident_bytes: u64) {
        self.resident_bytes.push(resident_bytes);
    }

    /// Judges the memory of the process that ends now.
    pub(crate) fn end_process(&mut self) {
        let samples = std::mem::take(&mut self.resident_bytes);
        // The least of each quarter leaves out garbage that was not collected yet.
        let floors: Vec<u64> = samples
            .chunks(samples.len().div_ceil(4).max(3))
            .flat_map(|it| it.iter().min().copied())
            .collect();
        if floors.len() == 4 && floors.array_windows().all(|[before, after]| *after >= before + GROWTH_BYTES)
        {
            let message = format!(
                "memory grew steadily by {} MiB while the state did not. Look for a global list or cache; a \
                 runtime may also enlarge its heap",
                (floors[3] - floors[0]) >> 20
            );
            self.add(WarningKind::Memory, "", &message);
        }
    }

    pub(crate) fn into_list(mut self) -> Vec<Warning> {
        self.end_process();
        self.all.into_iter().map(|((kind, verb), message)| Warning { kind, verb, message }).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::tests::slot;

    #[test]
    fn steady_growth_is_a_warning_but_a_jump_or_garbage_is_none() {
        let warns = |mebibytes: fn(u64) -> u64| {
            let mut warnings = Warnings::default();
            (0..40).for_each(|history| warnings.note_memory(mebibytes(history) << 20));
            !warnings.into_list().is_empty()
        };
        assert!(warns(|history| 50 + history));
        assert!(
            !warns(|history| if history < 5 { 50 } else { 500 }) && !warns(|history| 50 + history % 7 * 30)
        );
    }

    #[test]
    fn a_verb_is_costly_once_it_was_slow_twice() {
        let mut warnings = Warnings::default();
        for command in ["first", "sum 9", "sum 99"] {
            warnings.observe(&slot(command, "ok"), &Tried { took_ms: 300, ..Tried::default() });
        }
        assert!(warnings.into_list().iter().map(|warning| &warning.verb).eq(["sum"]));
    }
}
