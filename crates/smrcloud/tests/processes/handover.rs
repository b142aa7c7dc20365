//! A planned replacement with real processes.

use std::process::Command;

use crate::processes::deployed::{Deployed, PAXOS};

/// Runs in a mount namespace of its own, which takes no privileges.
const SCRIPT: &str = r#"
    replicas=$SMRCLOUD_HOME/services/kv/replicas
    pid() { sed -n 's/.*"pid": *\([0-9]*\).*/\1/p' "$replicas/$1/public.json"; }
    trap 'kill -CONT $other; "$0" down kv' EXIT
    set -ex
    "$0" up "$1" --detach
    other=$(pid 1) old=$(pid 0) descriptor=$("$0" descriptor kv)
    mount --bind "$replicas/0" "$replicas/0"
    mount --bind "$replicas/0/store" "$replicas/0/store"
    "$0" replace kv 0 &
    while [ -e "/proc/$old/exe" ] && [ -e "/proc/$!/exe" ]; do sleep 0.01; done
    kill -STOP $other
    "$0" call kv put k kept --timeout 60
    kill -CONT $other
    wait $!
    [ "$("$0" call kv get k)" = kept ]
    [ "$("$0" descriptor kv)" = "$descriptor" ]
    [ "$(pid 0)" != "$old" ]
    [ ! -e "$replicas/0/interim" ]
    mountpoint "$replicas/0/store"
    "$0" down kv --erase
    trap - EXIT
    [ -z "$(find "$replicas" -type f)" ]
"#;

#[test]
#[ignore = "needs user namespaces; .ci/run runs it"]
fn a_replacement_survives_another_failure_and_keeps_the_address_and_the_mount_points() {
    let deployed = Deployed::described(PAXOS.on_disk());
    let mut script = Command::new("unshare");
    script.args(["--user", "--map-root-user", "--mount", "sh", "-c", SCRIPT, env!("CARGO_BIN_EXE_smrcloud")]);
    script.arg(deployed.description()).env("SMRCLOUD_HOME", deployed.home.path().join("own"));
    let output = script.output().expect("util-linux has it");
    let [said, traced] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(output.status.success(), "{said}{traced}");
}
