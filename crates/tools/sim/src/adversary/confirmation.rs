//! Lies about open slots: in results, confirmations and doubts, and by a proposer that delays them.

use smr_replica::confirmation::{Confirm, Confirmation, Doubt, Mistake, Observed, Suspect};
use smr_replica::message::SlotResult;

use super::floods::entries_of;
use super::*;

/// All that a liar has learnt from the others.
#[derive(Clone, Debug, Default)]
pub(super) struct Heard {
    results: BTreeMap<Slot, BTreeMap<ReplicaId, SlotResult>>,
    suspects: Vec<Suspect>,
    /// The slot of the last checkpoint for which it has voted.
    pub(super) checkpoint: Slot,
    /// Entries that it has yet to forward.
    pub(super) forged: Vec<Entry>,
}

impl Adversary {
    /// The messages that its own replica gets instead of `message`. That replica then proposes the lies.
    pub(crate) fn receive(&mut self, from: ReplicaId, message: Message, log: &Confirmation) -> Vec<Message> {
        let (message, own) = match (self.misdeed, log.first_open()) {
            (Misdeed::ForgeResults, _) => (message.clone(), self.learn(from, message)),
            (Misdeed::WasteSlots, Some(_)) => {
                let fill = SystemCommand::Fill { end: Slot(self.rng.within(0, 1 << 20)) };
                let is_ordering = matches!(message, Message::Consensus(_));
                let own = (is_ordering && self.rng.chance(300)).then(|| self.signed(&fill));
                (without_verdicts(message), own)
            }
            _ => (message, None),
        };
        own.map(|entry| self.forward(vec![entry])).into_iter().chain([message]).collect()
    }

    fn learn(&mut self, from: ReplicaId, message: Message) -> Option<Entry> {
        for command in entries_of(&message).iter().filter_map(command_in) {
            if let SystemCommand::Doubt(Doubt { observed: Some(observed), .. }) = command {
                self.heard.suspects.splice(..0, observed.suspects);
                self.heard.suspects.truncate(REMEMBERED_MAX);
            }
        }
        let Message::Peer(PeerMessage::SlotResult(result)) = message else { return None };
        let slot = result.slot;
        if self.heard.results.entry(slot).or_default().insert(from, result).is_some() {
            return None;
        }
        let lie = match self.rng.chance(400) {
            true => SystemCommand::Doubt(self.false_doubt(slot)),
            false => SystemCommand::Confirm(self.false_confirm(slot)),
        };
        self.heard.forged.push(self.signed(&lie));
        self.heard.forged.last().cloned()
    }

    /// Its result for `to`: a wrong one for all, one for each receiver, that of the receiver, or none. It
    /// also hides a barrier from an outvoted replica.
    pub(super) fn forge_result(&mut self, to: ReplicaId, message: Message) -> Option<Message> {
        if let Message::Peer(PeerMessage::Admitted { configuration, slot, .. }) = message {
            return Some(Message::Peer(PeerMessage::Admitted {
                configuration,
                slot: slot.plus(99),
                barrier: None,
            }));
        }
        let Message::Peer(PeerMessage::SlotResult(own)) = message else { return Some(message) };
        let echo = self.heard.results.get(&own.slot).and_then(|results| results.get(&to));
        let mut lie = match Rng::new(own.slot.0 ^ self.late_us).within(0, 4) {
            0 => SlotResult { result: Digest::default(), hashes: Vec::new(), ..own },
            1 => SlotResult { result: Digest(self.rng.bytes32()), ..own },
            2 | 3 => echo?.clone(),
            _ => return None,
        };
        let digest = Confirm::chained(lie.previous, &lie.result);
        lie.signature = Some(self.local.sign(&Confirm::statement(lie.slot, &digest, &self.local.group)));
        Some(Message::Peer(PeerMessage::SlotResult(lie)))
    }

    /// Names suspects of any slot, or the first command of this one.
    fn false_doubt(&mut self, slot: Slot) -> Doubt {
        let mut suspects: Vec<Suspect> = self.heard.suspects.iter().take(3).cloned().collect();
        for suspect in suspects.iter_mut().filter(|_| self.rng.chance(500)) {
            (suspect.root.place.slot, suspect.root.place.position) = (slot, 0);
        }
        let disputed = suspects.iter().map(|suspect| suspect.root.place.clone()).collect();
        let mistake = *self.rng.pick(&[Mistake::Hang, Mistake::Exit, Mistake::Changes, Mistake::Reply]);
        let observed = self.rng.chance(800).then_some(Observed { mistake, suspects });
        Doubt { slot, observed, is_fallback: true, disputed, has_waited: true }
    }

    /// Confirms a true or an invented result of any slot, with true votes or copies of its
    /// own.
    fn false_confirm(&mut self, latest: Slot) -> Confirm {
        let slots: Vec<Slot> = self.heard.results.keys().copied().collect();
        let slot = if self.rng.chance(500) { latest } else { *self.rng.pick(&slots) };
        let (heard, group) = (&self.heard.results[&slot], &self.local.group);
        let chosen = *self.rng.pick(&Vec::from_iter(heard.values()));
        let result = if self.rng.chance(300) { Digest::default() } else { chosen.result };
        let digest = Confirm::chained(chosen.previous, &result);
        let own = (self.local.me, self.local.sign(&Confirm::statement(slot, &digest, group)));
        let equal = heard.iter().filter(|(_, it)| it.result == result);
        let mut votes: Vec<_> = match self.rng.within(0, 5) {
            0 => vec![own; group.size()],
            1 => group.members().map(|member| (member, own.1)).collect(),
            _ => equal.filter_map(|(voter, it)| Some((*voter, it.signature?))).chain([own]).collect(),
        };
        votes.truncate(group.available());
        votes.sort_by_key(|(voter, _)| *voter);
        Confirm {
            slot: if self.rng.chance(200) { latest } else { slot },
            results: vec![result],
            digest,
            votes,
        }
    }

    pub(super) fn signed(&self, command: &SystemCommand) -> Entry {
        Entry::new(EntryBody::System(SystemEntry::sign(&self.local, smr_wire::encode(command))))
    }
}

/// Drops forwarded doubts and confirmations.
fn without_verdicts(mut message: Message) -> Message {
    if let Message::Consensus(
        Ordering::Pbft(pbft::Message::SyncMessage(SyncMessage::Forward(entries)))
        | Ordering::Lanes(Lanes::SyncMessage(SyncMessage::Forward(entries))),
    ) = &mut message
    {
        entries.retain(|it| {
            !matches!(command_in(it), Some(SystemCommand::Doubt(_) | SystemCommand::Confirm(_)))
        });
    }
    message
}

fn command_in(entry: &Entry) -> Option<SystemCommand> {
    let EntryBody::System(SystemEntry { payload, .. }) = entry.body() else { return None };
    smr_wire::decode(payload, SYSTEM_COMMAND_BYTES_MAX).ok()
}
