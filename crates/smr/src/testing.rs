//! Tests an application without a network. Two replicas execute each command, and run their tasks in
//! different orders. From time to time, the second replica restarts from a checkpoint of the first. So a test
//! fails if replicas of a real service would diverge: because of state outside of checkpoints, the order of a
//! `HashMap`, the machine's clock or its random numbers.
//!
//! The replicas have the scheduler `auto`, and the limits of a new service: on the bytes of a command and of a
//! reply, and on the number of waiting and spawned commands.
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

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use smr_app::state::{Chunk, Section};
use smr_app::{
    AnyHost as _, Application, CommandOutcome, Deadlines, Host, HostCommand, HostEvent, Rulings, SlotWork,
    Strategy,
};
use smr_crypto::{Digest, PublicKey};
use smr_replica::config::{COMMAND_BYTES_MAX, Config};
use smr_replica::scheduling::Scheduling;
use smr_uds::Seeded;
use smr_wire::client::Refusal;
use smr_wire::{ClientId, Slot, Timestamp};

/// Executes `commands` one after the other on a new application, and returns the replies.
///
/// # Panics
/// As [`Service::call`].
pub fn run<A: Application>(make: impl Fn() -> A + 'static, commands: &[&str]) -> Vec<Reply> {
    let mut service = Service::new(make);
    commands.iter().map(|command| service.call(command)).collect()
}

/// The client of [`Service::call`].
const SOMEONE: ClientId = ClientId(PublicKey([0; 32]));

/// An application on two replicas.
pub struct Service<A> {
    make: Box<dyn Fn() -> A>,
    replicas: [Replica<A>; 2],
    slot: Slot,
    now: Timestamp,
    /// Commands that wait on a condition, by their slot.
    waiting: BTreeMap<Slot, String>,
    woken: Vec<(String, Reply)>,
}

impl<A: Application> Service<A> {
    /// A service that has executed no command. `make` creates a new application, as for [`crate::main`].
    pub fn new(make: impl Fn() -> A + 'static) -> Service<A> {
        Service {
            replicas: [1, 2].map(|seed| Replica::new(make(), seed)),
            make: Box::new(make),
            slot: Slot(0),
            now: Timestamp(0),
            waiting: BTreeMap::new(),
            woken: Vec::new(),
        }
    }

    /// Executes a command.
    ///
    /// # Panics
    /// If the answers or states of the replicas differ, or if a checkpoint cannot be restored.
    pub fn call(&mut self, command: impl AsRef<[u8]>) -> Reply {
        self.call_as(SOMEONE, command)
    }

    /// Executes a command of this client, which [`smr_app::Context::caller`] returns.
    ///
    /// # Panics
    /// As [`Service::call`].
    pub fn call_as(&mut self, caller: ClientId, command: impl AsRef<[u8]>) -> Reply {
        let command = command.as_ref();
        if command.len() > COMMAND_BYTES_MAX as usize {
            return Reply::Fault(Refusal::TooLarge.to_string());
        }
        if self.replicas[0].host.due().is_some_and(|due| due <= self.now) {
            self.execute(Vec::new(), "timed commands");
        }
        let text = String::from_utf8_lossy(command).into_owned();
        let reply = self.execute(vec![HostCommand { caller, command: command.to_vec() }], &text);
        let reply = reply.expect("there was one command");
        if reply == Reply::Waits {
            self.waiting.insert(self.slot, text);
        }
        reply
    }

    /// Lets this agreed time pass. Executes the commands that [`smr_app::Context::after`] delayed until then,
    /// and ends waits with a limit.
    ///
    /// # Panics
    /// As [`Service::call`].
    pub fn pass(&mut self, time: Duration) {
        let time_ms = u64::try_from(time.as_millis()).expect("a time that a test can wait for");
        let end = self.now.plus_ms(time_ms);
        while let Some(due) = self.replicas[0].host.due().filter(|due| *due <= end) {
            self.now = self.now.max(due);
            self.execute(Vec::new(), "timed commands");
        }
        self.now = end;
    }

    /// Commands that waited on a condition and have ended since the last call, with their replies.
    pub fn woken(&mut self) -> Vec<(String, Reply)> {
        std::mem::take(&mut self.woken)
    }

    /// Executes a slot on both replicas and compares them. Returns the reply to its first command.
    fn execute(&mut self, commands: Vec<HostCommand>, what: &str) -> Option<Reply> {
        self.slot = self.slot.next();
        let (slot, time) = (self.slot, self.now);
        let seed = Digest::of("SMRCLOUD-TESTING-V1", &[&slot.0.to_le_bytes()]);
        let rulings = Rulings { deadlines: Some(Deadlines::new()), ..Rulings::default() };
        // Only a slot without commands starts the delayed ones, so that no command overtakes them.
        let timers = commands.is_empty();
        let work = SlotWork { slot, time, seed, commands, timers, fill: true, rulings };
        let [first, second] = self.replicas.each_mut().map(|replica| replica.execute(work.clone()));
        assert_eq!(first, second, "two replicas answer differently to: {what}");
        let [chunks, others] = self.replicas.each_mut().map(|replica| replica.checkpoint(slot));
        assert!(digests(&chunks) == digests(&others), "two replicas come to different states after: {what}");
        if slot.0.is_power_of_two() {
            self.replicas[1] = Replica::new((self.make)(), slot.0 + 2);
            self.replicas[1].restore(slot, chunks, what);
        }
        let (outcomes, late) = first;
        for (slot, outcome) in late {
            let command = self.waiting.remove(&slot).expect("it waited");
            self.woken.push((command, Reply::of(Some(outcome))));
        }
        outcomes.into_iter().next().map(Reply::of)
    }
}

impl<A> fmt::Debug for Service<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Service").field("slot", &self.slot).field("now", &self.now).finish_non_exhaustive()
    }
}

fn digests(chunks: &[Chunk]) -> Vec<Digest> {
    chunks.iter().map(Chunk::digest).collect()
}

/// Outcomes of a slot's commands, and of earlier waiting commands by their slots.
type Outcomes = (Vec<Option<CommandOutcome>>, Vec<(Slot, CommandOutcome)>);

struct Replica<A> {
    host: Host<A>,
    events: Arc<Mutex<Vec<HostEvent>>>,
    order: Seeded,
}

impl<A: Application> Replica<A> {
    fn new(application: A, seed: u64) -> Replica<A> {
        let events = Arc::new(Mutex::new(Vec::new()));
        let sink = Arc::clone(&events);
        let sink = Arc::new(move |event| sink.lock().unwrap_or_else(PoisonError::into_inner).push(event));
        let config = Config::default().host_config(&Scheduling::auto());
        let host = Host::new(application, config, sink).expect("the settings are in range");
        Replica { host, events, order: Seeded::new(seed) }
    }

    /// The only event of the previous operation.
    fn event(&mut self) -> Option<HostEvent> {
        self.order.run(self.host.scheduler());
        self.events.lock().unwrap_or_else(PoisonError::into_inner).pop()
    }

    fn execute(&mut self, work: SlotWork) -> Outcomes {
        self.host.execute(work).expect("slots come in order");
        match self.event() {
            Some(HostEvent::Executed { outcomes, late, .. }) => {
                (outcomes, late.into_iter().map(|late| (late.slot, late.outcome)).collect())
            }
            other => {
                panic!("the command never ends: it waits for something that no command gives ({other:?})")
            }
        }
    }

    fn checkpoint(&mut self, slot: Slot) -> Vec<Chunk> {
        self.host.checkpoint(slot, Strategy::Quiescent).expect("the slot is the last one");
        match self.event() {
            Some(HostEvent::Checkpointed { state, .. }) => {
                Section::flat(&state.sections().expect("memory is sound"))
            }
            other => panic!("the application gives no checkpoint: {other:?}"),
        }
    }

    fn restore(&mut self, slot: Slot, chunks: Vec<Chunk>, what: &str) {
        self.host.restore(slot, chunks);
        match self.event() {
            Some(HostEvent::Restored { result: Ok(()), .. }) => {}
            other => panic!("the checkpoint after `{what}` cannot be restored: {other:?}"),
        }
    }
}

/// The result of a command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reply {
    /// The application's reply.
    Answer(Vec<u8>),
    /// The reason for a missing reply, such as a panic. A client gets a failure.
    Fault(String),
    /// The command waits on a condition. [`Service::woken`] returns its reply.
    Waits,
}

impl Reply {
    fn of(outcome: Option<CommandOutcome>) -> Reply {
        match outcome {
            Some(CommandOutcome::Answer(bytes)) => Reply::Answer(bytes),
            Some(CommandOutcome::Fault(fault)) => Reply::Fault(fault.to_string()),
            None => Reply::Waits,
        }
    }
}

impl PartialEq<&str> for Reply {
    fn eq(&self, text: &&str) -> bool {
        matches!(self, Reply::Answer(bytes) if bytes == text.as_bytes())
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reply::Answer(bytes) => f.write_str(&String::from_utf8_lossy(bytes)),
            Reply::Fault(why) => f.write_str(why),
            Reply::Waits => f.write_str("the command waits"),
        }
    }
}
