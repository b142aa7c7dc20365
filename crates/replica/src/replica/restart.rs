//! The replica's side of a restart after all trusted cores are gone; see [`crate::restart`] for the
//! administrator's side.
//!
//! ```text
//!   Seal(g, s):     seals g: no further vote, no decision above s; on disk before the position is reported
//!   Restart(g, s):  learns missing decisions up to s; then the restart certificate takes slot s+1
//!                   state of s+1 -> votes under identity keys -> n-f of them -> configuration g+1
//! ```
//!
//! Each acknowledged command was decided by a correct replica, and is on its disk. Once all replicas have
//! sealed the configuration, no command above their highest decided slot is acknowledged. So the
//! configuration ends there.

use smr_consensus::{EngineEvent, Protocol, Record, record};
use smr_exec::{SlotRules, SlotWork};
use smr_wire::{ConfigurationNumber, Slot};

use super::Replica;
use super::confirming::Admitted;
use crate::interface::effect::Observation;
use crate::interface::status::NotRestarted;
use crate::membership::restart_certificate::RestartCertificate;

/// The orders of the administrator to end this configuration.
#[derive(Clone, Debug, Default)]
pub(super) struct Restarting {
    /// Takes the slot after the last one of this configuration, once this replica is there.
    certificate: Option<RestartCertificate>,
    /// Reason why the last restart certificate was refused.
    pub(super) refused: Option<NotRestarted>,
}

impl Replica {
    /// Handles the order to seal `configuration`.
    pub(super) fn on_seal(&mut self, configuration: ConfigurationNumber, slot: Slot) {
        // A restart certificate already names the last slot.
        let is_ordered = self.engine.status().sealed.is_some_and(|sealed| sealed.order.is_some());
        if configuration == self.local.group.configuration
            && !self.local.group.is_bound_by_disk()
            && !is_ordered
        {
            self.seal(record::Seal { configuration, slot, order: None });
        }
    }

    fn seal(&mut self, seal: record::Seal) {
        self.local.votes = false;
        self.inbox.push_back(EngineEvent::Seal(seal));
    }

    /// Handles a restart certificate. Those of other configurations are ignored: a lagging replica receives
    /// the state with which the next configuration began.
    pub(super) fn on_restart(&mut self, certificate: RestartCertificate) {
        let group = &self.local.group;
        if certificate.configuration != group.configuration || group.is_bound_by_disk() {
            return;
        }
        match self.may_restart(&certificate) {
            Ok(order) => {
                let RestartCertificate { configuration, slot, .. } = certificate;
                self.restarting = Restarting { certificate: Some(certificate), refused: None };
                self.seal(record::Seal { configuration, slot, order: Some(order) });
            }
            Err(why) => {
                self.restarting.refused = Some(why);
                self.report(Observation::NotRestarted(why));
            }
        }
    }

    /// The digest of the certificate, if this replica may follow it.
    fn may_restart(&self, certificate: &RestartCertificate) -> Result<smr_crypto::Digest, NotRestarted> {
        if !self.system.configurations.current().may_restart(certificate, self.service) {
            return Err(NotRestarted::Unsigned);
        }
        let (order, status) = (certificate.digest(self.service), self.engine.status());
        if status.sealed.and_then(|sealed| sealed.order).is_some_and(|first| first != order) {
            return Err(NotRestarted::Another(certificate.configuration));
        }
        let (slot, decided) = (certificate.slot, status.decided);
        if decided > slot {
            return Err(NotRestarted::DecidedMore { slot, decided });
        }
        Ok(order)
    }

    /// Puts the certificate into the next slot, once all slots up to its own are admitted. It has no effect
    /// if the configuration has ended normally, since the other replicas then have that state too.
    pub(super) fn try_restart(&mut self) {
        let Some(certificate) = &self.restarting.certificate else { return };
        let is_there = self.system.slot == certificate.slot;
        let is_free = self.draining.is_none() && self.has_own_state();
        if !is_there || !is_free || self.is_at_the_end() {
            return;
        }
        let certificate = certificate.clone();
        let (slot, digest) = (self.system.slot.next(), certificate.digest(self.service));
        self.system.begin_slot(slot, &digest, self.system.time);
        self.system.configurations.restart(&certificate);
        let (time, seed) = (self.system.time, self.system.history);
        // Scheduler rounds get no further commands in this configuration.
        let work = SlotWork {
            slot,
            time,
            seed,
            commands: Vec::new(),
            timers: false,
            fill: true,
            rules: SlotRules::default(),
        };
        let mut admitted = Admitted { work, members: Vec::new(), stops: Vec::new() };
        if self.supervises() {
            self.supervise(&mut admitted, true);
        }
        self.begin_execution(admitted, digest, Default::default());
        assert!(self.system.confirmation.takes_checkpoint(true), "the last slot leaves none open");
        self.begin_checkpoint(slot);
    }

    /// Whether a restart certificate takes the next slot. The disk has only its digest, so a replay cannot
    /// execute that slot until the administrator sends the certificate again.
    pub(super) fn awaits_restart_slot(&self) -> bool {
        self.engine.status().sealed.is_some_and(|seal| seal.order.is_some() && seal.slot == self.system.slot)
    }

    /// Checks the records on disk for a seal. A replica that sealed its configuration must not vote in it.
    pub(super) fn found_end(&mut self, records: &[Record]) {
        self.local.votes &= !records.iter().any(|record| matches!(record, Record::Sealed(_)));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::common::{genesis, key, secrets};
    use crate::interface::effect::{Effect, Event, Input};
    use crate::replica::Found;
    use smr_consensus::{ProtocolName, Written};
    use smr_crypto::Verifier;
    use smr_wire::{ReplicaId, Timestamp};

    /// Replica 2 after a restart of its core, with these records on its disk.
    fn follower(records: Vec<Written>) -> Replica {
        let genesis = Arc::new(genesis(ProtocolName::Ebawa, 1));
        let (incarnation, verifier) = (key(50).public(), Arc::new(Verifier::new(8)));
        let found = Found { records, ..Found::default() };
        let me = ReplicaId(2);
        let mut replica =
            Replica::resume(genesis, me, secrets(2), incarnation, verifier, found).expect("in order");
        step(&mut replica, Event::Start);
        replica
    }

    fn step(replica: &mut Replica, event: Event) -> Vec<Effect> {
        let mut effects = Vec::new();
        replica.step(Input { clock: Timestamp(1), event }, &mut effects);
        effects
    }

    fn restart_certificate(replica: &Replica, by: u8, slot: u64, last: u8) -> RestartCertificate {
        let cores = [20, 21, last].map(|seed| key(seed).public()).to_vec();
        RestartCertificate::sign(&key(by), replica.service, ConfigurationNumber(0), Slot(slot), cores)
    }

    fn written(effects: &[Effect]) -> Vec<Written> {
        let record = |effect: &Effect| match effect {
            Effect::Persist(record) => Some(record.clone()),
            _ => None,
        };
        effects.iter().filter_map(record).collect()
    }

    fn executed(effects: &[Effect]) -> Vec<Slot> {
        let slot = |effect: &Effect| match effect {
            Effect::Execute(work) => Some(work.slot),
            _ => None,
        };
        effects.iter().filter_map(slot).collect()
    }

    #[test]
    fn a_sealed_configuration_stays_sealed_after_a_restart() {
        let mut replica = follower(Vec::new());
        let configuration = ConfigurationNumber(0);
        assert!(
            step(&mut replica, Event::Seal { configuration: ConfigurationNumber(1), slot: Slot(4) })
                .is_empty()
        );
        let sealed = record::Seal { configuration, slot: Slot(4), order: None };
        let seal = || Event::Seal { configuration, slot: Slot(4) };
        let record = |configuration| Written { configuration, record: Record::Sealed(sealed) };
        assert_eq!(written(&step(&mut replica, seal())), [record(configuration)]);
        assert!(written(&step(&mut replica, seal())).is_empty(), "it is written down");
        assert_eq!(follower(vec![record(configuration)]).status().sealed, Some(Slot(4)));
        assert_eq!(
            follower(vec![record(ConfigurationNumber(7))]).status().sealed,
            None,
            "of another configuration"
        );
    }

    #[test]
    fn a_restart_certificate_takes_the_slot_after_the_last_one_and_is_on_disk_first() {
        let mut replica = follower(Vec::new());
        let order = restart_certificate(&replica, 99, 0, 50);
        let effects = step(&mut replica, Event::Restart(order.clone()));
        let persists = effects.iter().position(|effect| matches!(effect, Effect::Persist(_)));
        let executes = effects.iter().position(|effect| matches!(effect, Effect::Execute(..)));
        assert!(persists < executes, "{effects:?}");
        assert_eq!(executed(&effects), [Slot(1)]);
        assert!(effects.iter().any(|effect| matches!(effect, Effect::Checkpoint { slot: Slot(1), .. })));
        let configurations = &replica.system.configurations;
        assert_eq!((configurations.number(), configurations.barrier()), (ConfigurationNumber(1), None));
        let group = configurations.current().group(replica.service);
        assert_eq!(group.incarnations, order.cores);
        assert!(step(&mut replica, Event::Restart(order)).is_empty(), "it was taken up");
    }

    #[test]
    fn a_restart_certificate_for_a_later_slot_waits_and_no_other_one_replaces_it() {
        let mut replica = follower(Vec::new());
        let (order, other) =
            (restart_certificate(&replica, 99, 3, 50), restart_certificate(&replica, 99, 3, 51));
        let effects = step(&mut replica, Event::Restart(order.clone()));
        assert_eq!((executed(&effects), replica.status().sealed), (vec![], Some(Slot(3))));
        let mut back = follower(written(&effects));
        for replica in [&mut replica, &mut back] {
            step(replica, Event::Restart(other.clone()));
            let another = Some(NotRestarted::Another(ConfigurationNumber(0)));
            assert_eq!((replica.status().not_restarted, replica.status().sealed), (another, Some(Slot(3))));
            step(replica, Event::Seal { configuration: ConfigurationNumber(0), slot: Slot(9) });
            assert_eq!(replica.status().sealed, Some(Slot(3)), "the order says where");
            assert!(step(replica, Event::Restart(order.clone())).is_empty());
            assert_eq!(replica.status().not_restarted, None);
        }
    }

    #[test]
    fn a_restart_certificate_without_a_valid_signature_ends_nothing() {
        let mut replica = follower(Vec::new());
        let forged = restart_certificate(&replica, 1, 0, 50);
        step(&mut replica, Event::Restart(forged));
        assert_eq!(replica.status().not_restarted, Some(NotRestarted::Unsigned));
        let later =
            RestartCertificate::sign(&key(99), replica.service, ConfigurationNumber(1), Slot(0), vec![]);
        assert!(step(&mut replica, Event::Restart(later)).is_empty());
        assert_eq!((replica.system.slot, replica.status().sealed), (Slot(0), None));
    }
}
