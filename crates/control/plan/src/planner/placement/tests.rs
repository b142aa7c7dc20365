use std::fmt::Write as _;

use proptest::prelude::*;
use smr_text::words::WIDTH;

use super::*;
use crate::planner::tests::all_protocols;

/// A description with places from lines such as `name = "a"`, which are separated by empty lines.
fn planned(against: &str, faults: u16, places: &str) -> Result<Blueprint, String> {
    let mut text = format!(
        "name = \"kv\"\napplication.builtin = \"kv\"\n\
         wish = {{ faults = {faults}, against = \"{against}\" }}\n"
    );
    for place in places.split("\n\n") {
        write!(text, "[[place]]\n{place}\n").expect("a string takes it");
    }
    let description = Description::parse(&text, "kv.toml", &["kv"]).map_err(|error| error.to_string())?;
    crate::plan(&description, &all_protocols())
        .map_err(|refusal| refusal.problem("kv.toml", &text).to_string())
}

/// Places on machines of their own.
fn machines(names: &[&str]) -> String {
    let places = names.iter().map(|name| format!("name = \"{name}\"\nssh = \"ops@{name}.example.org\""));
    places.collect::<Vec<_>>().join("\n\n")
}

fn spread_of(blueprint: &Blueprint) -> Vec<&str> {
    blueprint.spread.iter().map(PlaceName::as_str).collect()
}

/// Whether a warning contains `text`.
fn warns(blueprint: &Blueprint, text: &str) -> bool {
    blueprint.warnings.iter().any(|warning| warning.contains(text))
}

#[test]
fn a_range_or_fraction_of_cores_without_containers_gets_a_warning() {
    for (lines, is_misleading) in [
        ("cores = '2-8'", true),
        ("cores = 0.5\nssh = 'ops@a'", true),
        ("cores = 2", false),
        ("cores = '2-8'\ndocker = 'ssh://ops@a'", false),
    ] {
        let blueprint = planned("byzantine", 1, &format!("name = 'a'\n{lines}")).expect("there is room");
        assert_eq!(warns(&blueprint, "Cores are not limited at a"), is_misleading, "{lines}");
    }
}

#[test]
fn replicas_in_enough_zones_need_no_warning() {
    let blueprint = planned("byzantine", 1, &machines(&["a", "b", "c", "d", "e"])).expect("there is room");
    assert_eq!(spread_of(&blueprint), ["a", "b", "c", "d"]);
    assert_eq!(
        blueprint.place_of(2).map(|place| place.address.to_string()),
        Some("c.example.org".to_owned())
    );
    assert_eq!(blueprint.place_of(4), None);
    assert_eq!(blueprint.warnings, [""; 0]);
    let text = blueprint.render_short();
    assert!(text.contains("4 places in 4 zones  replica 0 in a, 1 in b, 2 in c, 3 in d"), "{text}");
    assert!(blueprint.render().lines().all(|line| line.chars().count() <= WIDTH));
}

#[test]
fn a_zone_with_too_many_replicas_is_named_with_the_cure() {
    let three = planned("byzantine", 1, &machines(&["a", "b", "c"])).expect("there is room");
    assert_eq!(spread_of(&three), ["a", "b", "c", "a"]);
    assert_eq!(
        three.warnings,
        ["Losing a zone can stop the service, as a has 2 of its 4 replicas: faults = 1 allows for the loss \
          of 1. What helps: one more zone or trusted_hardware, with which 3 replicas are enough."]
    );
    let two = planned("crash", 2, &machines(&["a", "b"])).expect("there is room");
    assert!(warns(
        &two,
        "as a has 3 of its 5 replicas: faults = 2 allows for the loss of 2. What helps: one more zone."
    ));
    let narrow = machines(&["a", "b", "c"]) + "\nreplicas = 0";
    let narrow = planned("crash", 1, &narrow).expect("there is room");
    assert!(warns(&narrow, "What helps: more room (`replicas`, `ports`) in zone c or one more zone."));
}

#[test]
fn places_without_room_are_refused_at_their_position() {
    let places = machines(&["a", "b"]) + "\nports = \"7000-7007\"";
    let error =
        planned("byzantine", 1, &places.replacen("\n\n", "\nreplicas = 1\n\n", 1)).expect_err("3 < 4");
    assert!(error.contains("the places have room for 3 replicas, and the service has 4"), "{error}");
    assert!(
        error.contains("kv.toml:4:3") && error.contains("help: add a place, or raise `replicas`"),
        "{error}"
    );
}

#[test]
fn replicas_on_one_machine_are_reported_only_where_it_is_true() {
    let here = planned("crash", 1, "name = \"a\"\n\nname = \"b\"\ndocker = \"unix:///run/docker.sock\"");
    let here = here.expect("there is room");
    assert!(
        warns(&here, "All 3 replicas run on this machine") && warns(&here, "3 replicas share 2 cores here")
    );
    assert!(warns(&here, "Different zones share this machine: if it fails, so do the places a and b."));
    let far = planned("crash", 1, &machines(&["a"])).expect("there is room");
    assert!(warns(&far, "All 3 replicas run on a.example.org") && !warns(&far, "cores here"));
    let apart = planned("crash", 1, &machines(&["a", "b"])).expect("there is room");
    assert!(!warns(&apart, "replicas run on"));
}

#[test]
fn zones_that_share_an_address_an_engine_or_a_machine_are_reported() {
    let far = machines(&["b", "c"]);
    for place in [
        "ssh = \"root@b.example.org:2222\"",
        "docker = \"tcp://B.example.org\"",
        "ssh = \"x\"\naddress = \"b.example.org\"",
        "address = \"b.example.org\"",
    ] {
        let shared = planned("crash", 1, &format!("name = \"a\"\n{place}\n\n{far}")).expect("there is room");
        let warning = "Different zones share b.example.org: if it fails, so do the places a and b.";
        assert!(warns(&shared, warning), "{place}: {:?}", shared.warnings);
        let zoned = format!("name = \"a\"\nzone = \"b\"\n{place}\n\n{far}");
        assert!(!warns(&planned("crash", 1, &zoned).expect("there is room"), "Different zones"));
    }
}

#[test]
fn places_are_stored_as_in_the_description_and_checked_when_read() {
    let blueprint = planned("crash", 1, &machines(&["a", "b", "c"])).expect("there is room");
    let json = serde_json::to_string(&blueprint).expect("is JSON");
    assert!(json.contains("\"kind\":{\"ssh\":\"ops@a.example.org\"}"), "{json}");
    assert_eq!(serde_json::from_str::<Blueprint>(&json).expect("the same"), blueprint);
    for wrong in ["\"spread\":[\"d\",", "\"spread\":[\"a\",\"a\",", "\"spread\":["] {
        let error = serde_json::from_str::<Blueprint>(&json.replace("\"spread\":[\"a\",", wrong));
        assert_eq!(error.is_ok(), wrong.contains("\"a\",\"a\","), "{wrong}");
    }
    let before = serde_json::to_string(&crate::planner::tests::blueprint("byzantine", 1)).expect("is JSON");
    assert!(!before.contains("places") && !before.contains("spread"), "{before}");
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(300) })]

    /// Each place is a zone and its room.
    #[test]
    fn no_zone_has_more_than_f_replicas_if_that_is_possible(
        places in prop::collection::vec((0usize..6, 0usize..5), 1..12),
        faults in 1u16..=5,
        against in prop::sample::select(vec!["byzantine", "crash"]),
    ) {
        let text = places.iter().enumerate().map(|(i, (zone, room))| {
            format!("name = \"p{i}\"\nzone = \"z{zone}\"\nssh = \"h{i}\"\nreplicas = {room}")
        });
        let planned = planned(against, faults, &text.collect::<Vec<_>>().join("\n\n"));
        let replicas = usize::from(faults) * if against == "crash" { 2 } else { 3 } + 1;
        let mut rooms = [0; 6];
        places.iter().for_each(|(zone, room)| rooms[*zone] += room);
        let Ok(blueprint) = planned else {
            prop_assert!(rooms.iter().sum::<usize>() < replicas);
            return Ok(());
        };
        prop_assert_eq!(blueprint.spread.len(), replicas);
        for (i, (_, room)) in places.iter().enumerate() {
            let name = format!("p{i}");
            prop_assert!(blueprint.spread.iter().filter(|place| place.as_str() == name).count() <= *room);
        }
        let is_possible = rooms.iter().map(|room| (*room).min(faults.into())).sum::<usize>() >= replicas;
        let largest = in_zones(&blueprint).into_values().max().expect("a replica");
        prop_assert_eq!(largest <= faults.into(), is_possible);
        prop_assert_eq!(warns(&blueprint, "Losing a zone can stop"), !is_possible);
    }
}
