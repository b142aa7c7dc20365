//! The HTTP API: roles, other customers, conditions, repeats and TLS.

use serde_json::{Value, json};

use super::scene::Scene;
use crate::processes::project::Project;
use crate::processes::until;

const ROLES: [&str; 4] = ["view", "deploy", "own", "provider"];

/// The least role of each route. It is stated here again, so that a change of the product's table shows.
fn least_role(line: &str) -> &'static str {
    let has = |parts: &[&str]| parts.iter().any(|part| line.contains(part));
    match line {
        _ if has(&["/customers", "/places", "/fleet", "/metrics", "/sites", "PUT /v1/prices"]) => "provider",
        _ if has(&["backup", "/stop", "/restore", "/rescue", "/tokens", "/audit", "/data", "DELETE"]) => {
            "own"
        }
        _ if has(&["/timers", "/inspect", "/pause", "/resume", "/set-time", "/purge", "/cancel"]) => "own",
        _ if has(&["/grant-import", "/clients", "/admit", "/webhooks", "/issue-key", "/unblock-user"]) => {
            "own"
        }
        _ if has(&["/logs", "/commands", "/submission", "POST", "PUT"]) => "deploy",
        _ => "view",
    }
}

const CERTIFICATES: &str = "
    key='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2'
    openssl req -x509 $key -keyout ca.key -out ca.pem -subj /CN=authority
    openssl req -x509 $key -keyout key.pem -out cert.pem -subj /CN=server -CA ca.pem -CAkey ca.key \
        -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE";

#[tokio::test]
#[ignore = "needs root, bubblewrap, curl and openssl; .ci/run runs it"]
async fn every_route_needs_its_role_and_shows_nothing_of_another_customer() {
    let project = Project::new();
    let plain = project.output("smrcloud serve --listen 0.0.0.0:0");
    assert!(String::from_utf8_lossy(&plain.stderr).contains("in plain text") && !plain.status.success());
    project.run(CERTIFICATES);
    let (scene, _server) = Scene::start(project, "--tls-cert cert.pem --tls-key key.pem");
    assert!(
        !scene
            .project
            .output(&format!("echo {} | smrcloud login {}", scene.provider, scene.urls[0]))
            .status
            .success()
    );
    let (ann, bob) = (scene.customer("ann", ""), scene.customer("bob", ""));
    scene.kv("ann", "secret", "faults = 0");
    for (token, path, status) in [
        ("", "health", 200),
        ("", "openapi.json", 200),
        ("", "services", 401),
        (&ann, "services/secret", 200),
        (&bob, "services/secret", 404),
    ] {
        assert_eq!(scene.ask(token, &format!("HEAD /v1/{path}"), "--head").status, status, "{path}");
    }
    assert!(scene.ask("", "POST /v1/health", "").head.contains("allow: GET, HEAD"));
    let backup = scene.json("ann", "backup secret secret.backup")["id"].clone();
    let token = |role| scene.json("ann", &format!("tokens add {role} --role {role}"));
    let tokens = ["view", "deploy", "own"].map(token);
    let [view, deploy, own] = tokens.each_ref().map(|token| token["secret"].as_str().expect("a secret"));
    let limited = scene.run("ann", "tokens add limited --role own --service absent");
    let gateway = scene.run("provider", "tokens add gateways --role gateway");
    let monitor = scene.run("provider", "tokens add monitor --role own");
    assert_eq!(scene.ask(&monitor, "POST /v1/sites", "").status, 403);
    let document = scene.ask("", "GET /v1/openapi.json", "").body;
    let paths =
        document["paths"].as_object().expect("paths").iter().filter(|(path, _)| *path != "/v1/health");
    let lines = Vec::from_iter(paths.flat_map(|(path, methods)| {
        methods
            .as_object()
            .expect("methods")
            .keys()
            .map(move |method| format!("{} {path}", method.to_uppercase()))
    }));
    assert_eq!(lines.len(), 68);
    let filled = |line: &str, service: &str, [id, token]: [&Value; 2]| {
        let line =
            line.replace("{service}", service).replace("{customer}", "absent").replace("{place}", "absent");
        line.replace("{operation}", &id.to_string())
            .replace("{backup}", &id.to_string())
            .replace("{token}", &token.to_string())
    };
    let body = |line: &str| match line.rsplit('/').next() {
        Some("restore") => format!("-d '{}'", json!({ "backup": backup })),
        Some("replace") => r#"-d '{"replicas":[0]}'"#.to_owned(),
        Some("pause" | "resume") => r#"-d '{"verb":"put"}'"#.to_owned(),
        Some("issue-key") => format!(
            r#"-d '{{"key":"{}","name":"a"}}'"#,
            smr_crypto::IdentityKey::from_seed(&[1; 32]).public()
        ),
        Some("revoke-user" | "unblock-user") => r#"-d '{"user":{"subject":"a"}}'"#.to_owned(),
        Some("restore-archive") => r#"-d '{"archive":1}'"#.to_owned(),
        Some("grant-import" | "admit" | "revoke-key") => format!(r#"-d '{{"key":"{:064}"}}'"#, 0),
        Some("call") => r#"-d '{"command":"size"}'"#.to_owned(),
        _ => String::new(),
    };
    for line in &lines {
        let (of_ann, absent) = (
            filled(line, "secret", [&backup, &tokens[0]["token"]["id"]]),
            filled(line, "absent", [&json!(0); 2]),
        );
        for stranger in ["", &format!("SMRCLOUD-TOKEN-{:064}", 0)] {
            assert_eq!(scene.ask(stranger, &of_ann, &body(line)).status, 401, "{line}");
        }
        let least = ROLES.iter().position(|role| *role == least_role(line)).expect("a role");
        for (role, token) in [view, deploy, own, &scene.provider].into_iter().enumerate() {
            // An allowed request gets a subject that does not exist, so that it changes nothing.
            let status = if role < least {
                scene.ask(token, &of_ann, &body(line))
            } else {
                scene.ask(token, &absent, "")
            }
            .status;
            let expected: &[u16] = if role < least { &[403] } else { &[200, 400, 404] };
            assert!(expected.contains(&status), "{line} as {}: {status}", ROLES[role]);
        }
        assert_eq!(scene.ask(&gateway, &absent, "").status != 403, line == "POST /v1/sites", "{line}");
        let beyond = scene.ask(&limited, &of_ann, &body(line));
        let is_closed = ["{", "/tokens", "/audit"].iter().any(|it| line.contains(it)) || least == 3;
        assert_eq!(beyond.status == 403, is_closed, "{line}");
        assert!(!beyond.body.to_string().contains("secret"), "{line}");
        let foreign = scene.ask(&bob, &of_ann, &body(line));
        match least_role(line) {
            "provider" => assert_eq!(foreign.status, 403, "{line}"),
            _ if line.contains('{') && !line.starts_with("PUT") => assert_eq!(foreign.status, 404, "{line}"),
            _ => assert!(
                !["secret", "ann"].iter().any(|name| foreign.body.to_string().contains(&format!("\"{name}"))),
                "{line}"
            ),
        }
    }
    for line in ["GET /v1/tokens?customer=ann", "GET /v1/audit?customer=ann"] {
        assert_eq!(
            [&bob, &ann, &scene.provider].map(|token| scene.ask(token, line, "").status),
            [404, 200, 200]
        );
    }

    // The same name is another service for another customer, and neither lets in the other's key.
    scene.kv("bob", "secret", "faults = 0");
    scene.run("ann", "call secret put a 1");
    assert_eq!(scene.json("ann", "timers secret retry --parked")["total"], 0);
    assert_eq!(scene.json("bob", "call secret get a")["found"], false);
    assert!(scene.refused("ann", "call secret get a --key ../bob/client.key --timeout 2s").contains("error"));
    conditions_and_repeats(&scene, &ann).await;

    scene.run("ann", &format!("tokens revoke {}", tokens[0]["token"]["id"]));
    assert_eq!(scene.ask(view, "GET /v1/account", "").status, 401);
    let brief = scene.run("ann", "tokens add brief --role view --valid 1s");
    until("the token expires", || scene.ask(&brief, "GET /v1/account", "").status == 401).await;
    let audit = scene.run("ann", "audit");
    assert!(
        ["apply secret", "download the backup", "revoke the token"].iter().all(|it| audit.contains(it)),
        "{audit}"
    );
    assert!(!scene.project.run("cat ../servers.log").contains("SMRCLOUD-TOKEN"));
}

async fn conditions_and_repeats(scene: &Scene, token: &str) {
    let read = scene.ask(token, "GET /v1/services/secret/submission", "");
    let tag = read.head.lines().find_map(|line| line.strip_prefix("etag: ")).expect("a tag");
    scene.project.write("submission.json", &read.body.to_string());
    let put = |headers: &str| {
        scene.ask(token, "PUT /v1/services/secret", &format!("-d @submission.json {headers}"))
    };
    assert_eq!([put("-H 'If-Match: \"1\"'").status, put("-H 'If-None-Match: *'").status], [412, 412]);
    let headers = format!("-H 'If-Match: {tag}' -H 'Idempotency-Key: one'");
    let first = put(&headers);
    assert_eq!((first.status, &scene.ended(token, &first.body).await["phase"]), (202, &json!("succeeded")));
    assert_eq!(put(&headers).body, first.body);
    assert_eq!(put(&headers.replace("one", "\"one\"")).body, first.body);
    assert_eq!(put(&format!("-H 'If-Match: {tag}'")).status, 412);
    scene.project.edit("submission.json", "\"allow_less\":false", "\"allow_less\":true");
    assert_eq!(put(&headers).body["reason"], "key_reused");
}

#[test]
#[ignore = "needs root, bubblewrap and curl; .ci/run runs it"]
fn a_change_of_a_restored_copy_does_not_name_the_original() {
    let (scene, _server) = Scene::start(Project::new(), "");
    let ann = scene.customer("ann", "");
    scene.kv("ann", "shop", "faults = 0");
    scene.run("ann", "backup shop shop.backup");
    scene.run("ann", "restore shop.backup --name copy");
    let kept = scene.json("ann", "backups");
    assert_eq!(scene.json("ann", "export copy --output copy.sql")["name"], "copy");
    assert_eq!(scene.json("ann", "backups"), kept);
    assert_eq!(scene.json("ann", "apply copy --dry-run")["name"], "copy");
    let submission = scene.ask(&ann, "GET /v1/services/copy/submission", "").body;
    assert!(!submission["description"].as_str().expect("a description").contains("shop"), "{submission}");
}

#[test]
#[ignore = "needs root and bubblewrap, and installs schemathesis; .ci/full runs it"]
fn extended_schemathesis_finds_no_fault_in_the_api() {
    let (scene, _server) = Scene::start(Project::new(), "");
    scene.project.run("python3 -m venv ../tools; ../tools/bin/pip install schemathesis==4.32.5");
    let ann = scene.customer("ann", "");
    scene.kv("ann", "kv", "faults = 0");
    for token in [&ann, &scene.provider] {
        // It would revoke its own token.
        let flags = "--checks all --max-examples 30 --exclude-operation-id revoke_token";
        let run = format!("../tools/bin/schemathesis run {}/v1/openapi.json {flags}", scene.urls[0]);
        println!("{}", scene.project.run(&format!("{run} -H 'Authorization: Bearer {token}'")));
    }
}
