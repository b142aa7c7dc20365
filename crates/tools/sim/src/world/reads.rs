//! Reads without a slot. The state of each must contain all commands with earlier answers.

use smr_consensus::{Entry, EntryBody};
use smr_exec::host::snapshot_reads::{Abandoned, Ranges, ReadPoint, run_here};
use smr_exec::{CommandOutcome, HostCommand};
use smr_replica::Event;
use smr_replica::reads::Asker;
use smr_replica::sessions::Key;
use smr_wire::Slot;
use smr_wire::client::{CommandId, FaultModel};

use super::World;
use crate::event::{Note, Party};

/// A read with this word never ends, and the runtime gives it up after about this time.
const ENDLESS: (&[u8], u64) = (b"endlessly", 5_000_000);

impl World {
    pub(super) fn read_at_rest(
        &mut self,
        machine: usize,
        slot: Slot,
        requests: Vec<(Asker, Entry)>,
        commands: &[HostCommand],
    ) {
        for key in requests.iter().flat_map(|(_, request)| keys_of(request)) {
            self.watch_read(machine, &key, slot);
        }
        let answers = self.machines[machine].host.read().at_rest(slot, commands);
        answers.iter().for_each(|answer| self.leak_answer(answer));
        let says = format!("answers {} reads from its state after s{slot}", answers.len());
        self.note(|_| Note::says(Party::Replica(machine), says));
        self.report_later(machine, 10, Event::Read { slot, requests, answers });
    }

    pub(super) fn read_snapshot(
        &mut self,
        machine: usize,
        point: &ReadPoint,
        commands: Vec<(Key, HostCommand)>,
    ) {
        let says = format!("runs {} reads on its snapshot after s{}", commands.len(), point.slot);
        self.note(|_| Note::says(Party::Replica(machine), says));
        for (key, command) in commands {
            self.watch_read(machine, &key, point.slot);
            let (took_us, outcome) = if command.command.ends_with(ENDLESS.0) {
                (ENDLESS.1, Err(Abandoned::Hangs))
            } else {
                let reads = self.machines[machine].host.read();
                assert!(reads.has_snapshots(), "all builds of a run are atomic");
                let read = reads.on_snapshot(point, vec![command], Ranges::Ignored, None).remove(0);
                (200, run_here(read).outcome)
            };
            if let Ok(CommandOutcome::Answer(answer)) = &outcome {
                self.leak_answer(answer);
            }
            self.report_later(machine, took_us, Event::SnapshotRead(vec![(key, outcome)]));
        }
    }

    /// Where machines may lie, some signers of a read may lag. There the reply is checked.
    fn watch_read(&mut self, machine: usize, key: &Key, slot: Slot) {
        if self.machines[machine].model() == FaultModel::Crash {
            self.fail(self.observer.reads(machine, key, slot));
        }
    }
}

pub(super) fn keys_of(entry: &Entry) -> impl Iterator<Item = Key> {
    let request = if let EntryBody::Client(request) = entry.body() { Some(request) } else { None };
    request.into_iter().flat_map(|it| CommandId::all(&it.call).into_iter().map(|id| (it.client, id)))
}
