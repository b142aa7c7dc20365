//! `fuzz --against` with replicas behind agents.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use super::{Site, Ssh, keygen, shell, text};
use crate::hosts::Network;
use crate::processes::until;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and sshd; .ci/full runs it"]
async fn extended_an_agent_compares_programs_and_keeps_no_copy() {
    let (network, keys) = (Network::new(), tempfile::tempdir().expect("a directory"));
    let (host, key) = (network.host("berlin"), keys.path().join("key"));
    keygen(&key);
    let _server = Ssh::start(&host, &key);
    let config =
        format!("IdentityFile {}\nStrictHostKeyChecking no\nUserKnownHostsFile /dev/null\n", key.display());
    let site = Site::up(&network, "\n[[place]]\nname = \"berlin\"\nssh = \"root@berlin\"\n", &config);
    assert!(site.run(&["call", "kv", "put", "a", "1"]).status.success());

    let [next, description] = ["next", "kv.toml"].map(|name| site.home.path().join(name));
    fs::write(&next, format!("#!/bin/sh\nexec '{}' \"$@\"\n", env!("CARGO_BIN_EXE_smrcloud")))
        .expect("a file");
    fs::set_permissions(&next, Permissions::from_mode(0o755)).expect("a mode");
    let described = fs::read_to_string(&description).expect("a description");
    assert!(described.contains("builtin = \"kv\""));
    fs::write(&description, described.replace("builtin = \"kv\"", "program = \"next\"")).expect("a file");
    let compares = || {
        let output = site.run(&["fuzz", description.to_str().expect("text"), "--against", "kv"]);
        let said = text(&[output.stdout, output.stderr].concat());
        assert!(output.status.success() && said.contains("Compared 1 command "), "{said}");
        let left = "find ~/.local/state/smrcloud/agents -name comparison -o -path '*/programs/*'";
        assert_eq!(shell(&host, left), "");
    };
    compares();
    assert!(site.run(&["down", "kv"]).status.success());
    compares();
    until("the agent has ended again", || shell(&host, "ss -Hltn 'sport != :22'").is_empty()).await;
}
