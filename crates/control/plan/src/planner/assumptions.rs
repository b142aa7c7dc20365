//! The facts behind a prediction: those that were measured, and those that were assumed.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use smr_predict::distance::{IN_REGION_MS, IN_ZONE_MS, UNKNOWN_MS};
use smr_predict::latency::Answering;
use smr_text::words::enumeration;

use super::amounts::{cost_in_words, memory, milliseconds};
use super::confirmation::answering;
use super::forecast::{CORES_ASSUMED, Forecast, Model};
use super::program::{Basis, Language};
use super::sites::Distance;
use crate::place::Cores;

/// Names of measured facts, and the assumptions. Each replica needs `cores`.
pub(super) fn of(model: &Model<'_>, chosen: &Forecast, cores: f64) -> (Vec<String>, Vec<Assumption>) {
    let (spread, places) = (&chosen.spread, &model.sites.places);
    let used: BTreeSet<usize> = spread.iter().copied().collect();
    let lacking = |is_lacking: &dyn Fn(usize) -> bool| -> Vec<&str> {
        used.iter().filter(|site| is_lacking(**site)).map(|site| places[*site].name.as_str()).collect()
    };
    let at = |names: &[&str]| {
        if names.len() == used.len() { String::new() } else { format!(" at {}", enumeration(names)) }
    };
    let (mut measured, mut assumed) = (Vec::new(), Vec::new());
    let mut assume = |what, text: String| assumed.push(Assumption { what, text });

    let usual = lacking(&|site| places[site].traits.failures_per_1000_years.is_none());
    let machines = match usual.is_empty() {
        true => String::new(),
        false => format!(
            "A machine{} fails 2.8 times a year, and is back in 15 min unless `repair` says otherwise. ",
            at(&usual)
        ),
    };
    assume(
        "usual odds of failure",
        format!("{machines}A zone is down for 53 min a year, and a region for 26. All fail independently."),
    );
    assume("a release a month", "A release each month pauses the service for 2 s.".to_owned());

    let distances = distances(model, &used);
    if distances.contains_key(&Distance::Measured) {
        measured.push("round trips".to_owned());
    }
    let texts = distances.iter().filter_map(|(source, longest_ms)| match source {
        Distance::Measured | Distance::InMachine => None,
        Distance::InZone => Some(format!("{IN_ZONE_MS} ms in a zone")),
        Distance::InRegion => Some(format!("{IN_REGION_MS} ms between zones")),
        Distance::ByName => {
            Some(format!("up to {} between cities, by their names", milliseconds(*longest_ms)))
        }
        Distance::Unknown => Some(format!("{UNKNOWN_MS} ms to a region whose name is no known city")),
    });
    if let Some(texts) = Some(texts.collect::<Vec<_>>()).filter(|texts| !texts.is_empty()) {
        assume("usual distances", format!("A round trip takes {}.", enumeration(&texts)));
    }
    if model.clients_ms.is_empty() && !model.sites.layout.is_trial {
        assume(
            "clients beside the primary",
            "Clients are in the zone of the first primary; `clients_in` says otherwise.".to_owned(),
        );
    }

    let untimed = lacking(&|site| model.measured_costs(site, &chosen.protocol, chosen.faults).is_none());
    if untimed.len() < used.len() {
        measured.push("processors and disks".to_owned());
    }
    if !untimed.is_empty() {
        assume(
            "usual speeds",
            format!("Processors and disks{} reach half the rates in the manual's benchmarks.", at(&untimed)),
        );
    }
    let unsized_ =
        lacking(&|site| model.cores(site, spread).is_none() || model.memory_bytes(site, spread).is_none());
    if !unsized_.is_empty() {
        let size = format!("{} cores and {}", cores.max(CORES_ASSUMED), memory(model.memory_needed_bytes()));
        assume("machines as large as needed", format!("Each replica{} has {size}.", at(&unsized_)));
    }

    let basis = Basis::of(model.description, model.facts);
    measured.extend(
        model.facts.calibration.command_ms().map(|ms| format!("a command takes {}", milliseconds(ms))),
    );
    if let Some((what, text)) = of_commands(basis) {
        assume(what, text);
    }
    if answering(model.description) == Answering::Confirmed {
        let text = "A confirmation takes an exchange of results, and as long as one more write. Under full load \
                    it shares a slot with commands, and its cost is not counted.";
        assume("the cost of confirmation", text.to_owned());
    }
    let follows = lacking(&|site| places[site].container_cores().is_some_and(Cores::is_range));
    if !follows.is_empty() {
        assume(
            "a supervisor",
            format!("A supervisor runs, and raises the limit of cores{} under load.", at(&follows)),
        );
    }
    if model.is_parallel && basis.demand(None).processor_ms() > 0.0 {
        let text = "Commands seldom use the same keys. Python and JavaScript use one core for each of their `processes`.";
        assume("parallel commands", text.to_owned());
    }
    if let Some(last) = measured.last_mut() {
        *last += &format!(", on {}", model.facts.calibration.date);
    }
    measured.extend(basis.cost().map(cost_in_words));
    (measured, assumed)
}

fn of_commands(basis: Basis<'_>) -> Option<(&'static str, String)> {
    Some(match basis {
        Basis::Usual(Language { name, command_ms, .. }) => {
            let time = milliseconds(command_ms);
            (
                "the usual cost of the language",
                format!(
                    "A command takes {time}, as a small one does in {name}; `up` and `calibrate` measure yours."
                ),
            )
        }
        Basis::Measured(_) if basis.of_commands().is_none() => (
            "an even mix of verbs",
            "All verbs are equally frequent, and the state is small; `--commands` measures your mix."
                .to_owned(),
        ),
        Basis::Builtin => (
            "short commands",
            "Commands take no more time than those of `kv`; `command_takes` says otherwise.".to_owned(),
        ),
        Basis::Measured(_) | Basis::Mean { .. } => return None,
    })
}

/// The longest round trip of each source, among these sites and from the clients to them.
fn distances(model: &Model<'_>, used: &BTreeSet<usize>) -> BTreeMap<Distance, f64> {
    let (sites, measured) = (&model.sites, &model.facts.calibration);
    let mut longest = BTreeMap::new();
    for site in used {
        let between = used.iter().map(|other| sites.round_trip_ms(*site, *other, measured));
        let clients =
            model.description.wishes.clients_in.iter().map(|name| sites.client_ms(name, *site, measured));
        for (ms, source) in between.chain(clients) {
            longest.entry(source).and_modify(|longest| *longest = ms.max(*longest)).or_insert(ms);
        }
    }
    longest
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Assumption {
    /// In a few words.
    pub what: &'static str,
    pub text: String,
}
