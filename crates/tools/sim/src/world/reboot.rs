//! A replica starts a new incarnation, because its trusted core has another key, or because its votes were
//! lost with its disk or memory. The administrator signs a readmission certificate.

use std::sync::Arc;

use smr_consensus::trusted_core::SoftwareCore;
use smr_crypto::IdentityKey;
use smr_crypto::dkg::DealingSeed;
use smr_replica::{
    CannotResume, Event, Found, Incarnations, Phase, ReadmissionCertificate, Replica, ZoneGrant,
    ZoneReadmission,
};
use smr_wire::Timestamp;
use smr_wire::client::FaultModel;

use super::World;
use crate::durable::Durable;
use crate::event::SimEvent;
use crate::host::{Health, Machine};

/// Interval at which the administrator checks a replica with a new incarnation, in microseconds.
const OPERATOR_US: u64 = 300_000;

/// Seed of the zone's key.
const ZONE: [u8; 32] = [90; 32];

impl World {
    /// Restarts a machine with its keys only.
    pub(super) fn forget(&mut self, machine: usize) {
        self.machines[machine].remembers = false;
        self.begin_incarnation(machine);
    }

    /// Starts a new incarnation on a machine. The disk stays usable if a trusted core guarantees the votes,
    /// and if the group has readmitted the replica since the disk was empty.
    pub(super) fn begin_incarnation(&mut self, machine: usize) {
        let key = Arc::new(IdentityKey::from_seed(&self.rng.bytes32()).known_to(self.verifier.clone()));
        let incarnation = key.public();
        self.incarnations.insert(incarnation);
        let (seed, dealing) = (self.rng.draw(), DealingSeed(self.rng.bytes32()));
        let Machine { local, secrets, channel, order, .. } = &self.machines[machine];
        let (channel, order) = (*channel, order.clone());
        let (local, secrets, me) = (local.clone(), secrets.clone(), local.me);
        let verifier = self.verifier.clone();
        let has_core = self.machines[machine].model() == FaultModel::Hybrid;
        let remembers = has_core && self.machines[machine].remembers;
        let store = if remembers { self.machines[machine].incarnations.store } else { incarnation };
        let incarnations = Incarnations { core: incarnation, store };
        let (disk, found) = match self.machines[machine].disk.take() {
            Some(disk) if remembers => {
                let back = disk.crash(&mut self.rng, false).expect("nothing damages it");
                (Some(back.disk), back.found)
            }
            _ => (self.setting.durable.then(Durable::new), Found::default()),
        };
        let (genesis, found) = (self.genesis.clone(), Found { order: order.clone(), ..found });
        let replica =
            Replica::resume(genesis, me, secrets.clone(), incarnations, verifier, self.converted(found));
        let replica = match replica {
            Err(CannotResume::Left(_)) => return,
            replica => replica.expect("a disk that does what it should keeps all that matters"),
        };
        self.select_program(machine);
        let replica = replica.running(self.programs.running(machine));
        self.observer.returns(machine, replica.status().decided);
        let mut fresh = Machine::new(local, secrets, replica, &self.genesis, None, seed);
        let window_slots = self.genesis.config.consensus.window_slots;
        fresh.core = Some(SoftwareCore::new(self.group.clone(), window_slots, me, key, dealing));
        (fresh.incarnations, fresh.channel) = (incarnations, channel);
        (fresh.remembers, fresh.disk, fresh.order) = (remembers, disk, order);
        self.machines[machine] = fresh;
        self.watch.iter_mut().for_each(|watch| watch.forgets(me));
        self.drop_own_work(machine);
        self.plan(self.now_us, SimEvent::Event { machine, event: Event::Start });
        self.plan(self.now_us + OPERATOR_US, SimEvent::Operator { machine });
    }

    /// Readmits a replica that enters a configuration which names an earlier trusted core of it. That
    /// core was lost in a crash under a protocol without cores, so the restart began no new incarnation.
    pub(super) fn notice_lost_core(&mut self, machine: usize) {
        let host = &self.machines[machine];
        let is_check =
            |event: &SimEvent| matches!(event, SimEvent::Operator { machine: at } if *at == machine);
        if host.model() == FaultModel::Hybrid
            && !host.replica.votes()
            && !self.queue.values().any(|event| is_check(event))
        {
            self.plan(self.now_us + OPERATOR_US, SimEvent::Operator { machine });
        }
    }

    /// Readmits a replica, and checks later whether that was enough.
    pub(super) fn operate(&mut self, machine: usize) {
        self.readmit(machine);
        let Machine { replica, incarnations, local, .. } = &self.machines[machine];
        if !incarnations.votes(local.me, replica.group()) {
            self.plan(self.now_us + OPERATOR_US, SimEvent::Operator { machine });
        }
    }

    /// Signs a readmission certificate, if the replica requests one in its current configuration. The
    /// supervisor of a zone may do that in place of the administrator.
    pub(super) fn readmit(&mut self, machine: usize) {
        let (status, host) = (self.status(machine), &self.machines[machine]);
        let incarnation = host.incarnations.under(host.model());
        let me = self.machines[machine].local.me;
        if status.phase == Phase::Rejoining && self.machines[machine].health != Health::Dead {
            let service = self.group.service;
            let sign = |key: &IdentityKey| {
                ReadmissionCertificate::sign(key, service, me, status.voters.configuration, incarnation)
            };
            let event = match self.setting.zone.clone() {
                None => Event::Readmitted(sign(&self.administrator)),
                Some(replicas) => {
                    let key = IdentityKey::from_seed(&ZONE);
                    let until = Timestamp(u64::MAX);
                    let identities = &self.machines[machine].replica.group().keys;
                    let replicas = replicas.iter().map(|replica| identities[replica.index()]).collect();
                    let grant = ZoneGrant::sign(&self.administrator, service, key.public(), replicas, until);
                    Event::ReadmittedInZone(Box::new(ZoneReadmission { readmission: sign(&key), grant }))
                }
            };
            self.step(machine, event);
        }
        if self.setting.durable && self.machines[machine].model() == FaultModel::Hybrid {
            self.restart_if_needed();
        }
    }
}
