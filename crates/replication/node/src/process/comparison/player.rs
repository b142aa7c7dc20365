//! A host with a copy of the state. It collects the replies of the slots that it is given.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_exec::host::release::driver::Driver;
use smr_exec::host::release::first_to_reverse;
use smr_exec::{HostEvent, SlotResult, SlotRules, SlotWork, Strategy};
use smr_replica::{Genesis, Scheduling};
use smr_state::Chunk;
use smr_wire::Slot;

use super::Failure;
use super::changes::{LogPlace, Reply};
use crate::process::rehearsal::offline::drive;
use crate::process::replay::host_config;
use crate::run::applications::Applications;

/// How long the application may execute without finishing a slot.
const SLOT_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a restore may take without a batch of a migration.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(300);

/// Pause between looks whether the commands wait for a fill marker.
const LOOK: Duration = Duration::from_millis(5);

/// Bytes of all replies that are kept whole. Of later ones, the digest and the beginning stay.
const REPLIES_BYTES_MAX: usize = 64 << 20;

pub(super) type Replies = BTreeMap<LogPlace, Reply>;

pub(super) struct Player {
    driver: Driver,
    /// Operations that the host has not reported yet.
    outstanding: usize,
    /// An empty slot that may follow the last operation. `None` unless that was a slot.
    filler: Option<Operation>,
    timeout: Duration,
    replies: Replies,
    room_bytes: usize,
}

#[derive(Clone, BorshSerialize, BorshDeserialize)]
pub(super) enum Operation {
    Execute(Box<SlotWork>),
    /// It resets the rounds of the scheduler, so later replies depend on it.
    Checkpoint(Slot),
}

/// The reason to stop waiting for the host.
enum Stall {
    /// Its commands wait for a later slot.
    Starves,
    Timeout,
}

impl Player {
    pub(super) fn start(
        genesis: &Genesis,
        scheduling: &Scheduling,
        applications: &Applications,
    ) -> Result<Player, Failure> {
        Ok(Player {
            driver: drive(applications, &genesis.application, host_config(genesis, scheduling))?,
            outstanding: 0,
            filler: None,
            timeout: SLOT_TIMEOUT,
            replies: Replies::new(),
            room_bytes: REPLIES_BYTES_MAX,
        })
    }

    /// Restores and migrates the state after `slot`. Without chunks, the state stays that of a new service.
    pub(super) fn begin_with(&mut self, slot: Slot, chunks: Vec<Chunk>) -> Result<(), Failure> {
        if !chunks.is_empty() {
            self.restore(slot, chunks)?;
            self.event()?;
        }
        Ok(())
    }

    pub(super) fn restore(&mut self, slot: Slot, chunks: Vec<Chunk>) -> Result<(), Failure> {
        if let Some(migration) = first_to_reverse(self.driver.host(), &chunks)? {
            return Err(format!("it lacks migration `{migration}`, which has changed the state").into());
        }
        self.driver.host().restore(slot, chunks);
        (self.outstanding, self.timeout) = (1, RESTORE_TIMEOUT);
        Ok(())
    }

    pub(super) fn perform(&mut self, operation: Operation) -> Result<(), Failure> {
        self.filler = operation.filler();
        match operation {
            Operation::Execute(work) => self.driver.host().execute(*work)?,
            Operation::Checkpoint(slot) => self.driver.host().checkpoint(slot, Strategy::Rolling)?,
        }
        self.outstanding += 1;
        Ok(())
    }

    /// The next report. `None` if there is none without another operation.
    pub(super) fn event(&mut self) -> Result<Option<HostEvent>, Failure> {
        if self.outstanding == 0 {
            return Ok(None);
        }
        let (mut since, mut batches) = (Instant::now(), 0);
        let event = self.driver.wait(LOOK, |host| {
            if self.filler.is_some() && host.scheduler().is_starving() {
                return Some(Stall::Starves);
            }
            let converted = host.observe().migration_progress().batches;
            if converted > batches {
                (since, batches) = (Instant::now(), converted);
            }
            (since.elapsed() > self.timeout).then_some(Stall::Timeout)
        });
        match event {
            Ok(event) => self.note(&event).map(|()| Some(event)),
            Err(Stall::Starves) => Ok(None),
            Err(Stall::Timeout) => Err(self.overdue()),
        }
    }

    /// Ends the last round of the scheduler, and returns all replies.
    pub(super) fn finish(mut self) -> Result<Replies, Failure> {
        loop {
            self.filler.take().map_or(Ok(()), |filler| self.perform(filler))?;
            while self.event()?.is_some() {}
            if self.outstanding == 0 {
                return Ok(std::mem::take(&mut self.replies));
            }
        }
    }

    fn note(&mut self, event: &HostEvent) -> Result<(), Failure> {
        (self.outstanding, self.timeout) = (self.outstanding - 1, SLOT_TIMEOUT);
        match event {
            HostEvent::Executed(SlotResult { slot, outcomes, late, .. }) => {
                let own =
                    (0..).zip(outcomes).filter_map(|(position, it)| Some(((*slot, position), it.as_ref()?)));
                for (place, outcome) in own.chain(
                    late.iter().filter(|it| !it.is_push()).map(|it| ((it.slot, it.position), &it.outcome)),
                ) {
                    self.replies.insert(place, Reply::of(outcome.clone(), &mut self.room_bytes));
                }
                Ok(())
            }
            HostEvent::Restored { slot, result: Err(why) } => {
                let unreadable = || format!("it cannot read the state after slot {slot}: {why}");
                Err(self
                    .driver
                    .host()
                    .observe()
                    .migration_progress()
                    .failure
                    .unwrap_or_else(unreadable)
                    .into())
            }
            HostEvent::CheckpointFailed { slot, why } => Err(format!("after slot {slot}: {why}").into()),
            HostEvent::Restored { .. } | HostEvent::Checkpointed { .. } => Ok(()),
        }
    }

    fn overdue(&self) -> Failure {
        let timeout = self.timeout;
        Failure::from(match self.driver.host().observe().computing().first() {
            Some(command) => format!(
                "`{}` in slot {} ends its process, or takes more than {timeout:?}",
                command.word, command.place.slot
            ),
            None => format!("its application makes no progress for {timeout:?}"),
        })
    }
}

impl Drop for Player {
    fn drop(&mut self) {
        if self.outstanding > 0 {
            self.driver.abandon();
        }
    }
}

impl Operation {
    fn filler(&self) -> Option<Operation> {
        let Operation::Execute(last) = self else { return None };
        let work = SlotWork {
            slot: last.slot.next(),
            commands: Vec::new(),
            timers: false,
            fill: true,
            rules: SlotRules::default(),
            ..**last
        };
        Some(Operation::Execute(Box::new(work)))
    }
}
