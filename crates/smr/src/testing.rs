//! Tests an application without a network. Two replicas execute each command, and run their tasks in
//! different orders. From time to time, the second replica restarts from a checkpoint of the first. So a test
//! fails if replicas of a real service would diverge: because of state outside of checkpoints, the order of a
//! `HashMap`, the machine's clock or its random numbers.
//!
//! The replicas have the scheduler `auto`, and the limits of a new service: on the bytes of a command and of
//! a reply, and on the number of waiting and spawned commands.
//!
//! ```
//! use std::time::Duration;
//! use smr::testing::{Reply, Service};
//! # use smr::{Application, Cell, Context, State};
//! # struct Egg { state: State, done: Cell<bool> }
//! # impl Egg {
//! #     fn new() -> Egg {
//! #         let mut state = State::new();
//! #         Egg { done: state.cell("done", || false), state }
//! #     }
//! # }
//! # impl Application for Egg {
//! #     async fn execute(&self, ctx: &Context, command: &[u8]) -> Vec<u8> {
//! #         match command {
//! #             b"boil" => ctx.after(240_000, b"ring".to_vec()).await.map_or("no", |()| "ok").into(),
//! #             b"ring" => {
//! #                 let mut done = self.done.lock().await;
//! #                 *done = true;
//! #                 done.notify_all().await;
//! #                 Vec::new()
//! #             }
//! #             _ => {
//! #                 let mut done = self.done.lock().await;
//! #                 while !*done { done = done.wait().await; }
//! #                 b"ready".to_vec()
//! #             }
//! #         }
//! #     }
//! #     fn state(&self) -> Option<&State> { Some(&self.state) }
//! # }
//!
//! let mut service = Service::new(Egg::new);
//! assert_eq!(service.call("boil"), "ok");
//! assert_eq!(service.call("eat"), Reply::Waits);
//! service.pass(Duration::from_secs(240));
//! assert_eq!(service.woken(), [("eat".to_owned(), Reply::Answer(b"ready".to_vec()))]);
//! ```
//!
//! # Lost updates and deadlocks
//!
//! Commands of a program that is not [atomic](Application::atomic) can interfere when they run side by side.
//! [`run_interleaved`] and [`Service::interleaved`] add a check for that to an ordinary test, and
//! [`Service::call_together`] runs chosen commands side by side. They panic if a command ends with a
//! deadlock, or if replies and state equal those of no serial order. Spawned and delayed commands that start
//! in one slot run side by side too, so every test checks them.
//!
//! ```should_panic
//! # use smr::{Application, Context, State, Table};
//! # struct Visits { state: State, pages: Table<String, u64> }
//! # impl Visits {
//! #     fn new() -> Visits {
//! #         let mut state = State::new();
//! #         Visits { pages: state.table("pages"), state }
//! #     }
//! # }
//! impl Application for Visits {
//!     async fn execute(&self, _: &Context, _: &[u8]) -> Vec<u8> {
//!         let count = self.pages.get("home").await.unwrap_or(0);
//!         // Another command can write here.
//!         *self.pages.lock("home").await = Some(count + 1);
//!         b"ok".to_vec()
//!     }
//!
//!     fn atomic(&self) -> bool {
//!         false
//!     }
//! #   fn state(&self) -> Option<&State> { Some(&self.state) }
//! }
//!
//! // Panics: "lost update: `visit` and `visit` ran side by side, ... Entry: pages[home]. ..."
//! smr::testing::run_interleaved(Visits::new, &["visit"]);
//! ```
//!
//! The search is bounded. It tries all orders of up to 4 commands. Of more, it tries the given order, and
//! then all pairs of the first 8. It compares started commands only with each other, and does not reorder
//! woken ones. Where that leaves a doubt, the test passes and prints a line that begins with `undecided`.

mod release;
mod visitors;

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::de::DeserializeOwned;
use smr_crypto::{Digest, PublicKey};
use smr_exec::host::HostState;
use smr_exec::host::release::Driven as _;
use smr_exec::{Application, CommandOutcome, HostCommand, SlotRules, SlotWork};
use smr_replica::config::COMMAND_BYTES_MAX;
use smr_state::Chunk;
use smr_trial::interleavings::{Checker, Schedule};
use smr_trial::local::{Fresh, LocalReplica, Outcomes};
use smr_trial::{Caller, Event};
use smr_wire::client::Refusal;
use smr_wire::{ClientId, Slot, Timestamp};

pub use release::Refused;
pub use smr_trial::User;

/// Executes `commands` one after the other on a new application, and returns the replies.
///
/// # Panics
/// As [`Service::call`].
pub fn run<A: Application>(make: impl Fn() -> A + 'static, commands: &[&str]) -> Vec<Reply> {
    let mut service = Service::new(make);
    commands.iter().map(|command| service.call(command)).collect()
}

/// As [`run`], on a [`Service::interleaved`]: it also checks the commands for
/// [lost updates and deadlocks](self#lost-updates-and-deadlocks).
///
/// # Panics
/// As [`Service::call_together`].
pub fn run_interleaved<A: Application>(make: impl Fn() -> A + 'static, commands: &[&str]) -> Vec<Reply> {
    let mut service = Service::interleaved(make);
    commands.iter().map(|command| service.call(command)).collect()
}

/// The client of [`Service::call`].
const SOMEONE: ClientId = ClientId(PublicKey([0; 32]));

/// An application on two replicas.
pub struct Service<A> {
    make: Box<dyn Fn() -> A>,
    replicas: [LocalReplica; 2],
    slot: Slot,
    now: Timestamp,
    /// Commands that wait on a condition, by their slot and position.
    waiting: BTreeMap<(Slot, u32), String>,
    woken: Vec<(String, Reply)>,
    /// The state after the last slot.
    checkpoint: Option<Vec<Chunk>>,
    checker: Checker,
    /// Those that the test has not taken yet.
    events: Vec<Event>,
    command_bytes_max: u32,
    visitors: BTreeMap<ClientId, Caller>,
}

impl<A: Application> Service<A> {
    /// A service that has executed no command. `make` creates a new application, as for [`crate::main`].
    pub fn new(make: impl Fn() -> A + 'static) -> Service<A> {
        let replicas = [1, 2].map(|seed| LocalReplica::seeded(make(), Schedule::Auto, seed));
        Service {
            replicas,
            make: Box::new(make),
            slot: Slot(0),
            now: Timestamp(0),
            waiting: BTreeMap::new(),
            woken: Vec::new(),
            checkpoint: None,
            checker: Checker::default(),
            events: Vec::new(),
            command_bytes_max: COMMAND_BYTES_MAX,
            visitors: BTreeMap::new(),
        }
    }

    /// As [`Service::new`], but each call also runs its command side by side with itself, and with each of
    /// the last 8 distinct commands. That happens on copies of the state, so the replies stay the same. The
    /// call panics at a [lost update or a deadlock](self#lost-updates-and-deadlocks).
    pub fn interleaved(make: impl Fn() -> A + 'static) -> Service<A> {
        let mut service = Service::new(make);
        service.checker.interleave();
        service
    }

    /// For an application whose service has another setting `command_bytes_max` than the default.
    pub fn set_command_bytes_max(&mut self, bytes: u32) {
        self.command_bytes_max = bytes;
    }

    /// Executes a command.
    ///
    /// # Panics
    /// If the answers or states of the replicas differ, if a checkpoint cannot be restored, or at a
    /// [lost update or a deadlock](self#lost-updates-and-deadlocks) of spawned or delayed commands.
    pub fn call(&mut self, command: impl AsRef<[u8]>) -> Reply {
        self.call_as(SOMEONE, command)
    }

    /// Executes a [declared](crate::Commands) command with a JSON `object` of named arguments, as the gateway
    /// does.
    ///
    /// # Panics
    /// As [`Service::call`].
    pub fn call_named(&mut self, verb: &str, object: &str) -> Reply {
        self.call_named_as(SOMEONE, verb, object)
    }

    /// As [`Service::call_named`], for this client or [visitor](Service::sign_in).
    ///
    /// # Panics
    /// As [`Service::call`].
    pub fn call_named_as(&mut self, caller: ClientId, verb: &str, object: &str) -> Reply {
        self.call_as(caller, smr_schema::form::named(verb, object))
    }

    /// Executes a command of this client or [visitor](Service::sign_in), which [`smr_exec::Context::caller`]
    /// returns.
    ///
    /// # Panics
    /// As [`Service::call`].
    pub fn call_as(&mut self, caller: ClientId, command: impl AsRef<[u8]>) -> Reply {
        self.call_together_as([(caller, command)]).remove(0)
    }

    /// Executes commands side by side in one slot, as if several clients had sent them at once. Returns their
    /// replies in the same order.
    ///
    /// # Panics
    /// As [`Service::call`], and at a [lost update or a deadlock](self#lost-updates-and-deadlocks).
    pub fn call_together(&mut self, commands: impl IntoIterator<Item: AsRef<[u8]>>) -> Vec<Reply> {
        self.call_together_as(commands.into_iter().map(|command| (SOMEONE, command)))
    }

    /// As [`Service::call_together`], with a client for each command.
    ///
    /// # Panics
    /// As [`Service::call_together`].
    pub fn call_together_as<C: AsRef<[u8]>>(
        &mut self,
        calls: impl IntoIterator<Item = (ClientId, C)>,
    ) -> Vec<Reply> {
        let command = |(caller, command): (ClientId, C)| self.command_of(caller, command.as_ref());
        let commands: Vec<HostCommand> = calls.into_iter().map(command).collect();
        if self.replicas[0].host().observe().due().is_some_and(|due| due <= self.now) {
            self.execute(Vec::new());
        }
        let bytes_max = self.command_bytes_max as usize;
        let fits = |command: &&HostCommand| command.split().1.len() <= bytes_max;
        let mut replies = self.execute(commands.iter().filter(fits).cloned().collect()).into_iter();
        let reply = |command| match fits(&command) {
            true => replies.next().expect("each command has a reply"),
            false => Reply::Fault(Refusal::TooLarge.to_string()),
        };
        commands.iter().map(reply).collect()
    }

    /// Lets this agreed time pass. Executes the commands that [`smr_exec::Context::after`] delayed until
    /// then, and ends waits with a limit.
    ///
    /// # Panics
    /// As [`Service::call`].
    pub fn pass(&mut self, time: Duration) {
        let time_ms = u64::try_from(time.as_millis()).expect("a time that a test can wait for");
        let end = self.now.plus_ms(time_ms);
        while let Some(due) = self.replicas[0].host().observe().due().filter(|due| *due <= end) {
            self.now = self.now.max(due);
            self.execute(Vec::new());
        }
        self.now = end;
    }

    /// Commands that waited on a condition and have ended since the last call, with their replies.
    pub fn woken(&mut self) -> Vec<(String, Reply)> {
        std::mem::take(&mut self.woken)
    }

    /// The events that commands have appended to `stream` since the last call for it, in order. The stream
    /// need not be readable.
    ///
    /// # Panics
    /// If the JSON of an event is no `T`.
    pub fn events<T: DeserializeOwned>(&mut self, stream: &str) -> Vec<T> {
        let value = |Event { number, json, .. }| {
            serde_json::from_str(&json)
                .unwrap_or_else(|error| panic!("event {number} of `{stream}` is {json}: {error}"))
        };
        self.events.extract_if(.., |event| event.stream == stream).map(value).collect()
    }

    /// The timers and spawned commands that have ended with a fault, by time. Their
    /// [states](smr_state::TimerState::reason) have the reasons.
    #[must_use]
    pub fn parked(&self) -> Vec<smr_state::Timer> {
        let state = self.checkpoint.as_ref().and_then(|chunks| HostState::read(chunks).ok());
        state.map(|(state, _)| state.parked_timers().collect()).unwrap_or_default()
    }

    /// Executes a slot on both replicas and compares them. Returns the replies to its commands.
    fn execute(&mut self, commands: Vec<HostCommand>) -> Vec<Reply> {
        let work = self.next_slot(commands);
        self.execute_slot(&work)
    }

    fn execute_slot(&mut self, work: &SlotWork) -> Vec<Reply> {
        let texts: Vec<String> =
            work.commands.iter().map(|one| String::from_utf8_lossy(one.split().1).into_owned()).collect();
        let what = if texts.is_empty() { "timed commands".to_owned() } else { texts.join("; ") };
        let slot = work.slot;
        let [first, second] = self.replicas.each_mut().map(|replica| or_panic(replica.execute(work.clone())));
        assert_eq!(first, second, "two replicas answer differently to: {what}");
        self.events.extend(self.replicas[0].take_appended());
        let [chunks, others] = self.replicas.each_mut().map(|replica| or_panic(replica.checkpoint(slot)));
        assert!(digests(&chunks) == digests(&others), "two replicas come to different states after: {what}");
        if slot.0.is_power_of_two() {
            self.replicas[1] = LocalReplica::seeded((self.make)(), Schedule::Auto, slot.0 + 2);
            if let Err(why) = self.replicas[1].restore(slot, chunks.clone()) {
                panic!("the checkpoint after `{what}` cannot be restored: {why}");
            }
        }
        let before = self.checkpoint.replace(chunks);
        self.check(before, work);
        let Outcomes { outcomes, late } = first;
        for ((position, outcome), text) in (0..).zip(&outcomes).zip(texts) {
            if outcome.is_none() {
                self.waiting.insert((slot, position), text);
            }
        }
        for late in late {
            let command = self.waiting.remove(&(late.slot, late.position)).expect("it waited");
            self.woken.push((command, Reply::of(Some(late.outcome))));
        }
        outcomes.into_iter().map(Reply::of).collect()
    }

    fn next_slot(&mut self, commands: Vec<HostCommand>) -> SlotWork {
        self.slot = self.slot.next();
        let (slot, time) = (self.slot, self.now);
        let seed = Digest::of("SMRCLOUD-TESTING-V1", &[&slot.0.to_le_bytes()]);
        // Only a slot without commands starts the delayed ones, so that no command overtakes them.
        let timers = commands.is_empty();
        SlotWork { slot, time, seed, commands, timers, fill: true, rules: SlotRules::default() }
    }

    /// Panics at a lost update or a deadlock. `before` is the previous checkpoint, if there is one.
    fn check(&mut self, before: Option<Vec<Chunk>>, work: &SlotWork) {
        let started = self.replicas[0].take_started();
        if self.replicas[0].host().observe().is_atomic() || !self.checker.wants(work, &started) {
            return;
        }
        let initial = || or_panic(LocalReplica::seeded((self.make)(), Schedule::Auto, 1).checkpoint(Slot(0)));
        let findings =
            self.checker.check(&mut Fresh(&*self.make), &before.unwrap_or_else(initial), work, &started);
        findings.undecided.iter().for_each(|why| eprintln!("{why}"));
        let messages: Vec<String> = findings.anomalies.into_iter().map(|anomaly| anomaly.message).collect();
        assert!(messages.is_empty(), "{}", messages.join("\n"));
    }
}

fn or_panic<T>(result: Result<T, impl fmt::Display>) -> T {
    result.unwrap_or_else(|why| panic!("{why}"))
}

impl<A> fmt::Debug for Service<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Service").field("slot", &self.slot).field("now", &self.now).finish_non_exhaustive()
    }
}

fn digests(chunks: &[Chunk]) -> Vec<Digest> {
    chunks.iter().map(Chunk::digest).collect()
}

/// The result of a command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reply {
    /// The application's [answer](crate::answer). It compares with the text that a caller sees.
    Answer(Vec<u8>),
    /// The reason for a missing reply, such as a panic. A client gets a failure.
    Fault(String),
    /// The command waits on a condition. [`Service::woken`] returns its reply.
    Waits,
}

impl Reply {
    fn of(outcome: Option<CommandOutcome>) -> Reply {
        match outcome {
            Some(CommandOutcome::Answer(bytes)) => {
                smr_exec::declared::decode(bytes).map_or_else(Reply::Fault, Reply::Answer)
            }
            Some(CommandOutcome::Fault(fault)) => Reply::Fault(fault.to_string()),
            None => Reply::Waits,
        }
    }
}

impl PartialEq<&str> for Reply {
    fn eq(&self, text: &&str) -> bool {
        matches!(self, Reply::Answer(bytes) if crate::answer::decode(bytes.clone()).bytes == text.as_bytes())
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reply::Answer(bytes) => {
                f.write_str(&String::from_utf8_lossy(&crate::answer::decode(bytes.clone()).bytes))
            }
            Reply::Fault(why) => f.write_str(why),
            Reply::Waits => f.write_str("the command waits"),
        }
    }
}
