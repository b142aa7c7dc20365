//! How long a replica waits for signature shares. Only f+1 replicas [sign](crate::replies::signers) a block
//! of replies, but no reply may depend on a particular one.
//!
//! ```text
//!   executed --> n-f replicas agree --grace--> a share is late --2 graces--> stand-ins sign --4--> asks all
//!       '-- no agreement in time: a contact asks all
//! ```
//!
//! All timeouts follow the usual time until n-f replicas agree. It grows on busy machines, which further
//! signatures would make busier. f slow replicas cannot raise it above the time of a quick one.
//!
//! A contact that has just started also needs the certificate that it shows to clients. It has missed the
//! shares that were sent before it was connected.

use std::collections::BTreeMap;

use smr_crypto::Digest;
use smr_wire::{ReplicaId, Slot, Timestamp};

use super::Replies;
use super::signing::enough;
use crate::interface::effect::{Effect, Timer};
use crate::parts::context::Context;
use crate::parts::view::View;
use crate::replies::Statement;

/// Longest time between two looks at what is missing, in ms.
const LOOK_MS: u64 = 30;

/// Bounds of the grace for the signers in turn, in ms. The clock counts whole ms.
const GRACE_MS_MIN: u64 = 2;

const GRACE_MS_MAX: u64 = 15;

/// The grace, in usual times until agreement.
const GRACE_TIMES: u64 = 2;

/// Further graces until stand-ins sign in place of a late replica that is usually punctual.
const LATE_GRACES: u64 = 2;

/// A replica asks all after this many times the expected wait.
const ASK_TIMES: u64 = 4;

/// Looks after which only the periodic repetition asks for shares on the contacts' certificate.
const LOOKS_AT_ENDPOINTS: u32 = 8;

/// The statements whose shares are missing.
#[derive(Clone, Debug, Default)]
pub(super) struct Awaiting {
    blocks: BTreeMap<Slot, Wait>,
    /// Smoothed time from the execution of a slot until n-f replicas agree on its block, in microseconds.
    usual_us: u64,
    /// Looks since this replica began to wait for its first certificate of the contacts, and the time of the
    /// next one.
    looks: Option<(u32, Timestamp)>,
    /// When the timer expires.
    armed: Option<Timestamp>,
}

impl Awaiting {
    fn timeout_ms(&self, stage: Stage) -> u64 {
        let grace_ms = (GRACE_TIMES * self.usual_us / 1000).clamp(GRACE_MS_MIN, GRACE_MS_MAX);
        match stage {
            Stage::Agreement => LOOK_MS,
            Stage::LateAgreement => LOOK_MS.max(ASK_TIMES * self.usual_us / 1000),
            Stage::Signers => grace_ms,
            Stage::LateSigners => LATE_GRACES * grace_ms,
            Stage::StandIns => ASK_TIMES * grace_ms,
        }
    }

    fn due(&self, wait: Wait) -> Timestamp {
        wait.since.plus_ms(self.timeout_ms(wait.stage))
    }

    /// A single pause counts only up to the timeout.
    fn note_agreement(&mut self, waited_ms: u64) {
        let waited_ms = waited_ms.min(self.timeout_ms(Stage::LateAgreement));
        self.usual_us = (7 * self.usual_us + 1000 * waited_ms) / 8;
    }
}

#[derive(Clone, Copy, Debug)]
struct Wait {
    stage: Stage,
    since: Timestamp,
}

/// What a block waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    /// The same block on n-f replicas.
    Agreement,
    /// The same, if a client waits here.
    LateAgreement,
    /// The shares of the signers in turn. They are judged even if other shares are there.
    Signers,
    /// Any f+1 shares.
    LateSigners,
    /// The same, after the stand-ins have begun to sign.
    StandIns,
}

impl Replies {
    /// Waits for the shares on the block of `slot`, unless they are there.
    pub(super) fn await_shares(&mut self, slot: Slot, view: &View, cx: &mut Context) {
        if !self.blocks.is_proven(slot) && !self.awaiting.blocks.contains_key(&slot) {
            self.wait(slot, Wait { stage: Stage::Agreement, since: cx.clock }, cx);
            self.note_shares(slot, view, cx);
        }
    }

    pub(super) fn awaits_shares(&self, slot: Slot) -> bool {
        self.awaiting.blocks.contains_key(&slot)
    }

    /// Waits for the shares on the first certificate of the contacts.
    pub(super) fn await_endpoints(&mut self, cx: &mut Context) {
        if self.endpoints.is_none() {
            let due = cx.clock.plus_ms(LOOK_MS);
            self.awaiting.looks = Some((0, due));
            self.look_by(due, cx);
        }
    }

    /// Advances the wait for the block of `slot`, after a replica has signed it or agreed on it.
    pub(super) fn note_shares(&mut self, slot: Slot, view: &View, cx: &mut Context) {
        let Some(Wait { stage, since }) = self.awaiting.blocks.get(&slot).copied() else { return };
        let statement = Statement::Block(slot);
        let Some(digest) = self.statement_digest(statement, cx) else { return };
        let is_early = matches!(stage, Stage::Agreement | Stage::LateAgreement);
        if is_early {
            let needed = view.keys.of(statement).map_or(0, |held| enough(statement, &held.key, cx).agree);
            if self.shares.agreeing(statement, digest).count() < needed {
                return;
            }
            self.awaiting.note_agreement(cx.clock.since(since));
        }
        if matches!(stage, Stage::LateSigners | Stage::StandIns) {
            if !self.lacks_shares(slot, digest, view, cx) {
                self.stop_waiting(slot, cx);
            }
        } else if view.keys.turn(slot, cx).signers().all(|id| self.shares.of(statement, id, digest).is_some())
        {
            self.judge_signers(slot, digest, view, cx);
            self.stop_waiting(slot, cx);
        } else if is_early {
            self.wait(slot, Wait { stage: Stage::Signers, since: cx.clock }, cx);
        }
    }

    fn wait(&mut self, slot: Slot, wait: Wait, cx: &mut Context) {
        self.awaiting.blocks.insert(slot, wait);
        self.look_by(self.awaiting.due(wait), cx);
    }

    fn stop_waiting(&mut self, slot: Slot, cx: &mut Context) {
        self.awaiting.blocks.remove(&slot);
        let is_idle = self.awaiting.blocks.is_empty() && self.awaiting.looks.is_none();
        if is_idle && self.awaiting.armed.take().is_some() {
            cx.effects.push(Effect::Disarm(Timer::Shares));
        }
    }

    /// Lets the timer expire at `due` or earlier. The clock may have jumped, so the time is bounded.
    fn look_by(&mut self, due: Timestamp, cx: &mut Context) {
        let after_ms = due.since(cx.clock).clamp(1, LOOK_MS);
        let due = cx.clock.plus_ms(after_ms);
        if self.awaiting.armed.is_none_or(|armed| due < armed) {
            self.awaiting.armed = Some(due);
            cx.arm(Timer::Shares, after_ms);
        }
    }

    pub(crate) fn on_shares_timer(&mut self, view: &View, cx: &mut Context) {
        self.awaiting.armed = None;
        self.look_at_endpoints(view, cx);
        for (slot, wait) in std::mem::take(&mut self.awaiting.blocks) {
            let is_running = (wait.since..self.awaiting.due(wait)).contains(&cx.clock);
            let next = if is_running { Some(wait) } else { self.on_wait_expired(slot, wait, view, cx) };
            if let Some(next) = next {
                self.wait(slot, next, cx);
            }
        }
    }

    /// Returns the wait that follows. After the last one, only the periodic repetition asks.
    fn on_wait_expired(
        &mut self,
        slot: Slot,
        Wait { stage, since }: Wait,
        view: &View,
        cx: &mut Context,
    ) -> Option<Wait> {
        let is_awaited = self.is_awaited(slot);
        // A proposer gathers commands for no longer.
        if !is_awaited && stage != Stage::Signers && self.unsettled.remove(&slot) {
            self.report_settled(view, cx);
        }
        let digest = self.statement_digest(Statement::Block(slot), cx)?;
        match stage {
            Stage::Agreement => return is_awaited.then_some(Wait { stage: Stage::LateAgreement, since }),
            Stage::LateAgreement => {
                self.awaiting.note_agreement(cx.clock.since(since));
                self.ask_shares(slot, view, cx);
            }
            Stage::Signers => {
                self.judge_signers(slot, digest, view, cx);
                if self.lacks_shares(slot, digest, view, cx) {
                    return Some(Wait { stage: Stage::LateSigners, since: cx.clock });
                }
            }
            Stage::LateSigners => {
                self.stand_in(slot, digest, view, cx);
                return Some(Wait { stage: Stage::StandIns, since: cx.clock });
            }
            Stage::StandIns => self.ask_shares(slot, view, cx),
        }
        None
    }

    fn judge_signers(&mut self, slot: Slot, digest: Digest, view: &View, cx: &Context) {
        for signer in view.keys.turn(slot, cx).signers().filter(|signer| *signer != cx.local.me) {
            match self.shares.of(Statement::Block(slot), signer, digest) {
                Some(_) => self.signers.note_punctual(signer),
                None => self.signers.note_late(signer),
            }
        }
    }

    /// Signs in place of an absent signer, unless enough earlier stand-ins have the block.
    fn stand_in(&mut self, slot: Slot, digest: Digest, view: &View, cx: &mut Context) {
        let (turn, statement) = (view.keys.turn(slot, cx), Statement::Block(slot));
        let is_absent =
            |id: &ReplicaId| *id != cx.local.me && self.shares.of(statement, *id, digest).is_none();
        let absent: Vec<ReplicaId> = turn.signers().filter(is_absent).collect();
        absent.iter().for_each(|signer| self.signers.note_absent(*signer));
        let ready = turn.stand_ins().filter(|id| self.shares.agrees(statement, *id, digest));
        if ready.take(absent.len()).any(|id| id == cx.local.me) {
            self.sign_out_of_turn(slot, view, cx);
        }
    }

    fn look_at_endpoints(&mut self, view: &View, cx: &mut Context) {
        let waiting = self.awaiting.looks.take().filter(|_| self.endpoints.is_none());
        let Some((mut looks, mut due)) = waiting else { return };
        if !(1..=LOOK_MS).contains(&due.since(cx.clock)) {
            (looks, due) = (looks + 1, cx.clock.plus_ms(LOOK_MS));
            if looks.is_power_of_two() {
                self.ask_for_endpoints(view, cx);
                self.ask_for_reply_keys(view, cx);
            }
        }
        if looks < LOOKS_AT_ENDPOINTS {
            self.awaiting.looks = Some((looks, due));
            self.look_by(due, cx);
        }
    }

    /// Whether too few shares cover this digest of the block of `slot`.
    pub(super) fn lacks_shares(&self, slot: Slot, digest: Digest, view: &View, cx: &Context) -> bool {
        let shares = self.shares.agreeing(Statement::Block(slot), digest).filter_map(|(_, share)| share);
        shares.count() < view.keys.turn(slot, cx).shares
    }

    /// Whether enough shares on the block of `slot` are there, whatever they cover.
    pub(super) fn has_shares(&self, slot: Slot, view: &View) -> bool {
        let statement = Statement::Block(slot);
        let needed = view.keys.of(statement).map_or(0, |held| held.key.threshold.into());
        self.shares.count(statement) >= needed
    }
}
