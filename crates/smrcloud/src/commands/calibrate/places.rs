//! Measures places through temporary agents: machines side by side, and the places of one machine in turn.

use std::collections::BTreeMap;
use std::thread;

use smr_machines::Visit;
use smr_plan::calibration::MeasuredPlace;
use smr_plan::place::Host;
use smr_plan::{Description, Durability, Place, PlaceKind, PlaceName};
use smr_predict::capacity::Machine;
use smr_text::untrusted::one_line;

use super::progress;
use crate::commands::measure;
use crate::commands::scratch_service::Workshop;
use crate::output::{Output, Trouble};

type Places = BTreeMap<PlaceName, MeasuredPlace>;

/// Returns the places that were measured, and a sentence for each failure. It removes all agents.
pub(super) fn measure(
    workshop: &Workshop,
    description: &Description,
    output: Output,
) -> Result<(Places, Vec<String>), Trouble> {
    let mut machines: BTreeMap<Option<&Host>, Vec<Visit>> = BTreeMap::new();
    for place in &description.places {
        machines.entry(place.kind.host()).or_default().push(Visit::to(place).map_err(Trouble::new)?);
    }
    let mut machines: Vec<Vec<Visit>> = machines.into_values().collect();
    let (mut places, mut failures) = (Places::new(), Vec::new());
    let in_turn = |visits: &mut [Visit]| of_machine(workshop, visits, description.durability, output);
    for (Place { name, kind, address, .. }, machine) in side_by_side(&mut machines, in_turn) {
        match machine {
            Ok(machine) => {
                places
                    .insert(name, MeasuredPlace { kind, address, machine, round_trips_ms: BTreeMap::new() });
            }
            Err(why) if why.contains(&format!("place `{name}`")) => failures.push(why),
            Err(why) => failures.push(format!("the place `{name}`: {why}")),
        }
    }
    if places.len() > 1 && !workshop.stop.is_asked() {
        progress(output, "measuring round trips");
        failures.extend(add_round_trips(workshop, &machines, &mut places));
    }
    let end = |visits: &mut [Visit]| {
        visits.iter().filter_map(|visit| workshop.runtime.block_on(visit.end()).err()).collect()
    };
    side_by_side(&mut machines, end).iter().for_each(|left: &String| output.warning(left));
    Ok((places, failures))
}

fn side_by_side<T: Send>(
    machines: &mut [Vec<Visit>],
    work: impl Fn(&mut [Visit]) -> Vec<T> + Sync,
) -> Vec<T> {
    thread::scope(|scope| {
        let threads: Vec<_> = machines.iter_mut().map(|visits| scope.spawn(|| work(visits))).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("a measurement does not panic")).collect()
    })
}

/// Places that are reached in the same way share one measurement.
fn of_machine(
    workshop: &Workshop,
    visits: &mut [Visit],
    durability: Durability,
    output: Output,
) -> Vec<(Place, Result<Machine, String>)> {
    let mut results: Vec<(Place, Result<Machine, String>)> = Vec::new();
    for visit in visits.iter_mut().take_while(|_| !workshop.stop.is_asked()) {
        let place = visit.place().clone();
        progress(output, &format!("measuring {}", place.name));
        let same = results.iter().filter(|(other, _)| other.kind == place.kind);
        let known = same.filter_map(|(_, machine)| machine.as_ref().ok()).next().copied();
        // A start that is cut short could leave an agent behind.
        let begun = workshop.runtime.block_on(visit.begin()).map_err(|error| error.to_string());
        let machine = begun.and_then(|()| known.map_or_else(|| of_place(workshop, visit, durability), Ok));
        progress(output, &format!("{} is {}measured", place.name, if machine.is_ok() { "" } else { "not " }));
        results.push((place, machine));
    }
    results
}

fn of_place(workshop: &Workshop, visit: &Visit, durability: Durability) -> Result<Machine, String> {
    if visit.place().kind == PlaceKind::Here {
        return measure::this_machine(workshop, durability).map_err(|trouble| trouble.what().to_owned());
    }
    let json = workshop.runtime.block_on(async {
        tokio::select! {
            biased;
            () = workshop.stop.asked() => Err("interrupted".to_owned()),
            json = visit.measure(durability) => json.map_err(|error| error.to_string()),
        }
    })?;
    let machine = serde_json::from_str(&json).map_err(|error| one_line(&error.to_string()))?;
    smr_plan::calibration::check_machine(&machine).map_err(|bad| bad.to_string())?;
    Ok(machine)
}

/// Returns a sentence for each pair without a connection.
fn add_round_trips(workshop: &Workshop, machines: &[Vec<Visit>], places: &mut Places) -> Vec<String> {
    let visits: Vec<&Visit> =
        machines.iter().flatten().filter(|visit| places.contains_key(&visit.place().name)).collect();
    let pairs = visits.iter().flat_map(|one| visits.iter().map(|other| [*one, *other]));
    let pairs: Vec<_> = pairs.filter(|[one, other]| one.place().name < other.place().name).collect();
    let mut failures = Vec::new();
    for (pair, time) in pairs.iter().zip(workshop.runtime.block_on(Visit::round_trips(&pairs))) {
        let [one, other] = pair.map(|visit| &visit.place().name);
        match time {
            Ok(time) => {
                let place = places.get_mut(one).expect("only measured places are paired");
                place.round_trips_ms.insert(other.clone(), time.as_secs_f64() * 1000.0);
            }
            Err(error) => failures.push(format!("no round trip between `{one}` and `{other}`: {error}")),
        }
    }
    failures
}
