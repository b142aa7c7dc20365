//! Runs timers and spawned commands. No client learns how they end. So the host keeps each one that could not
//! run; see [`crate::timers`].

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use smr_state::hosting::KeyedTimer;
use smr_state::{Place, Timer, TimerState};
use smr_wire::client::is_error;
use smr_wire::{Timestamp, answer};

use super::activity::{Activity, watched};
use super::pending::{Allowed, PendingCommand};
use super::queue::Ticket;
use super::streams::has_room;
use super::tentative::Supervision;
use super::{Around, Inner, ROOM, Reply};
use crate::application::declared::{self, Origin};
use crate::application::{Application, Committed, Unavailable};
use crate::timers::{Pauses, Restraints, TimerRules, Timers};

/// The text of the refusal itself may differ between the builds of a program.
const NOT_TAKEN: &str = "the program does not take its verb or its arguments";

/// The cause of a further command.
pub(super) enum Starter {
    /// With a decision, the further command runs only if this one commits.
    Command(Option<Committed>),
    Timer(Arc<KeyedTimer>),
}

impl<A: Application> Inner<A> {
    /// Admits a task that starts the due timers.
    pub(super) fn admit_timers(self: &Arc<Self>, ticket: Ticket, rules: Arc<(TimerRules, Supervision)>) {
        let host = Arc::downgrade(self);
        let make = move || start_timers(host.clone(), ticket, Arc::clone(&rules));
        let admitted = self.scheduler.admit_restartable(make, self.follow(ticket));
        assert!(admitted.expect(ROOM) == ticket.0, "scheduler and execution queue number tasks differently");
    }
}

impl<A: Application> Around<A> {
    /// Starts a command in the block of its parent.
    pub(super) async fn start(&self, pending: PendingCommand, starter: Starter) -> Result<(), Unavailable> {
        let Around { ticket: parent, now, .. } = *self;
        let host = self.host.upgrade().ok_or(Unavailable::NoHost)?;
        let activity = host.queue().spawned(parent, pending);
        let child = Arc::new(Child { host: self.host.clone(), parent, activity, starter, now });
        let surroundings = Arc::new(Around { host: self.host.clone(), ..*self });
        let (application, atomic, _) = host.into_parts();
        smr_scheduler::spawn(async move {
            if let Starter::Command(Some(committed)) = &child.starter
                && !*committed.lock().await
            {
                return;
            }
            let (faulted, activity) = (Arc::clone(&child), &*child.activity);
            smr_scheduler::on_fault(move |fault| async move {
                faulted.hold(stopped(&faulted.activity).unwrap_or_else(|| TimerState::parked(&fault))).await;
            });
            let PendingCommand { command, allowed, .. } = activity.pending();
            let context = activity.pending().context(now, surroundings);
            let reply = match atomic {
                Some(atomic) => atomic.execute(&*application, &context, activity).await,
                // Its writes could not be undone.
                None if !allowed.includes(&*application, &context, command) => {
                    return child.hold(TimerState::STATE_FULL).await;
                }
                None => watched(activity, declared::execute(&*application, &context, command)).await,
            };
            if let Some(state) = obstacle(&*application, activity, &reply) {
                child.hold(state).await;
            } else if let Some(reason) = answer::decode(reply).reason() {
                activity.note_refusal(reason);
            }
        })
        .await;
        Ok(())
    }
}

async fn start_timers<A: Application>(
    host: Weak<Inner<A>>,
    ticket: Ticket,
    rules: Arc<(TimerRules, Supervision)>,
) -> Reply {
    let Some(host) = host.upgrade() else { return Ok(Vec::new()) };
    let Some((own, now)) = host.queue().begins(ticket) else { return Ok(Vec::new()) };
    let around = Around { host: Arc::downgrade(&host), ticket, now };
    let (application, atomic, timers) = host.into_parts();
    smr_scheduler::set_time(now.0, u64::MAX);
    smr_scheduler::wake_due().await;
    let (rules, supervision) = &*rules;
    let commits = atomic.as_ref().map(|atomic| &*atomic.commits);
    if let (Some(by_ms), Some(commits), Some(state)) = (rules.set_back_ms(), commits, application.state()) {
        let _commits = commits.lock().await;
        state.set_leases_back(by_ms);
    }
    if let (Some(atomic), Some(state)) = (&atomic, application.state())
        && state.expiring_streams().next().is_some()
    {
        let _commits = atomic.commits.lock().await;
        state.expiring_streams().for_each(|stream| stream.with(|log| log.expire(now)));
    }
    let has_room = |stream: Option<&str>, bytes| {
        stream.map_or(!rules.is_state_full, |stream| has_room(&*application, stream, bytes))
    };
    let pauses = Pauses::new(&supervision.paused);
    let restraints = Restraints::new(&supervision.parked, &pauses);
    let taken = timers.take_due(now, rules, restraints, commits, &has_room).await;
    let places = (0..).map(|index| Place { path: vec![index], ..own.place().clone() });
    let due = Arc::new(Due { all: places.zip(taken.into_iter().map(Arc::new)).collect(), started: 0.into() });
    let (rest, kept_by) = (Arc::clone(&due), Arc::clone(&timers));
    smr_scheduler::on_fault(move |_| async move { rest.return_to(&kept_by).await });
    let allowed = if rules.is_state_full { Allowed::ReadingOrFreeing } else { Allowed::All };
    for (place, keyed) in &due.all {
        if keyed.timer.state.is_parked() {
            timers.hold(KeyedTimer::clone(keyed), place).await;
        } else {
            let pending =
                PendingCommand::child(place.clone(), keyed.timer.caller, keyed.timer.command.clone());
            let starter = Starter::Timer(Arc::clone(keyed));
            if around.start(PendingCommand { allowed, ..pending }, starter).await.is_err() {
                break;
            }
        }
        due.started.fetch_add(1, Ordering::Relaxed);
    }
    Ok(Vec::new())
}

/// The timers of a slot.
struct Due {
    all: Vec<(Place, Arc<KeyedTimer>)>,
    started: AtomicUsize,
}

impl Due {
    /// Leaves those for a later slot that the scheduler had no room for.
    async fn return_to(&self, timers: &Timers) {
        for (place, keyed) in &self.all[self.started.load(Ordering::Relaxed)..] {
            timers.hold(KeyedTimer::clone(keyed), place).await;
        }
    }
}

/// A further command. It counts in its block until its task is dropped, however that ends.
struct Child<A: Application> {
    host: Weak<Inner<A>>,
    parent: Ticket,
    activity: Arc<Activity>,
    starter: Starter,
    now: Timestamp,
}

impl<A: Application> Child<A> {
    async fn hold(&self, state: TimerState) {
        let Some(timers) = self.host.upgrade().map(|host| Arc::clone(&host.timers)) else { return };
        let PendingCommand { caller, place, command, .. } = self.activity.pending();
        let mut keyed = match &self.starter {
            Starter::Timer(keyed) => KeyedTimer::clone(keyed),
            Starter::Command(_) => {
                let timer = Timer::scheduled("", self.now, *caller, command.clone());
                KeyedTimer::at(place, timer.set_at(Some(self.now)))
            }
        };
        self.activity.note_obstacle(state.clone());
        keyed.timer.state = state;
        timers.hold(keyed, place).await;
    }
}

impl<A: Application> Drop for Child<A> {
    fn drop(&mut self) {
        if let Some(host) = self.host.upgrade() {
            host.queue().spawned_ended(self.parent);
            host.pump();
        }
    }
}

/// The state of a command that has ended with `reply`. `None` if it has run: a refusal of its handler is a
/// decision of the application.
fn obstacle(application: &impl Application, activity: &Activity, reply: &[u8]) -> Option<TimerState> {
    let raised = || declared::fault_in(reply).filter(|_| activity.writes().has_raised());
    let is_unknown = || {
        activity.writes().is_undecodable()
            || application.check_command(&activity.pending().command, Origin::Program).is_err()
    };
    stopped(activity)
        .or_else(|| activity.obstacle().cloned())
        .or_else(|| raised().map(|fault| TimerState::parked(&declared::cause_of(&fault))))
        .or_else(|| (is_error(reply) && is_unknown()).then(|| TimerState::parked(&NOT_TAKEN)))
}

fn stopped(activity: &Activity) -> Option<TimerState> {
    activity.fault().map(|fault| TimerState::parked(&declared::cause_of(&fault.to_string())))
}
