//! One of the two replicas of a trial: a host with its process, without a network.

use std::num::NonZeroUsize;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use smr_app::host::release::Driven;
use smr_app::state::{Chunk, Section};
use smr_app::{
    AnyHost, CommandOutcome, CommandResult, HostEvent, LateOutcome, Place, SlotRules, SlotWork, Strategy,
    WhichCommand,
};
use smr_replica::config::Config;
use smr_replica::scheduling::Scheduling;
use smr_serial::Recorder;
use smr_uds::Workers;
use smr_wire::Slot;

use super::TrialError;
use crate::host::{Remote, RemoteHost};
use crate::process::GRACE;

/// Pause between two looks whether the host can still report.
const LOOK: Duration = Duration::from_millis(50);

pub(super) struct Replica {
    pub(super) host: RemoteHost,
    /// The spawned and delayed commands of the last slot.
    pub(super) started: Arc<Recorder>,
    events: mpsc::Receiver<HostEvent>,
    _workers: Workers,
}

/// What the commands of a slot did.
pub(super) struct Executed {
    pub(super) outcomes: Vec<Option<CommandOutcome>>,
    pub(super) late: Vec<LateOutcome>,
    pub(super) results: Vec<CommandResult>,
}

impl Replica {
    pub(super) fn hosting(remote: &Remote, scheduling: &Scheduling) -> Result<Replica, TrialError> {
        let (sender, events) = mpsc::channel();
        let sink = Arc::new(move |event| drop(sender.send(event)));
        let config = Config::default().host_config(scheduling);
        let host = RemoteHost::new(remote, config, sink).expect("usual settings");
        let workers = Workers::start(host.scheduler(), NonZeroUsize::MIN).map_err(failed)?;
        let started = Arc::new(Recorder::default());
        host.measure(started.clone());
        Ok(Replica { host, started, events, _workers: workers })
    }

    pub(super) fn give(&self, work: &SlotWork, rules: &SlotRules) -> Result<(), TrialError> {
        self.started.take();
        self.host.execute_under(work.clone(), rules.clone()).map_err(failed)
    }

    /// Waits for the slot that was given. The inner error is a command that will never end.
    pub(super) fn executed(&self) -> Result<Result<Executed, Place>, TrialError> {
        Ok(self.event()?.map(|event| {
            let HostEvent::Executed { slot, outcomes, late, .. } = event else { unreachable!("{event:?}") };
            let results =
                (0..).map_while(|index| self.host.result(slot, &WhichCommand::Nth(index))).collect();
            Executed { outcomes, late, results }
        }))
    }

    pub(super) fn checkpoint(&self, slot: Slot) -> Result<Vec<Chunk>, TrialError> {
        self.host.checkpoint(slot, Strategy::Quiescent).map_err(failed)?;
        match self.event()? {
            Ok(HostEvent::Checkpointed { state, .. }) => {
                Ok(Section::flat(&state.sections().map_err(failed)?))
            }
            _ => Err(failed("the application gave no snapshot")),
        }
    }

    pub(super) fn restore(&self, slot: Slot, chunks: Vec<Chunk>) -> Result<(), TrialError> {
        self.host.restore(slot, chunks);
        match self.event()? {
            Ok(HostEvent::Restored { result, .. }) => result.map_err(failed),
            other => unreachable!("a new host reports its restore first, not {other:?}"),
        }
    }

    fn event(&self) -> Result<Result<HostEvent, Place>, TrialError> {
        loop {
            if let Ok(event) = self.events.recv_timeout(LOOK) {
                return Ok(Ok(event));
            }
            if let Some(place) = self.host.link.given_up() {
                return Ok(Err(place));
            }
            if let Some(why) = self.host.link.trouble() {
                return Err(failed(format!("no new process of the application continues: {why}")));
            }
        }
    }
}

impl Driven for &Replica {
    fn host(&self) -> &dyn AnyHost {
        &self.host
    }

    fn event(&mut self) -> Result<Option<HostEvent>, String> {
        // A migration that is given up fails with a better reason a moment later.
        let event = Replica::event(self).map_err(|error| error.to_string())?;
        let event = event.or_else(|_| self.events.recv_timeout(GRACE));
        event.map(Some).map_err(|_| "a waiting or timed command computes without end".to_owned())
    }
}

fn failed(why: impl std::fmt::Display) -> TrialError {
    TrialError::Failed(why.to_string())
}
