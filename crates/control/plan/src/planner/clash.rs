//! The refusal of wishes that no candidate meets: which of them clash, the nearest ones that can be met, and
//! which machines would do.

use std::collections::BTreeSet;

use smr_predict::layout::Level;
use smr_text::words::{alternatives, enumeration};

use super::forecast::{Forecast, ONE_REGION_PPB_MAX};
use super::search::Search;
use super::{Refusal, rent};
use crate::wishes::{Hazard, Wish};

/// The search has candidates, and none meets all wishes.
pub(super) fn refusal(search: &Search<'_>) -> Refusal {
    let description = search.model.description;
    let clashing = clashing(search);
    let subject = if description.places.is_empty() { "this machine alone" } else { "these places" };
    let together = if clashing.len() > 1 { " together" } else { "" };
    let wishes: Vec<String> = clashing.iter().map(ToString::to_string).collect();
    let message =
        format!("{subject} cannot meet {}{together}{}", enumeration(&wishes), cause(search, &clashing));
    let machines = match rent::machines(&search.model) {
        Some(rent) if search.model.sites.layout.is_trial => {
            format!("Or rent {}, and name each in a [[place]].", rent.in_words())
        }
        Some(rent) => format!("Or add {}.", rent.in_words()),
        None => "No further machines would meet all wishes together.".to_owned(),
    };
    let span = description.spans.wishes.get(clashing[0].key()).unwrap_or(&description.spans.wish);
    Refusal::new(
        span,
        message,
        format!("The nearest that can be met: {}. {machines}", nearest(search, &clashing)),
    )
}

/// Wishes that no candidate meets together, while any fewer of them are met.
fn clashing(search: &Search<'_>) -> Vec<Wish> {
    let mut clashing = search.wishes.clone();
    for wish in search.wishes.iter().rev() {
        let others = without(&clashing, *wish);
        if !search.candidates.iter().any(|candidate| candidate.meets(&others)) {
            clashing = others;
        }
    }
    clashing
}

/// Changes of one wish, each of which is enough. If there is none, the least changes of several.
fn nearest(search: &Search<'_>, clashing: &[Wish]) -> String {
    let alone = |wish: &Wish| {
        let others = without(&search.wishes, *wish);
        let nearest =
            search.candidates.iter().filter(|it| it.meets(&others)).min_by_key(|it| it.shortfall(*wish))?;
        Some(instead(nearest, *wish))
    };
    let changes: Vec<String> = clashing.iter().filter_map(alone).collect();
    if !changes.is_empty() {
        return alternatives(&changes);
    }
    let shortfalls = |candidate: &&Forecast| {
        let each: Vec<u64> = search.wishes.iter().map(|wish| candidate.shortfall(*wish)).collect();
        (candidate.missed(&search.wishes).len(), each)
    };
    let nearest = search.candidates.iter().min_by_key(shortfalls).expect("there are candidates");
    enumeration(
        &nearest.missed(&search.wishes).iter().map(|wish| instead(nearest, *wish)).collect::<Vec<_>>(),
    )
}

fn instead(candidate: &Forecast, wish: Wish) -> String {
    match (candidate.offer(wish), wish) {
        (Some(offer), _) => offer.to_string(),
        (None, Wish::Survives(hazard)) => format!("`survives` without {:?}", hazard.name()),
        (None, _) => format!("no `{}`", wish.key()),
    }
}

/// A reason that the wishes do not show, as the end of a sentence.
fn cause(search: &Search<'_>, clashing: &[Wish]) -> String {
    let (model, spans) = (&search.model, &search.model.description.spans);
    let has = |key| clashing.iter().any(|wish| wish.key() == key);
    let is_byzantine =
        search.wishes.iter().any(|wish| matches!(wish, Wish::Survives(it) if it.is_byzantine()));
    let wide = [(Hazard::Region, Level::Region), (Hazard::Zone, Level::Zone)];
    let wide = wide.into_iter().find(|(hazard, _)| clashing.contains(&Wish::Survives(*hazard)));
    let (layout, lies) = (&model.sites.layout, is_byzantine && model.description.trusted_hardware.is_none());
    let too_few = wide.and_then(|(hazard, level)| {
        let with_room = (0..layout.sites.len()).filter(|site| layout.sites[*site].room > 0);
        let (count, name) =
            (with_room.map(|site| layout.id(level, site)).collect::<BTreeSet<_>>().len(), hazard.name());
        let needed = if lies { 4 } else { 3 };
        let trial = if layout.is_trial { ". For a trial, a further [[place]] needs no machine" } else { "" };
        (count < needed).then(|| {
            format!("that takes places with {needed} different values of `{name}`, not {count}{trial}")
        })
    });
    let is_beyond = |wish: &Wish| matches!(wish, Wish::Availability(ppb) if *ppb > ONE_REGION_PPB_MAX);
    let cause = if has("load") && !model.is_parallel && model.application_ms() > 0.0 {
        "commands run one at a time; those of an atomic program with the scheduler `auto` run in parallel"
    } else if has("data") {
        "each replica needs three times the data as memory"
    } else if layout.is_trial && (has("availability") || clashing.contains(&Wish::Survives(Hazard::Machine)))
    {
        "all replicas would fail with this machine"
    } else if wide.is_some() && model.description.places.is_empty() {
        "it is in one zone. To try the loss of one here, give each of several [[place]] only a name"
    } else if let Some(too_few) = &too_few {
        too_few
    } else if has("back_within") && search.candidates.iter().any(|it| it.survives.contains(&Hazard::Machine))
    {
        "a failover takes several times `patience_ms` of [settings]"
    } else if clashing.iter().any(is_beyond) {
        "no plan promises more than 99.99 % in one region, or 99.999 % in several"
    } else {
        ""
    };
    let fixed = spans.faults.as_ref().map(|_| format!(" with faults = {}", model.description.faults));
    format!("{}{}{cause}", fixed.unwrap_or_default(), if cause.is_empty() { "" } else { ": " })
}

fn without(wishes: &[Wish], left_out: Wish) -> Vec<Wish> {
    wishes.iter().copied().filter(|wish| *wish != left_out).collect()
}
