//! Backups, and services that are restored from them while their clients continue.

use std::collections::BTreeMap;

use smr_replica::restore::{after_unused_slots, certified};
use smr_replica::system::SystemState;
use smr_replica::{Event, RestartCertificate};
use smr_state::Chunk;
use smr_wire::{ConfigurationNumber, ReplicaId};

use super::World;
use crate::durable::Durable;
use crate::event::{Fault, SimEvent};
use crate::observe::Violation;

/// Interval of the check for the checkpoint, in microseconds.
const LOOK_US: u64 = 10_000;

/// Maximum time until the checkpoint is stable, in microseconds.
const CHECKPOINT_US: u64 = 60_000_000;

/// A certified state, with the administrator's record. The machines keep their keys.
pub struct Backup {
    pub(super) system: SystemState,
    pub(super) application: Vec<Chunk>,
    pub(super) restart_certificates: BTreeMap<ConfigurationNumber, RestartCertificate>,
}

impl World {
    /// Takes a checkpoint that covers all acknowledged commands, and copies it.
    ///
    /// # Errors
    /// A violation during this time.
    pub fn back_up(&mut self) -> Result<Backup, Violation> {
        let (machine, until_us) = (self.foremost(), self.now_us + CHECKPOINT_US);
        self.step(machine, Event::TakeCheckpoint);
        while self.now_us < until_us {
            self.run(self.now_us + LOOK_US, u64::MAX)?;
            let replica = self.replica(machine);
            if let Some(marked) = replica.marked()
                && let Some((certificate, snapshot)) = replica.certified(marked)
                && certificate.checkpoint.slot >= marked
            {
                let (system, application) = snapshot.read().expect("it is certified");
                return Ok(Backup {
                    system,
                    application,
                    restart_certificates: self.restart_certificates.clone(),
                });
            }
        }
        Err(Violation::Liveness("the service takes no checkpoint for a backup".into()))
    }

    /// Replaces the service by one that is restored from `backup`. The observer still knows the lost slots,
    /// so it notices one that is used again.
    pub fn restore(&mut self, backup: &Backup) {
        self.continue_with(backup, &after_unused_slots(backup.system.clone(), &self.genesis, self.clock()));
    }

    /// Sets all disks back to the state of `backup`, as with a copy of the service's directory. The replicas
    /// do not know it, and use the lost slots again.
    pub fn set_all_back(&mut self, backup: &Backup) {
        self.observer.reuses_slots_after(backup.system.slot);
        self.continue_with(backup, &backup.system);
    }

    pub(super) fn continue_with(&mut self, backup: &Backup, system: &SystemState) {
        let members = system.configurations.current().members.values();
        let machine = |channel| self.machines.iter().position(|machine| machine.channel == channel);
        let roster: Vec<usize> =
            members.map(|it| machine(it.channel).expect("each member has one")).collect();
        let keys = roster.iter().map(|machine| &*self.machines[*machine].secrets.identity);
        let keys = (0..).map(ReplicaId).zip(keys);
        let (certificate, snapshot) = certified(system, &backup.application, &self.genesis, keys);
        // All connections end with the old processes.
        self.queue.retain(|_, event| matches!(**event, SimEvent::Client { .. }));
        self.observer.restores(backup.system.slot);
        self.restart_certificates.clone_from(&backup.restart_certificates);
        self.watch = None;
        for machine in roster {
            let mut disk = Durable::new();
            disk.keep(&certificate, &snapshot).expect("its memory is sound");
            self.machines[machine].disk = Some(disk);
            self.suffer(Fault::Return(machine, false));
        }
    }
}
