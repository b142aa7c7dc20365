//! A service accepts its owners from the console and from each machine, unless it lists other clients.

use super::scene::Scene;
use crate::processes::project::Project;

#[test]
#[ignore = "needs root, bubblewrap and curl; .ci/run runs it"]
fn only_an_owner_gets_in_by_itself_and_not_past_a_stated_list() {
    let (scene, _server) = Scene::start(Project::new(), "");
    let own = scene.customer("ann", "");
    let deploy = scene.run("ann", "tokens add pipeline --role deploy");
    scene.log_in("laptop", &own);
    scene.log_in("pipeline", &deploy);
    let accepted = || {
        [(&own, "laptop"), (&deploy, "pipeline")].map(|(token, user)| {
            let trial = scene.ask(token, "POST /v1/services/shop/call", r#"-d '{"command":"put a 1"}'"#);
            [trial.status == 200, scene.json(user, "call shop put a 1 --timeout 2s")["reply"] == "ok"]
        })
    };
    scene.kv("ann", "shop", "faults = 0");
    assert_eq!(accepted(), [[true; 2], [false; 2]]);
    scene.kv("ann", "shop", "faults = 0\n[access]\nclients = []");
    // A description without the section keeps the list.
    scene.kv("ann", "shop", "faults = 0");
    assert_eq!(accepted(), [[false; 2]; 2]);
    assert_eq!(scene.run("ann", "audit").matches("admit shop").count(), 1);

    scene.run("ann", "up shop --note 'for the fair'");
    assert!(scene.run("ann", "releases shop").ends_with("runs, for the fair"));
}
