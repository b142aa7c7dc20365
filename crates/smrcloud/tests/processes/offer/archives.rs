//! The archives of an offer on one machine.

use serde_json::{Value, json};
use smr_recovery::point_in_time::rfc3339;

use super::customers::with_python;
use super::scene::Scene;
use crate::processes::project::Project;
use crate::processes::until;

const FLAGS: &str = "--archive archive.toml";

/// No customer may see a word with `hidden`.
const IN_FOLDER: &str = "to = 'hidden-store'\n";

pub(crate) fn name_store(project: &Project, lines: &str) {
    project.write("archive.toml", &format!("[backups]\n{lines}passphrase_file = 'hidden-file'\n"));
    project.run("umask 077; echo hidden-passphrase >hidden-file");
}

/// Waits until the store has all earlier commands of the running services and of the ledger.
pub(crate) async fn until_archived(scene: &Scene) {
    let began_ms = smr_node::clock().0;
    until("all is archived", || {
        let fleet = scene.json("provider", "fleet");
        let passed_ms = fleet["now_ms"].as_u64().unwrap_or(0).saturating_sub(began_ms);
        let is_archived = |it: &Value| it["archive_lag_ms"].as_u64().is_some_and(|lag_ms| lag_ms < passed_ms);
        let mut running =
            fleet["services"].as_array().into_iter().flatten().filter(|it| it["state"] == "running");
        fleet["backed_up_ms"].as_u64() > Some(began_ms) && running.all(is_archived)
    })
    .await;
}

/// Returns the latest archive of `ann`.
async fn until_it_has_a_base(scene: &Scene) -> Value {
    let latest = || scene.json("ann", "backups --archives").as_array()?.last().cloned();
    until("a base", || latest().is_some_and(|it| it["spans"][0].is_object() && it["expires_ms"].is_null()))
        .await;
    latest().expect("it stays")
}

/// A time between the previous command and the next.
fn now() -> String {
    rfc3339(smr_node::clock())
}

#[tokio::test]
#[ignore = "needs root, bubblewrap and curl; .ci/run runs it"]
async fn only_its_owner_sets_a_service_back_and_revoked_access_stays_revoked() {
    let project = Project::new();
    name_store(&project, IN_FOLDER);
    let (scene, _server) = Scene::start(project, FLAGS);
    let (ann, bob) = (scene.customer("ann", ""), scene.customer("bob", ""));
    let [own, former] =
        ["../ann/client", "former"].map(|it| scene.project.run(&format!("smrcloud key {it}.key")));
    let described = |clients: &[&str]| format!("faults = 0\n[web]\n[access]\nclients = {clients:?}");
    scene.kv("ann", "shop", &described(&[&own, &former]));
    let id = until_it_has_a_base(&scene).await["id"].take();
    for command in
        ["users issue shop kept", "users issue shop stolen", "call shop put a right --key former.key"]
    {
        scene.run("ann", command);
    }
    let before = now();
    scene.kv("ann", "shop", &described(&[&own]));
    for command in ["call shop put a wrong", "users revoke-key shop stolen", "backup shop shop.backup"] {
        scene.run("ann", command);
    }
    let mut seen = ["status shop", "status shop --json"].map(|command| scene.run("ann", command)).concat();
    assert!(seen.contains("It restores") && seen.contains("lag_ms"), "{seen}");
    scene.run("ann", "down shop --erase");

    let limited = scene.run("ann", "tokens add limited --role own --service copy");
    for (token, status) in [(&bob, 404), (&limited, 403)] {
        assert_eq!(scene.ask(token, "GET /v1/archives", "").body, json!([]));
        let body = format!("-d '{}'", json!({ "archive": id }));
        assert_eq!(scene.ask(token, "POST /v1/services/copy/restore-archive", &body).status, status);
    }
    assert!(scene.refused("provider", "restore ledger --name copy").contains("serve --restore"));
    assert!(scene.refused("ann", "restore shop --until '1 day ago'").contains("begins only"));
    let key = scene.project.run("echo hidden-store/service-*/key");
    scene.project.run(&format!("mv {key} key; echo damaged >{key}"));
    seen += &scene.refused("ann", "restore shop");
    scene.project.run(&format!("mv key {key}"));

    seen += &scene.run("ann", &format!("restore shop --until {before}"));
    assert_eq!(scene.run("ann", "call shop get a"), "right");
    scene.refused("ann", "call shop get a --key former.key --timeout 1s");
    let users = scene.run("ann", "users list shop");
    assert!(users.contains("kept") && !users.contains("stolen"), "{users}");
    for path in ["operations", "audit", "archives", "services/shop/submission", "services/shop/logs"] {
        seen += &scene.ask(&ann, &format!("GET /v1/{path}"), "").body.to_string();
    }
    seen += &String::from_utf8_lossy(&scene.project.output("cat shop.backup").stdout);
    assert!(seen.contains("cannot be read now") && !seen.contains("hidden"), "{seen}");
}

#[tokio::test]
#[ignore = "needs root and bubblewrap; .ci/full runs it"]
async fn extended_an_existing_service_is_archived_and_its_archive_ends_after_it() {
    let (mut scene, first) = Scene::start(Project::new(), "");
    let token = scene.customer("ann", "");
    scene.kv("ann", "shop", "faults = 0");
    name_store(&scene.project, &format!("{IN_FOLDER}keep_for = '5 s'\n"));
    drop(first);
    scene.urls.clear();
    let _server = scene.serve("first", FLAGS);
    scene.log_in("ann", &token);
    until_it_has_a_base(&scene).await;

    let alerts = || scene.json("provider", "fleet")["alerts"].to_string();
    let folder = scene.project.run("echo hidden-store/service-*");
    scene.project.run(&format!("mv {folder} away; touch {folder}"));
    scene.run("ann", "call shop put a kept");
    until("an alert", || alerts().contains("archive_fails") && alerts().contains("hidden-store")).await;
    assert!(!scene.run("ann", "status shop --json").contains("hidden"));
    scene.project.run(&format!("rm {folder}; mv -T away {folder}"));
    until("no alert", || alerts() == "[]").await;

    scene.run("ann", "down shop");
    assert!(scene.refused("ann", "restore shop").contains("has files"));
    scene.project.run("rm -r ../first/services/service-*/replicas/*");
    scene.run("ann", "restore shop");
    assert_eq!(scene.run("ann", "call shop get a"), "kept");
    scene.run("ann", "down shop --erase");
    until("its archive is deleted", || {
        scene.project.output(&format!("find {folder} -type f")).stdout.is_empty()
    })
    .await;
    assert_eq!(scene.json("ann", "backups --archives"), json!([]));
}

#[tokio::test]
#[ignore = "needs root, bubblewrap and Python; .ci/full runs it"]
async fn extended_a_program_replays_confined_and_its_rows_are_exported_imported_and_purged() {
    let project = with_python();
    name_store(&project, IN_FOLDER);
    let program =
        include_str!("ward.py").replace("OUTSIDE", &project.file("hidden-file").display().to_string());
    project.write("ward.py", &program);
    project.write(
        "ward.toml",
        "name = 'ward'\n[application]\ncommand = ['python3', 'ward.py']\n[wish]\nfaults = 0",
    );
    let (scene, _server) = Scene::start(project, FLAGS);
    scene.customer("ann", "");
    scene.run("ann", "up ward.toml");
    until_it_has_a_base(&scene).await;
    scene.run("ann", "call ward admit lee");
    let (rows, before) = (scene.run("ann", "export ward --table patients"), now());
    scene.run("ann", "call ward admit wrong");
    until_archived(&scene).await;
    scene.run("ann", &format!("restore ward --until {before} --name earlier"));
    assert!(rows.contains("confined"), "{rows}");
    assert_eq!(scene.run("ann", "export earlier --table patients"), rows);

    scene.project.write("rows.jsonl", &rows);
    scene.log_in("pipeline", &scene.run("ann", "tokens add pipeline --role deploy"));
    let import = "import ward rows.jsonl --table patients --replace --key ../ann/client.key";
    for command in [import, "export ward", "purge ward", "restore ward --name copy"] {
        let said = scene.refused("pipeline", command);
        assert!(said.contains("own"), "{command}: {said}");
    }
    scene.run("ann", import);
    scene.run("ann", "purge ward");
    assert_eq!(scene.run("ann", "export ward --table patients"), rows);
}
