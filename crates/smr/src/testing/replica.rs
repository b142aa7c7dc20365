//! A replica of the test kit: a host whose tasks run on the thread of the test, in a seeded order.

use std::sync::{Arc, Mutex, PoisonError};

use smr_app::Behaviour;
use smr_app::host::SlotRules;
use smr_app::host::release::Driven;
use smr_app::state::{Chunk, Section};
use smr_app::{
    AnyHost, Application, CommandOutcome, Host, HostEvent, LateOutcome, SlotWork, Strategy, WhichCommand,
};
use smr_replica::config::Config;
use smr_replica::scheduling::Scheduling;
use smr_trial::interleavings::{Ran, Schedule, Scratch};
use smr_uds::Seeded;
use smr_wire::Slot;

/// Outcomes of a slot's commands, and of earlier waiting commands.
type Outcomes = (Vec<Option<CommandOutcome>>, Vec<LateOutcome>);

pub(super) struct Replica<A> {
    pub(super) host: Host<A>,
    pub(super) is_atomic: bool,
    events: Arc<Mutex<Vec<HostEvent>>>,
    order: Seeded,
}

impl<A: Application> Replica<A> {
    pub(super) fn hosting(application: A, scheduling: &Scheduling, seed: u64) -> Replica<A> {
        let events = Arc::new(Mutex::new(Vec::new()));
        let sink = Arc::clone(&events);
        let sink = Arc::new(move |event| sink.lock().unwrap_or_else(PoisonError::into_inner).push(event));
        let (is_atomic, config) = (application.atomic(), Config::default().host_config(scheduling));
        let host = Host::new(application, config, sink).expect("the settings are in range");
        Replica { host, is_atomic, events, order: Seeded::new(seed) }
    }

    pub(super) fn execute(&mut self, work: SlotWork, rules: SlotRules) -> Result<Outcomes, String> {
        self.host.execute_under(work, rules).expect("slots come in order");
        match self.event() {
            Some(HostEvent::Executed { outcomes, mut late, .. }) => {
                late.retain(|late| !late.is_push());
                Ok((outcomes, late))
            }
            other => Err(format!(
                "the command never ends: it waits for something that no command gives ({other:?})"
            )),
        }
    }

    pub(super) fn checkpoint(&mut self, slot: Slot) -> Result<Vec<Chunk>, String> {
        self.host.checkpoint(slot, Strategy::Quiescent).expect("the slot is the last one");
        match self.event() {
            Some(HostEvent::Checkpointed { state, .. }) => {
                Ok(Section::flat(&state.sections().expect("memory is sound")))
            }
            other => Err(format!("the application gives no checkpoint: {other:?}")),
        }
    }

    pub(super) fn restore(&mut self, slot: Slot, chunks: Vec<Chunk>) -> Result<(), String> {
        self.host.restore(slot, chunks);
        match self.event() {
            Some(HostEvent::Restored { result: Ok(()), .. }) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    }

    /// The only event of the previous operation.
    fn event(&mut self) -> Option<HostEvent> {
        self.order.run(self.host.scheduler());
        self.events.lock().unwrap_or_else(PoisonError::into_inner).pop()
    }
}

impl<A: Application> Driven for Replica<A> {
    fn host(&self) -> &dyn AnyHost {
        &self.host
    }

    fn event(&mut self) -> Result<Option<HostEvent>, String> {
        self.order.run(self.host.scheduler());
        let mut events = self.events.lock().unwrap_or_else(PoisonError::into_inner);
        if events.is_empty() { Err("a command never ends".to_owned()) } else { Ok(Some(events.remove(0))) }
    }
}

/// Gives each run of a check a new application.
pub(super) struct Fresh<'a, A>(pub(super) &'a dyn Fn() -> A);

impl<A: Application> Scratch for Fresh<'_, A> {
    fn run(&mut self, schedule: Schedule, state: &[Chunk], work: &SlotWork) -> Result<Ran, String> {
        let scheduling = match schedule {
            Schedule::Auto => Scheduling::auto(),
            Schedule::Sequential => Scheduling::sequential(),
        };
        let mut replica = Replica::hosting((self.0)(), &scheduling, 1);
        replica.restore(work.slot.minus(1), state.to_vec())?;
        let (outcomes, late) = replica.execute(work.clone(), SlotRules::of(Behaviour::LATEST))?;
        let result = |index| replica.host.result(work.slot, &WhichCommand::Nth(index));
        let results = (0..).map_while(result).collect();
        Ok(Ran { outcomes, late, results, state: replica.checkpoint(work.slot)? })
    }
}
