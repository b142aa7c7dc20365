//! Executes the commands of an [atomic](Application::atomic) application, by strict two-phase locking.
//!
//! ```text
//!   attempt --reply-----> check the limits --> commit --> the task ends, which frees its key locks
//!      |  \--refusal, fault-------------------------------^
//!      |--victim of a deadlock--> the next attempt, once the oldest command of the cycle has ended
//!      \--waits at a key--------> frees its key locks, and starts from the top when it is notified
//! ```
//!
//! The pages of a table depend on the order of writes. So a commit holds one lock of the scheduler, which
//! orders all commits equally on all replicas. Locks of single stripes would cost a turn each, and a turn
//! waits for the work of other commands.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, MutexGuard, PoisonError};

use smr_scheduler::{Access, Condvar, Mutex};
use smr_state::hosting::{Effects, Further, Interrupt, Transaction};
use smr_state::{State, TimerState};
use smr_wire::client::{ERROR_PREFIX, is_error};
use smr_wire::stream::{Answer, Request};
use smr_wire::{Timestamp, delivery};

use super::activity::{Activity, watched};
use super::streams::{Admitted, NoRoom, page_room};
use crate::application::{Application, Committed, Context, Unavailable, declared};
use crate::timers::Timers;

/// What the commands of an atomic application share.
#[derive(Debug)]
pub(super) struct Atomic {
    pub(super) commits: Arc<Mutex<()>>,
    /// The conditions of keys at which a command has waited. They change only under the lock of commits.
    conditions: std::sync::Mutex<BTreeMap<Vec<u8>, Arc<Condvar>>>,
    timers: Arc<Timers>,
    reply_bytes_max: u32,
}

/// The reason why a command does not commit. The texts are replies, so all replicas must have the same.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("the reply has {bytes} bytes, but at most {bytes_max} are allowed")]
    ReplyTooLong { bytes: usize, bytes_max: u32 },
    #[error("the command is declared to only read, but it wrote or started another command")]
    ReadsOnly,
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
            _ => TimerState::parked(self),
        }
    }
}

impl Atomic {
    pub(super) fn new(timers: Arc<Timers>, reply_bytes_max: u32) -> Atomic {
        let commits = Arc::new(Mutex::new(()));
        Atomic { commits, conditions: std::sync::Mutex::default(), timers, reply_bytes_max }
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
        let attempt = move || async move {
            let access = if declared::only_reads(application, context, command) {
                Access::Read
            } else {
                Access::Write
            };
            let run = async {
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
            !context.place().path.is_empty()
                && !activity.pending().allowed.includes(application, context, command)
                && !is_error(reply)
                && effects.grow_state()
        };
        Box::pin(async move {
            loop {
                match watched(activity, attempt()).await.filter(|_| activity.fault().is_none()) {
                    // The execution queue replaces the reply by the fault.
                    None => return Vec::new(),
                    Some((_, Ok((reply, effects)))) if needs_room(&reply, &effects) => {
                        activity.note_obstacle(TimerState::STATE_FULL);
                        return Vec::new();
                    }
                    Some((access, Ok((reply, effects)))) => {
                        return self.finish(context, activity, access, reply, effects).await;
                    }
                    Some((_, Err(Interrupt::Undone))) => activity.note_repeat(),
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
    }

    async fn finish(
        &self,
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
            self.commit(context, activity, effects).await
        };
        match committed.inspect_err(|why| activity.note_obstacle(why.timer_state())) {
            Ok(()) => reply,
            Err(why) => why.reply(),
        }
    }

    /// Applies all effects or none. All that can fail comes before the first change.
    async fn commit(
        &self,
        context: &Context,
        activity: &Activity,
        mut effects: Effects,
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
            let commits = self.commits.lock().await;
            events =
                Some((commits, Admitted::check(std::mem::take(&mut effects.events), self.reply_bytes_max)?));
        }
        if !delayed.is_empty() || effects.timers.is_some() {
            let timers = effects.timers.take().unwrap_or_default();
            let named = timers.iter().map(|(name, timer)| (name.as_str(), timer.as_ref()));
            for (name, timer) in delayed.iter().map(|new| ("", Some(&new.timer))).chain(named) {
                activity.writes().note_timer(name, timer.map(|timer| (timer.due, &timer.command[..])));
            }
            self.timers.apply(delayed, &timers).await.map_err(Unavailable::from)?;
        }
        let commits = match events {
            Some((commits, admitted)) => {
                admitted.append(activity, context.now());
                Some(commits)
            }
            None if effects.has_writes() || !effects.notified.is_empty() => Some(self.commits.lock().await),
            None => None,
        };
        for condition in commits.map(|commits| self.store(commits, activity, effects)).unwrap_or_default() {
            condition.notify_all().await;
        }
        if let Some(mut decision) = decision {
            *decision = true;
        }
        Ok(())
    }

    /// Stores the writes, and returns the conditions to notify.
    fn store(
        &self,
        _commits: smr_scheduler::MutexGuard<'_, ()>,
        activity: &Activity,
        mut effects: Effects,
    ) -> Vec<Arc<Condvar>> {
        effects.store(&mut activity.writes().all());
        effects.notified.iter().filter_map(|key| self.conditions().remove(key)).collect()
    }

    /// Waits at a key. The scheduler frees the key locks in the same turn, so no notification is lost.
    async fn wait(&self, key: Vec<u8>, until: Option<Timestamp>) {
        let commits = self.commits.lock().await;
        let condition = Arc::clone(self.conditions().entry(key).or_default());
        drop(condition.wait_until(commits, until.map_or(u64::MAX, |until| until.0)).await);
    }

    fn conditions(&self) -> MutexGuard<'_, BTreeMap<Vec<u8>, Arc<Condvar>>> {
        self.conditions.lock().unwrap_or_else(PoisonError::into_inner)
    }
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
