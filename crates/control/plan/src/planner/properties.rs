//! Properties of plans from wishes, and the cases that the manual describes.

use proptest::prelude::*;

use super::*;
use crate::wishes::Hazard;

const REGIONS: [&str; 3] = ["frankfurt", "paris", "tokyo"];

/// Values of wishes, each list from the mildest to the strictest.
const STEPS: [(&str, &[&str]); 5] = [
    ("availability", &["99%", "99.9%", "99.98%", "99.99%", "99.995%"]),
    ("answers_within", &["2 s", "300 ms", "40 ms", "10 ms", "2 ms"]),
    ("load", &["10/s", "1k/s", "5k/s", "12k/s", "1M/s"]),
    ("data", &["1 MB", "1 GB", "2 GB", "5 GB", "1 TB"]),
    ("back_within", &["1 d", "1 min", "10 s", "4 s", "100 ms"]),
];

#[derive(Clone, Debug)]
struct Case {
    /// For each of [`STEPS`], 0 or the position of a value from 1.
    steps: [usize; 5],
    survives: BTreeSet<Hazard>,
    /// Zone, price, failures a year and memory in GiB. A region has two zones.
    places: Vec<(usize, u8, u8, u8)>,
}

fn cases() -> impl Strategy<Value = Case> {
    let steps = prop::array::uniform5(prop_oneof![3 => Just(0), 2 => 1..4_usize]);
    let survives = prop::collection::btree_set(prop::sample::select(&Hazard::ALL[..]), 0..3);
    let places = prop::collection::vec((0..6_usize, 1..4_u8, 1..200_u8, 2..20_u8), 2..7);
    (steps, survives, places).prop_map(|(steps, survives, places)| Case { steps, survives, places })
}

impl Case {
    fn wishes(&self) -> String {
        let stated = STEPS.iter().zip(self.steps).filter(|(_, step)| *step > 0);
        let lines: String =
            stated.map(|((key, values), step)| format!("{key} = {:?}\n", values[step - 1])).collect();
        format!("{lines}survives = {:?}\n", self.survives.iter().map(|it| it.name()).collect::<Vec<_>>())
    }

    fn places(&self) -> String {
        let place = |(i, (zone, price, failures, memory)): (usize, &(usize, u8, u8, u8))| {
            let more =
                format!("price = {price}\nfailures = \"{failures}/year\"\nmemory = \"{memory} GiB\"\n");
            place(&format!("p{i}"), &format!("z{zone}"), REGIONS[zone / 2]) + &more
        };
        self.places.iter().enumerate().map(place).collect()
    }

    fn planned(&self) -> Result<Blueprint, Refusal> {
        plan(&described(&self.wishes(), &self.places()), &facts())
    }
}

fn facts() -> Facts {
    let protocols = smr_consensus::registry::PROTOCOLS.iter().map(|name| name.profile()).collect();
    Facts { protocols, cores: 4, ..Facts::default() }
}

fn place(name: &str, zone: &str, region: &str) -> String {
    format!(
        "[[place]]\nname = {name:?}\nssh = \"{name}.example.org\"\nzone = {zone:?}\nregion = {region:?}\n"
    )
}

/// A machine in each of these zones of one region.
fn zones(zones: &str) -> String {
    zones
        .chars()
        .enumerate()
        .map(|(i, zone)| place(&format!("p{i}"), &zone.to_string(), REGIONS[0]))
        .collect()
}

fn described(wishes: &str, places: &str) -> Description {
    let text = format!("name = \"kv\"\n[application]\nbuiltin = \"kv\"\n[wish]\n{wishes}\n{places}");
    Description::parse(&text, "kv.toml", &["kv"]).unwrap_or_else(|problems| panic!("{problems}"))
}

fn predicted(wishes: &str, places: &str) -> (Blueprint, Prediction) {
    let description = described(wishes, places);
    let blueprint = plan(&description, &facts()).unwrap_or_else(|refusal| panic!("{refusal}"));
    let prediction = predict(&description, &facts(), &blueprint).expect("few places");
    (blueprint, prediction)
}

fn refused(wishes: &str, places: &str) -> String {
    plan(&described(wishes, places), &facts()).expect_err("it cannot be met").to_string()
}

/// The replicas beyond f on one machine, the price, and the replicas. Less is better.
fn cost(blueprint: &Blueprint) -> (usize, u64, u16) {
    let prices = (0..blueprint.replicas.into()).filter_map(|i| blueprint.place_of(i)?.traits.price_cents);
    let at = |place: &PlaceName| blueprint.spread.iter().filter(|other| *other == place).count();
    let most = blueprint.spread.iter().map(at).max().unwrap_or(0);
    (most.saturating_sub(blueprint.faults.max(1).into()), prices.sum(), blueprint.replicas)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    #[ignore = "takes seconds; .ci/run runs it"]
    fn a_stricter_wish_never_gives_a_weaker_plan(case in cases(), which in 0..10_usize) {
        let mut stricter = case.clone();
        match stricter.steps.get_mut(which) {
            Some(step) => *step += 1,
            None => _ = stricter.survives.insert(Hazard::ALL[which - 5]),
        }
        let Ok(strict) = stricter.planned() else { return Ok(()) };
        let mild = case.planned().expect("what meets the stricter wish meets this one");
        prop_assert!(cost(&strict) >= cost(&mild));
        prop_assert!(stricter.survives.iter().all(|hazard| strict.survives(*hazard, &BTreeSet::new())));
        let [mild, strict] = [&case, &stricter].map(|case| predicted(&case.wishes(), &case.places()).1);
        prop_assert!(which != 0 || strict.availability.expected >= mild.availability.expected);
        prop_assert!(which != 1 || strict.latency_ms.expected <= mild.latency_ms.expected + 1e-3);
    }

    #[test]
    fn a_further_place_never_makes_a_plan_worse(case in cases(), left_out in any::<prop::sample::Index>()) {
        let mut fewer = case.clone();
        fewer.places.remove(left_out.index(case.places.len()));
        let Ok(before) = fewer.planned() else { return Ok(()) };
        prop_assert!(cost(&case.planned().expect("the earlier plan is still possible")) <= cost(&before));
    }

    #[test]
    #[ignore = "takes seconds; .ci/run runs it"]
    fn pbft_in_three_zones_is_never_said_to_survive_a_zone(names in "[abc]{3,9}", faults in 1..=5_u16) {
        let pbft = format!("faults = {faults}\nagainst = \"byzantine\"\n");
        for wishes in [pbft.clone(), format!("{pbft}availability = \"90%\"")] {
            let (blueprint, prediction) = predicted(&wishes, &zones(&names));
            prop_assert!(!prediction.survives.contains(&Hazard::Zone));
            prop_assert!(!blueprint.survives(Hazard::Zone, &BTreeSet::new()));
        }
        refused("survives = [\"zone\", \"bit-flips\"]", &zones(&names));
    }

    #[test]
    #[ignore = "takes seconds; .ci/run runs it"]
    fn the_nearest_wish_of_a_refusal_can_be_met(mut case in cases(), which in 0..5_usize) {
        case.steps[which] = 5;
        let (key, values) = STEPS[which];
        let Err(refusal) = case.planned() else { return Ok(()) };
        let nearest = refusal.instead.split(". ").next().expect("a sentence");
        if let Some((_, offer)) = nearest.split_once(&format!("{key} = \"")).filter(|_| !nearest.contains(" and ")) {
            let value = offer.split('"').next().expect("a value");
            let wishes = case.wishes().replace(&format!("{key} = {:?}", values[4]), &format!("{key} = {value:?}"));
            predicted(&wishes, &case.places());
        }
    }
}

#[test]
fn the_cheapest_plan_that_meets_the_wishes_is_taken() {
    let chosen = |wishes| {
        let (blueprint, _) = predicted(wishes, &zones("aabbccdd"));
        format!(
            "{} {}",
            blueprint.protocol,
            blueprint.spread.iter().map(PlaceName::as_str).collect::<String>()
        )
    };
    assert_eq!(chosen("availability = \"99.9%\""), "paxos p0p2p4");
    assert_eq!(chosen("availability = \"99.9%\"\nfaults = 0"), "solo p0");
    assert_eq!(chosen("availability = \"99,99 %\""), "paxos p0p2p4");
    assert_eq!(chosen("survives = [\"Zone\", \"intruder\"]"), "pbft p0p2p4p6");
    assert_eq!(chosen("survives = \"bit flips\"\ntrusted_hardware = \"software\""), "minbft p0p2p4");
    let priced = zones("abcd").replace("\"p0\"\n", "\"p0\"\nprice = 9\n");
    assert!(!predicted("survives = [\"zone\"]", &priced).0.spread.iter().any(|it| it.as_str() == "p0"));
}

#[test]
fn the_first_primary_is_near_the_clients() {
    let places: String = REGIONS.iter().rev().map(|region| place(region, region, region)).collect();
    for region in &REGIONS[..2] {
        let (blueprint, prediction) =
            predicted(&format!("survives = \"region\"\nclients_in = {region:?}"), &places);
        // A contact beside the clients needs one round trip between these two, whichever is the primary.
        assert!(REGIONS[..2].contains(&blueprint.spread[0].as_str()), "{:?}", blueprint.spread);
        assert!(prediction.latency_after_failover_ms > 5.0 * prediction.latency_ms.expected);
    }
}

#[test]
fn a_refusal_names_the_clash_the_nearest_wishes_and_the_machines() {
    let refusal = refused("survives = [\"zone\", \"intruder\"]\nanswers_within = \"1 s\"", &zones("abcc"));
    for part in [
        "cannot meet survives = [\"zone\"] and survives = [\"intruder\"] together",
        "`survives` without \"zone\" or `survives` without \"intruder\"",
        "Or add 1 machine in 1 new zone of frankfurt",
    ] {
        assert!(refusal.contains(part), "{refusal}");
    }
    let refusal = refused("availability = \"99.995%\"", &zones("abc"));
    assert!(
        refusal.contains("availability = \"99.99 %\"") && refusal.contains("further region"),
        "{refusal}"
    );
    let refusal = refused("survives = \"machine\"\nclients_in = \"oslo\"", "");
    assert!(refusal.contains("rent 3 machines in 3 zones of oslo"), "{refusal}");
    assert!(refused("lose_at_most = \"1 min\"\ndata = \"5 GB\"", &zones("a")).contains("= \"200 s\""));
}

#[test]
fn replicas_on_one_machine_have_its_availability() {
    let alone = predicted("availability = \"99%\"", &zones("a")).1.availability.expected;
    let local = "[[place]]\nname = \"a\"\n[[place]]\nname = \"b\"\n[[place]]\nname = \"c\"\n";
    let shared = zones("abc").replace("p1.example", "p0.example").replace("p2.example", "p0.example");
    for places in ["", local, &shared] {
        let (blueprint, prediction) = predicted("faults = 1\navailability = \"99%\"", places);
        assert!(blueprint.replicas == 3 && (prediction.availability.expected - alone).abs() < 1e-8);
        refused("availability = \"99.99%\"", places);
    }
    refused("survives = \"zone\"", &shared);
    assert!(
        predicted("survives = \"zone\"", local).1.machines_to_rent.is_some_and(|rent| rent.machines == 3)
    );
}

#[test]
fn an_existing_service_changes_as_little_as_it_can() {
    let places = zones("aabcd");
    let (mut blueprint, _) = predicted("survives = \"machine\"", &places);
    blueprint.spread = ["p3", "p0", "p1"].map(|name| PlaceName::new(name).expect("a name")).to_vec();
    let again = |wishes, drained: &[&str]| {
        let drained = drained.iter().map(|name| PlaceName::new(name).expect("a name")).collect();
        let facts = Facts { existing: Some(Existing { blueprint: blueprint.clone(), drained }), ..facts() };
        let again = plan(&described(wishes, &places), &facts).expect("it can be met");
        again.spread.iter().zip(&blueprint.spread).filter(|(then, now)| then == now).count()
    };
    assert_eq!(again("survives = \"machine\"\nanswers_within = \"1 s\"", &[]), 3);
    assert_eq!(again("availability = \"99%\"", &[]), 3);
    assert_eq!(again("survives = \"intruder\"", &[]), 3);
    assert_eq!(again("survives = \"zone\"", &[]), 2);
    assert_eq!(again("survives = \"machine\"", &["p3"]), 2);
}

#[test]
fn a_drain_moves_only_the_replicas_of_its_place_and_keeps_them_in_their_region() {
    let places: String = (0..6).map(|i| place(&format!("p{i}"), &format!("z{i}"), REGIONS[i % 3])).collect();
    let (blueprint, _) = predicted("survives = \"region\"", &places);
    let mut drained = blueprint.clone();
    drained.spread = blueprint.spread_without(&[blueprint.spread[1].clone()].into());
    assert_eq!(drained.spread.iter().filter(|place| blueprint.spread.contains(place)).count(), 2);
    assert!(
        drained.survives(Hazard::Region, &BTreeSet::new()) && !drained.survives(Hazard::Region, &[0].into())
    );
}

#[test]
fn an_intruder_brings_rejuvenation_and_platforms_and_a_loss_brings_backups() {
    let platforms =
        zones("abcde").replace("\nssh", "\nplatform = \"x\"\nssh").replacen("\"x\"", "\"Debian\"", 4);
    let (blueprint, _) = predicted("survives = \"intruder\"\nlose_at_most = \"1 h\"", &platforms);
    assert!(
        blueprint
            .warnings
            .iter()
            .any(|it| it.starts_with("3 replicas share the platform debian, and all run"))
    );
    assert!(blueprint.render_short().contains("a replica every 1 d"));
    assert_eq!(blueprint.backup_schedule().map(|it| it.every_ms), Some(30 * 60_000));
}

#[test]
fn trusted_cores_are_planned_against_an_intruder_but_do_not_keep_that_wish() {
    for (cores, is_kept) in [("", true), ("trusted_hardware = \"software\"", false)] {
        let (blueprint, prediction) = predicted(&format!("survives = \"intruder\"\n{cores}"), &zones("abcd"));
        let claims = [
            blueprint.survives(Hazard::Intruder, &BTreeSet::new()),
            prediction.survives.contains(&Hazard::Intruder),
            blueprint.headline().contains("intruder"),
            !blueprint.warnings.contains(&blueprint.intruder_advice()),
        ];
        assert_eq!(claims, [is_kept; 4]);
        assert!(prediction.survives.contains(&Hazard::BitFlips));
    }
}

#[test]
fn long_commands_need_an_atomic_program_and_cores() {
    let mut description = described("load = \"2k/s\"\ncommand_takes = \"2 ms\"", &zones("a"));
    assert!(plan(&description, &facts()).is_ok_and(|builtin| builtin.scheduler.is_auto()));
    description.application = crate::Application::Program("shop".to_owned());
    assert!(plan(&description, &facts()).is_err_and(|refusal| refusal.message.contains("one at a time")));
    let facts = Facts { program: Atomicity::Atomic, ..facts() };
    let blueprint = plan(&description, &facts).expect("in parallel");
    assert!(predict(&description, &facts, &blueprint).is_some_and(|prediction| prediction.cores >= 8.0));
}

#[test]
fn the_summary_fits_one_screen_and_says_what_one_more_machine_buys() {
    let wishes =
        "survives = \"intruder\"\nanswers_within = \"50 ms\"\nlose_at_most = \"1 h\"\nload = \"2k/s\"";
    let (blueprint, prediction) = predicted(wishes, &zones("abcc"));
    let summary = prediction.summary(&blueprint);
    assert!(summary.lines().count() <= 22, "{summary}");
    assert!((summary.clone() + "\n" + &prediction.details()).lines().all(|line| line.chars().count() <= 80));
    assert!(summary.contains("most outage   lost zones"), "{summary}");
    assert!(prediction.one_more_machine.is_some_and(|more| more.also_survives.contains(&Hazard::Zone)));
}

#[test]
fn a_service_neither_shrinks_nor_loses_its_old_backups_by_other_wishes() {
    let schedule = "[backups]\nevery = \"1 d\"\nkeep = 7\nfolder = \"b\"\n";
    let (old, _) = predicted("faults = 2\navailability = \"99%\"", &(zones("abcde") + schedule));
    let facts =
        Facts { existing: Some(Existing { blueprint: old.clone(), drained: BTreeSet::new() }), ..facts() };
    let (wishes, places) =
        ("availability = \"99%\"\nlose_at_most = \"2 h\"", zones("abcde").replace("p4", "p5"));
    let again = plan(&described(wishes, &places), &facts).expect("it can be met");
    assert_eq!((again.faults, again.backup_schedule().and_then(|it| it.keep)), (2, Some(7 * 24)));
    let mut restored = described(wishes, &places);
    restored.keep_group_of(&old);
    assert_eq!(plan(&restored, &self::facts()).map(|it| it.replicas), Ok(5));
}

#[test]
fn no_promise_rests_on_a_fact_that_was_left_out() {
    let places =
        REGIONS.map(|region| place(region, region, region)).concat().replace("region = \"tokyo\"", "");
    assert!(refused("survives = \"region\"", &places).contains("`tokyo` has none"));
    refused("back_within = \"10 s\"", &zones("ab"));
    let far = zones("abc") + "[[place]]\nname = \"users\"\nregion = \"tokyo\"\nreplicas = 0";
    assert!(predicted("clients_in = \"tokyo\"", &far).1.latency_ms.expected > 100.0);
    let (two, _) = predicted("faults = 1", &zones("ab"));
    assert_eq!(two.spread.iter().collect::<BTreeSet<_>>().len(), 2);
    assert!(!refused("availability = \"99.99%\"", &zones("ab")).contains("no plan promises"));
    let near = zones("ab").replace("\"p1\"\n", "\"p1\"\nreplicas = 0\n");
    let within =
        predicted("clients_in = \"a\"\navailability = \"99%\"\nfaults = 0", &near).1.latency_ms.expected;
    let wishes = format!(
        "clients_in = \"b\"\nanswers_within = \"{:.0} us\"\n[protocol]\nname = \"solo\"",
        1000.0 * within + 1.0
    );
    assert!(refused(&wishes, &near).contains("add 1 machine in the zone b"));
}
