//! Learns which commands read, so that they share no request with a write.
//!
//! A request has one signature, so one write takes all of it into the log. The client does not know the
//! application. It gives each verb a request of its own, until several of these in a row have taken the log.
//! Such verbs share a request, and get another trial now and then: their reads may have met a view change, or
//! a release may have changed them.
//!
//! Only speed depends on this. Replicas decide by themselves whether a command reads.

use std::collections::BTreeMap;

use smr_wire::Timestamp;

use crate::outcome::Route;

/// Requests in a row that took the log, after which a verb counts as writing.
const LOGGED_MAX: u8 = 3;

/// Time between two trials of a verb that writes, in ms.
const TRIAL_EVERY_MS: u64 = 1000;

/// Most known verbs. Further ones count as writing, so commands without verbs still share their requests.
const VERBS_MAX: usize = 256;

/// Time after which a full table is learnt again, in ms.
const KEPT_MS: u64 = 60_000;

const VERB_BYTES_MAX: usize = 64;

/// The verbs of recent commands.
#[derive(Default)]
pub(super) struct Verbs {
    known: BTreeMap<Vec<u8>, Verb>,
    cleared: Timestamp,
}

impl Verbs {
    /// Guesses what the next command of `verb` does.
    pub(super) fn guess(&mut self, clock: Timestamp, verb: &[u8]) -> Guess {
        if let Some(known) = self.known.get_mut(verb) {
            return known.guess(clock);
        }
        if self.known.len() >= VERBS_MAX {
            if clock.since(self.cleared) < KEPT_MS {
                return Guess::Writes;
            }
            *self = Verbs { known: BTreeMap::new(), cleared: clock };
        }
        self.known.insert(verb.to_vec(), Verb::default());
        Guess::Trial
    }

    /// Notes the route of a request that had no other verb.
    pub(super) fn note(&mut self, clock: Timestamp, verb: &[u8], route: Route) {
        let Some(known) = self.known.get_mut(verb) else { return };
        match route {
            Route::WithoutSlot => *known = Verb { has_read: true, ..Verb::default() },
            Route::Log | Route::Unknown if known.logged + 1 < LOGGED_MAX => known.logged += 1,
            Route::Log | Route::Unknown => known.next_trial = Some(clock.plus_ms(TRIAL_EVERY_MS)),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Guess {
    Reads,
    Writes,
    /// A request without other verbs will show it.
    Trial,
}

#[derive(Default)]
struct Verb {
    has_read: bool,
    /// Requests in a row that took the log.
    logged: u8,
    /// `None` unless it counts as writing.
    next_trial: Option<Timestamp>,
}

impl Verb {
    fn guess(&mut self, clock: Timestamp) -> Guess {
        match &mut self.next_trial {
            None if self.has_read => Guess::Reads,
            None => Guess::Trial,
            Some(at) if clock < *at => Guess::Writes,
            Some(at) => {
                *at = clock.plus_ms(TRIAL_EVERY_MS);
                Guess::Trial
            }
        }
    }
}

/// The first word of a command. A control character at its start, or after the word, counts as the tag of a
/// binary enum, and ends the verb.
pub(super) fn verb_of(command: &[u8]) -> &[u8] {
    let head = &command[..command.len().min(VERB_BYTES_MAX)];
    let word = head.iter().take_while(|byte| **byte > b' ' && **byte != b':').count();
    match head[word..] {
        [b' ', tag, ..] if tag < b' ' => &head[..word + 2],
        [tag, ..] if tag < b' ' => &head[..=word],
        _ => &head[..word],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(5);

    #[test]
    fn a_verb_is_a_word_or_a_binary_tag_and_has_no_argument() {
        for (verb, arguments) in [
            ("get", " k"),
            ("size", ""),
            ("browse\n", "{}"),
            ("etcd \x01", "\x03key"),
            ("\x02", "key"),
            ("{\"Get\"", ":7}"),
            ("", ""),
        ] {
            assert_eq!(verb_of(format!("{verb}{arguments}").as_bytes()), verb.as_bytes());
        }
    }

    #[test]
    fn a_verb_that_has_taken_the_log_several_times_gets_a_later_trial() {
        let (mut verbs, later) = (Verbs::default(), NOW.plus_ms(TRIAL_EVERY_MS));
        for _ in 0..LOGGED_MAX {
            assert_eq!(verbs.guess(NOW, b"get"), Guess::Trial);
            verbs.note(NOW, b"get", Route::Log);
        }
        let guesses = [NOW, later, later].map(|clock| verbs.guess(clock, b"get"));
        assert_eq!(guesses, [Guess::Writes, Guess::Trial, Guess::Writes]);
        for route in [Route::WithoutSlot, Route::Log] {
            verbs.note(later, b"get", route);
            assert_eq!(verbs.guess(later, b"get"), Guess::Reads);
        }
    }

    #[test]
    fn commands_that_all_differ_get_few_requests_of_their_own() {
        let mut verbs = Verbs::default();
        let apart =
            (0..4 * VERBS_MAX).filter(|verb| verbs.guess(NOW, &verb.to_le_bytes()) == Guess::Trial).count();
        assert_eq!(apart, VERBS_MAX);
        assert_eq!(verbs.guess(NOW.plus_ms(KEPT_MS), b"get"), Guess::Trial);
    }
}
