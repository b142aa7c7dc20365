//! The leader repairs a service during its operations.

use serde_json::{Value, json};

use super::scene::Scene;
use crate::processes::project::Project;
use crate::processes::until;

#[tokio::test]
#[ignore = "needs root, bubblewrap and curl; .ci/full runs it"]
async fn extended_a_replica_that_exits_while_an_apply_adds_members_starts_again() {
    let (scene, _server) = Scene::start(Project::new(), "");
    scene.kv("provider", "kv", "faults = 1");
    let replicas = scene.json("provider", "status kv")["replicas"].take();
    let body = json!({ "description": scene.project.run("sed 's/faults = 1/faults = 2/' kv.toml") });
    scene.project.write("body.json", &body.to_string());
    let apply = scene.ask(&scene.provider, "PUT /v1/services/kv", "-d @body.json").body;
    let has_begun =
        || scene.project.output("test -d ../first/services/service-*/replicas/3").status.success();
    until("a further replica starts", has_begun).await;
    scene.project.run(&format!("kill -KILL {} {}", replicas[0]["pid"], replicas[1]["pid"]));
    assert_eq!(scene.ended(&scene.provider, &apply).await["error"], Value::Null);
}
