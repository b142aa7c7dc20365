//! Applies the requests of a trial to the replica of this process.

use std::io;
use std::time::{Duration, Instant};

use borsh::BorshSerialize;
use smr_crypto::Digest;
use smr_exec::SlotWork;
use smr_exec::host::release::{self, Driven, Rehearsal, Report};
use smr_wire::{Slot, Timestamp};

use crate::local::{LocalReplica, Outcomes, Stall};
use crate::messages::{Endless, Executed, Failure, KnownChunks, Request, Sent, StateAt};

pub(super) struct Responder {
    replica: LocalReplica,
    known: KnownChunks,
}

impl Responder {
    pub(super) fn new(replica: LocalReplica) -> Responder {
        Responder { replica, known: KnownChunks::default() }
    }

    /// The encoded answer.
    pub(super) fn answer(&mut self, request: Request) -> io::Result<Vec<u8>> {
        match request {
            Request::Execute(work) => encoded(&self.execute(*work)),
            Request::Checkpoint(slot) => encoded(&self.checkpoint(slot)),
            Request::Restore(slot, chunks) => encoded(&self.restore(slot, chunks)),
            Request::KillAfter { steps } => {
                self.replica.process().iter().for_each(|process| process.kill_after(steps));
                encoded(&Ok(()))
            }
            Request::Close { time_limit_ms } => {
                let time_limit = Duration::from_millis(time_limit_ms);
                encoded(&Ok(self.replica.process().iter().all(|process| process.close(time_limit))))
            }
            Request::FirstToReverse(chunks) => {
                encoded(&release::first_to_reverse(self.replica.host(), &chunks))
            }
            Request::Reverse { state, first } => {
                encoded(&rehearsal_of(state).reverse(&mut self.replica, &first))
            }
            Request::CheckReversed { current, reversed } => {
                encoded(&release::check_reversed(self.replica.host(), &current, &reversed))
            }
            Request::Rehearse(state) => encoded(&self.rehearse(state)),
            Request::OnlyReads(command) => encoded(&Ok(self.replica.host().read().fits_snapshot(&command))),
            Request::Migrations => encoded(&Ok(release::migrations(self.replica.host()))),
        }
    }

    fn execute(&mut self, work: SlotWork) -> Result<Result<Executed, Endless>, String> {
        let began = Instant::now();
        let Outcomes { outcomes, late } = match self.replica.execute(work) {
            Ok(outcomes) => outcomes,
            Err(Stall::Endless(endless)) => return Ok(Err(endless)),
            Err(Stall::Failed(why)) => return Err(why),
        };
        Ok(Ok(Executed {
            outcomes,
            late,
            results: self.replica.take_results(),
            started: self.replica.take_started(),
            failures: self.replica.take_failures(),
            took_ms: began.elapsed().as_millis(),
            due: self.replica.host().observe().due(),
        }))
    }

    fn checkpoint(&mut self, slot: Slot) -> Result<Vec<Sent>, String> {
        Ok(self.known.send(&self.replica.checkpoint(slot)?))
    }

    fn restore(&mut self, slot: Slot, chunks: Vec<Sent>) -> Result<Option<Timestamp>, String> {
        self.replica.restore(slot, self.known.receive(chunks)?)?;
        Ok(self.replica.host().observe().due())
    }

    fn rehearse(&mut self, state: StateAt) -> Result<Report, String> {
        let rehearsal = rehearsal_of(state);
        let rehearsed =
            rehearsal.migrate(&mut self.replica).and_then(|()| rehearsal.examine(&mut self.replica));
        let refusal =
            |Failure { why, .. }: &Failure| Err(format!("it fails at a waiting or timed command: {why}"));
        self.replica.take_failures().first().map_or(rehearsed, refusal)
    }
}

fn rehearsal_of(StateAt { slot, chunks, time }: StateAt) -> Rehearsal {
    Rehearsal { slot, chunks, time, seed: Digest::default() }
}

fn encoded(answer: &Result<impl BorshSerialize, String>) -> io::Result<Vec<u8>> {
    borsh::to_vec(answer)
}
