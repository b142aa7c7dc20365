//! Randomly changed service descriptions and blueprints. The parser accepts or refuses each one without a
//! panic, and its errors are safe to print.

use smr_consensus::profile::Profile;
use smr_plan::{Blueprint, Description, Facts, FaultModel, plan};
use smr_wire_fuzz::{Dice, runs, text};

const EXAMPLES: [&str; 4] = [
    include_str!("../../../../examples/kv.toml"),
    include_str!("../../../../examples/bank.toml"),
    include_str!("../../../../examples/trusted.toml"),
    include_str!("../../../../examples/places.toml"),
];

fn facts() -> Facts {
    let fact = |name, model, per_fault| Profile {
        name,
        model,
        per_fault,
        faults_max: 5,
        strength: "strong",
        source: "",
    };
    let protocols = vec![fact("pbft", FaultModel::Byzantine, 3), fact("ebawa", FaultModel::Hybrid, 2)];
    Facts { protocols, cores: 2, ..Facts::default() }
}

#[test]
fn no_description_makes_the_reader_or_the_planner_panic() {
    let mut dice = Dice::new(runs::seed());
    let (mut read, mut planned) = (0u64, 0u64);
    let executions = runs::executions(8_000);
    let mut counted = runs::Counted::new("descriptions");
    for _ in 0..executions {
        counted.one();
        let (one, other) = (EXAMPLES[dice.below(EXAMPLES.len())], EXAMPLES[dice.below(EXAMPLES.len())]);
        let changed = text::change(one, other, &mut dice);
        match Description::parse(&changed, "changed.toml", &["kv", "bank"]) {
            Ok(description) => {
                read += 1;
                planned += u64::from(plan(&description, &facts()).is_ok());
            }
            Err(error) => {
                let shown = error.to_string();
                assert!(shown.contains("error") && !shown.contains('\u{0}'), "{changed:?}: {shown}");
            }
        }
    }
    println!("descriptions: {executions} executions, {read} read, {planned} planned");
    assert!(read > executions / 50 && planned > 0);
}

#[test]
fn changed_blueprints_are_refused_or_written_back_unchanged() {
    let description = Description::parse(EXAMPLES[3], "places.toml", &["kv"]).expect("an example");
    let kept = serde_json::to_string(&plan(&description, &facts()).expect("it can be built")).expect("plain");
    let mut dice = Dice::new(runs::seed());
    let mut read = 0u64;
    let mut counted = runs::Counted::new("blueprints");
    for _ in 0..runs::executions(4_000) {
        counted.one();
        let changed = text::change(&kept, &kept, &mut dice);
        let Ok(blueprint) = serde_json::from_str::<Blueprint>(&changed) else { continue };
        let again = serde_json::to_string(&blueprint).expect("plain");
        assert_eq!(serde_json::from_str::<Blueprint>(&again).ok(), Some(blueprint));
        read += 1;
    }
    println!("blueprints: {read} read");
    assert!(read > 0);
}
