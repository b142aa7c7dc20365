//! The customer's words in `[wish]`.

use std::collections::BTreeSet;

use smr_text::numbers;
use smr_text::units::{DAY_MS, Kind, MINUTE_MS, Quantity, SECOND_MS};
use smr_text::words::{alternatives, nearest, quoted};

use super::reader::{Found, Reader, Section};
use crate::place::{Place, ZoneName};
use crate::wishes::{Hazard, Wishes};

/// Most zones and regions in `clients_in`.
const CLIENTS_IN_MAX: usize = 16;

const HOUR_US: u64 = 3_600_000_000;

const ANSWER: Quantity =
    Quantity { kind: Kind::ShortDuration, bare: None, range: 1..=HOUR_US, example: "50 ms" };
const COMMAND: Quantity =
    Quantity { kind: Kind::ShortDuration, bare: None, range: 0..=HOUR_US, example: "2 ms" };
const DATA: Quantity = Quantity { kind: Kind::Size, bare: None, range: 0..=1 << 50, example: "5 GB" };
const BACK: Quantity =
    Quantity { kind: Kind::Duration, bare: None, range: 1..=366 * DAY_MS, example: "10 s" };
const LOSS: Quantity =
    Quantity { kind: Kind::Duration, bare: None, range: 10 * SECOND_MS..=366 * DAY_MS, example: "1 h" };

/// Wrong values count as left out, since they were reported.
pub(super) fn wishes(reader: &mut Reader<'_>, places: &[Place]) -> Wishes {
    Wishes {
        availability_ppb: reader.typed(Section::Wish, "availability", numbers::availability_ppb),
        survives: survives(reader),
        answers_within_us: quantity(reader, Section::Wish, "answers_within", &ANSWER),
        clients_in: clients_in(reader, places),
        load_per_s: reader.typed(Section::Wish, "load", numbers::load_per_s),
        command_takes_us: quantity(reader, Section::Wish, "command_takes", &COMMAND),
        data_bytes: quantity(reader, Section::Wish, "data", &DATA),
        back_within_ms: quantity(reader, Section::Wish, "back_within", &BACK),
        lose_at_most_ms: quantity(reader, Section::Wish, "lose_at_most", &LOSS),
    }
}

/// The time until a machine that has failed works again.
pub(super) fn repair_ms(reader: &mut Reader<'_>) -> Option<u64> {
    let range = SECOND_MS..=30 * 24 * 60 * MINUTE_MS;
    let repair = Quantity { kind: Kind::Duration, bare: None, range, example: "15 min" };
    quantity(reader, Section::Place, "repair", &repair)
}

fn quantity(
    reader: &mut Reader<'_>,
    section: Section,
    key: &'static str,
    quantity: &Quantity,
) -> Option<u64> {
    reader.typed(section, key, |text| {
        numbers::unambiguous(text)?;
        quantity.read(&numbers::with_point(text)).map_err(|bad| bad.to_string())
    })
}

fn survives(reader: &mut Reader<'_>) -> BTreeSet<Hazard> {
    let names = Hazard::ALL.map(Hazard::name);
    let mut hazards = BTreeSet::new();
    for Found { value, span } in reader.one_or_more(Section::Wish, "survives") {
        let letters = |text: &str| text.to_lowercase().replace([' ', '-', '_'], "");
        let is_named = |hazard: &Hazard| {
            letters(hazard.name()).trim_end_matches('s') == letters(value).trim_end_matches('s')
        };
        if let Some(hazard) = Hazard::ALL.into_iter().find(is_named) {
            hazards.insert(hazard);
            continue;
        }
        let help = match nearest(value, &names) {
            Some(meant) => format!("did you mean {meant:?}?"),
            None => format!("each entry is {}", alternatives(&names.map(|name| format!("{name:?}")))),
        };
        reader.problem(span, format!("`survives` cannot have {}", quoted(value)), help);
    }
    hazards
}

/// Without places, any name will do: it says where to rent machines.
fn clients_in(reader: &mut Reader<'_>, places: &[Place]) -> Vec<ZoneName> {
    let known = places.iter().flat_map(|place| place.traits.region.iter().chain([&place.zone]));
    let known: Vec<&str> = known.map(ZoneName::as_str).collect::<BTreeSet<_>>().into_iter().collect();
    let mut names = Vec::new();
    for Found { value, span } in reader.one_or_more(Section::Wish, "clients_in") {
        let help = match ZoneName::new(value.trim()) {
            Ok(name) if names.contains(&name) => continue,
            Ok(_) if names.len() == CLIENTS_IN_MAX => format!("name at most {CLIENTS_IN_MAX}"),
            Ok(name) if places.is_empty() || known.contains(&name.as_str()) => {
                names.push(name);
                continue;
            }
            Ok(_) => match nearest(value, &known) {
                Some(meant) => format!("did you mean {meant:?}?"),
                None => format!(
                    "name a zone or region of a place: {}. For clients elsewhere, add a place with their `region` \
                     and replicas = 0",
                    alternatives(&known)
                ),
            },
            Err(bad) => bad.to_string(),
        };
        reader.problem(span, format!("`clients_in` cannot have {}", quoted(value)), help);
    }
    names
}
