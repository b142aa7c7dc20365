//! A command gives the same output with `--at` as on the machine that administers the service.

use serde_json::{Value, json};

use super::scene::Scene;
use crate::processes::project::Project;
use crate::processes::until;

#[tokio::test]
#[ignore = "needs root, bubblewrap and curl; .ci/run runs it"]
async fn commands_answer_alike_at_an_offer_and_an_operation_that_hangs_is_cancelled() {
    let (scene, _server) = Scene::start(Project::new(), "");
    let ann = scene.customer("ann", "");
    scene.kv("ann", "shop", "faults = 1\nagainst = 'crash'");
    scene.project.run("smrcloud up shop.toml --detach");
    let both = |command: &str| [scene.project.run(&format!("smrcloud {command}")), scene.run("ann", command)];
    for command in [
        // The provider's paths are hidden from a customer, but its own data stays as it is.
        "call shop put a .local/state/smrcloud",
        "inspect shop entries",
        "pause shop put",
        "resume shop put",
        "set-time shop",
        "timers shop",
        "rejuvenate shop --every 7d",
        "apply shop.toml --withdraw",
        "refresh shop",
        "purge shop --rescued",
    ] {
        let [here, there] = both(command);
        assert_eq!(here.lines().last(), there.lines().last(), "{command}");
    }
    let [here, there] = both("status shop --json").map(|text| serde_json::from_str::<Value>(&text).unwrap());
    scene.project.run("smrcloud down shop --erase");
    assert!(here.as_object().unwrap().keys().all(|field| there.get(field).is_some()), "{there}");
    assert_eq!([&there["group"]["name"], &there["service"]["name"]], ["shop"; 2]);
    assert!(!["service-0", "/first"].iter().any(|own| there.to_string().contains(own)), "{there}");
    assert!(scene.refused("provider", "pause ledger ''").contains("takes no orders"));

    let pid = |replica: usize| &there["replicas"][replica]["pid"];
    let signal = |name| scene.project.run(&format!("kill -{name} {} {}", pid(0), pid(1)));
    signal("STOP");
    let id = scene.ask(&ann, "POST /v1/services/shop/replace", r#"-d '{"replicas":[2]}'"#).body["id"].clone();
    let error = scene.refused("ann", &format!("operations {id} --cancel"));
    signal("CONT");
    assert!(error.contains("is not complete"), "{error}");
    until("the service answers", || scene.json("ann", "call shop get a")["found"] == json!(true)).await;
}
