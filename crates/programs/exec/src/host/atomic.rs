//! Executes the commands of an [atomic](Application::atomic) application, by strict two-phase locking.
//!
//! ```text
//!   attempt --reply-----> check the limits --> commit --> the task ends, which frees its key locks
//!      |  \--refusal, fault-------------------------------^
//!      |--victim of a deadlock--> the next attempt, once the oldest command of the cycle has ended
//!      |--no room in the block--> waits like the next, until a later slot
//!      \--waits at a key--------> frees its key locks, and starts from the top when it is notified
//! ```
//!
//! The pages of a table depend on the order of writes. So a commit holds one lock of the scheduler, which
//! orders all commits equally on all replicas. Locks of single stripes would cost a turn each, and a turn
//! waits for the work of other commands.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, MutexGuard, PoisonError};

use smr_scheduler::{Access, Condvar, Mutex};
use smr_state::hosting::{Effects, Further, Interrupt, Transaction};
use smr_state::{Place, State, TimerState};
use smr_wire::client::{ERROR_PREFIX, is_error};
use smr_wire::stream::{Answer, Request};
use smr_wire::{Timestamp, delivery};

use super::activity::{Activity, watched};
use super::room::{Need, unannounced_bytes_max};
use super::streams::{Admitted, NoRoom, page_room};
use super::visitors;
use crate::application::{Application, Committed, Context, Unavailable, declared};
use crate::timers::Timers;

/// What the commands of an atomic application share.
#[derive(Debug)]
pub(super) struct Atomic {
    pub(super) commits: Arc<Mutex<()>>,
    /// The conditions of keys at which a command has waited. They change only under the lock of commits.
    conditions: std::sync::Mutex<BTreeMap<Vec<u8>, Arc<Condvar>>>,
    /// The room for which commands wait.
    needs: std::sync::Mutex<BTreeMap<Place, Need>>,
    timers: Arc<Timers>,
    /// At the beginning of a tentative slot, and what it has added under the lock of commits.
    timer_bytes: AtomicU64,
    reply_bytes_max: u32,
}

type Commits<'a> = smr_scheduler::MutexGuard<'a, ()>;

/// The reason why a command does not commit. The texts are replies, so all replicas must have the same.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("the reply has {bytes} bytes, but at most {bytes_max} are allowed")]
    ReplyTooLong { bytes: usize, bytes_max: u32 },
    #[error("the command is declared to only read, but it wrote or started another command")]
    ReadsOnly,
    #[error("the state exceeds `state_bytes_max`")]
    StateFull,
    #[error("the command alone adds more bytes than `state_bytes_max`")]
    ExceedsState,
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    #[error(transparent)]
    Stream(#[from] NoRoom),
}

impl Refusal {
    fn reply(&self) -> Vec<u8> {
        [ERROR_PREFIX, format!("{self}; the command has had no effect").as_bytes()].concat()
    }

    /// What becomes of a timer or spawned command that gets it.
    fn timer_state(&self) -> TimerState {
        match self {
            Refusal::Stream(NoRoom::Full { stream, bytes }) => {
                TimerState::Waiting { stream: Some(stream.to_string()), bytes: *bytes }
            }
            Refusal::StateFull => TimerState::STATE_FULL,
            _ => TimerState::parked(self),
        }
    }
}

impl Atomic {
    pub(super) fn new(timers: Arc<Timers>, reply_bytes_max: u32) -> Atomic {
        let commits = Arc::new(Mutex::new(()));
        let (conditions, needs, timer_bytes) = Default::default();
        Atomic { commits, conditions, needs, timers, timer_bytes, reply_bytes_max }
    }

    /// Executes the command of `activity`, and returns its reply. The future is boxed, so that the tasks of
    /// other applications do not carry it.
    pub(super) fn execute<'a>(
        &'a self,
        application: &'a impl Application,
        context: &'a Context,
        activity: &'a Activity,
    ) -> Pin<Box<impl Future<Output = Vec<u8>> + Send>> {
        let command = &activity.pending().command;
        let is_of_client = context.place().path.is_empty();
        let attempt = move |written_bytes_max: Option<u64>| async move {
            let access = if declared::only_reads(application, context, command) {
                Access::Read
            } else {
                Access::Write
            };
            let run = async {
                if let Some(bytes_max) = written_bytes_max {
                    Transaction::current().inspect(|transaction| transaction.limit_writes(bytes_max));
                }
                let reply = declared::execute(application, context, command).await;
                match application.state().is_some_and(State::has_indexes) && !is_error(&reply) {
                    true => Box::pin(with_indexes(reply, activity)).await,
                    false => reply,
                }
            };
            let commits = Arc::clone(&self.commits);
            Some((access, Transaction::attempt(access, context.now(), Some(commits), run).await))
        };
        // A client's command was checked before it began. A timer may need no room without declaring so.
        let needs_room = move |reply: &[u8], effects: &Effects| {
            !is_of_client
                && !activity.pending().allowed.includes(application, context, command)
                && !is_error(reply)
                && effects.growth(true) > 0
        };
        Box::pin(async move {
            let noted = has_waited(context, activity).then(|| self.needs().remove(context.place())).flatten();
            let mut reserved = None;
            if let Some(need) = noted {
                reserved = self.reserve(context, activity, need).await;
            }
            loop {
                let is_limited = is_of_client && reserved.is_none();
                let bytes_max = unannounced_bytes_max(context.place().position).filter(|_| is_limited);
                match watched(activity, attempt(bytes_max)).await.filter(|_| activity.fault().is_none()) {
                    // The execution queue replaces the reply by the fault.
                    None => return Vec::new(),
                    Some((_, Ok((reply, effects)))) if needs_room(&reply, &effects) => {
                        activity.note_obstacle(TimerState::STATE_FULL);
                        return Vec::new();
                    }
                    Some((access, Ok((reply, effects)))) => {
                        let Some(need) = self.lacking_room(activity, (&reply, &effects), reserved).await
                        else {
                            return self.finish(application, context, activity, access, reply, effects).await;
                        };
                        drop((reply, effects));
                        self.wait_for_room(context, activity, need).await;
                    }
                    Some((_, Err(Interrupt::Undone))) => activity.note_repeat(),
                    // A checkpoint has made the host forget its need.
                    Some((_, Err(Interrupt::NeedsRoom(written)))) if has_waited(context, activity) => {
                        activity.note_repeat();
                        reserved = self.reserve(context, activity, Need { reply: 0, written }).await;
                    }
                    Some((_, Err(Interrupt::NeedsRoom(written)))) => {
                        self.wait_for_room(context, activity, Need { reply: 0, written }).await;
                    }
                    Some((_, Err(Interrupt::Waits(key, until)))) => {
                        activity.note_wait(&key, until);
                        self.wait(key, until).await;
                    }
                }
                context.rewind();
            }
        })
    }

    /// Answers a client's request for a stream. It never waits for events.
    pub(super) async fn serve(
        &self,
        state: &State,
        Request { stream, verb }: Request,
        context: &Context,
    ) -> Answer {
        let _commits = self.commits.lock().await;
        let stream = state.readable_stream(&stream);
        stream
            .and_then(|it| it.serve(verb, context.now(), page_room(self.reply_bytes_max)))
            .unwrap_or_else(Answer::Refused)
    }

    /// As [`Atomic::serve`].
    pub(super) async fn deliver(
        &self,
        state: &State,
        delivery::Request { stream, consumer, verb }: delivery::Request,
        now: Timestamp,
    ) -> delivery::Answer {
        let _commits = self.commits.lock().await;
        let stream = state.readable_stream(&stream);
        stream
            .and_then(|it| it.deliver(&consumer, verb, now, page_room(self.reply_bytes_max)))
            .unwrap_or_else(delivery::Answer::Refused)
    }

    /// Forgets all conditions, at a checkpoint or restore. All waiting commands start again then. A
    /// notification takes a turn only if its key has a condition, and a restored replica has none.
    pub(super) fn forget_conditions(&self) {
        self.conditions().clear();
        self.needs().clear();
    }

    /// Notes the size of the timers, while no command runs.
    pub(super) fn count_timers(&self) {
        self.timer_bytes.store(self.timers.page_bytes(), Ordering::Relaxed);
    }

    /// Takes room before an attempt.
    async fn reserve(&self, context: &Context, activity: &Activity, need: Need) -> Option<Need> {
        let room = activity.room()?;
        while !room.take(need).await {
            self.wait_for_room(context, activity, need).await;
        }
        Some(need)
    }

    /// Takes the room for the result of an attempt, or else returns it. Only a client's command can wait.
    async fn lacking_room(
        &self,
        activity: &Activity,
        (reply, effects): (&[u8], &Effects),
        reserved: Option<Need>,
    ) -> Option<Need> {
        let room = activity.room().filter(|_| activity.place().path.is_empty())?;
        let written = if is_error(reply) { 0 } else { effects.bytes() };
        let need =
            room.counted(Need { reply: reply.len().min(self.reply_bytes_max as usize) as u64, written });
        match reserved {
            _ if need == Need::default() => {}
            Some(reserved) => room.exceed(reserved, need).await,
            None if room.take(need).await => {}
            None => return Some(need),
        }
        activity.note_room();
        None
    }

    /// No command notifies the empty key, so the next slot with timers ends the wait.
    async fn wait_for_room(&self, context: &Context, activity: &Activity, need: Need) {
        let until = Some(context.now().plus_ms(1));
        self.needs().insert(context.place().clone(), need);
        activity.note_repeat();
        activity.note_wait(&[], until);
        visitors::beside_own_quota(context, self.wait(Vec::new(), until)).await;
    }

    async fn finish(
        &self,
        application: &impl Application,
        context: &Context,
        activity: &Activity,
        access: Access,
        reply: Vec<u8>,
        effects: Effects,
    ) -> Vec<u8> {
        let (bytes, bytes_max) = (reply.len(), self.reply_bytes_max);
        // The reply of a command that another one started is dropped.
        let committed = if bytes > bytes_max as usize && context.place().path.is_empty() {
            Err(Refusal::ReplyTooLong { bytes, bytes_max })
        } else if is_error(&reply) {
            Ok(())
        } else if access == Access::Read && effects.has_changes() {
            Err(Refusal::ReadsOnly)
        } else {
            match self.check_size(application, context, activity, &effects).await {
                Ok(commits) => self.commit(context, activity, effects, commits).await,
                Err(why) => Err(why),
            }
        };
        match committed.inspect_err(|why| activity.note_obstacle(why.timer_state())) {
            Ok(()) => reply,
            Err(why) => why.reply(),
        }
    }

    /// Refuses to grow a state that exceeds its limit. The size is equal on all replicas only under the lock
    /// of commits, so the result has that lock if the state has a limit.
    async fn check_size(
        &self,
        application: &impl Application,
        context: &Context,
        activity: &Activity,
        effects: &Effects,
    ) -> Result<Option<Commits<'_>>, Refusal> {
        let bytes_max = activity.room().map_or(0, |room| room.state_bytes_max);
        if bytes_max == 0 || !effects.has_changes() {
            return Ok(None);
        }
        let commits = self.commits.lock().await;
        let size =
            application.state().map_or(0, State::page_bytes) + self.timer_bytes.load(Ordering::Relaxed);
        let may_exceed = size.max(effects.bytes()) > bytes_max
            && !declared::frees_space(application, context, &activity.pending().command);
        match if may_exceed { effects.growth(!context.place().path.is_empty()) } else { 0 } {
            growth if growth > bytes_max => Err(Refusal::ExceedsState),
            1.. if size > bytes_max => Err(Refusal::StateFull),
            _ => {
                self.timer_bytes.fetch_add(effects.commands().sum(), Ordering::Relaxed);
                Ok(Some(commits))
            }
        }
    }

    /// Applies all effects or none. All that can fail comes before the first change.
    async fn commit<'a>(
        &'a self,
        context: &Context,
        activity: &Activity,
        mut effects: Effects,
        mut commits: Option<Commits<'a>>,
    ) -> Result<(), Refusal> {
        let (mut at_once, mut delayed) = (Vec::new(), Vec::new());
        for Further { due, place, command } in std::mem::take(&mut effects.further) {
            match due {
                None => at_once.push((place, command)),
                Some(due) => delayed.push(context.unnamed(due, place, command)),
            }
        }
        // The scheduler may refuse a task. So the tasks start first, and each waits for the decision.
        let committed = (!at_once.is_empty()).then(Committed::default);
        let mut decision = None;
        if let Some(committed) = &committed {
            decision = Some(committed.lock().await);
            for (place, command) in at_once {
                context.spawn_after(Arc::clone(committed), place, command).await?;
            }
        }
        // The room of a stream holds only under the lock of commits.
        let mut events = None;
        if !effects.events.is_empty() {
            commits = Some(self.lock_commits(commits).await);
            events = Some(Admitted::check(std::mem::take(&mut effects.events), self.reply_bytes_max)?);
        }
        if !delayed.is_empty() || effects.timers.is_some() {
            let timers = effects.timers.take().unwrap_or_default();
            let named = timers.iter().map(|(name, timer)| (name.as_str(), timer.as_ref()));
            for (name, timer) in delayed.iter().map(|new| ("", Some(&new.timer))).chain(named) {
                activity.writes().note_timer(name, timer.map(|timer| (timer.due, &timer.command[..])));
            }
            self.timers.apply(delayed, &timers).await.map_err(Unavailable::from)?;
        }
        if let Some(admitted) = events {
            admitted.append(activity, context.now());
        }
        if effects.has_writes() || !effects.notified.is_empty() {
            commits = Some(self.lock_commits(commits).await);
        }
        for condition in commits.map(|commits| self.store(commits, activity, effects)).unwrap_or_default() {
            condition.notify_all().await;
        }
        if let Some(mut decision) = decision {
            *decision = true;
        }
        Ok(())
    }

    async fn lock_commits<'a>(&'a self, held: Option<Commits<'a>>) -> Commits<'a> {
        match held {
            Some(commits) => commits,
            None => self.commits.lock().await,
        }
    }

    /// Stores the writes, and returns the conditions to notify.
    fn store(&self, _commits: Commits<'_>, activity: &Activity, mut effects: Effects) -> Vec<Arc<Condvar>> {
        effects.store(&mut activity.writes().all());
        effects.notified.iter().filter_map(|key| self.conditions().remove(key)).collect()
    }

    /// Waits at a key. The scheduler frees the key locks in the same turn, so no notification is lost.
    async fn wait(&self, key: Vec<u8>, until: Option<Timestamp>) {
        let commits = self.commits.lock().await;
        let condition = Arc::clone(self.conditions().entry(key).or_default());
        drop(condition.wait_until(commits, until.map_or(u64::MAX, |until| until.0)).await);
    }

    fn needs(&self) -> MutexGuard<'_, BTreeMap<Place, Need>> {
        self.needs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn conditions(&self) -> MutexGuard<'_, BTreeMap<Vec<u8>, Arc<Condvar>>> {
        self.conditions.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether the command runs in a later block with room than that of its slot.
fn has_waited(context: &Context, activity: &Activity) -> bool {
    activity.room().is_some() && activity.block() != context.place().slot
}

/// Completes the indexes in the attempt that has given `reply`. Their refusal replaces it.
async fn with_indexes(reply: Vec<u8>, activity: &Activity) -> Vec<u8> {
    let Err(why) = Transaction::complete_indexes().await else { return reply };
    activity.note_obstacle(TimerState::parked(&why));
    [ERROR_PREFIX, why.to_string().as_bytes()].concat()
}

/// The reply of a command without effects, or its refusal.
pub(super) fn within_limit(reply: Vec<u8>, bytes_max: u32) -> Vec<u8> {
    let bytes = reply.len();
    if bytes <= bytes_max as usize { reply } else { Refusal::ReplyTooLong { bytes, bytes_max }.reply() }
}

#[cfg(test)]
mod tests;
