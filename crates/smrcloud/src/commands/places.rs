//! `smrcloud places`: the room and the health of a provider's places, and their draining.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::Args;
use smr_offer::BYZANTINE_ZONES;
use smr_offer::documents::{Draining, PlaceRoom};
use smr_offer_state::Health;
use smr_plan::PlaceName;
use smr_text::layout::{fitted, table};
use smr_text::words::counted;
use ureq::http::Method;

use super::size::{bytes_in_words, cores_in_words};
use crate::offer::{Offer, Payload};
use crate::output::{Log, Output, Trouble};

const POLL: Duration = Duration::from_secs(1);

/// A service tries again every 10 s, and others may make room meanwhile.
const STUCK_AFTER: Duration = Duration::from_secs(25);

const HELD: &str = "Moves are held, because many places are silent at once. Check the network of the leading \
                    server, and drain the places that are lost for good.";

#[derive(Args)]
pub(crate) struct Places {
    /// Move all replicas off this place, and wait for that. It takes no new ones.
    #[arg(long, value_name = "PLACE", value_parser = PlaceName::new)]
    drain: Option<PlaceName>,
    /// Let a drained place take new replicas again.
    #[arg(long, value_name = "PLACE", value_parser = PlaceName::new, conflicts_with = "drain")]
    open: Option<PlaceName>,
}

impl Places {
    pub(super) fn run_at(self, offer: &Offer, output: Output) -> Result<ExitCode, Trouble> {
        if let Some(place) = self.drain.as_ref().or(self.open.as_ref()) {
            let draining = Draining { drained: self.drain.is_some() };
            offer.ask::<()>(&Method::PUT, &format!("places/{place}"), &Payload::of(&draining))?;
        }
        self.drain.iter().try_for_each(|place| until_empty(offer, place, output))?;
        let all: Vec<PlaceRoom> = offer.get("places")?;
        if self.drain.is_some_and(|place| was_fourth_zone(&all, &place)) {
            output.warning(
                "three zones are left, so the ledger survives no intruder until a fourth one is open",
            );
        }
        output.result(&all, |all| words(all))?;
        Ok(ExitCode::SUCCESS)
    }
}

fn was_fourth_zone(all: &[PlaceRoom], drained: &PlaceName) -> bool {
    let open = BTreeSet::from_iter(all.iter().filter(|it| !it.drained).map(|it| &it.zone));
    open.len() + 1 == BYZANTINE_ZONES
        && all.iter().any(|it| it.name == drained.as_str() && !open.contains(&it.zone))
}

fn until_empty(offer: &Offer, name: &PlaceName, output: Output) -> Result<(), Trouble> {
    let (mut log, mut last, mut changed) = (Log::new(output), None, Instant::now());
    loop {
        let all: Vec<PlaceRoom> = offer.get("places")?;
        let Some(place) =
            all.into_iter().find(|it| it.name == name.as_str() && it.drained && it.reserved.replicas > 0)
        else {
            return Ok(log.finish()?);
        };
        log.news(&format!(
            "{name} has {} left",
            counted(usize::try_from(place.reserved.replicas).unwrap_or(usize::MAX), "replica")
        ));
        if last.replace(place.reserved) != Some(place.reserved) || place.obstacles.is_empty() {
            changed = Instant::now();
        } else if changed.elapsed() > STUCK_AFTER {
            return Err(Trouble::new(format!(
                "some services cannot leave {name}:\n{}",
                place.obstacles.join("\n")
            ))
            .help("the place stays drained, and they move as soon as they can"));
        }
        sleep(POLL);
    }
}

fn words(all: &[PlaceRoom]) -> String {
    let mut parts = vec![table(["replicas", "cores", "memory", "health", "place"], all.iter().map(row))];
    for PlaceRoom { name, trouble, obstacles, .. } in all {
        parts.extend(trouble.iter().map(|trouble| fitted(&format!("{name}: {trouble}"))));
        parts.extend(obstacles.iter().map(|obstacle| fitted(&format!("{name} keeps {obstacle}"))));
    }
    parts.extend(all.iter().any(|place| place.held).then(|| fitted(HELD)));
    parts.join("\n\n")
}

/// Each figure is what services reserve, and the capacity.
fn row(PlaceRoom { name, zone, capacity, reserved, drained, health, .. }: &PlaceRoom) -> [String; 5] {
    let both = |words: fn(u64) -> String, reserved, whole: Option<u64>| {
        format!("{}/{}", words(reserved), whole.map_or("any".to_owned(), words))
    };
    let zone = if zone == name { String::new() } else { format!(" in {zone}") };
    let health = match health {
        Health::Healthy => "healthy",
        Health::Sick => "sick",
        Health::Dead => "dead",
    };
    [
        both(|count| count.to_string(), reserved.replicas, capacity.replicas),
        both(cores_in_words, reserved.millicores, capacity.millicores),
        both(bytes_in_words, reserved.memory_bytes, capacity.memory_bytes),
        health.to_owned(),
        format!("{name}{zone}{}", if *drained { ", drained" } else { "" }),
    ]
}
