//! Key generation and resharing as one replica takes part in them: its next message. The log orders all
//! messages. The ceremony also starts the service, since clients are not served without a key.

use std::sync::Arc;

use smr_consensus::protocol::EngineObservation;
use smr_consensus::trusted_core::{Attempt, AttestedDealing, PresentShare, Refusal};
use smr_crypto::dkg::{Assurance, Command, Dealing, DealingSeed, Phase};
use smr_crypto::threshold::KeyShare;
use smr_genesis::membership::secrets::Secrets;
use smr_wire::ReplicaId;

use super::context::Context;
use super::view::View;
use crate::interface::effect::{Effect, Observation, Timer};
use crate::state::system::{SystemCommand, SystemState};

#[derive(Clone, Debug, Default)]
pub(crate) struct Speaker {
    voice: Voice,
    /// What it has last said in key generation. A full pool may have dropped it.
    said: Option<SystemCommand>,
}

impl Speaker {
    /// Carries out the next action of this replica in key generation, if there is one.
    ///
    /// The dealing of a trusted core counts only in a configuration that names the core, and it deals once.
    pub(crate) fn speak(&mut self, waited: bool, view: &View, cx: &mut Context) {
        if cx.system.last_ceremony().setup().assurance == Assurance::Attested {
            let group = cx.system.configurations.current().group(cx.service);
            if group.core(cx.local.me) != Some(&cx.incarnations.core) {
                return;
            }
        }
        let share = view.keys.present().and_then(|held| held.share.as_ref());
        match self.voice.next(cx.local.me, &cx.system, &cx.secrets, share, waited) {
            None => {}
            Some(Wants::Deal(attempt)) => cx.effects.push(Effect::Deal(Box::new(attempt))),
            Some(Wants::Say(command)) => self.say(command, view, cx),
        }
    }

    /// Offers a command of key generation. The timer repeats the offer, because a full pool drops it.
    fn say(&mut self, command: SystemCommand, view: &View, cx: &mut Context) {
        view.slots.offer_system(&command, cx);
        self.said = Some(command);
        let progress = cx.system.last_ceremony().progress();
        cx.report(Observation::Ceremony(progress));
        cx.arm(Timer::Ceremony, cx.config.ceremony_ms);
    }

    /// Offers the dealing of the trusted core to the log. Other replicas ignore it if its attempt is over.
    pub(crate) fn on_dealt(
        &mut self,
        answer: Result<Box<AttestedDealing>, Refusal>,
        view: &View,
        cx: &mut Context,
    ) {
        match answer {
            Ok(dealing) => self.say(SystemCommand::Attested(dealing), view, cx),
            Err(why) => {
                let refused = EngineObservation::CoreRefused(why);
                cx.report(Observation::Consensus(refused));
            }
        }
    }

    pub(crate) fn on_ceremony_timer(&mut self, view: &View, cx: &mut Context) {
        if view.keys.makes_shares(cx) {
            cx.arm(Timer::Ceremony, cx.config.ceremony_ms);
            if let Some(said) = self.said.clone() {
                view.slots.offer_system(&said, cx);
            }
            self.speak(true, view, cx);
        }
    }
}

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
