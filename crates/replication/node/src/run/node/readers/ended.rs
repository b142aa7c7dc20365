//! The outcomes of reads that the event loop has yet to take. Small ones share an event.

use std::sync::{Mutex, PoisonError};

use smr_exec::host::CommandOutcome;
use smr_exec::host::snapshot_reads::ReadOutcome;
use smr_replica::Event;
use smr_replica::sessions::Key;

use crate::net::inbox::Results;

/// Bytes of answers with which an event ends. The event loop copies and hashes them while votes wait.
const EVENT_BYTES: usize = 1 << 20;

/// While it has outcomes, exactly one event is on its way.
pub(super) struct Ended {
    outcomes: Mutex<Vec<(Key, ReadOutcome)>>,
    results: Results,
}

impl Ended {
    pub(super) fn new(results: Results) -> Ended {
        Ended { outcomes: Mutex::default(), results }
    }

    pub(super) fn put(&self, key: Key, outcome: ReadOutcome) {
        let mut outcomes = self.outcomes.lock().unwrap_or_else(PoisonError::into_inner);
        outcomes.push((key, outcome));
        if outcomes.len() == 1 {
            drop(outcomes);
            self.announce();
        }
    }

    /// The oldest outcomes. The rest gets an event in the next turn.
    pub(super) fn take(&self) -> Vec<(Key, ReadOutcome)> {
        let (mut outcomes, mut bytes) = (self.outcomes.lock().unwrap_or_else(PoisonError::into_inner), 0);
        let last = outcomes.iter().position(|(_, outcome)| {
            bytes += if let Ok(CommandOutcome::Answer(answer)) = outcome { answer.len() } else { 0 };
            bytes >= EVENT_BYTES
        });
        let rest = last.map_or_else(Vec::new, |last| outcomes.split_off(last + 1));
        if !rest.is_empty() {
            self.announce();
        }
        std::mem::replace(&mut outcomes, rest)
    }

    fn announce(&self) {
        self.results.put(Event::SnapshotRead(Vec::new()));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use smr_wire::client::CommandId;
    use smr_wire::{ClientId, RequestNumber, SessionId};

    use super::*;
    use crate::net::inbox::Inbox;
    use crate::net::limits::Limits;

    #[tokio::test]
    async fn large_answers_take_several_turns_of_the_event_loop() {
        let (mut inbox, sources) = Inbox::new(1, &Limits::for_config(&smr_replica::Config::default(), 4));
        let (ended, client) = (Ended::new(sources.results.clone()), ClientId(smr_crypto::PublicKey([1; 32])));
        for (number, bytes) in (1..).zip([EVENT_BYTES, 9, EVENT_BYTES / 2, EVENT_BYTES / 2, 9, 9]) {
            let about = CommandId { session: SessionId(1), number: RequestNumber(number) };
            ended.put((client, about), Ok(CommandOutcome::Answer(vec![0; bytes])));
        }
        for expected in [&[1][..], &[2, 3, 4], &[5, 6]] {
            let mut turn = Vec::new();
            tokio::time::timeout(Duration::from_secs(60), inbox.turn(&mut turn)).await.unwrap();
            assert_eq!(turn.len(), 1);
            assert_eq!(Vec::from_iter(ended.take().iter().map(|(key, _)| key.1.number.0)), expected);
        }
    }
}
