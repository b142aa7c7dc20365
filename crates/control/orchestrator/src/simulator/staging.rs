//! Staged releases and rolls in the model.

use smr_replica::Stage;
use smr_replica::programs::Released;
use smr_replica::staging::StagePlan;
use smr_replica::vitals::StagingVitals;
use smr_wire::Slot;

use super::world::{Log, World};

/// From this seed on, replicas know staged releases. Half of these services have a Rust program, and the
/// others a built-in one, which rolls.
pub(super) const FIRST_SEED: u64 = 2_000_000;

/// The number of the last order, and its plan until it has ended.
pub(super) type Staging = (u32, Option<StagePlan>);

impl Log {
    pub(super) fn stage(&mut self, order: &Stage) {
        self.staging
            .iter_mut()
            .filter(|it| it.0 < order.number)
            .for_each(|it| *it = (order.number, order.plan.clone()));
    }

    pub(super) fn staging_vitals(&self) -> Option<StagingVitals> {
        let (order, plan) = self.staging.as_ref()?;
        Some(StagingVitals { order: *order, is_under_way: plan.is_some(), ..StagingVitals::default() })
    }
}

impl World {
    /// The log ends a release now and then, and each replica changes to the delivered program that it names.
    pub(super) fn tick_staging(&mut self) {
        if self.log.staging.is_none() {
            return;
        }
        let ends = self.voting() >= self.needed() && self.random.below(4) == 0;
        if let Some(StagePlan { release, builds, .. }) =
            self.log.staging.as_mut().and_then(|it| it.1.take_if(|_| ends))
        {
            let voters = Vec::from_iter((0..self.machines.len()).filter(|index| self.votes(*index)));
            let ready = voters.iter().filter(|index| self.machines[**index].delivered.contains(&builds[0]));
            if ready.count() >= self.needed()
                && release == self.log.programs.next_number()
                && self.random.below(4) > 0
            {
                self.log.programs.released.push(Released { from: Slot(1), number: release, builds });
            }
            voters.into_iter().for_each(|index| self.machines[index].known = Some(self.log.clone()));
        }
        for machine in &mut self.machines {
            if let Some(log) = machine.known.as_ref().filter(|log| !log.names(machine.program)) {
                machine.program =
                    machine.delivered.iter().copied().find(|it| log.names(*it)).unwrap_or(machine.program);
            }
        }
    }

    pub(super) fn deliver(&mut self, index: usize) {
        self.machines[index].delivered = self.runs.followed(index).map(|build| build.digest).collect();
    }

    /// No planner forgets a release that the log may still follow, or has followed.
    pub(super) fn check_forgotten(&self, next: &smr_records::builds::Runs) {
        let Some(staged) = self.runs.staged.as_ref().filter(|_| next.staged != self.runs.staged) else {
            return;
        };
        assert!(
            matches!(self.log.staging, Some((order, None)) if order >= staged.order),
            "it may still count"
        );
        assert!(self.log.names(next.program.of_replica(0).digest), "it has ended otherwise");
    }
}
