//! Plans a customer's description in the free room of the provider's places. It is pure.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use smr_crypto::PublicKey;
use smr_offer_state::commands::PlaceUse;
use smr_offer_state::{Capacity, Footprint, Reason, Refusal, Room};
use smr_plan::description::Offer;
use smr_plan::planner::PLACES_MAX;
use smr_plan::{
    Application, Blueprint, Clients, Description, Existing, Facts, Millicores, Place, PlaceKind, Prediction,
    ProgramCost,
};
use smr_text::problem::Problems;
use smr_text::units::{Kind, MIB};

/// The ledger keeps each description several times, and a command has 256 KiB.
pub(crate) const DESCRIPTION_BYTES_MAX: usize = 16 << 10;

/// The names of an upload in the directory of an operation.
pub(crate) const IMAGE_FILE: &str = "image.tar";
pub(crate) const PROGRAM_FILE: &str = "program";

const STATE_SETTING: &str = "state_bytes_max";

pub(crate) const MILLICORES: u64 = 500;
const STATE_BYTES: u64 = 64 * MIB;

/// A replica gets three times its state, and at least this much more than it.
const MEMORY_BASE_BYTES: u64 = 448 * MIB;

/// The ports that are tried at an `ssh` place that names none suffice for so many replicas.
const REPLICAS_WITHOUT_PORTS: u64 = 60;

/// What a customer asks for.
pub(crate) struct Wanted<'a> {
    pub(crate) description: &'a str,
    /// For errors.
    pub(crate) file_name: &'a str,
    pub(crate) builtins: &'a [&'a str],
    pub(crate) is_trusted: bool,
    /// Of each replica.
    pub(crate) millicores: Option<u64>,
    pub(crate) memory_bytes: Option<u64>,
    /// Bounds the cores that follow from `load`.
    pub(crate) millicores_max: u64,
    /// These three are those of [`Facts`].
    pub(crate) cores: u32,
    pub(crate) cost: Option<ProgramCost>,
    pub(crate) fuzzed_cost: Option<ProgramCost>,
    /// The client of a new service whose description lists none.
    pub(crate) client: Option<PublicKey>,
    /// The key by which such a service also accepts its owners.
    pub(crate) owner: Option<PublicKey>,
}

pub(crate) struct Planned {
    pub(crate) blueprint: Blueprint,
    pub(crate) prediction: Option<Prediction>,
}

#[derive(Debug)]
pub(crate) struct Unplanned {
    pub(crate) refusal: Refusal,
    pub(crate) problems: Option<Problems>,
}

/// How the plan treats a service that exists.
#[derive(Clone, Copy)]
enum Before<'a> {
    Nothing,
    /// Its replicas may stay where they are, also at a place that takes no new ones.
    Changed(&'a Blueprint),
    /// It keeps its group and size, and leaves the dead and drained places.
    Moved(&'a Blueprint),
}

impl<'a> Wanted<'a> {
    /// Nothing but a description.
    pub(crate) fn of(description: &'a str, builtins: &'a [&'a str]) -> Wanted<'a> {
        let file_name = "the description";
        Wanted {
            description,
            file_name,
            builtins,
            is_trusted: false,
            millicores: None,
            memory_bytes: None,
            millicores_max: u64::MAX,
            cores: 1,
            cost: None,
            fuzzed_cost: None,
            client: None,
            owner: None,
        }
    }
}

/// The plan for a new service, or for the change of an `existing` one. Its room is not among that of
/// `places`.
pub(crate) fn plan(
    wanted: &Wanted<'_>,
    existing: Option<&Blueprint>,
    places: &[PlaceUse],
) -> Result<Planned, Unplanned> {
    let mut description = parse(wanted, places)?;
    let before = existing.map_or(Before::Nothing, Before::Changed);
    let memory_bytes = limit_state(&mut description, wanted.memory_bytes)?;
    let mut each = Room { replicas: 1, millicores: wanted.millicores.unwrap_or(MILLICORES), memory_bytes };
    if wanted.millicores.is_none() && description.wishes.load_per_s.is_some() {
        let unlimited = place(wanted, &description, Room { millicores: 0, ..each }, before, places)?;
        let needed = unlimited.prediction.map(|prediction| Millicores::from_cores(prediction.cores).0);
        let needed = u64::from(needed.unwrap_or(0)).next_multiple_of(100);
        // A cost near the boundary between two sizes must not resize the service at each release.
        let kept = existing
            .filter(|it| {
                it.wishes == description.wishes && (wanted.cost.is_some() || wanted.fuzzed_cost.is_some())
            })
            .map(|it| size(it).millicores);
        each.millicores = kept
            .filter(|kept| *kept == 2 * needed)
            .unwrap_or(needed)
            .min(wanted.millicores_max)
            .max(MILLICORES);
    }
    // The provider has the administrator's key, so the keys of an owner cannot follow from it.
    let owners = || Some(Clients::Listed(wanted.client.into_iter().chain(wanted.owner).collect()));
    description.clients = match description.clients {
        None => existing.map_or_else(owners, |blueprint| blueprint.clients.clone()),
        // The further machines of the owners stay.
        Some(Clients::Owner) => {
            let has_owners = |it: &Clients| matches!(it, Clients::Listed(keys) if wanted.owner.is_some_and(|key| keys.contains(&key)));
            existing.and_then(|it| it.clients.clone()).filter(has_owners).or_else(owners)
        }
        stated => stated,
    };
    let mut planned = place(wanted, &description, each, before, places);
    // With fewer cores, the plan warns of the load, or refuses one whose cost is stated.
    while planned.is_err() && wanted.millicores.is_none() && each.millicores / 2 >= MILLICORES {
        each.millicores /= 2;
        planned = place(wanted, &description, each, before, places).or(planned);
    }
    let mut planned = planned?;
    match &mut planned.blueprint.application {
        Application::Image(name) => IMAGE_FILE.clone_into(name),
        Application::Program(path) => PROGRAM_FILE.clone_into(path),
        Application::Builtin(_) | Application::Command(_) => {}
    }
    Ok(planned)
}

/// The service `here` without replicas at vacated places. No zone may become a point of failure by that.
pub(crate) fn moved(
    wanted: &Wanted<'_>,
    here: &Blueprint,
    places: &[PlaceUse],
) -> Result<Blueprint, Unplanned> {
    let moved = regroup(wanted, here, Before::Moved(here), places)?;
    if moved.replicas < here.replicas {
        return Err(Reason::Conflict
            .because("its stored description is outdated; its owner has to apply one")
            .into());
    }
    if largest_zone(&moved) > largest_zone(here).max(here.faults.into()) {
        return Err(Reason::NoRoom
            .because("the loss of one zone would stop the service; add a place")
            .into());
    }
    Ok(moved)
}

/// A new service like the `old` one, for its backup.
pub(crate) fn copied(
    wanted: &Wanted<'_>,
    old: &Blueprint,
    places: &[PlaceUse],
) -> Result<Blueprint, Unplanned> {
    regroup(wanted, old, Before::Nothing, places)
}

pub(crate) fn footprint(blueprint: &Blueprint) -> Footprint {
    let mut footprint = Footprint::default();
    for place in (0..blueprint.spread.len()).filter_map(|replica| blueprint.place_of(replica)) {
        let room = [footprint.at(place.name.as_str()), size_at(place)].into_iter().sum();
        footprint.places.insert(place.name.to_string(), room);
    }
    footprint.state_bytes = state_bytes(blueprint.settings.as_ref()).unwrap_or(0);
    footprint
}

/// In a provider's file, `cores`, `memory` and `replicas` are the whole room of a place.
pub(crate) fn capacity(place: &Place) -> Capacity {
    let lacks_ports = place.ports.is_none() && place.kind != PlaceKind::Here;
    let stated = (place.room() < usize::from(u16::MAX)).then_some(place.room() as u64);
    Capacity {
        replicas: stated.into_iter().chain(lacks_ports.then_some(REPLICAS_WITHOUT_PORTS)).min(),
        millicores: place.cores.map(|cores| cores.bounds().1.0.into()),
        memory_bytes: place.memory_bytes,
    }
}

pub(crate) fn definition(place: &PlaceUse) -> Option<Place> {
    serde_json::from_str(&place.place.definition).ok()
}

/// The limits of one replica.
pub(crate) fn size(blueprint: &Blueprint) -> Room {
    blueprint.place_of(0).map(size_at).unwrap_or_default()
}

/// The ledger has no limit of its state or its memory. Beyond one, no command could make room in it.
pub(crate) fn lift_limits(blueprint: &mut Blueprint) {
    blueprint.is_confined = false;
    blueprint.settings.get_or_insert_default().remove(STATE_SETTING);
}

fn regroup(
    wanted: &Wanted<'_>,
    old: &Blueprint,
    before: Before<'_>,
    places: &[PlaceUse],
) -> Result<Blueprint, Unplanned> {
    let mut description = parse(wanted, places)?;
    description.keep_group_of(old);
    // The description is an earlier one after a restore of the ledger, or after a cancelled change.
    (description.faults, description.against) = (old.faults, old.against);
    Ok(old.with_group_of(&place(wanted, &description, size(old), before, places)?.blueprint))
}

fn parse(wanted: &Wanted<'_>, places: &[PlaceUse]) -> Result<Description, Unplanned> {
    if wanted.description.len() > DESCRIPTION_BYTES_MAX {
        return Err(Reason::TooLarge
            .because(format!("a description has at most {DESCRIPTION_BYTES_MAX} bytes here"))
            .into());
    }
    let offer =
        Offer { places: places.iter().filter_map(definition).collect(), is_trusted: wanted.is_trusted };
    Ok(Description::parse_for(Some(&offer), wanted.description, wanted.file_name, wanted.builtins)?)
}

/// Gives the state a limit that fits the memory. Returns the memory of a replica.
fn limit_state(description: &mut Description, memory_bytes: Option<u64>) -> Result<u64, Refusal> {
    let stated = state_bytes(description.settings.as_ref())
        .or(description.wishes.data_bytes.filter(|bytes| *bytes > 0));
    let state = stated.unwrap_or(memory_bytes.map_or(STATE_BYTES, |bytes| STATE_BYTES.min(bytes / 4)));
    description.settings.get_or_insert_default().insert(STATE_SETTING.to_owned(), state);
    let least = state.saturating_mul(3);
    if memory_bytes.is_some_and(|bytes| bytes < least) {
        let [state, least] = [state, least].map(|bytes| Kind::Size.show(bytes));
        return Err(Reason::Unplannable
            .because(format!("a state of {state} needs {least} of memory in each replica")));
    }
    Ok(memory_bytes.unwrap_or(least.max(state.saturating_add(MEMORY_BASE_BYTES))))
}

/// Plans at the places that have room for `each` replica. If that fails, the customer learns whether its
/// wishes or the provider's load are the cause.
fn place(
    wanted: &Wanted<'_>,
    description: &Description,
    each: Room,
    before: Before<'_>,
    places: &[PlaceUse],
) -> Result<Planned, Unplanned> {
    let existing = match before {
        Before::Changed(blueprint) | Before::Moved(blueprint) => Some(blueprint),
        Before::Nothing => None,
    };
    let facts = Facts {
        protocols: smr_consensus::registry::PROTOCOLS.iter().map(|name| name.profile()).collect(),
        cores: wanted.cores,
        cost: wanted.cost.clone(),
        fuzzed_cost: wanted.fuzzed_cost.clone(),
        existing: existing.map(|blueprint| Existing { blueprint: blueprint.clone(), drained: [].into() }),
        ..Facts::default()
    };
    let attempt = |places: Vec<Place>| {
        let mut description = description.clone();
        description.places = places;
        // Without places, the planner would take this machine.
        (!description.places.is_empty()).then(|| Ok((smr_plan::plan(&description, &facts)?, description)))
    };
    if let Some(Ok((mut blueprint, description))) = attempt(candidates(places, each, before)) {
        let prediction = smr_plan::predict(&description, &facts, &blueprint);
        let prediction = prediction.map(|prediction| Prediction { machines_to_rent: None, ..prediction });
        blueprint.places.retain(|place| blueprint.spread.contains(&place.name));
        blueprint.places.iter_mut().for_each(|place| place.replicas_max = None);
        blueprint.places.sort_by(|one, other| one.name.cmp(&other.name));
        let blueprint = existing.map_or(blueprint.clone(), |here| blueprint.with_places_of(here));
        return Ok(Planned { blueprint, prediction });
    }
    let unlimited = places.iter().filter_map(|place| sized(place, each, None)).take(PLACES_MAX).collect();
    match attempt(unlimited) {
        Some(Err::<_, smr_plan::Refusal>(refusal)) => {
            let mut problem = refusal.problem(wanted.file_name, wanted.description);
            if let Some(at) = problem.message.find(". For a trial") {
                problem.message.truncate(at);
            }
            if let Some(at) = ["Or rent ", "Or add "].iter().find_map(|advice| problem.help.find(advice)) {
                problem.help.replace_range(at.., "Or ask the provider for more places.");
            }
            Err(Problems::from(problem).into())
        }
        _ => Err(Reason::NoRoom.because("the provider's places have no room for these replicas now").into()),
    }
}

/// The places with room: those of the service first, then the emptiest. The planner prefers earlier ones.
fn candidates(places: &[PlaceUse], each: Room, before: Before<'_>) -> Vec<Place> {
    let held = match before {
        Before::Changed(blueprint) | Before::Moved(blueprint) => footprint(blueprint),
        Before::Nothing => Footprint::default(),
    };
    let room = |place: &PlaceUse| {
        let (fitting, has) = (place.place.capacity.fitting(place.taken, each), held.at(&place.name).replicas);
        match before {
            Before::Moved(_) if place.place.is_vacated() => 0,
            // The provider may have lowered the capacity.
            Before::Changed(old) | Before::Moved(old)
                if size(old).covering(each) == size(old) && has > fitting =>
            {
                has
            }
            _ if !place.place.takes_replicas() => fitting.min(has),
            _ => fitting,
        }
    };
    let mut open: Vec<&PlaceUse> = places.iter().filter(|place| room(place) > 0).collect();
    open.sort_by_key(|place| (Reverse(held.at(&place.name).replicas), place.taken.millicores));
    let most = |place| u16::try_from(room(place)).ok();
    open.into_iter().filter_map(|place| sized(place, each, most(place))).take(PLACES_MAX).collect()
}

/// The place with the limits of one replica. 0 millicores are no limit.
fn sized(place: &PlaceUse, each: Room, replicas_max: Option<u16>) -> Option<Place> {
    let cores = format!("{}m", each.millicores).parse().ok();
    Some(Place { cores, memory_bytes: Some(each.memory_bytes), replicas_max, ..definition(place)? })
}

fn size_at(place: &Place) -> Room {
    let Capacity { millicores, memory_bytes, .. } = capacity(place);
    Room { replicas: 1, millicores: millicores.unwrap_or(0), memory_bytes: memory_bytes.unwrap_or(0) }
}

fn state_bytes(settings: Option<&BTreeMap<String, u64>>) -> Option<u64> {
    settings?.get(STATE_SETTING).copied().filter(|bytes| *bytes > 0)
}

fn largest_zone(blueprint: &Blueprint) -> usize {
    let zones: Vec<_> =
        (0..blueprint.replicas.into()).filter_map(|it| Some(&blueprint.place_of(it)?.zone)).collect();
    zones.iter().map(|zone| zones.iter().filter(|other| *other == zone).count()).max().unwrap_or(0)
}

impl From<Refusal> for Unplanned {
    fn from(refusal: Refusal) -> Unplanned {
        Unplanned { refusal, problems: None }
    }
}

impl From<Problems> for Unplanned {
    fn from(problems: Problems) -> Unplanned {
        let text = problems.to_string();
        let refusal = Reason::Unplannable.because(text.strip_prefix("error: ").unwrap_or(&text));
        Unplanned { refusal, problems: Some(problems) }
    }
}

#[cfg(test)]
mod tests {
    use smr_plan::description::parse_places;

    use super::*;

    /// Places of 2 cores each, by their names and the millicores that are taken. A capital letter is drained.
    fn places(taken: &[(&str, u64)]) -> Vec<PlaceUse> {
        Vec::from_iter(taken.iter().map(|(name, millicores)| {
            let text = format!("[[place]]\nname = \"{name}\"\nssh = \"{name}\"\ncores = 2");
            let place = parse_places(&text, "").unwrap().remove(0);
            let (capacity, definition) = (capacity(&place), serde_json::to_string(&place).unwrap());
            PlaceUse {
                name: place.name.to_string(),
                place: smr_offer_state::Place {
                    capacity,
                    is_drained: name.to_lowercase() != *name,
                    definition,
                    ..Default::default()
                },
                taken: Room { millicores: *millicores, ..Room::default() },
                obstacles: Vec::new(),
            }
        }))
    }

    fn text(wish: &str) -> String {
        format!("name = \"s\"\n[application]\nbuiltin = \"kv\"\n[wish]\n{wish}")
    }

    fn wanted(description: &str) -> Wanted<'_> {
        Wanted::of(description, &["kv"])
    }

    fn spread(blueprint: &Blueprint) -> String {
        blueprint.spread.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_new_service_is_closed_and_limited_and_takes_the_emptiest_places() {
        let places = places(&[("a", 1000), ("b", 1600), ("c", 0), ("d", 500), ("e", 1500), ("F", 0)]);
        for wish in ["faults = 1", "survives = [\"zone\"]"] {
            let blueprint = plan(&wanted(&text(wish)), None, &places).unwrap().blueprint;
            assert_eq!(Vec::from_iter(footprint(&blueprint).places.keys()), ["a", "c", "d"], "{wish}");
            assert_eq!(
                footprint(&blueprint).total(),
                Room { replicas: 3, millicores: 1500, memory_bytes: 1536 * MIB }
            );
            assert_eq!((footprint(&blueprint).state_bytes, blueprint.rights()), (64 * MIB, Some([].into())));
        }
    }

    #[test]
    fn a_change_keeps_the_clients_and_a_refusal_advises_no_place() {
        let (places, wish) = (places(&[("a", 0)]), text("faults = 0"));
        let first = plan(&Wanted { client: Some(PublicKey([1; 32])), ..wanted(&wish) }, None, &places)
            .unwrap()
            .blueprint;
        assert_eq!(plan(&wanted(&wish), Some(&first), &places).unwrap().blueprint.clients, first.clients);
        let help = &plan(&wanted(&text("survives = [\"zone\"]")), None, &places)
            .err()
            .unwrap()
            .problems
            .unwrap()
            .problems[0]
            .help;
        assert!(help.starts_with("The nearest") && help.ends_with("more places."), "{help}");
    }

    #[test]
    fn a_move_by_an_outdated_description_keeps_the_tolerance() {
        let before = places(&["a", "b", "c", "d", "e"].map(|name| (name, 0)));
        let later = places(&["A", "b", "c", "d", "e", "f"].map(|name| (name, 0)));
        for wish in [
            "faults = 2",
            "faults = 1\nagainst = 'byzantine'",
            "faults = 1\nagainst = 'byzantine'\ntrusted_hardware = 'software'",
        ] {
            let here = plan(&wanted(&text(wish)), None, &before).unwrap().blueprint;
            for stored in [wish, "faults = 1\nagainst = 'crash'"] {
                let there = moved(&wanted(&text(stored)), &here, &later).unwrap();
                assert_eq!((there.faults, there.against), (here.faults, here.against), "{wish}");
            }
        }
    }

    #[test]
    fn the_size_follows_the_wishes() {
        let wish = text("faults = 1\ndata = \"1 GiB\"\nload = 300\ncommand_takes = \"1 ms\"");
        let blueprint =
            plan(&wanted(&wish), None, &places(&[("a", 0), ("b", 0), ("c", 0)])).unwrap().blueprint;
        assert!(size(&blueprint).millicores > MILLICORES, "{:?}", size(&blueprint));
        assert_eq!((size(&blueprint).memory_bytes, footprint(&blueprint).state_bytes), (3 << 30, 1 << 30));
        let small = Wanted { memory_bytes: Some(2 << 30), ..wanted(&wish) };
        assert!(
            plan(&small, None, &places(&[("a", 0)]))
                .is_err_and(|it| it.refusal.message.contains("needs 3 GiB"))
        );
    }

    #[test]
    fn a_program_gets_the_cores_of_its_cost_or_else_those_that_are_free_and_a_warning() {
        let wish = text("load = 1000\nfaults = 0").replace("builtin = \"kv\"", "command = [\"./a\"]");
        let verb =
            serde_json::json!({ "weight": 1, "processor_ns": 700_000, "idle_ns": 0, "reads_only": false });
        let cost = serde_json::json!({ "source": "fuzzing", "atomic": true, "verbs": { "put": verb } });
        let with = |taken, millicores_max| {
            let wanted = Wanted {
                cost: serde_json::from_value(cost.clone()).unwrap(),
                millicores_max,
                ..wanted(&wish)
            };
            let blueprint = plan(&wanted, None, &places(&[("a", taken)])).unwrap().blueprint;
            (size(&blueprint).millicores, blueprint.warnings.iter().any(|it| it.contains("saturated")))
        };
        assert_eq!(
            [with(0, 9000), with(1500, 9000), with(0, 1000)],
            [(2000, false), (500, true), (1000, true)]
        );
    }

    #[test]
    fn a_refusal_says_whether_the_places_are_full_or_the_wishes_too_high() {
        let refused =
            |wish, taken| plan(&wanted(&text(wish)), None, &places(taken)).err().map(|it| it.refusal.reason);
        assert_eq!(refused("faults = 0", &[("a", 2000)]), Some(Reason::NoRoom));
        assert_eq!(
            refused("survives = [\"zone\"]", &[("a", 0), ("b", 0), ("c", 2000)]),
            Some(Reason::NoRoom)
        );
        assert_eq!(refused("survives = [\"zone\"]", &[("a", 0), ("b", 0)]), Some(Reason::Unplannable));
    }

    #[test]
    fn only_a_move_leaves_a_drained_place_and_it_moves_no_other_replica() {
        for wish in ["faults = 1", "survives = [\"machine\"]"].map(text) {
            let here =
                plan(&wanted(&wish), None, &places(&[("a", 0), ("b", 0), ("c", 0)])).unwrap().blueprint;
            let later = places(&[("a", 1500), ("B", 0), ("c", 2000), ("d", 0), ("e", 0)]);
            assert_eq!(spread(&plan(&wanted(&wish), Some(&here), &later).unwrap().blueprint), spread(&here));
            assert_eq!(
                spread(&moved(&wanted(&wish), &here, &later).unwrap()),
                spread(&here).replace('b', "d")
            );
            assert!(moved(&wanted(&wish), &here, &places(&[("a", 0), ("B", 0), ("c", 0)])).is_err());
        }
    }
}
