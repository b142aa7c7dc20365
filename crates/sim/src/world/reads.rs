//! Reads without a slot. The state of each must contain all commands with earlier answers.

use smr_app::HostCommand;
use smr_app::host::snapshot_reads::{Abandoned, ReadPoint, run_here};
use smr_consensus::{Entry, EntryBody};
use smr_replica::sessions::Key;
use smr_replica::{ConnectionId, Event};
use smr_wire::Slot;
use smr_wire::client::CommandId;

use super::World;
use crate::event::{Note, Party};

/// A read with this word never ends, and the runtime gives it up after about this time.
const ENDLESS: (&[u8], u64) = (b"endlessly", 5_000_000);

impl World {
    pub(super) fn read_at_rest(
        &mut self,
        machine: usize,
        slot: Slot,
        requests: Vec<(ConnectionId, Entry)>,
        commands: &[HostCommand],
    ) {
        for key in requests.iter().flat_map(|(_, request)| keys_of(request)) {
            self.fail(self.observer.reads(machine, &key, slot));
        }
        let answers = self.machines[machine].host.read_at_rest(slot, commands);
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
            self.fail(self.observer.reads(machine, &key, point.slot));
            let (took_us, outcome) = if command.command.ends_with(ENDLESS.0) {
                (ENDLESS.1, Err(Abandoned::Hangs))
            } else {
                let host = self.machines[machine].host.readable().expect("all builds of a run are atomic");
                (200, run_here(host.begin(point, vec![command], None).remove(0)))
            };
            self.report_later(machine, took_us, Event::SnapshotRead(vec![(key, outcome)]));
        }
    }
}

pub(super) fn keys_of(entry: &Entry) -> impl Iterator<Item = Key> {
    let request = if let EntryBody::Client(request) = entry.body() { Some(request) } else { None };
    request.into_iter().flat_map(|it| CommandId::all(&it.call).into_iter().map(|id| (it.client, id)))
}
