//! Misdeeds that a script demands. They are deterministic.

use smr_consensus::trusted_core::{Item, Operation, Refusal};

use super::*;

#[derive(Debug)]
pub(crate) struct Twist {
    pub(crate) message: Message,
    /// The reason why the trusted core refused a vote for it, if the core was asked.
    pub(crate) refusal: Option<Refusal>,
}

impl From<Message> for Twist {
    fn from(message: Message) -> Twist {
        Twist { message, refusal: None }
    }
}

impl Adversary {
    /// Whether it misbehaves only where a script demands it.
    pub fn follows_script(&self) -> bool {
        self.misdeed == Misdeed::FollowScript
    }

    pub fn view_vote(&self, wants: View) -> Message {
        self.sync(SyncMessage::ViewChangeVotes(vec![ViewChangeVote::sign(&self.local, wants)]))
    }

    /// A claim that it is in `view` and has decided all slots up to `decided`.
    pub fn claim(&self, view: View, decided: Slot) -> Message {
        self.sync(SyncMessage::Status { view, installed: true, decided })
    }

    /// A claim that it has pruned all decisions up to `slot` and has a checkpoint there.
    pub fn pruned(&self, slot: Slot) -> Message {
        self.sync(SyncMessage::Pruned(self.forged_checkpoint(slot)))
    }

    /// The changed version of `message`. `None` if there is none for this kind of message.
    pub(crate) fn twist(&self, message: Message, core: Option<&mut SoftwareCore>) -> Option<Twist> {
        match message {
            Message::Consensus(Ordering::Pbft(message)) => {
                self.twist_ordering(message).map(|lie| Message::Consensus(Ordering::Pbft(lie)).into())
            }
            Message::Consensus(Ordering::Lanes(Lanes::SyncMessage(SyncMessage::Forward(entries)))) => {
                let spoiled = self.spoiled(&entries)?;
                Some(
                    Message::Consensus(Ordering::Lanes(Lanes::SyncMessage(SyncMessage::Forward(spoiled))))
                        .into(),
                )
            }
            Message::Consensus(Ordering::Lanes(message)) => twist_lanes(message, core),
            Message::Consensus(Ordering::Solo(_)) => None,
            Message::Peer(PeerMessage::ShareOn { statement, digest, .. }) => {
                Some(Message::Peer(PeerMessage::ShareOn { statement, digest, share: BAD_SHARE }).into())
            }
            Message::Peer(PeerMessage::Cosigned { slot, digest, share, .. }) => {
                let (signature, share) = (self.local.sign(&digest), share.and(Some(BAD_SHARE)));
                Some(Message::Peer(PeerMessage::Cosigned { slot, digest, signature, share }).into())
            }
            Message::Peer(PeerMessage::Chunks { slot, chunks }) => {
                Some(Message::Peer(bad_chunks(slot, chunks)).into())
            }
            Message::Peer(PeerMessage::Leaves { slot, leaves, path }) => {
                Some(Message::Peer(bad_leaves(slot, leaves, path)).into())
            }
            Message::Peer(_) => None,
        }
    }

    /// The entries with its own dealing damaged. `None` if they do not contain it.
    fn spoiled(&self, entries: &[Entry]) -> Option<Vec<Entry>> {
        let spoiled: Vec<Entry> = entries.iter().map(|entry| self.spoil_entry(entry.clone())).collect();
        (spoiled != entries).then_some(spoiled)
    }

    fn twist_ordering(&self, message: pbft::Message) -> Option<pbft::Message> {
        match message {
            pbft::Message::Proposal { view, slot, batch, .. } => {
                Some(self.other_proposal(view, slot, &batch))
            }
            pbft::Message::Vote { ballot, .. } => Some(self.other_vote(ballot)),
            pbft::Message::SyncMessage(SyncMessage::Forward(entries)) => {
                Some(pbft::Message::SyncMessage(SyncMessage::Forward(self.spoiled(&entries)?)))
            }
            pbft::Message::SyncMessage(SyncMessage::Decided(mut decisions)) if decisions.len() > 1 => {
                decisions.truncate(1);
                Some(pbft::Message::SyncMessage(SyncMessage::Decided(decisions)))
            }
            pbft::Message::NewView(new_view) => Some(pbft::Message::NewView(pbft::NewView::sign(
                &self.local,
                new_view.view,
                new_view.changes,
            ))),
            _ => None,
        }
    }
}

/// Replaces the proposed batches, but keeps the votes, because the trusted core gives no others.
fn twist_lanes(message: Lanes, core: Option<&mut SoftwareCore>) -> Option<Twist> {
    let Lanes::Endorse { endorsement, batches } = message else { return None };
    if batches.is_empty() {
        return None;
    }
    let batches: Vec<(Slot, Batch)> =
        batches.into_iter().map(|(slot, batch)| (slot, ordering::other_batch(&batch))).collect();
    let items = batches.iter().map(|(slot, batch)| Item { slot: *slot, digest: batch.digest() }).collect();
    let operation = Operation::Endorse { view: endorsement.view, items };
    let refusal = core.and_then(|core| core.attest(&operation).err());
    let message = Message::Consensus(Ordering::Lanes(Lanes::Endorse { endorsement, batches }));
    Some(Twist { message, refusal })
}
