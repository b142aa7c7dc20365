//! Where replicas run while places are drained.
//!
//! The spread follows from the description and the drained places alone. So a description that is applied
//! again moves nothing.

use std::collections::{BTreeMap, BTreeSet};

use smr_machines::ProviderError;
use smr_plan::{Blueprint, Place, PlaceName};
use smr_records::error::DeployError;
use smr_records::record::Record;

use super::stages::replaceable;

/// The blueprint `asked` as this service gets it: without replicas at its drained places, and with as few
/// moves as possible.
pub(crate) fn settled(asked: &Blueprint, record: &Record) -> Result<Blueprint, DeployError> {
    check_pods(&record.blueprint, asked)?;
    if asked.spread.iter().any(|place| record.drained.contains(place)) {
        spread_again(asked, &record.drained, &record.blueprint)
    } else {
        Ok(asked.with_places_of(&record.blueprint))
    }
}

/// A place with the same name counts as the same place. Its pods would lose their claims or their addresses.
fn check_pods(here: &Blueprint, asked: &Blueprint) -> Result<(), ProviderError> {
    for place in here.places.iter().filter(|place| here.spread.contains(&place.name)) {
        if let Some(key) =
            asked.places.iter().find(|it| it.name == place.name).and_then(|it| place.fixed_difference(it))
        {
            let why = format!(
                "its replicas cannot follow a change of `{key}`. Give the place another name, and they move"
            );
            return Err(ProviderError::Site { place: place.name.clone(), why });
        }
    }
    Ok(())
}

/// The wanted blueprint, if `drained` are the drained places. The user has `named` one more or one less.
pub(super) fn with_drained(
    record: &Record,
    drained: &BTreeSet<PlaceName>,
    named: &PlaceName,
) -> Result<Blueprint, DeployError> {
    let wanted = record.wanted_blueprint();
    if wanted.places.iter().all(|place| place.name != *named) {
        let known = wanted.places.iter().map(|place| place.name.clone()).collect();
        return Err(DeployError::NoPlace { name: wanted.name.clone(), place: named.clone(), known });
    }
    replaceable(record, &BTreeSet::new())?;
    spread_again(wanted, drained, &record.blueprint)
}

fn spread_again(
    asked: &Blueprint,
    drained: &BTreeSet<PlaceName>,
    here: &Blueprint,
) -> Result<Blueprint, DeployError> {
    let mut asked = asked.clone();
    asked.spread = asked.spread_without(drained);
    let (room, replicas) = (asked.spread.len(), asked.replicas);
    if room < replicas.into() {
        return Err(DeployError::NoRoom { name: asked.name, drained: drained.clone(), room, replicas });
    }
    Ok(asked.with_places_of(here))
}

/// Why the service survives less `after`: more of its replicas share a zone or a machine.
pub(super) fn crowding(before: &Blueprint, after: &Blueprint) -> Option<String> {
    let fates: [fn(&Place) -> String; 3] = [
        |place| format!("the zone {}", place.zone),
        |place| match place.cluster() {
            Some(_) => format!("the place {}", place.name),
            None => format!("the machine {}", place.address),
        },
        |place| format!("the region {}", place.traits.region.as_ref().unwrap_or(&place.zone)),
    ];
    fates.into_iter().find_map(|fate| {
        let [before, now] = [before, after].map(|blueprint| sharing(blueprint, fate));
        let pairs = |shared: &BTreeMap<String, usize>| shared.values().map(|n| n * (n - 1)).sum::<usize>();
        let grown = now.iter().filter(|(fate, count)| before.get(*fate) < Some(*count));
        let (fate, count) =
            grown.max_by_key(|(_, count)| **count).filter(|_| pairs(&now) > pairs(&before))?;
        let stops = if *count > after.faults.into() { ", so its loss stops the service" } else { "" };
        Some(format!("{count} replicas share {fate}{stops}"))
    })
}

/// The number of replicas that share each fate.
fn sharing(blueprint: &Blueprint, fate: fn(&Place) -> String) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for place in (0..blueprint.replicas.into()).filter_map(|index| blueprint.place_of(index)) {
        *counts.entry(fate(place)).or_default() += 1;
    }
    counts
}

#[cfg(test)]
mod tests {
    use smr_fixtures::{at_places, blueprint, name};
    use smr_wire::ReplicaId;

    use super::*;
    use crate::planner::wish::{Wish, drain_plan};

    /// The spread after a wish, whose change ends at once.
    fn fulfilled(record: &mut Record, wish: Wish) -> String {
        wish.note(record).unwrap();
        record.blueprint = record.change.take().unwrap().blueprint;
        record.blueprint.spread.iter().map(PlaceName::as_str).collect()
    }

    #[test]
    fn a_drained_place_stays_empty_until_that_is_undone() {
        let described = at_places(blueprint("kv", 1), "abcde");
        let (mut record, apply) = (Record::new(described.clone()), Wish::Group(Box::new(described)));
        let plan = drain_plan(&record, &Wish::Drain(name("b"))).unwrap();
        assert_eq!((plan.weaker, plan.stages.len(), plan.moves.len()), (None, 1, 1));
        assert_eq!(fulfilled(&mut record, Wish::Drain(name("b"))), "aecd", "the spare place comes first");
        for wish in [Wish::Drain(name("b")), apply, Wish::Replicas([ReplicaId(1)].into())] {
            assert_eq!(fulfilled(&mut record, wish), "aecd");
        }
        assert_eq!(fulfilled(&mut record, Wish::Drain(name("d"))), "aeca");
        assert_eq!(fulfilled(&mut record, Wish::Undrain(name("d"))), "aecd");
        assert_eq!(fulfilled(&mut record, Wish::Undrain(name("b"))), "abcd");
        assert!(record.drained.is_empty());
    }

    #[test]
    fn a_drain_ends_with_its_withdrawal_or_with_its_place() {
        let mut record = Record::new(at_places(blueprint("kv", 1), "abcde"));
        fulfilled(&mut record, Wish::Drain(name("a")));
        Wish::Drain(name("b")).note(&mut record).unwrap();
        assert_eq!(fulfilled(&mut record, Wish::Withdrawal), "ebcd");
        assert_eq!(record.drained, [name("a")].into());
        fulfilled(&mut record, Wish::Group(Box::new(at_places(blueprint("kv", 1), "bcde"))));
        assert!(record.drained.is_empty());
    }

    #[test]
    fn replicas_that_would_share_a_zone_or_a_machine_are_named_once() {
        let drain = Wish::Drain(name("b"));
        let weaker = |record: &Record| drain_plan(record, &drain).unwrap().weaker;
        let mut record = Record::new(at_places(blueprint("kv", 1), "abcd"));
        assert_eq!(weaker(&record).unwrap(), "2 replicas share the zone a, so its loss stops the service");
        drain.clone().note(&mut record).unwrap();
        assert_eq!(weaker(&record), None, "a repeated command continues");
        let mut record = Record::new(at_places(blueprint("kv", 1), "abcde"));
        record.blueprint.places[4].address = "c".parse().unwrap();
        assert!(weaker(&record).unwrap().starts_with("2 replicas share the machine c"));
    }

    #[test]
    fn a_drain_that_cannot_be_done_changes_nothing() {
        let mut full = at_places(blueprint("kv", 1), "abcd");
        full.places.iter_mut().for_each(|place| place.replicas_max = Some(1));
        for (blueprint, why) in [
            (full, "room for 3 of its 4 replicas"),
            (at_places(blueprint("kv", 1), "a"), "room for 0 of its 4 replicas"),
            (at_places(blueprint("kv", 1), "bc"), "its places are b, c"),
            (blueprint("kv", 1), "names no places"),
            (at_places(blueprint("kv", 0), "ab"), "f = 0"),
        ] {
            let mut record = Record::new(blueprint.clone());
            let refused = Wish::Drain(name("a")).note(&mut record).unwrap_err().to_string();
            assert!(refused.contains(why), "{refused}");
            assert_eq!(record, Record::new(blueprint));
        }
    }
}
