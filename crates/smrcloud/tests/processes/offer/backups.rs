//! The backups of a customer.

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
