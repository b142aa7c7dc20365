//! False alarms in a service without confirmation: other hashes of results, and requests for checkpoints.

use super::*;

impl Adversary {
    pub(super) fn raise_alarm(&mut self, mut message: Message) -> Vec<Message> {
        match &mut message {
            Message::Peer(PeerMessage::CheckpointVote { checkpoint, .. }) => {
                self.heard.checkpoint = checkpoint.slot;
            }
            Message::Peer(PeerMessage::Results { hashes, .. }) => {
                hashes.fill_with(|| self.rng.draw());
                let request = self.signed(&SystemCommand::Repair { last: self.heard.checkpoint });
                return vec![message, self.forward(vec![request])];
            }
            _ => {}
        }
        vec![message]
    }
}
