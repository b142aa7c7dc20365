//! The backups of a customer.

use serde_json::json;

use super::scene::Scene;
use crate::processes::project::Project;

#[test]
fn a_stopped_service_is_erased_only_after_its_backup() {
    let (scene, _server) = Scene::start(Project::new(), "");
    scene.kv("provider", "shop", "faults = 0");
    scene.run("provider", "call shop put a right");
    scene.run("provider", "down shop");
    scene.project.run("mv ../first/blobs ../blobs");
    assert!(scene.refused("provider", "down shop --erase --keep-backup").contains("nothing was erased"));
    assert_eq!(scene.ask(&scene.provider, "GET /v1/services", "").body[1]["state"], "stopped");
    scene.project.run("mv ../blobs ../first/blobs");
    let id = scene.json("provider", "down shop --erase --keep-backup")["backup"].clone();
    assert!(scene.json("provider", "backups")[0]["expires_ms"].is_u64());
    scene.run("provider", &format!("restore {id}"));
    assert!(scene.run("provider", "call shop get a").starts_with("right"));
}

#[tokio::test]
async fn a_file_from_elsewhere_is_restored_within_the_checks_of_a_new_service() {
    let (scene, _server) = Scene::start(Project::new(), "");
    let token = scene.customer("ann", "--cores 1");
    let described =
        |builtin: &str| format!("name = 'shop'\n[application]\nbuiltin = '{builtin}'\n[wish]\nfaults = 0");
    ["kv", "bank"].iter().for_each(|it| scene.project.write(&format!("{it}.toml"), &described(it)));
    scene.project.run(
        "trap 'smrcloud down shop --erase' EXIT; smrcloud up kv.toml --detach; smrcloud call shop put a right; \
         smrcloud backup shop shop.backup; head -c -1 shop.backup >cut.backup; \
         SMRCLOUD_HOME=../first smrcloud backup ledger ledger.backup",
    );
    for (arguments, why) in [
        ("shop.backup --cores 2", "the quota"),
        ("shop.backup --to bank.toml", "another application"),
        ("ledger.backup", "builtin = \"ledger\""),
    ] {
        let said = scene.refused("ann", &format!("restore {arguments}"));
        assert!(said.contains(why), "{said}");
    }
    let cut = scene.ask(&token, "POST /v1/uploads", "--data-binary @cut.backup").body["sha256"].clone();
    scene.project.write("cut.json", &json!({ "description": described("kv"), "backup": cut }).to_string());
    let operation = scene.ask(&token, "PUT /v1/services/shop", "-d @cut.json").body;
    assert!(scene.ended(&token, &operation).await["error"].to_string().contains("cut off"));
    scene.run("ann", "restore - <shop.backup");
    assert_eq!(scene.run("ann", "call shop get a"), "right");
    scene.project.run("smrcloud key other.key");
    scene.refused("ann", "call shop get a --key other.key --timeout 2s");
}
