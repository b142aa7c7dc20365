//! Key generation and resharing as one replica takes part in them: its next message. The log orders all
//! messages. The ceremony also starts the service, since clients are not served without a key.

use std::sync::Arc;

use smr_consensus::trusted_core::{Attempt, PresentShare};
use smr_crypto::dkg::{Assurance, Command, Dealing, DealingSeed, Phase};
use smr_crypto::threshold::KeyShare;
use smr_wire::ReplicaId;

use crate::membership::secrets::Secrets;
use crate::state::system::{SystemCommand, SystemState};

/// The messages that this replica has sent in the current attempt, so that it sends each only once.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Voice {
    attempt: u32,
    dealt: bool,
    confirmed: bool,
    closed: bool,
}

/// The next action of a replica in key generation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Wants {
    Say(SystemCommand),
    /// Ask the trusted core for a dealing.
    Deal(Attempt),
}

impl Voice {
    /// The next action, if there is one. `share` is the current share of this replica, which it deals to new
    /// members. `waited` says that the time for late participants is over.
    pub fn next(
        &mut self,
        me: ReplicaId,
        system: &SystemState,
        secrets: &Secrets,
        share: Option<&Arc<KeyShare>>,
        waited: bool,
    ) -> Option<Wants> {
        if self.attempt != system.attempt {
            *self = Voice { attempt: system.attempt, ..Voice::default() };
        }
        let ceremony = system.last_ceremony();
        let assurance = ceremony.setup().assurance;
        // A replica that was restored with older keys cannot check its shares.
        let decryption = || secrets.decrypting(*ceremony.setup().encryption_keys.get(me.index())?);
        let command = match ceremony.phase() {
            Phase::Dealing if !self.dealt => {
                let share = match &system.resharing.pending {
                    None => None,
                    Some(resharing) => Some(share.filter(|_| resharing.lets_deal(me.0))?.clone()),
                };
                self.dealt = true;
                let setup = ceremony.setup();
                if assurance == Assurance::Attested {
                    let (number, setup) = (self.attempt, setup.clone());
                    return Some(Wants::Deal(Attempt { number, setup, share: share.map(PresentShare) }));
                }
                Command::Deal(match share {
                    Some(share) => Dealing::of_share(setup, &share, &DealingSeed::of(&share).0),
                    None => Dealing::make(setup, me.0, &secrets.dealing_seed.0),
                })
            }
            Phase::Confirming if !self.confirmed => {
                self.confirmed = true;
                Command::Confirm(ceremony.confirmation(me.0, decryption()?))
            }
            // With trusted cores, a replica complains only about a dealing that proves a compromised core.
            Phase::Closed if assurance == Assurance::Attested && !self.confirmed => {
                self.confirmed = true;
                let confirm = ceremony.confirmation(me.0, decryption()?);
                if confirm.complaints.is_empty() {
                    return None;
                }
                Command::Confirm(confirm)
            }
            // Repeated after each wait for late participants, since the first `Close` may have come too
            // early.
            Phase::Confirming if (waited || !self.closed) && ceremony.may_close(waited) => {
                self.closed = true;
                Command::Close
            }
            _ => return None,
        };
        Some(Wants::Say(SystemCommand::Ceremony { attempt: self.attempt, command: Box::new(command) }))
    }
}
