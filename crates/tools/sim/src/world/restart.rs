//! The administrator restarts a service that lost its trusted cores. All reachable replicas seal the
//! configuration, and a new one begins with new cores.

use std::collections::{BTreeMap, BTreeSet};

use smr_crypto::PublicKey;
use smr_replica::restart::{self, Size, Standing, Step};
use smr_replica::{Event, RestartCertificate};
use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

use super::World;
use crate::host::Health;

/// Probability that the administrator first sends a wrong restart certificate, which would lose a decision,
/// in 1/1000.
const ERRS_OF_1000: u64 = 300;

impl World {
    /// Executes the next step of a restart, if too few trusted cores are left. The administrator does not
    /// wait for replicas that are faulty or lost their disks. This is safe, because no acknowledged command
    /// depends on them alone.
    pub(super) fn restart_if_needed(&mut self) {
        let roster = self.roster();
        let mut said: BTreeMap<ReplicaId, Standing> =
            self.asked(&roster).map(|at| (at.0, self.standing(at.1))).collect();
        for (replica, standing) in &said {
            if let Some(restart_certificate) = self.restart_certificates.get(&standing.configuration).cloned()
            {
                self.step(roster[replica.index()], Event::Restart(restart_certificate));
            }
        }
        let configuration = said.values().map(|standing| standing.configuration).max().unwrap_or_default();
        let remembers = |replica: &ReplicaId| self.machines[roster[replica.index()]].remembers;
        // It could not be sealed, and might decide a later slot on its own. The checks allow no such loss.
        let lags = said.iter().any(|(replica, it)| !remembers(replica) && it.configuration < configuration);
        if lags || self.restart_certificates.contains_key(&configuration) {
            return;
        }
        said.retain(|replica, _| remembers(replica));
        let faulty: BTreeSet<ReplicaId> = (0..)
            .map(ReplicaId::at)
            .zip(&roster)
            .filter(|(_, machine)| !self.is_correct(**machine) || !self.machines[**machine].remembers)
            .map(|(replica, _)| replica)
            .collect();
        let group = self.replica(self.foremost()).group();
        let size = Size { replicas: group.size(), faults: group.faults.into() };
        match restart::next(&said, size, &faulty) {
            Step::Needless | Step::Wait(_) => {}
            Step::Seal { whom, configuration, slot } => {
                for replica in whom.into_iter().chain(faulty) {
                    self.step(roster[replica.index()], Event::Seal { configuration, slot });
                }
            }
            Step::Sign { configuration, slot } => {
                if self.rng.within(0, 999) < ERRS_OF_1000 && slot > Slot(0) {
                    let wrong = self.restart_certificate(configuration, slot.minus(1), &roster);
                    let whom = said
                        .iter()
                        .find(|(replica, standing)| !faulty.contains(replica) && standing.decided == slot);
                    let (whom, _) = whom.expect("somebody has decided it");
                    self.step(roster[whom.index()], Event::Restart(wrong));
                }
                let watch = self.watch.as_mut();
                let ends = watch.map_or(Ok(()), |watch| watch.restarts(configuration, slot, faulty));
                self.fail(ends);
                self.observer.restarts(slot);
                let (now_us, step) = (self.now_us, self.happened);
                let ends = || format!("the administrator ends configuration {configuration} with s{slot}");
                self.trace.note(now_us, step, ends);
                let restart_certificate = self.restart_certificate(configuration, slot, &roster);
                self.restart_certificates.insert(configuration, restart_certificate);
            }
        }
    }

    /// The members that answer the administrator, with their machines.
    fn asked(&self, roster: &[usize]) -> impl Iterator<Item = (ReplicaId, usize)> + use<> {
        let answers = |machine: &usize| match self.machines[*machine].health {
            Health::Up => true,
            Health::PausedUntil(until_us) => until_us <= self.now_us,
            Health::Dead => false,
        };
        let members = (0..).map(ReplicaId::at).zip(roster.iter().copied());
        members.filter(|(_, machine)| answers(machine)).collect::<Vec<_>>().into_iter()
    }

    fn standing(&self, machine: usize) -> Standing {
        let disk = self.machines[machine].disk.as_ref();
        let is_on_disk = disk.is_none_or(|disk| disk.is_settled());
        let status = self.status(machine);
        Standing {
            configuration: status.voters.configuration,
            votes: status.votes,
            decided: status.decided,
            sealed: status.sealed.filter(|_| is_on_disk),
        }
    }

    /// A restart certificate that ends `configuration` with `slot`, and names the current trusted cores.
    fn restart_certificate(
        &self,
        configuration: ConfigurationNumber,
        slot: Slot,
        roster: &[usize],
    ) -> RestartCertificate {
        // A replica may lag in a configuration without trusted cores.
        let core = |machine: &usize| {
            let core = self.machines[self.core_of(*machine)].core.as_ref();
            core.expect("each has one").key()
        };
        let cores: Vec<PublicKey> = roster.iter().map(core).collect();
        RestartCertificate::sign(&self.administrator, self.group.service, configuration, slot, cores)
    }
}
