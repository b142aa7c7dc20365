//! Moves between this machine and other ones. No other machine reaches a replica that listens on the loopback
//! address, and a service without places must not stay open to the network.
//!
//! ```text
//!   away: this machine becomes a place with an address --> its replicas restart there --> they move
//!   back: this machine becomes a place with an address --> the replicas move --> they restart on loopback
//! ```

use std::collections::{BTreeMap, BTreeSet};

use smr_plan::place::Host;
use smr_plan::{Blueprint, Place, PlaceKind, PlaceName};
use smr_records::change::Change;
use smr_records::endpoints::{is_local, is_open, split};
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_wire::ReplicaId;

use super::round::{Planned, Round};
use super::rules::Absence;
use super::wait::Wait;

/// The name of the place that stands for this machine while the description has none.
const THIS_MACHINE: &str = "this-machine";

/// The places that have to reach this machine during the change to `wanted`. Empty if none has to, or if its
/// replicas have an address for that anyway.
///
/// # Errors
/// An agent listens on the loopback address. It cannot take another address while the service runs.
pub(crate) fn remote_places<'a>(
    here: &'a Blueprint,
    wanted: &'a Blueprint,
) -> Result<Vec<&'a Place>, DeployError> {
    let used = |blueprint: &'a Blueprint| (0..blueprint.replicas.into()).map(|i| blueprint.place_of(i));
    let (open, closed): (Vec<_>, Vec<_>) = used(here).chain(used(wanted)).partition(|place| is_open(*place));
    let remote = open.into_iter().flatten().filter(|place| place.kind != PlaceKind::Here);
    let remote: BTreeMap<&PlaceName, &Place> = remote.map(|place| (&place.name, place)).collect();
    let has_new_replicas = wanted.replicas > here.replicas || !moved(here, wanted).is_empty();
    if closed.is_empty() || remote.is_empty() || !has_new_replicas {
        return Ok(Vec::new());
    }
    match closed.into_iter().flatten().find(|place| place.kind != PlaceKind::Here) {
        Some(place) => Err(DeployError::Loopback { name: here.name.clone(), place: place.name.clone() }),
        None => Ok(remote.into_values().collect()),
    }
}

/// Has the replicas of this machine listen at `address` during the change in the record.
pub(crate) fn open(record: &mut Record, address: &Host) {
    let Some(change) = &mut record.change else { return };
    change.crosses = true;
    add_this_machine(&mut record.blueprint, record.replicas.len(), &change.blueprint);
    for place in record.blueprint.places.iter_mut().filter(|place| place.kind == PlaceKind::Here) {
        if place.address.is_loopback() {
            place.address = address.clone();
        }
    }
}

/// Gives a blueprint a place on this machine, unless it has one. Replicas without a place are there. The
/// `recorded` ones include those that have yet to join.
pub(super) fn add_this_machine(here: &mut Blueprint, recorded: usize, wanted: &Blueprint) {
    if here.places.iter().any(|place| place.kind == PlaceKind::Here) {
        return;
    }
    let is_free = |name: &PlaceName| here.places.iter().chain(&wanted.places).all(|it| it.name != *name);
    let names = (0..).map(|n| if n == 0 { THIS_MACHINE.to_owned() } else { format!("{THIS_MACHINE}-{n}") });
    let name = names.filter_map(|name| PlaceName::new(&name).ok()).find(is_free).expect("one is free");
    if here.places.is_empty() {
        here.spread = vec![name.clone(); recorded.max(here.replicas.into())];
    }
    here.places.push(Place::here(name));
}

impl Round<'_> {
    /// Before a replica starts on another machine, it has to reach those of this one. They cannot restart for
    /// that while a member is lost, so its successor starts here, and moves later.
    pub(super) fn begin_crossing(&mut self, change: &Change) -> Planned {
        let mut wanted = (0..change.blueprint.spread.len()).map(|index| change.blueprint.place_of(index));
        let due = self.at_old_address(change).filter(|_| !wanted.all(is_local));
        let is_lost = |replica: ReplicaId| {
            !self.is_member(replica)
                || change.replaced.contains(&replica) && !self.inventory.machines[replica.index()].has_genesis
        };
        let repairs_here = due.is_some() && (0..self.record.blueprint.replicas).map(ReplicaId).any(is_lost);
        if repairs_here != change.repairs_here {
            let mut replaced = change.replaced.clone();
            replaced.extend(moved(&self.record.blueprint, &change.blueprint));
            self.record.change = Some(Change { repairs_here, replaced, ..change.clone() });
            return Err(Wait::Performed.into());
        }
        self.restart_at_new_address(due.filter(|_| !repairs_here))
    }

    /// The next replica of this machine that does not listen as its place requires.
    fn at_old_address(&self, change: &Change) -> Option<ReplicaId> {
        self.running_here(change).find(|replica| {
            self.listens_openly(*replica) == Some(!is_open(self.record.blueprint.place_of(replica.index())))
        })
    }

    /// The replicas that may have to restart. One that does not run takes the address when it starts.
    fn running_here(&self, change: &Change) -> impl Iterator<Item = ReplicaId> {
        let running = self.those(|health| change.crosses && !health.has_ended());
        running.into_iter().filter(|replica| is_local(self.record.blueprint.place_of(replica.index())))
    }

    /// Whether other machines reach a replica. `None` while its address is unknown.
    fn listens_openly(&self, replica: ReplicaId) -> Option<bool> {
        let published = self.inventory.machines[replica.index()].current().map(|file| &file.replica);
        // A replica whose file is lost answers at the address in the record.
        let kept = self.replicas[replica.index()].status().and(self.record.replicas.get(replica.index()));
        let (host, _) = split(&published.or_else(|| kept?.public.as_ref())?.address)?;
        Some(!host.is_loopback())
    }

    fn restart_at_new_address(&mut self, due: Option<ReplicaId>) -> Planned {
        let Some(replica) = due else { return Ok(()) };
        // A member that has lost its directory cannot start again.
        if self.is_member(replica) && !self.inventory.machines[replica.index()].has_genesis {
            self.record.change.iter_mut().for_each(|change| change.replaced.extend([replica]));
            return Err(Wait::Performed.into());
        }
        self.take_away(replica, Absence::Restart)?;
        self.record.change.iter_mut().for_each(|change| change.waits = None);
        Err(Wait::Readdressed { replica }.into())
    }

    /// Once all replicas have moved, their places become the wanted ones.
    pub(super) fn end_crossing(&mut self, change: &Change) -> Planned {
        self.record.blueprint.places.clone_from(&change.blueprint.places);
        self.record.blueprint.spread.clone_from(&change.blueprint.spread);
        self.restart_at_new_address(self.at_old_address(change))?;
        // A replica that is starting may still take the old address, and only this change corrects that.
        let mut members = self.running_here(change).filter(|replica| self.is_member(*replica));
        let unknown = members.find(|replica| self.listens_openly(*replica).is_none());
        unknown.map_or(Ok(()), |replica| Err(Wait::Readdressed { replica }.into()))
    }
}

/// If no replica has left this machine yet, the service gets rid of its places again.
pub(super) fn stay_on_this_machine(change: &mut Change) {
    let blueprint = &mut change.blueprint;
    let stands_in = |place: &Place| place.kind == PlaceKind::Here && place.name.as_str() == THIS_MACHINE;
    if (0..blueprint.replicas.into()).all(|index| blueprint.place_of(index).is_some_and(stands_in)) {
        (blueprint.places, blueprint.spread, change.crosses) = (Vec::new(), Vec::new(), true);
    }
}

/// Replicas whose place differs. Without places, any place on this machine will do.
pub(super) fn moved(here: &Blueprint, asked: &Blueprint) -> BTreeSet<ReplicaId> {
    let count = here.spread.len().max(here.replicas.into()).min(asked.replicas.into());
    let differs = |index: &usize| match asked.spread.get(*index) {
        Some(place) => here.spread.get(*index) != Some(place),
        None => !is_local(here.place_of(*index)),
    };
    (0..count).filter(differs).map(ReplicaId::at).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use smr_fixtures::{at_places, blueprint};
    use smr_machines::machine::Seen;
    use smr_machines::process::no_process;
    use smr_records::Wanted;
    use smr_records::record::ReplicaRecord;
    use smr_wire::Timestamp;

    use super::*;
    use crate::inventory::Inventory;
    use crate::inventory::diagnosis::tests::{gone, up};
    use crate::inventory::replica_health::{ReplicaHealth, ReplicaState};
    use crate::planner::repair::tests::{machine, public};
    use crate::planner::round::{Halt, Memory};
    use crate::planner::step::{Action, Step};
    use crate::planner::wish::{Wish, change_plan};
    use crate::planner::{Goal, Now};

    /// The end of a move back to this machine. Only replica 3 was last known to listen openly.
    /// Returns the wait, the steps, and whether that replica is to be replaced.
    fn end_of_return(health: ReplicaHealth, seen: Seen) -> (Option<Wait>, Vec<Step>, bool) {
        let kept = ReplicaRecord { public: Some(public(0)), ..ReplicaRecord::new(no_process()) };
        let mut record = Record { replicas: vec![kept; 4], ..Record::new(blueprint("kv", 1)) };
        record.replicas[3].public.as_mut().unwrap().address = "10.0.0.1:1".to_owned();
        let change = Change { crosses: true, ..Change::to(blueprint("kv", 1)) };
        record.change = Some(change.clone());
        let inventory = Inventory {
            replicas: (0..3).map(up).chain([health]).collect(),
            machines: (0..3).map(|_| machine(0, None)).chain([seen]).collect(),
            ..Inventory::default()
        };
        let wanted =
            Wanted { record, genesis: None, runs: None, last_order: None, signer: None, next_signer: None };
        let (now, mut memory) = (Now { clock: Timestamp(0), elapsed: Duration::ZERO }, Memory::default());
        let mut round = Round::new(&wanted, &inventory, now, &mut memory, &Goal::Supervise);
        let wait = round.end_crossing(&change).err().map(|halt| match halt {
            Halt::Wait(wait) => wait,
            Halt::Fail(error) => panic!("{error}"),
        });
        (wait, round.steps, round.record.change.is_some_and(|it| it.replaced.contains(&ReplicaId(3))))
    }

    #[test]
    fn a_return_ends_only_when_no_replica_can_be_open_to_the_network() {
        let replica = ReplicaId(3);
        let (waits, starting) =
            (Some(Wait::Readdressed { replica }), Seen { is_current: false, ..machine(0, None) });
        let silent =
            ReplicaHealth::new(replica, ReplicaState::Down { reason: String::new(), is_away: false });
        assert_eq!(end_of_return(silent, starting), (waits.clone(), Vec::new(), false));

        let without_file = |has_genesis| Seen { public: None, has_genesis, ..machine(0, None) };
        assert_eq!(end_of_return(up(3), without_file(false)), (Some(Wait::Performed), Vec::new(), true));
        let (wait, steps, _) = end_of_return(up(3), without_file(true));
        assert!(wait == waits && steps.contains(&Step::Replica(replica, Action::Stop)), "{wait:?} {steps:?}");

        assert_eq!(end_of_return(up(3), machine(0, None)), (None, Vec::new(), false));
        assert_eq!(end_of_return(gone(3), Seen::out_of_reach()), (None, Vec::new(), false));
    }

    #[test]
    fn a_move_that_is_withdrawn_before_it_began_leaves_no_place_behind() {
        let (alone, spread) = (blueprint("kv", 1), at_places(blueprint("kv", 1), "ab"));
        let mut record = Record::new(alone.clone());
        let plan = change_plan(&record, &spread).unwrap();
        assert!(plan.opens && plan.moves.len() == 4 && plan.stages.len() == 4, "{plan:?}");
        Wish::Group(Box::new(spread)).note(&mut record).unwrap();
        open(&mut record, &"10.0.0.1".parse().unwrap());
        assert!((0..4).all(|index| is_open(record.blueprint.place_of(index))));
        Wish::Withdrawal.note(&mut record).unwrap();
        assert_eq!(record.change, Some(Change { crosses: true, ..Change::to(alone) }));
    }

    #[test]
    fn a_replica_that_has_yet_to_join_gets_a_place_too() {
        let replicas = vec![ReplicaRecord::new(no_process()); 5];
        let mut record = Record { replicas, ..Record::new(blueprint("kv", 1)) };
        Wish::Group(Box::new(at_places(blueprint("kv", 2), "ab"))).note(&mut record).unwrap();
        assert!((0..5).all(|index| record.blueprint.place_of(index).is_some()));
    }

    #[test]
    fn agents_on_the_loopback_address_and_a_single_replica_do_not_cross() {
        let mut near = at_places(blueprint("kv", 1), "a");
        near.places[0].address = Host::LOOPBACK;
        let (far, alone) = (at_places(blueprint("kv", 1), "b"), blueprint("kv", 1));
        for (here, wanted) in [(&near, &far), (&far, &near)] {
            let refused = change_plan(&Record::new(here.clone()), wanted);
            assert!(matches!(refused, Err(DeployError::Loopback { .. })), "{refused:?}");
        }
        assert!(!change_plan(&Record::new(near), &alone).unwrap().opens);
        let refused = change_plan(&Record::new(blueprint("kv", 0)), &at_places(blueprint("kv", 0), "a"));
        assert!(matches!(refused, Err(DeployError::Unchangeable { .. })), "{refused:?}");
    }
}
