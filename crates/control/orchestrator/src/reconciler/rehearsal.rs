//! The trial before a release: the new program tries a copy of a current state, on the machine of a replica.

mod losses;
mod orders;
mod verdict;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use smr_exec::host::release::Report;
use smr_machines::machine::{Reply, Request};
use smr_machines::rehearsal::{Found, Rehearsal, Stage};
use smr_machines::{Handle, ProviderError};
use smr_node::NodeStatus;
use smr_node::operator::{Client, NodePhase, OperatorError, Order};
use smr_plan::Application;
use smr_records::blueprint::needed;
use smr_records::builds::Builds;
use smr_records::error::DeployError;
use smr_records::options::ProgramSource;
use smr_records::programs::Programs;
use smr_records::record::Record;
use smr_replica::Interruption;
use smr_replica::confirmation::Interrupted;
use smr_sdk_host::limits::ANSWER_TIMEOUT as START_TIMEOUT;
use smr_text::untrusted::one_line;
use smr_wire::{ReplicaId, Slot};
use tokio::time::{Instant, sleep};

use super::administrator::Administrator;
use super::finish::{INTERRUPT_AFTER, checkpoint_order, interrupt, interruption};
use crate::inventory::collection::{ASK_TIMEOUT, ask_all};
use crate::inventory::reports::Reports;
use crate::planner::news::Progress;

/// How long the trial waits for a checkpoint, before it takes an earlier one.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(10);

const POLL: Duration = Duration::from_millis(10);

/// Pause between two reports of progress.
const PROGRESS_PAUSE: Duration = Duration::from_secs(5);

/// How long a machine may give no such report. An agent that waits for its upgrade may give none.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// The sentences of a report that may point to a mistake. Its names come from a program.
#[must_use]
pub fn warnings(report: &Report) -> Vec<String> {
    report.warnings().iter().map(|warning| one_line(warning)).collect()
}

impl Administrator<'_> {
    /// Each new build tries the state of the first replica that has one on disk, a current one if possible. A
    /// build that has passed with an earlier state gives [`Rehearsal::NoState`]. Notes the containers that
    /// a build does not declare, and the report.
    pub(crate) async fn rehearse(
        &mut self,
        record: &Record,
        builds: &Builds,
        current: &Builds,
        files: &[String],
    ) -> Result<Rehearsal, DeployError> {
        let mut sources = match self.unless_states_differ(record, self.take_checkpoint(record)).await {
            // A forced release begins with the last stable checkpoint.
            Err(_) if self.options.consent.replaces_program => Vec::new(),
            taken => taken?.unwrap_or_default(),
        };
        sources.extend(record.replica_ids().map(|replica| (replica, Slot(0))));
        let (mut rehearsal, known) = (Rehearsal::Passed, current.digests());
        let keeps_a_build = builds.all().any(|build| known.contains(&build.digest));
        // Whether each build migrates. One that stays has no new migration.
        let mut migrates: BTreeSet<bool> = keeps_a_build.then_some(false).into_iter().collect();
        self.undeclared.clear();
        self.report = None;
        let mut pause_ms = Some(0);
        for (index, build) in builds.all().enumerate().filter(|(_, build)| !known.contains(&build.digest)) {
            let program = Programs::of(self.service).file(build)?;
            rehearsal = Rehearsal::NoState;
            let mut must_reverse = false;
            for (replica, covers) in &sources {
                let (tried, mut found) = match self
                    .rehearse_at(record, (*replica, *covers), &program, current, &mut must_reverse)
                    .await
                {
                    // Another machine may be in reach.
                    Err(DeployError::Provider(ProviderError::Agent { .. })) | Ok((Rehearsal::NoState, _)) => {
                        continue;
                    }
                    tried => tried?,
                };
                migrates.insert(found.findings.migrates);
                self.undeclared.append(&mut found.findings.undeclared);
                pause_ms = pause_ms
                    .zip(found.report.as_ref().and_then(|it| it.pause_ms))
                    .map(|(all, own)| own.max(all));
                found.report.into_iter().for_each(|report| self.note_report(*report));
                if tried != Rehearsal::Passed || *covers > Slot(0) {
                    rehearsal = tried;
                    break;
                }
                // A forced release has no way back, and another replica may have a later state.
                if !self.options.consent.replaces_program {
                    break;
                }
            }
            // Otherwise the release would continue, and would reverse nothing.
            if must_reverse && rehearsal == Rehearsal::NoState {
                let why =
                    "it lacks a migration, and no replica could try to reverse that; repeat the command";
                rehearsal = Rehearsal::failed(why.to_owned());
            }
            if let Rehearsal::Reverses { migration } = &rehearsal
                && keeps_a_build
            {
                let why =
                    format!("it lacks migration `{migration}`, which another build has; replace all builds");
                rehearsal = Rehearsal::failed(why);
            }
            if let Rehearsal::Failed { why, .. } = rehearsal {
                let file = files.get(index).map(|file| format!("{file}: ")).unwrap_or_default();
                return Err(DeployError::Rehearsal { why: file + &why });
            }
        }
        if migrates.len() > 1 {
            let why = "only some of its builds have a new migration; declare it in all builds, and release them \
                       together";
            return Err(DeployError::Rehearsal { why: why.to_owned() });
        }
        if let Some(report) = &mut self.report {
            report.pause_ms = pause_ms;
            let lines = report.migrations.iter().map(|migration| one_line(&migration.to_string()));
            let lines = lines.chain(report.indexes.iter().map(|index| one_line(&index.to_string())));
            lines.map(|line| Progress::Rehearsed { line }).for_each(self.on_progress);
            pause_ms
                .filter(|ms| *ms > 0)
                .map(|ms| Progress::WillPause { ms })
                .into_iter()
                .for_each(self.on_progress);
            warnings(report).into_iter().map(|text| Progress::Warning { text }).for_each(self.on_progress);
        }
        Ok(rehearsal)
    }

    /// Builds have the same migrations, but each has its own types.
    fn note_report(&mut self, mut report: Report) {
        let Some(all) = &mut self.report else {
            self.report = Some(report);
            return;
        };
        report.unknown_fields.retain(|field| !all.unknown_fields.contains(field));
        report.stranded_timers.retain(|new| all.stranded_timers.iter().all(|old| old.verb != new.verb));
        all.unknown_fields.append(&mut report.unknown_fields);
        all.stranded_timers.append(&mut report.stranded_timers);
    }

    /// Tries `program` with a state of `replica` that includes the slot `covers`. For an earlier version, the
    /// current program first reverses migrations on the copy. That sets `must_reverse`, even if it fails.
    async fn rehearse_at(
        &mut self,
        record: &Record,
        (replica, covers): (ReplicaId, Slot),
        program: &Path,
        current: &Builds,
        must_reverse: &mut bool,
    ) -> Result<(Rehearsal, Found), DeployError> {
        let start = if record.blueprint.application.is_separate() { START_TIMEOUT } else { Duration::ZERO };
        let (handle, time_limit) = (&record.replicas[replica.index()].handle, start + self.options.rehearsal);
        let first = self.stage(handle, program, Stage::Newest { covers }, time_limit).await?;
        let migration = match &first.0 {
            Rehearsal::Reverses { migration } => migration,
            Rehearsal::Passed => {
                let losses = self.losses_of_types(record, replica, &first.1, current, time_limit).await;
                return Ok(self.unless_losing(first, &losses));
            }
            _ => return Ok(first),
        };
        *must_reverse = true;
        if !self.options.consent.reverses_migrations {
            let why = format!(
                "it lacks migration `{migration}`, which has changed the state; declare it again, or go back \
                 with `smrcloud rollback` or `--reverse-migrations`"
            );
            return Ok((Rehearsal::failed(why), Found::default()));
        }
        let reverser = Programs::of(self.service).file(current.of_replica(replica.index()))?;
        let reverse = Stage::Reverse { migration: migration.clone() };
        let reversed = match self.stage(handle, &reverser, reverse, time_limit).await? {
            (Rehearsal::Passed, found) => found,
            other => return Ok(other),
        };
        let mut found = match self.stage(handle, program, Stage::Reversed, time_limit).await? {
            (Rehearsal::Passed, found) => found,
            other => return Ok(other),
        };
        let mut losses = losses::of_reversal(migration, &reversed.findings.lost_rows);
        losses.extend(self.losses_of_types(record, replica, &found, current, time_limit).await);
        if let Some(reversed) = reversed.report {
            let report = found.report.get_or_insert_default();
            report.migrations = reversed.migrations;
            report.pause_ms = report.pause_ms.zip(reversed.pause_ms).map(|(next, back)| next + back);
        }
        Ok(self.unless_losing((first.0, found), &losses))
    }

    /// Only a suspicion costs a rehearsal of the current program. If that fails, the suspicion stands.
    async fn losses_of_types(
        &self,
        record: &Record,
        replica: ReplicaId,
        next: &Found,
        current: &Builds,
        time_limit: Duration,
    ) -> Vec<String> {
        let is_upgrade = matches!(self.options.program, ProgramSource::Upgraded(_))
            || matches!(record.blueprint.application, Application::Builtin(_));
        if is_upgrade || losses::of_types(next, &Found::default()).is_empty() {
            return Vec::new();
        }
        let handle = &record.replicas[replica.index()].handle;
        let tried = match Programs::of(self.service).file(current.of_replica(replica.index())) {
            Ok(program) => self.attempt(handle, &program, Stage::default(), time_limit).await.ok(),
            Err(_) => None,
        };
        match tried {
            Some(Rehearsal::PassedWith(found) | Rehearsal::Failed { started: Some(found), .. }) => {
                losses::of_types(next, &found)
            }
            _ => losses::of_types(next, &Found::default()),
        }
    }

    /// The result of a rehearsal that has `passed`, under the consent of the operator.
    fn unless_losing(&mut self, passed: (Rehearsal, Found), losses: &[String]) -> (Rehearsal, Found) {
        if let Some(why) = losses::refusal(losses).filter(|_| !self.options.consent.accepts_data_loss) {
            return (Rehearsal::failed(why), Found::default());
        }
        let warnings = Vec::from_iter(losses.iter().filter(|loss| !self.program_warnings.contains(loss)));
        self.program_warnings.extend(warnings.into_iter().cloned());
        passed
    }

    /// Runs one process. The result is never [`Rehearsal::PassedWith`].
    async fn stage(
        &mut self,
        handle: &Handle,
        program: &Path,
        stage: Stage,
        time_limit: Duration,
    ) -> Result<(Rehearsal, Found), DeployError> {
        let tried = self.attempt(handle, program, stage, time_limit).await?;
        let (verdict, overruled) = verdict::of(tried, self.options);
        let warning = overruled.map(|why| format!("the program fails with a copy of the state: {why}"));
        let warning = warning.filter(|warning| !self.program_warnings.contains(warning));
        self.program_warnings.extend(warning);
        Ok(match verdict {
            Rehearsal::PassedWith(found) => (Rehearsal::Passed, found),
            other => (other, Found::default()),
        })
    }

    async fn attempt(
        &self,
        handle: &Handle,
        program: &Path,
        stage: Stage,
        time_limit: Duration,
    ) -> Result<Rehearsal, ProviderError> {
        tokio::select! {
            tried = self.provider.rehearse(handle, program, stage, time_limit) => tried,
            silence = self.report_progress(handle, time_limit + SILENCE_TIMEOUT) => Err(silence),
        }
    }

    /// Returns once the machine has not answered for `time_limit`.
    async fn report_progress(&self, handle: &Handle, time_limit: Duration) -> ProviderError {
        let mut answered = Instant::now();
        loop {
            sleep(PROGRESS_PAUSE).await;
            match self.provider.ask(handle, Request::RehearsalProgress).await {
                Ok(Reply::RehearsalProgress(Some(line))) => {
                    (self.on_progress)(Progress::Rehearsed { line: one_line(&line) });
                }
                Ok(_) => {}
                Err(error) if answered.elapsed() > time_limit => return error,
                Err(_) => continue,
            }
            answered = Instant::now();
        }
    }

    /// Has the service take a checkpoint that covers all acknowledged commands. Returns the replicas at which
    /// it is stable, each with its slot. `None` if the service is stopped, or takes none in time.
    pub(super) async fn take_checkpoint(&self, record: &Record) -> Option<Vec<(ReplicaId, Slot)>> {
        let (signer, faults) = (self.service.signer(record).ok()?, record.blueprint.faults);
        let order =
            |mut client: Client| async move { client.order(Order::TakeCheckpoint).await.map(|()| client) };
        let asked = ask_all(self.service, record, ASK_TIMEOUT, |_| true, order).await.ok()?;
        let mut clients: Vec<_> =
            asked.into_iter().filter_map(|(id, client)| Some((id, client.ok()?))).collect();
        let (began, mut order, mut abort) = (Instant::now(), None, None);
        while began.elapsed() < CHECKPOINT_TIMEOUT {
            let (mut statuses, mut marks) = (Vec::new(), Vec::new());
            for (replica, mut client) in std::mem::take(&mut clients) {
                let Ok((status, marked)) = look(&mut client, order.clone(), abort.clone()).await else {
                    continue;
                };
                statuses.push((replica, status));
                marks.extend(marked);
                clients.push((replica, client));
            }
            marks.sort_unstable();
            // At least one of f+1 replicas is correct.
            if let Some(covers) = marks.get(usize::from(faults)) {
                let stable = statuses.iter().filter(|(_, status)| status.stable >= *covers);
                let stable: Vec<_> = stable.map(|(replica, _)| (*replica, *covers)).collect();
                if stable.len() > usize::from(faults) {
                    return Some(stable);
                }
            }
            let works = |(_, status): &&(_, NodeStatus)| status.votes && status.phase != NodePhase::Halted;
            if statuses.iter().filter(works).count() < needed(&record.blueprint) {
                return None;
            }
            let reports = Reports::new(statuses.iter().map(|(_, status)| status), faults);
            order = checkpoint_order(&signer, &reports);
            // One order aborts once, so a long command that is correct can end afterwards.
            if abort.is_none() && began.elapsed() >= INTERRUPT_AFTER {
                abort = interruption(&signer, &reports, Interrupted::RunAgain);
            }
            sleep(POLL).await;
        }
        None
    }
}

/// Sends the orders for a checkpoint. Returns the status, and the slot that the checkpoint must cover.
async fn look(
    client: &mut Client,
    order: Option<Order>,
    abort: Option<Interruption>,
) -> Result<(NodeStatus, Option<Slot>), OperatorError> {
    if let Some(order) = order {
        client.order(order).await?;
    }
    if let Some(abort) = abort {
        interrupt(client, abort).await?;
    }
    Ok((client.status().await?, client.snapshot(Slot(0)).await?.marked))
}
