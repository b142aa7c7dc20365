//! Folders whose packages the offer installs, with the real pip and npm and an index on loopback.

use serde_json::{Value, json};

use super::scene::{Scene, Server};
use crate::processes::languages::sdk::PYTHON;
use crate::processes::project::{Project, Running};
use crate::processes::until;

const APPLICATION: &str = "import greeting, smrcloud
app = smrcloud.Application('shop', atomic=True)
@app.command
def greet(ctx: smrcloud.Context) -> str:
    return greeting.TEXT
app.run()";

/// An offer, its index, and the address of that.
fn offer(interpreters: &str) -> (Scene, Server, Running, String) {
    let project = Project::new();
    project.write("../index.py", include_str!("index.py"));
    let index = project.start("python3 ../index.py 2>/dev/null");
    let address = index.address();
    let url = format!("http://offer:sesame@{address}");
    project.write("../registry", &format!("{url}/npm/\n"));
    let flags =
        format!("--interpreters {interpreters} --python-index {url}/simple --npm-registry ../registry");
    let (scene, server) = Scene::start(project, &flags);
    (scene, server, index, address)
}

fn description(command: &str) -> String {
    format!("name = 'shop'\n[application]\ncommand = {command}\n[wish]\nfaults = 0")
}

/// Submits the plain folder over HTTP, and returns the operation.
fn submit(scene: &Scene, command: &str) -> Value {
    scene.project.run("tar -czf ../folder .");
    let upload = scene.ask(&scene.provider, "POST /v1/uploads", "--data-binary @../folder").body;
    let submission = json!({ "description": description(command), "upload": upload["sha256"] });
    scene.project.write("../submission", &submission.to_string());
    scene.ask(&scene.provider, "PUT /v1/services/shop", "--json @../submission").body
}

#[tokio::test]
#[ignore = "needs root, bubblewrap, Python and Node.js; .ci/run runs it"]
async fn an_installer_reaches_only_the_index_runs_no_script_and_can_be_cancelled() {
    let python = PYTHON.built("venv/bin/python3").canonicalize().expect("an interpreter");
    let (scene, _server, _index, address) = offer(&format!("{},node", python.display()));
    let pip = |requirements| {
        scene.project.write("requirements.txt", requirements);
        submit(&scene, &format!("[{:?}, 'app.py']", python.file_name().expect("a name")))
    };
    let fails = async |operation: Value, why: &str| {
        let ended = scene.ended(&scene.provider, &operation).await;
        assert!(ended["error"].to_string().contains(why) && !ended.to_string().contains("sesame"), "{ended}");
    };
    let requests = || scene.project.run("cat ../requests");
    fails(pip("detour"), "/elsewhere/other").await;
    fails(pip("private"), "the provider's index fails for private: it answers 403").await;

    let endless = pip("endless");
    until("pip waits for the index", || requests().contains("endless")).await;
    scene.project.output(&scene.line("provider", &format!("operations {} --cancel", endless["id"])));
    fails(endless, "cancelled").await;

    let package = json!({ "dependencies": { "@acme/greeting": "^1" }, "scripts": { "prepare": "exit 1" } });
    let elsewhere = format!("http://{address}/elsewhere/");
    let locked = json!({ "version": "1.0.0", "resolved": elsewhere, "hasInstallScript": true });
    let lock =
        json!({ "lockfileVersion": 3, "packages": { "": package, "node_modules/@acme/greeting": locked } });
    scene.project.write("package.json", &package.to_string());
    scene.project.write("package-lock.json", &lock.to_string());
    scene.project.write(".npmrc", &format!("@acme:registry={elsewhere}"));
    scene.project.write("app.js", "console.error('it says', require('@acme/greeting').text)");
    fails(submit(&scene, "['node', 'app.js']"), "it says hello").await;

    assert!(!requests().contains("elsewhere") && !scene.project.run("cat ../servers.log").contains("sesame"));
}

#[tokio::test]
#[ignore = "needs root, bubblewrap and Python; .ci/full runs it"]
async fn extended_installed_packages_are_part_of_a_release_and_only_a_new_list_needs_the_index() {
    let lender = PYTHON.built("venv/bin/python3").display().to_string();
    let (mut scene, server, index, _) = offer(&lender);
    let command = "['python3', '-m', 'app']";
    scene.project.write("app.py", APPLICATION);
    scene.project.write("shop.toml", &description(command));
    scene.project.write("requirements.txt", "./own-1-py3-none-any.whl\r\nsmrcloud");
    scene.run("provider", "up shop.toml");
    assert_eq!(scene.run("provider", "call shop greet"), "greeting 1");

    scene.project.run("mv requirements.txt ..");
    scene.project.write("pyproject.toml", "project.dependencies = ['greeting>1']");
    assert_eq!(scene.ended(&scene.provider, &submit(&scene, command)).await["error"], Value::Null);
    assert_eq!(scene.run("provider", "call shop greet"), "greeting 2");

    drop((index, server));
    scene.urls.clear();
    let _without_index = scene.serve("first", &format!("--interpreters {lender}"));
    scene.run("provider", "rollback shop");
    assert_eq!(scene.run("provider", "call shop greet"), "greeting 1");
    scene.project.edit("app.py", "TEXT", "TEXT.upper()");
    scene.run("provider", "up shop.toml");
    assert_eq!(scene.run("provider", "call shop greet"), "GREETING 2");
    scene.project.edit("pyproject.toml", ">1", "<2");
    assert!(scene.refused("provider", "up shop.toml").contains("--python-index"));
}
