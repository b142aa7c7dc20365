//! One execution of a draft, by a replica that hears only from its application.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use smr_app::{AnyHost, HostConfig, HostEvent, WhichCommand};
use smr_replica::config::ENDLESS_MS;
use smr_replica::effect::WhichHost;
use smr_replica::{Configuration, Effect, Event, Genesis, Input, Offline, Replica, Snapshot};
use smr_uds::Workers;
use smr_wire::Slot;

use super::{Differs, Endless, Failure, QUEUE_SLOTS_MAX};
use crate::clock::clock;
use crate::run::applications::Applications;
use crate::run::node::hosts::event_of;

/// How long the application may execute without finishing a slot.
const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct Run {
    replica: Replica,
    host: Box<dyn AnyHost>,
    events: Receiver<HostEvent>,
    offline: Offline,
    /// A command that runs at two looks this far apart is endless.
    look: Duration,
}

pub(super) enum Ending {
    /// The first state that covers the last slot.
    State(Slot, Snapshot),
    Endless(Endless),
}

impl Run {
    pub(super) fn start(
        replica: Replica,
        offline: Offline,
        (genesis, configuration): (&Genesis, &Configuration),
        applications: &Applications,
    ) -> Result<Run, Failure> {
        let (sender, events) = channel();
        let sink = Arc::new(move |event| drop(sender.send(event)));
        let config = HostConfig {
            queue_slots_max: QUEUE_SLOTS_MAX,
            ..genesis.host_config_for(&configuration.scheduling)
        };
        let host = applications.start(&genesis.application, config, sink);
        let host = host.ok_or_else(|| format!("it has no application `{}`", genesis.application))??;
        let look = Duration::from_millis(configuration.config(genesis).command_ms.max(ENDLESS_MS));
        Ok(Run { look, replica: replica.offline(offline), host, events, offline })
    }

    /// Executes all slots. Only one above `answered` can be endless.
    pub(super) fn finish(mut self, answered: Option<Slot>) -> Result<Ending, Failure> {
        let workers =
            Workers::start(self.host.scheduler(), available_parallelism().unwrap_or(NonZeroUsize::MIN))?;
        let ending = self.execute(answered);
        // The thread of an endless command cannot be joined.
        if !matches!(ending, Ok(Ending::State(..))) {
            self.host.kill_process();
            std::mem::forget((workers, self));
        }
        ending
    }

    fn execute(&mut self, answered: Option<Slot>) -> Result<Ending, Failure> {
        let mut event = Event::Start;
        loop {
            let mut effects = Vec::new();
            self.replica.step(Input { clock: clock(), event }, &mut effects);
            for effect in effects {
                if let Some(state) = self.act(effect)? {
                    return Ok(state);
                }
            }
            let (slot, began, mut before) = (self.next_slot()?, Instant::now(), Vec::new());
            // An endless command can also hold up those of earlier slots, which share its process.
            let unanswered = answered.map_or(self.offline.void_from, Slot::next)..self.offline.void_from;
            let timeout = TIMEOUT.max(3 * self.look);
            event = loop {
                if let Ok(event) = self.events.recv_timeout(self.look) {
                    break event_of(event).with_end(&*self.host);
                }
                let computing = self.host.computing();
                let endless = computing
                    .iter()
                    .filter(|it| unanswered.contains(&it.block) && before.contains(&it.place));
                if let Some(command) = endless.min() {
                    return Ok(Ending::Endless(Endless { slot: command.block, verb: command.word.clone() }));
                }
                if began.elapsed() >= timeout {
                    let help = answered.map_or(
                        ". `--accept-replay` leaves it out if no replica is lost or has ended it",
                        |_| "",
                    );
                    return Err(format!(
                        "the application does not finish slot {slot} within {timeout:?}{help}"
                    )
                    .into());
                }
                before = computing.into_iter().map(|command| command.place).collect();
            };
        }
    }

    /// The slot that has to end next, if the replica can continue.
    fn next_slot(&self) -> Result<Slot, Failure> {
        let status = self.replica.status();
        if let Some(difference) = status.replay_differs {
            return Err(Differs(difference).into());
        }
        if let Some(why) = status.halted {
            return Err(format!("after slot {}: {why}", status.executed).into());
        }
        if let Some(flaw) = status.healing {
            return Err(format!("after slot {}: {flaw}", status.executed).into());
        }
        Ok(status.executed.next())
    }

    fn act(&mut self, effect: Effect) -> Result<Option<Ending>, Failure> {
        match effect {
            Effect::Execute(work, rules) => self.host.execute_under(work, rules)?,
            Effect::Checkpoint { slot, strategy } => self.host.checkpoint(slot, strategy)?,
            Effect::Restore { slot, chunks, host: WhichHost::Same | WhichHost::Scheduled(_) } => {
                self.host.restore(slot, chunks);
            }
            Effect::Restore { slot, host: WhichHost::New, .. } => {
                return Err(format!("a command after slot {slot} computes without end").into());
            }
            // The replica asks for the name of a command that differs.
            Effect::Result { slot, which: which @ WhichCommand::Nth(_) } => {
                if let Some(result) = self.host.result(slot, &which) {
                    let event = Event::Result { slot, which, result };
                    self.replica.step(Input { clock: clock(), event }, &mut Vec::new());
                }
            }
            // An earlier state is dropped, because the host waits for that before it takes the next one.
            Effect::Chunk { slot, system, application, .. } if slot >= self.offline.last => {
                return Ok(Some(Ending::State(slot, Snapshot::new(&system, application.sections()?))));
            }
            _ => {}
        }
        Ok(None)
    }
}
