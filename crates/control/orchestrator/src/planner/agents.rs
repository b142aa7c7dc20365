//! The last part of `up`: replaces agents that run another build of this program, in another image, or with
//! other limits. A replica ends with its agent, so each has to work again before the next one stops.
//!
//! Supervisors do not do this. Two of different builds would replace each other's agents without end.

use std::collections::BTreeSet;
use std::time::Duration;

use smr_wire::ReplicaId;

use super::news::Progress;
use super::round::{Condition, Halt, Planned, Round};
use super::rules::{Absence, TRAILS_FOR_MAX};
use super::startup::{Pending, Startup};
use super::wait::Wait;
use crate::inventory::replica_health::Part;

/// How long `up` waits until the service can spare a replica.
const SPARE_TIMEOUT: Duration = Duration::from_secs(10);

impl Startup {
    /// Also replaces the agents of these replicas.
    pub(crate) fn renewing(mut self, outdated: BTreeSet<ReplicaId>) -> Startup {
        self.renewal.outdated = outdated;
        self
    }
}

impl Round<'_> {
    pub(super) fn renew_agents(&mut self, up: &mut Startup) -> Planned {
        let diagnosis = self.observe();
        self.readmit_all(&diagnosis);
        let planned = if up.renewal.has_failed { Ok(()) } else { self.renew_next(up) };
        if let Err(Halt::Wait(wait)) = &planned {
            // The time to read a store is unknown here.
            let timeout = match wait {
                _ if up.renewal.returning.is_some() => up.options.timeout,
                Wait::CaughtUp { .. } => SPARE_TIMEOUT + TRAILS_FOR_MAX,
                _ => SPARE_TIMEOUT,
            };
            if *wait == Wait::Performed || !self.outlasts(Condition::Waits(wait.clone()), timeout) {
                return planned;
            }
        }
        if up.renewal.returning.is_some() && !up.renewal.has_failed {
            up.shortfalls.pending.push(Pending::Replica);
        }
        if !up.renewal.outdated.is_empty() {
            up.shortfalls.pending.push(Pending::Agents);
        }
        Ok(())
    }

    fn renew_next(&mut self, up: &mut Startup) -> Planned {
        let working = self.those(|health| health.serves() && health.part() == Part::Full);
        if let Some(replica) = up.renewal.returning.filter(|replica| !working.contains(replica)) {
            return Err(Wait::CaughtUp { replica }.into());
        }
        up.renewal.returning = None;
        let next = self.primary_last(&(&up.renewal.outdated & &self.answering()));
        let Some(replica) = next.filter(|_| self.record.blueprint.faults > 0) else { return Ok(()) };
        self.take_away(replica, Absence::Restart)?;
        self.report(Progress::RenewingAgent { replica });
        up.renewal.returning = Some(replica);
        Err(Wait::Performed.into())
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_machines::process::no_process;
    use smr_records::error::DeployError;
    use smr_records::options::DeployOptions;
    use smr_records::record::{Record, ReplicaRecord};

    use super::*;
    use crate::inventory::Inventory;
    use crate::inventory::diagnosis::tests::{four_with, gone};
    use crate::inventory::replica_health::ReplicaHealth;
    use crate::planner::repair::tests::{machine, public, round};
    use crate::planner::startup::Phase;
    use crate::planner::step::{Action, Step};
    use crate::planner::{Goal, Planner};

    fn renewing(outdated: [u16; 2]) -> Planner {
        let options = DeployOptions::new("smrcloud".into(), ".".into());
        let mut up =
            Startup::resuming(&blueprint("kv", 1), &options).renewing(outdated.map(ReplicaId).into());
        up.phase = Phase::Renew;
        Planner::new(Goal::Up(Box::new(up)))
    }

    /// The replicas that one round stops, while `away` does not work.
    fn stopped(planner: &mut Planner, away: Option<ReplicaHealth>, second: u64) -> Vec<u16> {
        let member = ReplicaRecord { public: Some(public(0)), ..ReplicaRecord::new(no_process()) };
        let record = Record { replicas: vec![member; 4], ..Record::new(blueprint("kv", 1)) };
        let mut replicas = four_with(|_| {});
        if let Some(away) = away {
            let index = away.replica.index();
            replicas[index] = away;
        }
        let inventory = Inventory { replicas, machines: vec![machine(0, None); 4], ..Inventory::default() };
        let (_, steps, _) = round(planner, record, &inventory, Duration::from_secs(second));
        let stops = steps.iter().filter(|step| matches!(step, Step::Replica(_, Action::Stop)));
        stops.filter_map(Step::replica).map(|replica| replica.0).collect()
    }

    #[test]
    fn an_agent_is_replaced_only_after_the_previous_replica_works_again() {
        let mut planner = renewing([1, 3]);
        assert_eq!(stopped(&mut planner, None, 0), [1]);
        assert!((1..60).all(|second| stopped(&mut planner, Some(gone(1)), second).is_empty()));
        assert_eq!(stopped(&mut planner, None, 60), [3]);
        assert!(stopped(&mut planner, None, 61).is_empty());
        assert_eq!(planner.into_shortfalls().pending, []);
    }

    #[test]
    fn agents_stay_while_the_service_cannot_spare_a_replica_or_after_a_failure() {
        let mut planner = renewing([1, 3]);
        let seconds = [0, SPARE_TIMEOUT.as_secs()];
        assert!(seconds.iter().all(|second| stopped(&mut planner, Some(gone(0)), *second).is_empty()));
        assert_eq!(planner.into_shortfalls().pending, [Pending::Agents]);

        let mut planner = renewing([1, 3]);
        let failed =
            planner.failed(&Step::Replica(ReplicaId(1), Action::CheckStart), DeployError::Unfinished);
        assert!(failed.is_ok() && stopped(&mut planner, None, 0).is_empty());
        assert_eq!(planner.into_shortfalls().pending, [Pending::Agents]);
    }

    #[test]
    fn up_reports_that_the_last_replica_has_not_returned() {
        let mut planner = renewing([3, 3]);
        assert_eq!(stopped(&mut planner, None, 0), [3]);
        assert!([1, 3600].iter().all(|second| stopped(&mut planner, Some(gone(3)), *second).is_empty()));
        assert_eq!(planner.into_shortfalls().pending, [Pending::Replica]);
    }
}
