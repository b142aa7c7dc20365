//! A release that the replicas finish or cancel by themselves; see [`smr_replica::staging`]. It is stored
//! before its order is signed, so a supervisor or the next `up` finds out how it has ended.
//!
//! ```text
//!   store it --> deliver the files --> send the order --> f+1 reports: released --> select the program
//!                                                                   \--cancelled --> forget it
//! ```

use std::time::Duration;

use smr_exec::host::swap::Migrating;
use smr_machines::machine::Location;
use smr_machines::rehearsal::{READ_BYTES_PER_SECOND, Rehearsal};
use smr_node::operator::NodeStatus;
use smr_records::blueprint::needed;
use smr_records::builds::{Runs, Staged};
use smr_records::error::DeployError;
use smr_replica::Stage;
use smr_replica::programs::Released;
use smr_replica::staging::{Cancellation, Process, StagePlan};
use smr_replica::vitals::StagingVitals;
use smr_text::untrusted::one_line;

use super::candidate::{Candidate, Fallback};
use super::method::{Change, Method};
use super::news::{News, Progress};
use super::round::{Condition, Planned, Round};
use super::startup::{Phase, Startup};
use super::step::{Action, Step};
use super::wait::Wait;
use crate::inventory::replica_health::ReplicaHealth;

/// Time for a switch, besides that for reading the state and for conversions at rest.
const SWITCH_MS: u64 = 10_000;

/// Time for the next application to start and for late replicas, besides that for its conversions.
const PREPARE_MS: u64 = 180_000;

/// An application may take so long to start. The service has less to spare if it leaves a replica behind.
const GRACE_MS: u64 = 60_000;

/// A replica beside its clients may be so much slower than the rehearsal.
const SLOWER: u64 = 3;

enum Standing {
    Unordered,
    UnderWay,
    Released,
    Cancelled(Cancellation),
}

impl<'a> Round<'a> {
    /// Begins a staged release or a roll. Returns only if the replicas have to stop.
    pub(super) fn release_in_service(&mut self, kept: &Runs, up: &mut Startup) -> Planned {
        let candidate = up.candidate.as_ref().expect("the program was copied");
        let reports = self.reports();
        let order = reports.reached(|status| Some(self.staging(status)?.order)).flatten();
        // A service that takes no checkpoint could not switch either. Replicas that may execute all commands
        // would also take those of the next program.
        let is_fit = candidate.rehearsal != Some(Rehearsal::NoState)
            && !kept.replaces
            && self.named().is_superset(&kept.program.digests());
        let Some(order) = order.filter(|_| is_fit) else { return Ok(()) };
        let change = Change {
            current: (&self.record.blueprint, &kept.program),
            next: (&up.asked, &candidate.builds),
            fitness: &candidate.fitness,
            reverses: candidate.reverses().is_some(),
            may_roll: self.those(ReplicaHealth::serves).len() > needed(&self.record.blueprint),
        };
        let process = match change.method() {
            Method::Stop => return Ok(()),
            Method::Roll(builds) => return self.begin_roll(builds, kept, up),
            Method::Stage(process) => process,
        };
        let staged = Staged {
            // The number in between belongs to a withdrawal, which may still be on its way.
            order: order.saturating_add(2),
            plan: self.stage_plan(candidate, process, up.reading),
            rows: candidate.fitness.rows,
            program: candidate.builds.clone(),
            application: up.asked.application.clone(),
            programs: up.asked.programs.clone(),
        };
        candidate.reverses().into_iter().for_each(|migration| self.report(Progress::Reversing { migration }));
        self.push(Step::Select(Runs { staged: Some(Box::new(staged)), ..kept.clone() }));
        up.selection = Some(Progress::Staging);
        up.enter(Phase::Staged)
    }

    /// Waits for the end of the stored release. `up` withdraws one of another program than it is asked for.
    pub(super) fn await_staged(&mut self, up: &mut Startup) -> Planned {
        up.fallback = Fallback::Fail;
        let Some((runs, staged)) = self.staged() else { return up.enter(Phase::Serve) };
        let is_withdrawn = up.candidate.as_ref().is_some_and(|it| !it.builds.is_same(&staged.program));
        let diagnosis = self.observe();
        let standing = self.standing(staged);
        if let Standing::Unordered | Standing::UnderWay = standing {
            // This command holds the lock, so no supervisor restarts a replica.
            self.restart_exited(&diagnosis);
            if is_withdrawn {
                let (signer, service) = self.signer()?;
                self.send(
                    "the withdrawal",
                    Stage::sign(signer, service, staged.order.saturating_add(1), None),
                );
            } else {
                self.follow(&standing, runs, staged)?;
                self.report_rows(staged.rows);
            }
            let after =
                up.options.timeout + Duration::from_millis(staged.plan.prepare_ms + staged.plan.switch_ms);
            if self.outlasts(Condition::Waits(Wait::Staged), after) {
                return Err(DeployError::TooSlow {
                    after,
                    waiting:
                        "too few replicas report how the release has ended, and it may still take effect"
                            .to_owned(),
                }
                .into());
            }
            return Err(Wait::Staged.into());
        }
        self.follow(&standing, runs, staged)?;
        match (standing, &up.candidate) {
            // It was the release of an earlier command.
            (_, Some(Candidate { rehearsal: None, .. })) => return up.enter(Phase::Compare),
            (Standing::Cancelled(why), Some(_)) => {
                (up.shortfalls.unchanged, up.candidate) = (Some(cancelled(&why)), None);
            }
            (Standing::Released, _) => self.report(Progress::Changing),
            _ => {}
        }
        up.enter(Phase::Start)
    }

    /// For a supervisor: continues the release of a command that was killed.
    pub(super) fn follow_staged(&mut self) -> Planned {
        let Some((runs, staged)) = self.staged() else { return Ok(()) };
        let standing = self.standing(staged);
        if let Standing::Cancelled(why) = &standing {
            self.report(News::Failed(cancelled(why)));
        }
        self.follow(&standing, runs, staged)
    }

    pub(super) fn staged(&self) -> Option<(&'a Runs, &'a Staged)> {
        self.wanted.runs.as_ref().and_then(|runs| Some((runs, runs.staged.as_deref()?)))
    }

    fn follow(&mut self, standing: &Standing, runs: &Runs, staged: &Staged) -> Planned {
        if staged.plan.process == Process::IsReplaced {
            self.restart_silent(Duration::from_millis(staged.plan.switch_ms));
        }
        match standing {
            Standing::Unordered => {
                self.deliver_programs();
                let (signer, service) = self.signer()?;
                self.send(
                    "the release",
                    Stage::sign(signer, service, staged.order, Some(staged.plan.clone())),
                );
            }
            Standing::UnderWay => {}
            Standing::Released => {
                let Staged { program, application, programs, .. } = staged.clone();
                let blueprint = &mut self.record.blueprint;
                (blueprint.application, blueprint.programs) = (application, programs);
                self.push(Step::Select(Runs { earlier: Some(runs.program.clone()), ..Runs::only(program) }));
                // Agents would otherwise start the previous program first.
                self.deliver_programs();
            }
            Standing::Cancelled(_) => self.push(Step::Select(Runs { staged: None, ..runs.clone() })),
        }
        Ok(())
    }

    /// The next program may hang before its replica begins. A restart brings back the selected one.
    fn restart_silent(&mut self, timeout: Duration) {
        for (health, seen) in self.replicas.iter().zip(&self.inventory.machines) {
            if seen.location == Location::Here
                && seen.has_genesis
                && health.status().is_none()
                && !health.misreports()
                && self.outlasts(Condition::Silent { replica: health.replica, pid: seen.pid }, timeout)
            {
                for action in [Action::CheckStart, Action::Stop, Action::Start] {
                    self.act(health.replica, action);
                }
            }
        }
    }

    fn deliver_programs(&mut self) {
        for (replica, seen) in self.wanted.record.replica_ids().zip(&self.inventory.machines) {
            let answers = self.replicas[replica.index()].status().is_some();
            if seen.has_genesis && (answers || !seen.location.is_away()) {
                self.act(replica, Action::Deliver);
            }
        }
    }

    fn standing(&self, Staged { order, plan, .. }: &Staged) -> Standing {
        let is_released = |status: &NodeStatus| {
            status.programs.released.iter().any(|it| it.number == plan.release && it.builds == plan.builds)
        };
        let ordered = self.reports().only(|status| self.staging(status).is_some_and(|it| it.order >= *order));
        let ended = ordered.clone().only(|status| self.staging(status).is_some_and(|it| !it.is_under_way));
        if ended.confirm(is_released) {
            Standing::Released
        } else if ended.confirm(|status| !is_released(status)) {
            let why = ended.equal(|status| self.staging(status)?.cancelled.clone()).flatten().next();
            Standing::Cancelled(why.unwrap_or(Cancellation::Interrupted))
        } else if ordered.confirm(|_| true) {
            Standing::UnderWay
        } else {
            Standing::Unordered
        }
    }

    fn staging(&self, status: &NodeStatus) -> Option<&'a StagingVitals> {
        self.replicas.get(status.replica.index())?.vitals.staging.as_ref()
    }

    /// `rehearsing` is the time of the rehearsal, once for each replica: all may share one machine.
    fn stage_plan(&self, candidate: &Candidate, process: Process, rehearsing: Duration) -> StagePlan {
        let (reports, replicas) = (self.reports(), self.record.blueprint.replicas);
        let bytes = reports.reached(|status| status.state_bytes).flatten().unwrap_or_default();
        let pause_ms = candidate.fitness.pause_ms.unwrap_or_default();
        StagePlan {
            release: Released::number_after(reports.released().and_then(<[Released]>::last)),
            builds: candidate.builds.digests().into_iter().collect(),
            migrating: Migrating { reverses: candidate.reverses(), is_online: pause_ms == 0 },
            process,
            awaited: u16::try_from(self.those(ReplicaHealth::serves).len()).unwrap_or(replicas),
            grace_ms: GRACE_MS,
            prepare_ms: PREPARE_MS + SLOWER * 1000 * rehearsing.as_secs(),
            switch_ms: SWITCH_MS
                + SLOWER * u64::from(replicas) * pause_ms
                + 1000 * (bytes / READ_BYTES_PER_SECOND),
        }
    }

    fn report_rows(&mut self, of: u64) {
        let rows = self.reports().reached(|status| Some(self.staging(status)?.rows)).flatten().unwrap_or(0);
        if let Some(tenths @ 1..) = (rows.min(of) * 10).checked_div(of) {
            self.report(Progress::Converting { percent: 10 * tenths, rows: of });
        }
    }
}

fn cancelled(why: &Cancellation) -> String {
    let why = one_line(&why.to_string());
    format!("the new one did not take over. The replicas cancelled its release, and kept the state: {why}")
}
