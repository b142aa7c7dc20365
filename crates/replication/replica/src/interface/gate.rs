//! Holds back effects until the promises before them are on disk. A vote must survive a crash of its sender.
//! A replica must not execute a decision that rests on a vote which it could still lose.

use std::collections::VecDeque;

use crate::interface::effect::Effect;
use crate::interface::message::{Message, PeerMessage};

/// A queue of effects that leave the machine or reach the application. Each waits for the promises before it.
#[derive(Debug, Default)]
pub struct Gate {
    held: VecDeque<(u64, Effect)>,
    written: u64,
    durable: u64,
}

impl Gate {
    /// Notes that a promise was handed to the disk. Tickets ascend.
    pub fn written(&mut self, ticket: u64) {
        self.written = ticket;
    }

    /// Returns the effect if it may be carried out now, and holds it back otherwise.
    pub fn pass(&mut self, effect: Effect) -> Option<Effect> {
        if self.is_open() || !counts(&effect) {
            return Some(effect);
        }
        self.held.push_back((self.written, effect));
        None
    }

    /// Notes that all promises up to `ticket` are on disk. Returns the effects that waited for them, in
    /// order.
    pub fn durable(&mut self, ticket: u64) -> Vec<Effect> {
        self.durable = self.durable.max(ticket);
        let free = self.held.partition_point(|(needs, _)| *needs <= self.durable);
        self.held.drain(..free).map(|(_, effect)| effect).collect()
    }

    /// Whether all promises are on disk.
    pub fn is_open(&self) -> bool {
        self.durable >= self.written
    }

    /// Whether there are promises after `ticket`.
    pub fn waits_beyond(&self, ticket: u64) -> bool {
        self.written > self.durable.max(ticket)
    }

    pub fn held(&self) -> usize {
        self.held.len()
    }
}

/// Whether an effect must wait: it sends a message, sets the configuration of later messages, or reaches the
/// application.
fn counts(effect: &Effect) -> bool {
    // It promises nothing. Held back, it would make the peers look late.
    if let Effect::Send { message: Message::Peer(PeerMessage::Reads(_)), .. } = effect {
        return false;
    }
    let leaves = matches!(
        effect,
        Effect::Send { .. }
            | Effect::Broadcast(_)
            | Effect::Regroup(_)
            | Effect::Reply { .. }
            | Effect::Cosigned { .. }
            | Effect::Archive(_)
            | Effect::Hint { .. }
    );
    leaves
        || matches!(
            effect,
            Effect::Execute(..)
                | Effect::Checkpoint { .. }
                | Effect::Restore { .. }
                | Effect::Swap(_)
                | Effect::ReadSnapshot { .. }
        )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::genesis;
    use crate::interface::effect::{KnownReplicas, Timer};
    use crate::replies::waiting::ConnectionId;
    use smr_consensus::ProtocolName;
    use smr_wire::Hint;
    use std::sync::Arc;

    fn said(connection: u64) -> Effect {
        Effect::Hint { connection: ConnectionId(connection), about: None, hint: Hint::Busy }
    }

    fn to(effects: &[Effect]) -> Vec<u64> {
        let connection = |effect: &Effect| match effect {
            Effect::Hint { connection, .. } => connection.0,
            other => panic!("{other:?}"),
        };
        effects.iter().map(connection).collect()
    }

    #[test]
    fn an_effect_waits_for_earlier_promises_only() {
        let mut gate = Gate::default();
        assert!(gate.pass(said(1)).is_some(), "nothing was promised");
        gate.written(7);
        assert!(gate.pass(said(2)).is_none());
        assert!(gate.pass(Effect::Disarm(Timer::Repeat)).is_some(), "a timer does not leave the machine");
        gate.written(8);
        assert!(gate.pass(said(3)).is_none());
        assert_eq!(to(&gate.durable(7)), [2]);
        assert_eq!(to(&gate.durable(9)), [3]);
        assert!(gate.pass(said(4)).is_some());
        assert_eq!(gate.held(), 0);
    }

    #[test]
    fn a_held_message_leaves_in_the_configuration_in_which_it_was_sent() {
        let known = KnownReplicas::first(&genesis(ProtocolName::Minbft, 1), None);
        let mut gate = Gate::default();
        gate.written(1);
        for effect in [said(1), Effect::Regroup(Arc::new(known)), said(2)] {
            assert!(gate.pass(effect).is_none());
        }
        let left = gate.durable(1);
        assert!(
            matches!(left[..], [Effect::Hint { .. }, Effect::Regroup(_), Effect::Hint { .. }]),
            "{left:?}"
        );
    }
}
