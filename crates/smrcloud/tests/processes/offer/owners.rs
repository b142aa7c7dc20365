//! A service accepts its owners from the console and from each machine, unless it lists other clients.

use super::scene::Scene;
use crate::processes::project::Project;
use crate::processes::until;

#[tokio::test]
#[ignore = "needs root, bubblewrap and curl; .ci/run runs it"]
async fn only_an_owner_gets_in_by_itself_while_its_token_lasts_and_not_past_a_stated_list() {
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

    let guest = scene.json("ann", "tokens add guest --role own");
    scene.log_in("guest", guest["secret"].as_str().expect("a token"));
    scene.run("guest", "call shop put a 1");
    scene.project.write("shop.json", &scene.run("guest", "descriptor shop"));
    let gets_in = |user: &str| {
        let call = format!("smrcloud call shop.json put a 1 --timeout 2s --key ../{user}/client.key");
        scene.project.output(&call).status.success()
    };
    assert!(gets_in("guest"));
    scene.run("ann", &format!("tokens revoke {}", guest["token"]["id"]));
    until("the key ends with its token", || !gets_in("guest")).await;
    assert!(gets_in("ann") && gets_in("laptop"));

    scene.kv("ann", "shop", "faults = 0\n[access]\nclients = []");
    // A description without the section keeps the list.
    scene.kv("ann", "shop", "faults = 0");
    assert_eq!(accepted(), [[false; 2]; 2]);
    assert_eq!(scene.run("ann", "audit").matches("admit shop").count(), 2);

    scene.run("ann", "up shop --note 'for the fair'");
    assert!(scene.run("ann", "releases shop").ends_with("runs, for the fair"));
}
