//! Chooses the next step of a history, and learns from its result. A pure value: the same seed and the same
//! results give the same steps.
//!
//! It sees no code coverage. A history counts as new if it reaches a new kind of reply or write, and later
//! histories continue from such ones.

mod ids;
mod pattern;
mod values;
mod verbs;

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use smr_trial::Tried;

use crate::calendar::DAY_MS;
use crate::callers::Callers;
use crate::history::{Call, History, Step, calls, command_of, tokens};
use crate::lab::{Subject, answer, success};
use crate::report::Tally;
use values::Values;
pub(crate) use verbs::Verbs;

/// Kinds of results of one verb that count as new. Random ids would make each reply a new kind.
const KINDS_MAX: usize = 24;

/// Most steps of a history that is kept.
const KEPT_STEPS_MAX: usize = 40;

const PASSES_MS: [u64; 8] = [1, 1000, 60_000, 1_000_000, 7_200_000, DAY_MS, 31 * DAY_MS, 366 * DAY_MS];

pub(crate) struct Generator {
    rng: Rng,
    verbs: Verbs,
    pub(crate) callers: Callers,
    values: Values,
    command_bytes_max: usize,
    /// Verbs with a finding, and invariants.
    avoided: BTreeSet<String>,
    /// The verbs that this history uses more often. So it may fill a table that others would empty.
    favoured: Vec<String>,
    /// The verbs with arguments that have changed an almost empty state.
    creators: BTreeSet<String>,
    /// The clients of this history.
    clients: u8,
    /// The last command of each verb that has succeeded.
    successes: BTreeMap<String, Call>,
    /// The steps of this history that may have changed the state.
    effective: History,
    kinds: BTreeMap<String, BTreeSet<String>>,
    kept: Vec<History>,
}

impl Generator {
    pub(crate) fn new(seed: u64, verbs: Verbs, callers: Callers, subject: &Subject) -> Generator {
        let mut rng = Rng::with_seed(seed);
        Generator {
            values: Values::new(rng.fork(), &subject.sources, verbs.schemas.clone()),
            command_bytes_max: subject.command_bytes_max,
            rng,
            verbs,
            callers,
            avoided: BTreeSet::new(),
            favoured: Vec::new(),
            creators: BTreeSet::new(),
            clients: 1,
            successes: BTreeMap::new(),
            effective: Vec::new(),
            kinds: BTreeMap::new(),
            kept: Vec::new(),
        }
    }

    pub(crate) fn avoid(&mut self, verb: &str) {
        self.avoided.insert(verb.to_owned());
        self.successes.remove(verb);
        self.kept.retain(|history| calls(history).all(|call| call.verb() != verb));
    }

    /// Takes the verbs and words of an example.
    pub(crate) fn study(&mut self, example: &[Step]) {
        for call in calls(example) {
            self.verbs.suspect(call.verb());
            self.values.add_words(tokens(&call.command).into_iter().skip(1));
        }
    }

    pub(crate) fn begin(&mut self) {
        self.effective.clear();
        self.values.begin();
        self.clients = self.rng.u8(1..=3);
        let is_first = self.kinds.is_empty();
        self.favoured =
            self.verbs.known.keys().filter(|_| !is_first && self.rng.u8(..3) == 0).cloned().collect();
    }

    /// A history to continue, or none.
    pub(crate) fn kept_history(&mut self) -> History {
        self.rng.choice(&self.kept).filter(|_| self.rng.u8(..3) > 0).cloned().unwrap_or_default()
    }

    /// A kill hits a command in its middle. Only a restart uses a snapshot, so the first history has one.
    pub(crate) fn restart(&mut self, history: u64) -> Step {
        if history > 0 && self.rng.u8(..4) == 0 { Step::KillAfter(self.rng.u32(..6)) } else { Step::Restart }
    }

    /// Repeats each verb. Before and after a restart, that shows what the process has forgotten.
    pub(crate) fn encores(&self) -> History {
        self.successes.values().take(KEPT_STEPS_MAX).map(|call| Step::Slot(vec![call.clone()])).collect()
    }

    pub(crate) fn next_step(&mut self) -> Step {
        if (self.verbs.known.is_empty() || self.rng.bool())
            && let Some(probe) = self.verbs.next_probe(&self.avoided)
        {
            return Step::Slot(vec![Call::new(0, probe)]);
        }
        self.values.choose_anchor();
        let count = match self.rng.u8(..100) {
            0..6 => return Step::PassMs(PASSES_MS[self.rng.usize(..PASSES_MS.len())]),
            6..26 => self.rng.usize(2..=3),
            _ => 1,
        };
        let mut slot = vec![self.next_call()];
        while slot.len() < count {
            let mut twin = slot[0].clone();
            match self.rng.u8(..4) {
                0 => {}
                // Transfers in both directions take their locks in both orders.
                1 => twin.change_arguments(|words| words.chunks_mut(2).take(1).for_each(<[_]>::reverse)),
                _ => twin = self.next_call(),
            }
            slot.push(twin);
        }
        Step::Slot(slot)
    }

    fn next_call(&mut self) -> Call {
        // Of two, the one with more arguments has more to vary.
        let two = [(); 2].map(|()| self.rng.choice(self.successes.values()));
        let earlier = two.into_iter().flatten().max_by_key(|call| call.arguments().len()).cloned();
        let mut command = match (self.rng.u8(..100), earlier) {
            (0..5, Some(earlier)) => earlier.command,
            // With its other arguments valid, an unusual one gets past the checks of a handler.
            (12..30, Some(mut earlier)) if !earlier.arguments().is_empty() => {
                let verb = earlier.verb();
                earlier.change_arguments(|words| self.values.mutate(verb, words));
                earlier.command
            }
            (8..12, _) if self.verbs.takes_others() => self.malformed(),
            _ => self.command().unwrap_or_else(|| self.values.hostile_word()),
        };
        command.truncate(self.command_bytes_max);
        Call::new(self.callers.fitting(&command, self.rng.u8(..self.clients)), command)
    }

    /// Begins a history without unusual values. Returns the verbs that have succeeded, each after those
    /// that it may depend on.
    pub(crate) fn begin_ordinary(&mut self) -> Vec<String> {
        self.begin();
        self.values.be_ordinary();
        let mut verbs: Vec<&Call> = self.successes.values().collect();
        verbs.sort_by_key(|call| (!call.writes, !self.creators.contains(&call.verb())));
        verbs.into_iter().map(Call::verb).collect()
    }

    pub(crate) fn command_with(&mut self, verb: &str) -> Option<Vec<u8>> {
        self.values.choose_any_anchor();
        let parameters = self.verbs.known.get(verb)?.choose_form(&mut self.rng)?;
        Some(command_of(verb, &self.values.arguments(verb, parameters)))
            .filter(|it| it.len() <= self.command_bytes_max)
    }

    /// For a program that parses commands itself.
    fn malformed(&mut self) -> Vec<u8> {
        let mut command = self.command().unwrap_or_default();
        command.truncate(self.rng.usize(..=command.len()));
        if self.rng.bool() {
            command.extend(self.values.hostile_word());
        }
        command
    }

    fn command(&mut self) -> Option<Vec<u8>> {
        let usable = self.verbs.known.iter().filter(|(name, _)| !self.avoided.contains(*name));
        let weighted = usable.flat_map(|(name, verb)| {
            let is_rare = verb.tally.succeeded * 4 <= verb.tally.commands;
            // The first commands have to create what others use.
            let creates = self.effective.len() < 5 && self.creators.contains(name);
            let is_favoured = self.favoured.contains(name);
            let weight =
                1 + 4 * usize::from(is_rare) + 2 * usize::from(is_favoured) + 8 * usize::from(creates);
            std::iter::repeat_n((name, verb), weight)
        });
        let (name, verb) = self.rng.choice(weighted.collect::<Vec<_>>())?;
        let parameters = verb.choose_form(&mut self.rng)?;
        // As in `after MS COMMAND...`.
        let is_nested =
            parameters.last().is_some_and(|last| last.name == "command" && last.repeats) && self.rng.bool();
        let own = &parameters[..parameters.len() - usize::from(is_nested)];
        let command = command_of(name, &self.values.arguments(name, own));
        Some(if is_nested { [command, self.command()?].join(&b' ') } else { command })
    }

    pub(crate) fn observe(&mut self, step: &Step, tried: &Tried) {
        let mut results: Vec<(String, String)> = Vec::new();
        for (call, outcome) in step.calls().iter().zip(&tried.outcomes) {
            let (verb, words) = (call.verb(), call.arguments());
            let Some(parameters) = self.verbs.observe(&verb, words.len(), outcome.as_ref()) else { continue };
            let reply = outcome.as_ref().and_then(answer);
            match outcome.as_ref().and_then(success) {
                Some(reply) => {
                    self.values.learn(call, parameters, reply);
                    let creates = call.writes
                        && !words.is_empty()
                        && (self.effective.len() < 2 || self.creators.is_empty());
                    self.creators.extend(creates.then(|| verb.clone()));
                    let is_plain = words.iter().all(|word| word.len() < 200) && !self.avoided.contains(&verb);
                    self.successes.extend(is_plain.then(|| (verb.clone(), call.clone())));
                }
                None => self.values.learn_from_refusal(&verb, reply.unwrap_or_default()),
            }
            results.push((
                verb,
                reply.map_or(format!("{}", outcome.is_some()), |reply| shape(&call.command, reply)),
            ));
        }
        let written = tried.writes.iter().take(KINDS_MAX);
        results.extend(
            written.map(|(verb, write)| (format!("{} {}", write.table, write.value.is_some()), verb.clone())),
        );
        results.extend(tried.woken.iter().filter_map(answer).map(|reply| (String::new(), shape(b"", reply))));
        let mut is_new = false;
        for (source, kind) in results {
            let kinds = self.kinds.entry(source).or_default();
            is_new |= kinds.len() < KINDS_MAX && kinds.insert(kind);
        }
        let waits = tried.outcomes.contains(&None);
        if waits || !tried.writes.is_empty() || step.calls().iter().any(|call| call.writes) {
            self.effective.push(step.clone());
        }
        if is_new && self.effective.len() <= KEPT_STEPS_MAX && self.kept.last() != Some(&self.effective) {
            self.kept.push(self.effective.clone());
        }
    }

    /// The counts of all verbs, and the verbs that never succeeded.
    pub(crate) fn tallies(&self) -> (BTreeMap<String, Tally>, Vec<String>) {
        let all = self.verbs.known.iter().map(|(name, verb)| (name.clone(), verb.tally));
        let failing =
            all.clone().filter(|(name, tally)| tally.succeeded == 0 && !self.avoided.contains(name));
        (all.collect(), failing.map(|(name, _)| name).collect())
    }
}

/// The kind of a reply: its first own words, and the magnitude of its number of words.
fn shape(command: &[u8], reply: &[u8]) -> String {
    let (given, all) = (tokens(command), tokens(reply));
    let is_own = |word: &&String| {
        (2..20).contains(&word.len()) && word.chars().all(char::is_alphabetic) && !given.contains(word)
    };
    format!("{:?} {:?}", all.len().checked_ilog2(), all.iter().filter(is_own).take(4).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use smr_exec::CommandOutcome;

    use super::*;
    use crate::sources::Sources;

    /// Fuzzes a program whose `redeem` needs an id from a reply and a word from its source. Returns its
    /// commands.
    fn fuzzed(seed: u64) -> (Generator, Vec<Vec<u8>>) {
        let sources = Sources::of(r#""issue" "redeem" "GOLD" "tickets""#);
        let verbs = Verbs::new(None, b"", b"error: unknown".into(), &sources.words);
        let mut subject = Subject::new(Vec::new(), sources);
        subject.command_bytes_max = 30;
        let (mut generator, mut commands) =
            (Generator::new(seed, verbs, Callers::default(), &subject), Vec::new());
        for history in 0..40 {
            generator.begin();
            let id = format!("t{history}x");
            for _ in 0..24 {
                let mut step = generator.next_step();
                let execute = |call: &mut Call| {
                    let reply = match (call.verb().as_str(), &call.arguments()[..]) {
                        ("issue", []) => format!("issued {id}"),
                        ("redeem", [ticket, _]) if ticket != id.as_bytes() => "error: no ticket".into(),
                        ("redeem", [_, code]) => if code == b"GOLD" { "ok" } else { "error: code" }.into(),
                        _ => "error: unknown".into(),
                    };
                    call.writes = !reply.starts_with("error");
                    commands.push(call.command.clone());
                    Some(CommandOutcome::Answer(reply.into()))
                };
                let outcomes = step.calls_mut().iter_mut().map(execute).collect();
                generator.observe(&step, &Tried { outcomes, ..Tried::default() });
            }
        }
        (generator, commands)
    }

    #[test]
    fn verbs_ids_and_code_words_are_discovered_and_a_seed_repeats() {
        let (generator, commands) = fuzzed(1);
        let (verbs, never_succeeded) = generator.tallies();
        assert!(verbs.keys().eq(["issue", "redeem"]) && never_succeeded.is_empty(), "{verbs:?}");
        assert!(commands == fuzzed(1).1 && commands != fuzzed(2).1);
    }

    #[test]
    fn commands_reach_the_limit_of_their_service_and_do_not_exceed_it() {
        assert_eq!(fuzzed(1).1.iter().map(Vec::len).max(), Some(30));
    }
}
