//! Messages for the ordering of the next configuration, from members that entered it before this replica.
//! They are not sent again at once, so without them the new configuration would begin with a wait.

use std::collections::BTreeMap;

use smr_consensus::Message;
use smr_crypto::PublicKey;
use smr_wire::{ConfigurationNumber, ReplicaId};

/// Most messages of one member that are kept.
const MESSAGES_MAX: usize = 64;

/// Most bytes of messages of one member that are kept. The event loop checks their signatures.
const BYTES_MAX: usize = 256 << 10;

#[derive(Clone, Debug, Default)]
pub(super) struct Early {
    /// The configuration of the messages. Those of an earlier one are of no use any more.
    configuration: ConfigurationNumber,
    members: BTreeMap<Sender, Said>,
}

/// The number of a replica, and the key that its channel has proved.
type Sender = (ReplicaId, PublicKey);

#[derive(Clone, Debug, Default)]
struct Said {
    messages: Vec<Message>,
    bytes: usize,
}

impl Early {
    /// Keeps a message for `configuration`, if there is room. It is checked when that configuration begins.
    pub(super) fn keep(&mut self, configuration: ConfigurationNumber, from: Sender, message: Message) {
        if configuration != self.configuration {
            *self = Early { configuration, members: BTreeMap::new() };
        }
        let said = self.members.entry(from).or_default();
        if said.messages.len() < MESSAGES_MAX {
            let bytes = said.bytes + smr_wire::encoded_len(&message);
            if bytes <= BYTES_MAX {
                said.bytes = bytes;
                said.messages.push(message);
            }
        }
    }

    /// Takes the messages for `configuration`.
    pub(super) fn take(&mut self, configuration: ConfigurationNumber) -> Vec<(Sender, Vec<Message>)> {
        let Early { configuration: kept_for, members } = std::mem::take(self);
        let members = members.into_iter().filter(|_| kept_for == configuration);
        members.map(|(from, said)| (from, said.messages)).collect()
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::sync::SyncMessage;
    use smr_consensus::{Entry, EntryBody, Message, SystemEntry};
    use smr_crypto::{IdentityKey, Signature};
    use smr_wire::{ConfigurationNumber, ReplicaId};

    use super::{BYTES_MAX, Early, MESSAGES_MAX, Sender};

    const NEXT: ConfigurationNumber = ConfigurationNumber(5);

    fn message(bytes: usize) -> Message {
        let body =
            SystemEntry { author: ReplicaId(1), payload: vec![7; bytes], signature: Signature([0; 64]) };
        let entries = vec![Entry::new(EntryBody::System(body))];
        Message::Pbft(smr_consensus::pbft::Message::SyncMessage(SyncMessage::Forward(entries)))
    }

    fn sender(number: u8) -> Sender {
        (ReplicaId(number.into()), IdentityKey::from_seed(&[number; 32]).public())
    }

    #[test]
    fn messages_come_back_in_the_configuration_that_they_were_sent_for() {
        let mut early = Early::default();
        for (from, bytes) in [(1, 1), (2, 2), (1, 3)] {
            early.keep(NEXT, sender(from), message(bytes));
        }
        let all = [(sender(1), vec![message(1), message(3)]), (sender(2), vec![message(2)])];
        assert_eq!(early.clone().take(NEXT), all);
        assert_eq!(early.take(NEXT.next()), [], "another one began");
        assert_eq!(early.take(NEXT), []);
    }

    #[test]
    fn a_member_that_sends_without_end_takes_no_more_than_its_room() {
        let mut early = Early::default();
        (0..1000).for_each(|_| early.keep(NEXT, sender(1), message(1)));
        (0..1000).for_each(|_| early.keep(NEXT, sender(2), message(BYTES_MAX / 3)));
        early.keep(NEXT, sender(3), message(1));
        let kept = early.take(NEXT).into_iter().map(|(_, messages)| messages.len());
        assert_eq!(kept.collect::<Vec<_>>(), [MESSAGES_MAX, 2, 1]);
    }
}
