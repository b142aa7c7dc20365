//! The sections `[[place]]`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use smr_text::numbers;
use smr_text::problem::Problems;
use smr_text::units::{Kind, MIB, Quantity};
use smr_text::words::quoted;

use super::reader::{Found, Reader, Section};
use super::{cluster, command, wishes};
use crate::place::{Engine, Host, Place, PlaceKind, PlaceName, SshTarget, Traits, ZoneName};

/// Most replicas at a place: enough for any, and a typing error is noticed.
const COUNT_MAX: u16 = 1024;

/// The memory of a replica. Its queues alone may take 64 MiB.
const MEMORY: Quantity =
    Quantity { kind: Kind::Size, bare: Some(1), range: 64 * MIB..=u64::MAX, example: "2 GiB" };

/// Reads a provider's file, which has only sections `[[place]]`.
///
/// # Errors
/// All errors of the text, in its order.
pub fn parse_places(text: &str, file_name: &str) -> Result<Vec<Place>, Problems> {
    let document = super::reader::parse(file_name, text)?;
    let mut reader = Reader::of_places(file_name, text, &document);
    let places = places(&mut reader);
    reader.finish().none_in(places)
}

/// All places of the description.
pub(super) fn places(reader: &mut Reader<'_>) -> Vec<Place> {
    let found = reader.each(Section::Place, place);
    let (mut names, mut regions) = (BTreeSet::new(), BTreeMap::new());
    // The places on this machine reach each other by its loopback address, and other machines do not.
    let is_elsewhere = |place: &Place| place.kind.host().is_some() || !place.address.is_loopback();
    let is_spread = found.iter().any(|found| is_elsewhere(&found.value));
    for Found { value: place, span } in &found {
        if !names.insert(&place.name) {
            let message = format!("there are two places {:?}", place.name.as_str());
            reader.problem(span.clone(), message, "give each a name of its own; letter case does not count");
        }
        if *regions.entry(&place.zone).or_insert(&place.traits.region) != &place.traits.region {
            let message =
                format!("the places of the zone {:?} are in different regions", place.zone.as_str());
            let help = "give them the same `region`, or give the zones different names";
            reader.problem(span.clone(), message, help);
        }
        if is_spread && place.address.is_loopback() && place.room() > 0 && place.cluster().is_none() {
            let message = format!("other places cannot reach {:?} at {}", place.name.as_str(), place.address);
            let help =
                "say address = \"...\", with a name or IP address of its machine that the others reach";
            reader.problem(span.clone(), message, help);
        }
    }
    cluster::check_reach(reader, &found);
    found.into_iter().map(|found| found.value).collect()
}

/// The place that is open in `reader`. Wrong optional values count as left out, since they were reported.
fn place(reader: &mut Reader<'_>) -> Option<Found<Place>> {
    let span = reader.section(Section::Place)?;
    let name = required(reader, "name", PlaceName::new);
    let zone = optional(reader, "zone", ZoneName::new);
    let kind = kind(reader);
    let address = optional(reader, "address", str::parse::<Host>);
    let ports = optional(reader, "ports", str::parse);
    let cores = reader.typed(Section::Place, "cores", str::parse);
    let memory_bytes = memory_bytes(reader);
    let replicas_max = count(reader, "replicas");
    let image = image(reader, kind.as_ref());
    let traits = traits(reader);
    let (name, kind) = (name?, kind?);
    let place = Place {
        zone: zone.unwrap_or_else(|| ZoneName::from(&name)),
        address: address.unwrap_or_else(|| usual_address(&kind)),
        name,
        kind,
        ports,
        cores,
        memory_bytes,
        replicas_max,
        image,
        traits,
    };
    Some(Found { value: place, span })
}

fn usual_address(kind: &PlaceKind) -> Host {
    match kind {
        PlaceKind::Kubernetes(cluster) => cluster::domain(cluster),
        kind => kind.host().cloned().unwrap_or(Host::LOOPBACK),
    }
}

fn traits(reader: &mut Reader<'_>) -> Traits {
    Traits {
        region: optional(reader, "region", ZoneName::new),
        price_cents: reader.typed(Section::Place, "price", numbers::price_cents),
        platform: optional(reader, "platform", platform),
        failures_per_1000_years: reader.typed(Section::Place, "failures", numbers::failures_per_1000_years),
        repair_ms: wishes::repair_ms(reader),
    }
}

fn platform(name: &str) -> Result<String, String> {
    let name = name.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase();
    let allowed = |c: char| c.is_alphanumeric() || " .,-_/+".contains(c);
    if (1..=PlaceName::LENGTH_MAX).contains(&name.chars().count()) && name.chars().all(allowed) {
        return Ok(name);
    }
    Err(format!("name it in 1 to {} letters, digits and spaces, as in \"debian 13\"", PlaceName::LENGTH_MAX))
}

fn kind(reader: &mut Reader<'_>) -> Option<PlaceKind> {
    let keys = ["docker", "ssh", "kubernetes"];
    let stated =
        Vec::from_iter(keys.iter().filter_map(|key| Some((*key, reader.stated(Section::Place, key)?))));
    if reader.stated(Section::Place, "kubernetes").is_none()
        && !reader.excused(Section::Place, &["kubernetes"])
    {
        cluster::refuse_keys(reader);
    }
    match &stated[..] {
        [] => (!reader.excused(Section::Place, &keys)).then_some(PlaceKind::Here),
        [("docker", _)] => required(reader, "docker", str::parse::<Engine>).map(PlaceKind::Docker),
        [("ssh", _)] => required(reader, "ssh", str::parse::<SshTarget>).map(PlaceKind::Ssh),
        [_] => cluster::cluster(reader).map(|cluster| PlaceKind::Kubernetes(Box::new(cluster))),
        [(first, first_at), (second, second_at), ..] => {
            let later = if first_at.start > second_at.start { first_at } else { second_at };
            let message = format!(
                "both `{first}` and `{second}` are given, but one of them runs the replicas of a place"
            );
            let help = "leave one out; docker = \"ssh://user@host\" is an engine that `ssh` reaches";
            reader.problem(later.clone(), message, help);
            None
        }
    }
}

fn image(reader: &mut Reader<'_>, kind: Option<&PlaceKind>) -> Option<String> {
    let span = reader.stated(Section::Place, "image")?;
    if matches!(kind, Some(PlaceKind::Here | PlaceKind::Ssh(_))) {
        let help = "leave it out, or name an engine, as in docker = \"ssh://user@host\"";
        reader.problem(span, "`image` has no meaning at a place without `docker` or `kubernetes`", help);
    }
    command::image(reader, Section::Place)
}

/// The value of the text under `key`. `None` if there is none, or a wrong one, which is reported.
fn required<T, E: Display>(
    reader: &mut Reader<'_>,
    key: &'static str,
    read: fn(&str) -> Result<T, E>,
) -> Option<T> {
    let Found { value, span } = reader.text(Section::Place, key)?;
    let read = read(value);
    if let Err(bad) = &read {
        reader.problem(span, format!("`{key}` cannot be {}", quoted(value)), bad.to_string());
    }
    read.ok()
}

/// Like [`required`], for a key that may be left out.
fn optional<T, E: Display>(
    reader: &mut Reader<'_>,
    key: &'static str,
    read: fn(&str) -> Result<T, E>,
) -> Option<T> {
    reader.stated(Section::Place, key)?;
    required(reader, key, read)
}

fn count(reader: &mut Reader<'_>, key: &'static str) -> Option<u16> {
    reader.stated(Section::Place, key)?;
    let Found { value, span } = reader.number(Section::Place, key)?;
    let count = u16::try_from(value).ok().filter(|count| *count <= COUNT_MAX);
    if count.is_none() {
        reader.problem(span, format!("`{key}` cannot be {value}"), format!("say 0 to {COUNT_MAX}"));
    }
    count
}

fn memory_bytes(reader: &mut Reader<'_>) -> Option<u64> {
    reader.stated(Section::Place, "memory")?;
    reader.quantity(Section::Place, "memory", &MEMORY).map(|found| found.value)
}

#[cfg(test)]
mod tests;
