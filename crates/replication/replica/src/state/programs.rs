//! Which program executes from which slot. A program is identified by the SHA-256 of its file.
//!
//! Another program may answer a command differently, so each command is executed by the program that the log
//! names. Running replicas change it by a [staged release](crate::staging). Otherwise the administrator stops
//! them, and signs a *release* that names the next one:
//!
//! ```text
//!   old program: takes no more commands, checkpoint after slot s            parts/finishing.rs
//!   new program: restores it, orders slots, and executes nothing            parts/releases.rs
//!     <- Release (administrator: "program p, after s")                      from any replica into the log
//!   slot r: program p executes from slot r+1 on, with the state after s
//! ```
//!
//! A release has no effect if a command lies between s and r. So the new program executes no command that the
//! old one has answered. Until slot r, the old program may continue instead.
//!
//! The migrations of p are a task that needs a [confirmation](crate::confirmation). If they are the culprit
//! of an abort, the log *cancels* the release: it names the old program again, and the checkpoint after the
//! abort has the application's state after s.

use std::fmt;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_genesis::signed;
use smr_wire::Slot;

/// Most releases that the state lists. Only the last one matters for execution.
const LISTED_MAX: usize = 8;

/// Most builds of one version.
pub const BUILDS_MAX: usize = 16;

/// Part of the replicated state. Empty until the first release is ordered; until then, any program executes.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct Programs {
    /// The last releases, in the order of their slots.
    pub released: Vec<Released>,
    /// The last slot with a checkpoint.
    checkpoint: Slot,
    /// The last slot with a command.
    command: Slot,
}

/// A program, and the slots that it executes.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct Released {
    /// Its first slot.
    pub from: Slot,
    /// The return from a cancelled release has the number of that release.
    pub number: u32,
    /// The builds of this version. Their answers are equal.
    pub builds: Vec<Digest>,
}

/// A release whose program has answered nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Cancelled<'a> {
    /// A checkpoint follows it, and the previous program continues from there.
    pub slot: Slot,
    pub builds: &'a [Digest],
}

signed! {
    tag = "SMRCLOUD-RELEASE-V1";
    /// The administrator's signature that a program executes from the next slot on.
    pub struct Release {
        /// Higher than those of earlier releases, so that none is used again.
        pub number: u32,
        pub begins: Begins,
        pub builds: Vec<Digest>,
    }
}

/// Where a program may begin.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Begins {
    /// With the state of this checkpoint, if no command lies above it.
    After(Slot),
    /// Anywhere, because this program executes already: the service had no release before, the administrator
    /// has replaced a program that could not finish, or the release only adds or removes builds.
    AtOnce,
}

/// The program of a replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Running {
    pub program: Digest,
    pub right: Right,
}

/// The commands that a replica may execute.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Right {
    /// Those for which the log names its program.
    #[default]
    Released,
    /// All. The administrator has replaced a program that could not finish, and the next one executes its
    /// last commands again.
    All,
}

/// The log names another program than the one that this replica runs.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "this replica runs the program {runs}, but from slot {from} on the service executes the program {needs}{}",
    match unreadable {
        Some(why) => format!(", whose state it cannot read ({why}): correct that, or keep the other program"),
        None => ": `smrcloud up` with the description of the service starts the right one".to_owned(),
    }
)]
pub struct OtherProgram {
    pub runs: Digest,
    pub needs: Digest,
    pub from: Slot,
    /// Why the application could not restore the state.
    pub unreadable: Option<String>,
}

impl Released {
    /// The number of the release that follows `last`.
    pub fn number_after(last: Option<&Released>) -> u32 {
        last.map_or(1, |last| last.number.saturating_add(1))
    }
}

impl Cancelled<'_> {
    /// The last one of the `released`, if it was cancelled.
    pub fn last(released: &[Released]) -> Option<Cancelled<'_>> {
        let [.., tried, back] = released else { return None };
        let slot = Slot(back.from.0.saturating_sub(1));
        (tried.number == back.number).then_some(Cancelled { slot, builds: &tried.builds })
    }
}

/// With the first characters of each digest, so that it fits into a line.
impl fmt::Display for Released {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let builds: Vec<String> =
            self.builds.iter().map(|build| build.to_string()[..16].to_owned()).collect();
        write!(f, "{} since slot {}", builds.join(" and "), self.from)
    }
}

impl Programs {
    /// The program that executes the next slot. `None` before the first release.
    pub fn last(&self) -> Option<&Released> {
        self.released.last()
    }

    /// The number of the next release.
    pub fn next_number(&self) -> u32 {
        Released::number_after(self.last())
    }

    /// Fails if `running` must not execute the next slot.
    pub fn allow(&self, running: Running) -> Result<(), OtherProgram> {
        match self.last() {
            Some(Released { from, builds, .. })
                if running.right == Right::Released && !builds.contains(&running.program) =>
            {
                let needs = builds.first().copied().unwrap_or_default();
                Err(OtherProgram { runs: running.program, needs, from: *from, unreadable: None })
            }
            _ => Ok(()),
        }
    }

    /// Whether the last command has run under a version that has this build. True if the log names none.
    pub(crate) fn is_state_of(&self, build: &Digest) -> bool {
        self.last().is_none_or(|last| last.builds.contains(build) && self.command >= last.from)
    }

    /// The last checkpoint, if no command lies above it. Another program may begin with its state.
    pub fn rests_after(&self) -> Option<Slot> {
        (!self.released.is_empty() && self.command <= self.checkpoint).then_some(self.checkpoint)
    }

    /// Whether neither a command nor a release lies in `slot` or above.
    pub(crate) fn rests_since(&self, slot: Slot) -> bool {
        self.command < slot && self.last().is_some_and(|last| last.from <= slot)
    }

    /// The last slot with a checkpoint, or 0.
    pub fn checkpoint(&self) -> Slot {
        self.checkpoint
    }

    /// The last slot with a checkpoint. `None` before the first release: earlier checkpoints are not counted.
    pub fn last_checkpoint(&self) -> Option<Slot> {
        (!self.released.is_empty()).then_some(self.checkpoint)
    }

    /// Applies a valid release in `slot`. Returns whether it has an effect.
    pub(crate) fn release(&mut self, release: &Release, slot: Slot) -> bool {
        let Release { number, begins, builds, .. } = release;
        let may_begin = match begins {
            Begins::After(checkpoint) => self.rests_after() == Some(*checkpoint),
            Begins::AtOnce => true,
        };
        if *number < self.next_number() || !may_begin || !(1..=BUILDS_MAX).contains(&builds.len()) {
            return false;
        }
        if self.released.is_empty() {
            // Earlier commands were not counted.
            self.command = slot;
        }
        self.list(Released { from: slot.next(), number: *number, builds: builds.clone() });
        true
    }

    /// Notes that a [staged release](crate::staging) has taken effect in `slot`.
    pub(crate) fn swap(&mut self, builds: Vec<Digest>, slot: Slot) {
        self.list(Released { from: slot.next(), number: self.next_number(), builds });
    }

    /// Whether the current builds have executed `slot`. True if the log names no program.
    pub fn is_current_at(&self, slot: Slot) -> bool {
        let then = self.released.iter().rfind(|it| it.from <= slot).or(self.released.first());
        then.map(|it| &it.builds) == self.released.last().map(|last| &last.builds)
    }

    /// Cancels the last release in `slot`.
    pub(crate) fn cancel(&mut self, slot: Slot) {
        if let [.., previous, last] = &self.released[..] {
            self.list(Released { from: slot.next(), number: last.number, builds: previous.builds.clone() });
        }
    }

    fn list(&mut self, released: Released) {
        self.released.push(released);
        let surplus = self.released.len().saturating_sub(LISTED_MAX);
        self.released.drain(..surplus);
    }

    /// Notes that `slot` has a command.
    pub(crate) fn note_command(&mut self, slot: Slot) {
        if !self.released.is_empty() {
            self.command = slot;
        }
    }

    /// Notes that the state after `slot` is a checkpoint.
    pub(crate) fn note_checkpoint(&mut self, slot: Slot) {
        if !self.released.is_empty() {
            self.checkpoint = slot;
        }
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;

    use super::*;
    use crate::common::{ADMINISTRATOR, genesis, key};

    fn build(seed: u8) -> Digest {
        Digest([seed; 32])
    }

    fn release(number: u32, begins: Begins, seed: u8) -> Release {
        let service = genesis(ProtocolName::Pbft, 1).service();
        Release::sign(&key(ADMINISTRATOR), service, number, begins, vec![build(seed)])
    }

    fn runs(seed: u8) -> Running {
        Running { program: build(seed), right: Right::Released }
    }

    #[test]
    fn another_program_begins_only_where_no_command_lies_above_a_checkpoint() {
        let mut programs = Programs::default();
        assert!(programs.allow(runs(1)).is_ok() && programs.rests_after().is_none(), "any program executes");
        programs.note_checkpoint(Slot(4));
        assert_eq!(programs, Programs::default(), "counted from the first release on");
        assert!(programs.release(&release(1, Begins::AtOnce, 1), Slot(5)));
        assert!(programs.allow(runs(1)).is_ok() && programs.allow(runs(2)).is_err());
        let after = |slot| release(2, Begins::After(Slot(slot)), 2);
        assert!(!programs.release(&after(4), Slot(6)), "earlier commands were not counted");
        programs.note_checkpoint(Slot(8));
        assert!(programs.rests_since(Slot(8)) && !programs.rests_since(Slot(0)));
        programs.note_command(Slot(9));
        assert!(!programs.rests_since(Slot(8)));
        assert!(!programs.release(&after(8), Slot(10)), "a command lies above the checkpoint");
        programs.note_checkpoint(Slot(16));
        assert!(!programs.release(&after(8), Slot(17)), "signed for another state");
        assert!(programs.release(&after(16), Slot(18)));
        assert!(programs.allow(runs(1)).is_err() && programs.allow(runs(2)).is_ok());
        assert!(!programs.release(&release(1, Begins::AtOnce, 1), Slot(19)), "used up");
        let replacing = Running { right: Right::All, ..runs(3) };
        assert!(programs.allow(replacing).is_ok(), "the administrator lets it");
    }

    #[test]
    fn a_release_counts_only_as_the_administrator_signed_it() {
        let genesis = genesis(ProtocolName::Pbft, 1);
        let signed = release(1, Begins::AtOnce, 1);
        let verify = |release: &Release| release.verify(genesis.service(), &genesis.administrator);
        assert!(verify(&signed));
        let others = [
            Release { number: 2, ..signed.clone() },
            Release { begins: Begins::After(Slot(0)), ..signed.clone() },
            Release { builds: vec![build(2)], ..signed.clone() },
            Release::sign(&key(1), genesis.service(), 1, Begins::AtOnce, vec![build(1)]),
        ];
        assert!(!others.iter().any(verify));
    }

    #[test]
    fn the_state_lists_the_last_releases() {
        let mut programs = Programs::default();
        for number in 1..20 {
            assert!(programs.release(&release(number, Begins::AtOnce, 1), Slot(number.into())));
        }
        assert_eq!(programs.released.len(), LISTED_MAX);
        assert_eq!(programs.last().map(|last| last.from), Some(Slot(20)));
    }
}
