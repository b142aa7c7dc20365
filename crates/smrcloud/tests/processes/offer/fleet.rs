//! The provider's view of all services, its prices, and the upgrade of the fleet.

use serde_json::json;

use super::scene::Scene;
use crate::processes::languages::sdk::{PYTHON, clinic};
use crate::processes::project::Project;
use crate::processes::until;

#[tokio::test]
#[ignore = "needs root, bubblewrap, curl and Prometheus; .ci/run runs it"]
async fn a_limited_token_deploys_at_the_price_of_the_plan_and_the_provider_sees_the_service() {
    let (scene, _server) = Scene::start(Project::new(), "");
    scene.run("provider", "prices --currency eur --core 20 --memory 4,50 --state 16");
    scene.customer("ann", "");
    scene.log_in("job", &scene.run("ann", "tokens add job --role own --service kv"));
    scene.kv("job", "kv", "faults = 0");
    // Half a core, 512 MiB of memory, and 64 MiB of state.
    assert!(scene.run("job", "plan kv.toml").contains("It costs 13.25 EUR a month."));
    until("it has a price", || scene.json("job", "usage")["customers"][0]["price"].as_f64() > Some(0.0))
        .await;
    assert!(scene.run("job", "usage --csv").ends_with(",EUR"));

    scene.log_in("other", &scene.run("ann", "tokens add other --role own --service copy"));
    let backup = &scene.json("job", "backup kv kv.backup")["id"];
    for command in ["plan kv.toml", "status kv", "tokens add more --role own"] {
        assert!(scene.refused("other", command).contains("only for copy"), "{command}");
    }
    let token = scene.run("ann", "tokens add third --role own --service copy");
    let restore = format!("-d '{}'", json!({ "backup": backup }));
    assert_eq!(scene.ask(&token, "POST /v1/services/copy/restore", &restore).status, 403);

    let monitor = scene.run("provider", "tokens add monitor --role view");
    assert_eq!(scene.ask(&monitor, "GET /v1/fleet", "").body["services"][1]["customer"], "ann");
    assert!(scene.run("provider", "fleet").contains("the ledger has no backup"));
    let metrics = scene.ask(&monitor, "GET /metrics", "").body;
    let metrics = metrics.as_str().expect("text");
    for line in [
        r#"smrcloud_offer_alert{kind="ledger_backup_old",severity="warning",subject="offer"} 1"#,
        r#"smrcloud_offer_service_tolerates{customer="ann",service="kv"} 0"#,
        r#"smrcloud_offer_place_cores{place="this-machine",zone="this-machine",part="reserved"} 2"#,
    ] {
        assert!(metrics.lines().any(|it| it == line), "{metrics}");
    }
    scene.project.write("metrics", &format!("{metrics}\n"));
    scene.project.run("promtool check metrics <metrics");
    scene.project.run(concat!(
        "promtool test rules '",
        env!("CARGO_MANIFEST_DIR"),
        "/tests/processes/offer/alerts.yml'"
    ));
}

#[test]
#[ignore = "needs root, bubblewrap and Python; .ci/full runs it"]
fn extended_an_upgrade_keeps_each_release_and_stops_at_the_first_failure() {
    let mut project = Project::new();
    project.path.insert(1, PYTHON.built("venv/bin"));
    project.write("clinic.py", &clinic());
    project.write(
        "clinic.toml",
        "name = 'clinic'\n[application]\ncommand = ['python3', 'clinic.py']\n[wish]\nfaults = 0",
    );
    let (mut scene, server) = Scene::start(project, "");
    scene.customer("ann", "");
    scene.run("ann", "up clinic.toml --cores 1");
    scene.run("ann", "call clinic create 9:00 Lee");
    scene.kv("ann", "kv", "faults = 1\nagainst = 'crash'");
    scene.kv("ann", "off", "faults = 0");
    scene.run("ann", "down off");
    let (load, releases) = (scene.load("ann", "kv", None), scene.run("ann", "releases clinic"));
    let token = scene.run("ann", "tokens add later --role own");

    drop(server);
    scene.project.run("mkdir ../next; cp $(which smrcloud) ../next; echo >>../next/smrcloud");
    scene.project.path.insert(0, scene.project.file("../next"));
    scene.urls.clear();
    let _server = scene.serve("first", "");
    scene.log_in("ann", &token);
    // The clinic is the oldest service, and a file takes the place of its folder for new packs.
    let packing = scene.project.run("echo ../first/packing/$(ls ../first/services | grep -m1 service-)");
    scene.project.write(&packing, "");
    let said = scene.refused("provider", "fleet upgrade");
    assert!(said.contains("stops at ann/clinic"), "{said}");
    scene.project.run(&format!("rm {packing}"));

    for result in ["upgraded", "current"] {
        let report = scene.json("provider", "fleet upgrade");
        assert_eq!(
            [0, 1, 2].map(|it| &report["services"][it]["result"]),
            [result, result, "skipped"],
            "{report}"
        );
    }
    assert!(load.finish() > 0);
    assert_eq!(scene.run("ann", "releases clinic"), releases);
    assert_eq!(scene.run("ann", "call clinic book 9:00 Ann"), "ok");
}
