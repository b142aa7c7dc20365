//! `smrcloud inspect` on a running service and on its backup.

use serde_json::{Value, json};

use crate::processes::deployed::{Deployed, PBFT};

#[test]
#[ignore = "starts real replicas; .ci/run runs it"]
fn a_service_and_its_backup_show_what_was_acknowledged_and_only_to_the_administrator() {
    let service = Deployed::described(PBFT);
    let description = std::fs::read_to_string(service.description()).expect("a description");
    let description = description.replace(r#"builtin = "kv""#, r#"builtin = "bank""#);
    std::fs::write(service.description(), description).expect("a description");
    service.up_again();
    let run = |arguments: &[&str]| {
        let output = service.run(arguments);
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("text")
    };
    for command in ["open ann", "open anna", "open bob", "deposit anna 7", "after 600000 deposit bob 1"] {
        run(&[vec!["call", "kv"], command.split(' ').collect()].concat());
    }
    let overview = run(&["inspect", "kv"]);
    for line in ["accounts   3", "(no name)  in ", "deposit bob 1", "no waiting commands"] {
        assert!(overview.contains(line), "{overview}");
    }
    let file = service.home.path().join("kv.backup");
    let file = file.to_str().expect("a path");
    run(&["backup", "kv", file]);
    for source in ["kv", file] {
        let json =
            run(&["inspect", source, "accounts", "--prefix", "an", "--backwards", "--limit", "1", "--json"]);
        let last = json!({ "total": 2, "items": [{ "key": { "text": "anna" }, "value": { "json": 7 } }] });
        assert_eq!(serde_json::from_str::<Value>(&json).expect("JSON")["entries"], last);
    }
    let key = service.home.path().join("services/kv/admin.key");
    let aside = service.home.path().join("aside");
    std::fs::rename(&key, &aside).expect("the key");
    let refused = service.run(&["inspect", "kv"]);
    std::fs::rename(&aside, &key).expect("the key");
    assert!(!refused.status.success() && refused.stdout.is_empty(), "{refused:?}");
}
