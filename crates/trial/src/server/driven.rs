//! A host with its threads, which completes one request at a time.

use std::io;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::time::{Duration, Instant};

use borsh::BorshSerialize;
use smr_app::host::release::{self, Driven, Rehearsal, Report, StateCopy};
use smr_app::host::{Failed, JsonNumbers, Measured, Meter};
use smr_app::state::Section;
use smr_app::{AnyHost, Behaviour, HostEvent, Place, SlotRules, SlotWork, Strategy, WhichCommand};
use smr_crypto::Digest;
use smr_replica::config::ENDLESS_MS;
use smr_uds::Workers;
use smr_wire::{ClientId, Slot, Timestamp};

use super::{Hosted, Process};
use crate::interleavings::Recorder;
use crate::messages::{Endless, Executed, Failure, KnownChunks, Request, Sent, StateAt};

/// Pause between two looks whether the host can still report.
const LOOK_MS: u64 = 50;

const WORKERS_MAX: NonZeroUsize = NonZeroUsize::new(4).expect("it is not 0");

/// Time in which a migration that was given up fails with a better reason.
const MIGRATION_GRACE: Duration = Duration::from_secs(2);

pub(super) struct DrivenHost {
    host: Box<dyn AnyHost>,
    process: Option<Box<dyn Process>>,
    events: mpsc::Receiver<HostEvent>,
    observer: Arc<Observer>,
    known: KnownChunks,
    _workers: Workers,
}

impl DrivenHost {
    pub(super) fn new(hosted: Hosted, events: mpsc::Receiver<HostEvent>) -> io::Result<DrivenHost> {
        let Hosted { host, process, .. } = hosted;
        // With several threads, Rust commands that share memory without a deterministic lock can race.
        let cores = std::thread::available_parallelism().ok().filter(|_| process.is_none());
        let workers = Workers::start(host.scheduler(), cores.unwrap_or(NonZeroUsize::MIN).min(WORKERS_MAX))?;
        let observer = Arc::new(Observer::default());
        host.measure(observer.clone());
        Ok(DrivenHost { host, process, events, observer, known: KnownChunks::default(), _workers: workers })
    }

    /// The encoded answer.
    pub(super) fn answer(&mut self, request: Request) -> io::Result<Vec<u8>> {
        match request {
            Request::Execute(slot) => encoded(&self.execute(slot.0, slot.1)),
            Request::Checkpoint(slot) => encoded(&self.checkpoint(slot)),
            Request::Restore(slot, chunks) => encoded(&self.restore(slot, chunks)),
            Request::KillAfter { steps } => {
                self.process.iter().for_each(|process| process.kill_after(steps));
                encoded(&Ok(()))
            }
            Request::Close { time_limit_ms } => {
                let time_limit = Duration::from_millis(time_limit_ms);
                encoded(&Ok(self.process.iter().all(|process| process.close(time_limit))))
            }
            Request::FirstToReverse(chunks) => encoded(&release::first_to_reverse(&*self.host, &chunks)),
            Request::Reverse { state, first } => encoded(&rehearsal_of(state).reverse(self, &first)),
            Request::CheckReversed { current, reversed } => {
                encoded(&release::check_reversed(&*self.host, &current, &reversed))
            }
            Request::Rehearse(state) => encoded(&self.rehearse(state)),
            Request::OnlyReads(command) => {
                encoded(&Ok(self.host.readable().is_some_and(|host| host.only_reads(&command))))
            }
            Request::Migrations => encoded(&Ok(release::migrations(&*self.host))),
        }
    }

    fn execute(&self, work: SlotWork, rules: SlotRules) -> Result<Result<Executed, Endless>, String> {
        self.observer.started.take();
        self.observer.take_failures();
        let began = Instant::now();
        self.host.execute_under(work, rules).map_err(|error| error.to_string())?;
        Ok(self.next_event()?.map(|event| {
            let HostEvent::Executed { slot, outcomes, mut late, .. } = event else {
                unreachable!("{event:?}")
            };
            late.retain(|late| !late.is_push());
            let results =
                (0..).map_while(|index| self.host.result(slot, &WhichCommand::Nth(index))).collect();
            Executed {
                outcomes,
                late,
                results,
                started: self.observer.started.take(),
                failures: self.observer.take_failures(),
                took_ms: began.elapsed().as_millis(),
                due: self.host.due(),
            }
        }))
    }

    fn checkpoint(&mut self, slot: Slot) -> Result<Vec<Sent>, String> {
        self.host.checkpoint(slot, Strategy::Quiescent).map_err(|error| error.to_string())?;
        let Ok(HostEvent::Checkpointed { state, .. }) = self.next_event()? else {
            return Err("the application gave no snapshot".to_owned());
        };
        Ok(self.known.send(&Section::flat(&state.sections().map_err(|error| error.to_string())?)))
    }

    fn restore(&mut self, slot: Slot, chunks: Vec<Sent>) -> Result<Option<Timestamp>, String> {
        self.host.restore(slot, self.known.receive(chunks)?);
        let Ok(HostEvent::Restored { result, .. }) = self.next_event()? else {
            return Err("the application does not finish its restore".to_owned());
        };
        result.map(|()| self.host.due()).map_err(|error| error.to_string())
    }

    fn rehearse(&mut self, state: StateAt) -> Result<Report, String> {
        let rehearsal = rehearsal_of(state);
        let rehearsed = rehearsal.migrate(self).and_then(|()| rehearsal.examine(self));
        let refusal =
            |Failure { why, .. }: &Failure| Err(format!("it fails at a waiting or timed command: {why}"));
        self.observer.take_failures().first().map_or(rehearsed, refusal)
    }

    fn next_event(&self) -> Result<Result<HostEvent, Endless>, String> {
        let (mut computing, mut unchanged_ms) = (Vec::new(), 0);
        loop {
            if let Ok(event) = self.events.recv_timeout(Duration::from_millis(LOOK_MS)) {
                return Ok(Ok(event));
            }
            let endless = match &self.process {
                Some(process) => process.given_up(),
                None => {
                    let before = std::mem::replace(&mut computing, self.host.computing());
                    unchanged_ms = if before == computing { unchanged_ms + LOOK_MS } else { 0 };
                    computing
                        .first()
                        .filter(|_| unchanged_ms >= ENDLESS_MS)
                        .map(|one| Endless { place: one.place.clone(), crashes: false })
                }
            };
            if let Some(endless) = endless {
                return Ok(Err(endless));
            }
            if let Some(why) = self.process.as_ref().and_then(|process| process.trouble()) {
                return Err(format!("no new process of the application continues: {why}"));
            }
        }
    }
}

impl Driven for DrivenHost {
    fn host(&self) -> &dyn AnyHost {
        &*self.host
    }

    fn event(&mut self) -> Result<Option<HostEvent>, String> {
        let event = self.next_event()?.or_else(|_| self.events.recv_timeout(MIGRATION_GRACE));
        event.map(Some).map_err(|_| "a waiting or timed command computes without end".to_owned())
    }
}

/// Records what the events of a host leave out.
#[derive(Debug, Default)]
struct Observer {
    started: Recorder,
    failures: Mutex<Vec<Failure>>,
}

impl Observer {
    fn take_failures(&self) -> Vec<Failure> {
        std::mem::take(&mut self.failures.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Meter for Observer {
    fn now_us(&self) -> u64 {
        0
    }

    fn ended(&self, _: Measured<'_>) {}

    fn started(&self, place: &Place, caller: ClientId, command: &[u8]) {
        self.started.started(place, caller, command);
    }

    fn failed(&self, command: Failed<'_>) {
        let failure = Failure { verb: command.word.to_owned(), why: command.traceback.to_owned() };
        self.failures.lock().unwrap_or_else(PoisonError::into_inner).push(failure);
    }
}

fn rehearsal_of(StateAt { slot, chunks, time }: StateAt) -> Rehearsal {
    let copy = StateCopy { slot, chunks, time, seed: Digest::default(), json_numbers: JsonNumbers::Exact };
    Rehearsal::new(copy, Behaviour::LATEST)
}

fn encoded(answer: &Result<impl BorshSerialize, String>) -> io::Result<Vec<u8>> {
    borsh::to_vec(answer)
}
