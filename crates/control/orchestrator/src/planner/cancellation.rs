//! Returns to the previous program after the log has cancelled a release; see [`smr_replica::programs`]. Each
//! step follows from reports and stored state, so a supervisor or the next `up` continues after a kill.
//!
//! ```text
//!   f+1 replicas report the cancellation --> select the previous program
//!   a replica of the new one has the checkpoint after it on disk --> restart that replica
//! ```

use smr_records::builds::Runs;
use smr_replica::programs::Cancelled;

use super::round::Round;
use super::step::{Action, Step};
use crate::inventory::replica_health::statuses;
use crate::inventory::reports::Reports;

impl<'a> Round<'a> {
    /// The last release, if it was cancelled and no program was selected for a later state.
    pub(super) fn cancelled(&self) -> Option<Cancelled<'a>> {
        let released = Reports::of(self.replicas, self.record.blueprint.faults).released()?;
        let (cancelled, runs) = (Cancelled::last(released)?, self.wanted.runs.as_ref()?);
        let is_over =
            runs.replaces || runs.before.as_ref().is_some_and(|before| before.slot >= cancelled.slot);
        (!is_over).then_some(cancelled)
    }

    /// Whether the log has just cancelled a release that has converted the state. No program can return then.
    pub(super) fn has_cancelled_upgrade(&self) -> bool {
        let before = self.wanted.runs.as_ref().and_then(|runs| Some((runs, runs.before.as_ref()?)));
        self.cancelled().is_some() && before.is_some_and(|(runs, before)| !runs.may_start(&before.program))
    }

    /// Returns whether this round selects the previous program.
    pub(super) fn follow_cancellation(&mut self) -> bool {
        let Some((cancelled, runs)) = self.cancelled().zip(self.wanted.runs.as_ref()) else { return false };
        if self.has_cancelled_upgrade() {
            return false;
        }
        if let Some(before) = &runs.before {
            // A replica that lags needs the cancelled program for its slots.
            let earlier = Some(runs.program.clone());
            self.push(Step::Select(Runs { earlier, ..Runs::only(before.program.clone()) }));
            return true;
        }
        for status in statuses(self.replicas).filter(|status| status.finished >= Some(cancelled.slot)) {
            let selected = runs.program.of_replica(status.replica.index()).digest;
            if status
                .program
                .is_some_and(|program| program != selected && cancelled.builds.contains(&program))
            {
                for action in [Action::CheckStart, Action::Stop, Action::Start] {
                    self.act(status.replica, action);
                }
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;
    use smr_crypto::{Digest, IdentityKey};
    use smr_fixtures::blueprint;
    use smr_machines::process::no_process;
    use smr_records::Wanted;
    use smr_records::builds::{Before, Builds, Program};
    use smr_records::options::DeployOptions;
    use smr_records::record::{Record, ReplicaRecord};
    use smr_wire::{Slot, Timestamp};

    use super::*;
    use crate::inventory::Inventory;
    use crate::inventory::diagnosis::tests::four_with;
    use crate::planner::repair::tests::{machine, public};
    use crate::planner::startup::{Phase, Startup};
    use crate::planner::{Goal, Now, Planner};

    const OLD: Digest = Digest([1; 32]);
    const NEW: Digest = Digest([2; 32]);

    fn builds(digest: Digest) -> Builds {
        Builds::new(Program { digest, original: None }, Vec::new())
    }

    /// The steps for replicas of a release that slot 12 has cancelled. Replica 3 has not stored that state.
    fn steps(goal: Goal, runs: &Runs) -> Vec<Step> {
        let released = [(1, 1, OLD), (10, 2, NEW), (13, 2, OLD)]
            .map(|(from, number, build)| json!({ "from": from, "number": number, "builds": [build] }));
        let replicas = four_with(|status| {
            let programs = json!({ "released": released, "checkpoint": 12, "command": 10 });
            status.programs = serde_json::from_value(programs).unwrap();
            (status.program, status.unreleased) = (Some(NEW), true);
            status.finished = (status.replica.0 < 3).then_some(Slot(12));
        });
        let member = ReplicaRecord { public: Some(public(0)), ..ReplicaRecord::new(no_process()) };
        let record = Record { replicas: vec![member; 4], ..Record::new(blueprint("kv", 1)) };
        let (runs, signer) = (Some(runs.clone()), Some(IdentityKey::from_seed(&[1; 32])));
        let wanted = Wanted { record, genesis: None, runs, last_order: None, signer, next_signer: None };
        let inventory = Inventory { replicas, machines: vec![machine(0, None); 4], ..Inventory::default() };
        let now = Now { clock: Timestamp(0), elapsed: Duration::ZERO };
        Planner::new(goal).plan(&wanted, &inventory, now).steps
    }

    #[test]
    fn a_new_planner_continues_the_return_from_each_step_and_lets_a_second_attempt_pass() {
        let up = || {
            let options = DeployOptions::new("smrcloud".into(), ".".into());
            let mut up = Startup::resuming(&blueprint("kv", 1), &options);
            up.phase = Phase::Serve;
            Goal::Up(Box::new(up))
        };
        let after = |slot| Runs {
            before: Some(Before { program: builds(OLD), slot: Slot(slot) }),
            ..Runs::only(builds(NEW))
        };
        let back = Runs { earlier: Some(builds(NEW)), ..Runs::only(builds(OLD)) };
        let goals: [fn() -> Goal; 2] = [up, || Goal::Supervise];
        for goal in goals {
            let effects = |runs: &Runs| {
                let steps = steps(goal(), runs);
                let stops =
                    steps.iter().filter(|step| matches!(step, Step::Replica(_, Action::Stop))).count();
                (steps.contains(&Step::Select(back.clone())), stops)
            };
            assert_eq!([&after(8), &back, &after(12)].map(effects), [(true, 0), (false, 3), (false, 0)]);
        }
    }
}
