//! Continues an existing service. Every replica starts with its own store and keys, and at its old address if
//! that is free.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::time::Duration;

use futures_util::future::join_all;
use smr_node::files::FileError;
use smr_plan::Blueprint;
use smr_replica::restart::left_out;
use smr_wire::{Descriptor, ReplicaId};
use tokio::time::Instant;

use super::deployment::{Deployment, phases, ready};
use crate::addresses::{follow, tell_all};
use crate::certificates::{Revival, readmit, revive, size, standings};
use crate::diagnosis::{Diagnosis, forgotten, has_voters, lost_disks, statuses, unheard};
use crate::error::DeployError;
use crate::given_up;
use crate::look::{ASK_PATIENCE, ask_all, running};
use crate::options::Losses;
use crate::present::Present;
use crate::problem::{Problem, Watch};
use crate::progress::Progress;
use crate::provider::ProviderError;
use crate::refusal::Refusal;
use crate::rehearsal::READ_BYTES_PER_SECOND;
use crate::releases::needed_program;
use crate::replica_health::ReplicaHealth;
use crate::start::settle;

/// Once enough replicas serve, how long to wait for the others.
const GRACE: Duration = Duration::from_secs(10);

impl Deployment<'_> {
    /// Starts all stopped replicas and waits until they serve. Up to f replicas may end or stay unready.
    pub(super) async fn go_on(&mut self) -> Result<Descriptor, DeployError> {
        if self.record.descriptor.is_none() {
            return Err(DeployError::Stale { name: self.service.name().clone() });
        }
        self.tell(Progress::Found { dir: self.service.path() });
        let Blueprint { replicas, faults, .. } = self.record.blueprint;
        let (of, faults) = (usize::from(replicas), usize::from(faults));
        // During a change of program, clients wait.
        if !self.is_checked {
            self.check_replicas().await?;
            self.is_checked = true;
        }
        self.patience += self.reading;
        (self.record.stopped, self.record.refused) = (false, None);
        let not_started = self.start_ended().await?;
        let (mut serves_since, mut differs_since) = (None, None);
        self.asked_since = Instant::now();
        loop {
            follow(self.service, self.provider, &mut self.record).await?;
            let replicas = self.look().await?;
            if self.replay_again(&replicas).await? {
                continue;
            }
            // The last order may have come into force while no command looked.
            if let Some(present) = Present::of(&replicas, &self.record.blueprint)
                && self.record.change.is_some()
            {
                present.adopt(self.service, self.provider, &mut self.record).await?;
            }
            let diagnosis = Diagnosis::of(&self.record, Watch::Left, replicas);
            let replicas = &diagnosis.replicas;
            let ended: Vec<&ReplicaHealth> = replicas.iter().filter(|of| of.has_ended()).collect();
            let refusal = forgotten(&self.record.blueprint, replicas);
            if ended.len() > faults {
                return Err(match (refusal, not_started) {
                    (Some(refusal), _) => self.refused(refusal),
                    (None, Some(error)) => error,
                    (None, None) => self.replica_ended(ended[0].replica.index()).await,
                });
            }
            self.judge_replay(replicas, &mut differs_since).await?;
            self.let_in(&diagnosis).await?;
            if statuses(replicas).any(|of| of.unreleased) {
                self.release(replicas).await?;
            }
            // A replica that lags first executes earlier slots with the program of that time.
            for of in &ended {
                if needed_program(of).is_some_and(|needs| self.programs.copy(needs).is_some()) {
                    self.start(of.replica.index()).await?;
                }
            }
            // The other ended replicas are not started again here.
            let stay_down = ended.iter().filter(|replica| needed_program(replica).is_none()).count();
            given_up::at_most(faults - stay_down, replicas.iter().filter(|replica| !replica.has_ended()))?;
            // The next configuration may be about to begin, and readmit some of them.
            if let Some(refusal) = refusal.filter(|_| self.asked_since.elapsed() > GRACE) {
                return Err(self.refused(refusal));
            }
            let ready = ready(replicas);
            self.tell(Progress::Returning { ready, of });
            // Up to f replicas may be in any state. They are waited for, but not for long.
            let serves = (ready >= of - faults).then(|| *serves_since.get_or_insert_with(Instant::now));
            let halted = statuses(replicas).filter(|status| status.halted.is_some()).count();
            if serves.is_some_and(|since| ready + ended.len() + halted >= of || since.elapsed() > GRACE) {
                self.upgrade(replicas).await;
                return Ok(self.record.descriptor.clone().expect("looked at above"));
            }
            self.watch_links(replicas);
            self.wait(phases(replicas)).await?;
        }
    }

    /// Refuses to start from stores that are copies, and tells all replicas the addresses of the others.
    async fn check_replicas(&mut self) -> Result<(), DeployError> {
        for handle in &self.record.handles() {
            let store = self.provider.examine(handle).await.unwrap_or_default();
            self.reading += Duration::from_secs(store.bytes / READ_BYTES_PER_SECOND);
        }
        self.refuse_a_copy().await?;
        let copies = settle(&self.record, self.provider, self.options.trusts_copies).await?;
        if !copies.is_empty() {
            self.tell(Progress::Copies { replicas: copies });
        }
        // A replica restored from a backup may have old addresses. The others know the new ones, so a full
        // disk is no reason to stop here.
        match tell_all(self.service, self.provider, &mut self.record).await {
            Err(DeployError::Provider(ProviderError::File(FileError::Io { error, .. })))
                if error.kind() == ErrorKind::StorageFull =>
            {
                Ok(())
            }
            told => told,
        }
    }

    /// Has the machines of all replicas answer, as far as they can be reached.
    pub(super) async fn wake(&mut self) {
        let handles = self.record.handles();
        let woken = join_all(handles.iter().map(|handle| self.provider.wake(handle))).await;
        for (replica, woken) in woken.iter().enumerate() {
            if let Err(error) = woken {
                self.tell(Progress::NotStarted { replica, why: error.to_string() });
            }
        }
    }

    /// Starts all replicas that have ended. A replica that cannot be started, for example because its disk
    /// is read-only, counts as ended; returns why the last of these could not.
    async fn start_ended(&mut self) -> Result<Option<DeployError>, DeployError> {
        let mut not_started = None;
        for replica in self.ended().await {
            // Without its directory, a replica would make new keys and wait for a genesis that does not come.
            if !self.provider.look(&self.record.replicas[replica].handle).await?.has_genesis {
                continue;
            }
            match self.start(replica).await {
                Err(error @ (DeployError::Provider(_) | DeployError::File(FileError::Io { .. }))) => {
                    self.tell(Progress::NotStarted { replica, why: error.to_string() });
                    not_started = Some(error);
                }
                started => started?,
            }
        }
        Ok(not_started)
    }

    /// Refuses a copy of a service that still runs elsewhere: a replica answers although its process here has
    /// ended. Two processes with the same keys would contradict each other's votes.
    async fn refuse_a_copy(&self) -> Result<(), DeployError> {
        let ended = self.ended().await;
        let is_ended = |replica: ReplicaId| ended.contains(&replica.index());
        let answers = ask_all(self.service, &self.record, ASK_PATIENCE, is_ended, |_| async { Ok(()) });
        for (replica, answer) in answers.await? {
            let kept = &self.record.replicas[replica.index()];
            if let Some(public) = kept.public.as_ref().filter(|_| answer.is_ok()) {
                let (dir, address) = (self.service.path(), public.address.clone());
                return Err(DeployError::Elsewhere { dir, replica: replica.index(), address });
            }
        }
        Ok(())
    }

    /// Readmits replicas with new incarnations. If too few trusted cores are left, collects the positions of
    /// all replicas for a restart certificate.
    async fn let_in(&mut self, diagnosis: &Diagnosis) -> Result<(), DeployError> {
        match revive(self.service, self.provider, &mut self.record, &diagnosis.replicas, &self.without)
            .await?
        {
            Revival::Waits(whom) if !has_voters(&self.record.blueprint, &diagnosis.replicas) => {
                self.lack(&whom, &diagnosis.replicas).await?;
            }
            // A liar can claim a later configuration, for which the others seem to lag.
            Revival::Needless | Revival::Waits(_) => {
                for problem in &diagnosis.problems {
                    let Problem::Unadmitted(of) = problem else { continue };
                    let place = (of.replica, of.configuration);
                    // If this fails, the replica may be reachable again in the next round.
                    if !self.readmitted.contains(&place)
                        && readmit(self.service, self.provider, &mut self.record, *of).await.is_ok()
                    {
                        self.readmitted.insert(place);
                    }
                }
            }
            Revival::Seals => self.tell(Progress::Asking { of: diagnosis.n }),
            Revival::Signed(configuration, slot) => self.tell(Progress::Restarting { configuration, slot }),
            Revival::Begins => {}
        }
        Ok(())
    }

    /// Handles replicas that have not reported their position, or lag. Replicas that lost their disks will
    /// never report it. Replicas that have ended for another reason will not before their next start. The
    /// others are waited for, or left out if the user allows a rescue.
    async fn lack(
        &mut self,
        whom: &BTreeSet<ReplicaId>,
        replicas: &[ReplicaHealth],
    ) -> Result<(), DeployError> {
        let (waited, losses) = (self.asked_since.elapsed(), self.options.losses);
        let (blueprint, lost) = (&self.record.blueprint, lost_disks(replicas));
        let (is_refused, rescues) = match losses {
            Losses::Refused => (!whom.is_disjoint(&lost), false),
            Losses::Allowed => (lost.len() > usize::from(blueprint.faults), waited > GRACE),
        };
        if is_refused {
            return Err(self.refused(unheard(blueprint, lost)));
        }
        if let Some(without) = left_out(&standings(replicas), size(blueprint)).filter(|_| rescues) {
            self.tell(Progress::Without { replicas: without.clone() });
            self.record.left_out.clone_from(&without);
            self.without = without;
            return Ok(self.service.keep(&self.record)?);
        }
        match replicas.iter().find(|of| of.has_ended() && whom.contains(&of.replica)) {
            Some(of) if losses == Losses::Refused || rescues => {
                Err(self.replica_ended(of.replica.index()).await)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn refused(&self, refusal: Refusal) -> DeployError {
        DeployError::Refused { refusal, blueprint: Box::new(self.record.blueprint.clone()) }
    }

    /// The replicas whose processes have ended, by index.
    async fn ended(&self) -> Vec<usize> {
        let running = running(self.provider, &self.record).await;
        let has_ended = |replica: &usize| !running.contains(&ReplicaId::at(*replica));
        (0..self.record.replicas.len()).filter(has_ended).collect()
    }
}
