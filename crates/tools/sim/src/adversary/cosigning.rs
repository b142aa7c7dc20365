//! Lies of a signer to the contacts that gather its signatures.

use smr_replica::Replica;
use smr_replica::reads::{ReadLeaves, tree};

use super::*;

impl Adversary {
    /// Keeps the current reply key of its replica, which will erase it.
    pub(crate) fn steal_key(&mut self, replica: &Replica) {
        self.forger.loot.steal(self.local.me, replica);
    }

    /// The same intruder on another machine.
    pub(crate) fn moved_to(mut self, local: &LocalReplica, replica: &Replica) -> Adversary {
        (self.local, self.mutation.local) = (local.clone(), local.clone());
        self.enter(&Arc::new(Group::clone(replica.group())));
        self.steal_key(replica);
        self
    }

    /// Agrees on the right block, so only the check of the signature shows the lie.
    pub(super) fn forge_signature(&mut self, mut message: Message) -> Vec<Message> {
        let Message::Peer(PeerMessage::Cosigned { digest, signature, .. }) = &mut message else {
            return vec![message];
        };
        let copied = self.forger.loot.overheard.replace(*signature).unwrap_or(*signature);
        *signature = *self.rng.pick(&[*signature, copied, self.local.sign(digest)]);
        self.replay(message)
    }

    pub(super) fn forge_leaves(&mut self, message: Message) -> Vec<Message> {
        let Message::Peer(PeerMessage::ReadLeaves(ReadLeaves { mut slot, mut leaves, mut signature })) =
            message
        else {
            return vec![message];
        };
        match self.rng.within(0, 3) {
            0 => leaves[0].1 = Digest::default(),
            1 => leaves.extend_from_within(..),
            2 => slot = *self.rng.pick(&[Slot(0), Slot(u64::MAX)]),
            _ => return Vec::new(),
        }
        if let Some(stolen) = self.forger.loot.current().filter(|_| self.rng.chance(600)) {
            let tree = tree(&leaves);
            signature =
                stolen.key.sign(&stolen.certificate.keys.read_statement(slot, &tree.root(), tree.count()));
        }
        self.replay(Message::Peer(PeerMessage::ReadLeaves(ReadLeaves { slot, leaves, signature })))
    }

    /// Its victims are the f replicas after it. Source: Berger, Reiser and Bessani, arXiv 2107.11144.
    pub(super) fn withholds(&self, to: ReplicaId, message: &Message) -> bool {
        let LocalReplica { group, me, .. } = &self.local;
        match message {
            Message::Consensus(_) => {
                (1..group.one_correct()).any(|after| (me.index() + after) % group.size() == to.index())
            }
            Message::Peer(message) => matches!(
                message,
                PeerMessage::ShareOn { .. }
                    | PeerMessage::Agrees { .. }
                    | PeerMessage::Cosigned { .. }
                    | PeerMessage::ReadLeaves(_)
            ),
        }
    }
}
