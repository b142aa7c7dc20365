//! Makes a history as short and as plain as it can be while it still shows its symptom. It removes ever
//! smaller parts, as delta debugging does. An attempt may cost the start of processes, so likely results come
//! first.

use std::collections::BTreeSet;

use smr_trial::Caller;

use crate::history::{Call, History, Step, calls, script};
use crate::sources::distinct;

/// Runs a history. If that shows the symptom, returns the steps up to it.
pub(crate) type Attempt<'a> = &'a mut dyn FnMut(&[Step]) -> Option<History>;

/// How much is simplified.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effort {
    /// Only the number of steps and commands.
    Steps,
    /// Also clients and arguments.
    Words,
}

pub(crate) fn shrink(history: History, effort: Effort, attempt: Attempt<'_>) -> History {
    let mut shrinker = Shrinker { tried: [script(&history)].into(), best: history, attempt };
    shrinker.guess();
    loop {
        let before = size(&shrinker.best);
        shrinker.remove_steps();
        shrinker.remove_calls();
        if effort == Effort::Words {
            shrinker.simplify();
        }
        if size(&shrinker.best) >= before {
            return shrinker.best;
        }
    }
}

struct Shrinker<'a> {
    best: History,
    tried: BTreeSet<String>,
    attempt: Attempt<'a>,
}

impl Shrinker<'_> {
    fn try_out(&mut self, mut candidate: History) -> bool {
        candidate.retain(|step| *step != Step::Slot(Vec::new()));
        if candidate.is_empty() || !self.tried.insert(script(&candidate)) {
            return false;
        }
        (self.attempt)(&candidate).map(|shorter| self.best = shorter).is_some()
    }

    /// Keeps the last step, those without commands, and the wanted commands.
    fn try_keeping(&mut self, mut is_wanted: impl FnMut(&Call) -> bool) -> bool {
        let mut candidate = self.best.clone();
        let earlier = candidate.len() - 1;
        for step in &mut candidate[..earlier] {
            if let Step::Slot(calls) = step {
                calls.retain(&mut is_wanted);
            }
        }
        self.try_out(candidate)
    }

    fn try_changing(&mut self, change: impl FnMut(&mut Call)) -> bool {
        let mut candidate = self.best.clone();
        candidate.iter_mut().flat_map(Step::calls_mut).for_each(change);
        self.try_out(candidate)
    }

    fn guess(&mut self) {
        let is_needed = |step: &&Step| !matches!(step, Step::PassMs(_) | Step::Reload);
        let one_by_one = |step: &Step| match step {
            Step::Slot(calls) => calls.iter().map(|call| Step::Slot(vec![call.clone()])).collect(),
            other => vec![other.clone()],
        };
        if self.try_out(self.best[self.best.len() - 1..].to_vec()) {
            return;
        }
        self.try_out(self.best.iter().filter(is_needed).flat_map(one_by_one).collect());
        if !self.try_keeping(|call| call.writes) {
            self.try_keeping(|call| call.reply.is_some());
        }
        let Some(last) = calls(&self.best).next_back().cloned() else { return };
        let (verb, words, mut verbs) = (last.verb(), last.arguments(), BTreeSet::new());
        if !self.try_keeping(|call| call.verb() == verb) {
            self.try_keeping(|call| call.arguments().iter().any(|word| words.contains(word)));
        }
        self.try_keeping(|call| verbs.insert(call.verb()));
    }

    /// A restart that is needed would keep its whole part, so it is only removed alone.
    fn remove_steps(&mut self) {
        let mut length = self.best.len();
        while length > 1 {
            length = length.min(self.best.len()).div_ceil(2);
            let mut end = self.best.len() - 1;
            while end > 0 {
                let (start, mut candidate) = (end.saturating_sub(length), self.best.clone());
                candidate
                    .extract_if(start..end, |step| length == 1 || !step.replaces_a_process())
                    .for_each(drop);
                self.try_out(candidate);
                end = start.min(self.best.len() - 1);
            }
        }
    }

    fn remove_calls(&mut self) {
        for index in (0..self.best.len()).rev() {
            for position in (0..self.best.get(index).map_or(0, |step| step.calls().len())).rev() {
                let mut candidate = self.best.clone();
                if let Some(Step::Slot(calls)) = candidate.get_mut(index)
                    && calls.len() > position.max(1)
                {
                    calls.remove(position);
                    self.try_out(candidate);
                }
            }
        }
    }

    fn simplify(&mut self) {
        // A visitor stays, because its handler may fail for another reason without a user.
        self.try_changing(|call| {
            if let Caller::Client(number) = &mut call.caller {
                *number = 0;
            }
        });
        for command in distinct(calls(&self.best).map(|call| call.command.clone())) {
            self.try_changing(|call| {
                if call.command == command {
                    call.change_arguments(|words| drop(words.pop()));
                }
            });
        }
        // A word changes in all commands at once, because it may be a key.
        for word in distinct(calls(&self.best).flat_map(Call::arguments)) {
            let plain: [&[u8]; 6] = [b"a", b"b", b"c", b"1", b"2", &word[..word.len() / 2]];
            for simpler in plain.into_iter().take_while(|simpler| *simpler != word && !simpler.is_empty()) {
                let replace = |words: &mut Vec<Vec<u8>>| {
                    words.iter_mut().filter(|it| **it == word).for_each(|it| *it = simpler.into());
                };
                if self.try_changing(|call| call.change_arguments(replace)) {
                    break;
                }
            }
        }
        // Two commands may be needless only together, such as a booking and its cancellation.
        for second in (1..self.best.len().min(PAIRED_STEPS_MAX) - 1).rev() {
            for first in 0..second {
                let others =
                    self.best.iter().enumerate().filter(|(index, _)| ![first, second].contains(index));
                self.try_out(others.map(|(_, step)| step.clone()).collect());
            }
        }
    }
}

/// The first steps of a history, of which all pairs are tried.
const PAIRED_STEPS_MAX: usize = 12;

fn size(history: &[Step]) -> (usize, usize, usize) {
    (calls(history).count(), script(history).len(), distinct(calls(history).flat_map(Call::arguments)).len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::tests::slot;

    /// `get` fails for a key that was put before a restart.
    fn forgets(history: &[Step]) -> Option<History> {
        let restart = history.iter().position(Step::replaces_a_process)?;
        let was_put = |key| calls(&history[..restart]).any(|it| it.verb() == "put" && it.arguments() == key);
        let fails =
            |call: &Call| call.verb() == "get" && call.arguments().len() == 1 && was_put(call.arguments());
        let last = history[restart..].iter().position(|step| step.calls().iter().any(fails))?;
        Some(history[..=restart + last].to_vec())
    }

    #[test]
    fn a_long_history_shrinks_to_its_cause_in_few_attempts() {
        let mut history: History = (0..200).map(|key| slot(&format!("put key-{key}"), "ok")).collect();
        history.insert(150, Step::Restart);
        history.extend([Step::PassMs(5), slot("get key-77", "")]);
        let mut attempts = 0;
        let short = shrink(history, Effort::Steps, &mut |history| {
            attempts += 1;
            forgets(history)
        });
        assert_eq!(script(&short), "!fuzz\nput key-77\n!restart\nget key-77\n");
        assert!(attempts < 10, "{attempts}");
        assert_eq!(script(&shrink(short, Effort::Words, &mut forgets)), "!fuzz\nput a\n!restart\nget a\n");
    }
}
