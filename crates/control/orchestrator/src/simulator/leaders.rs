//! An offer's change of leader. The next leader has only the ledger's last copy of the administrator's files.
//! It adopts a later record if an agent shows one, and performs the open operation again.

use smr_records::builds::Runs;
use smr_records::record::Record;
use smr_replica::Reconfiguration;

use super::world::World;

#[derive(Clone)]
pub(super) struct Ledger {
    pub(super) record: Record,
    runs: Runs,
    last_order: Option<Box<Reconfiguration>>,
    /// The number of services that rescues had set aside.
    pub(super) rescues: usize,
}

impl World {
    pub(super) fn store_in_ledger(&mut self) {
        if self.is_offer && !self.recovery.is_vacant && !self.record.needs_previous_files() {
            self.ledger = Some(Ledger {
                record: self.record.clone(),
                runs: self.runs.clone(),
                last_order: self.last_order.clone(),
                rescues: self.recovery.previous.len(),
            });
        }
    }

    /// The caller ends the planners of the previous leader. Returns `false`, and changes nothing, while a
    /// later record exists that cannot be adopted: [`super::homes`] has the planners with such an old record.
    pub(super) fn change_leader(&mut self) -> bool {
        let Ledger { record, runs, last_order, .. } = self.ledger.clone().expect("the service was stored");
        let mut revisions = self.machines.iter().filter_map(|machine| machine.deposit.as_ref()?.revision());
        let is_behind = revisions.any(|other| other.supersedes(record.revision.as_ref(), false));
        if !is_behind {
            self.add_home(record, runs, last_order);
        }
        let has_changed = !is_behind || self.adopt();
        if has_changed && self.is_traced {
            eprintln!("leader {} begins; the ledger is behind: {is_behind}", self.home);
        }
        has_changed
    }
}
