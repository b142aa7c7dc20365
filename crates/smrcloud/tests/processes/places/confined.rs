//! A confined application at an `ssh` place.

use std::fs;

use super::{Site, Ssh, keygen, shell, text};
use crate::hosts::Network;
use crate::processes::languages::confined::{CONFINED, Group};
use crate::processes::languages::sdk::GO;
use crate::processes::until;

#[tokio::test]
#[ignore = "needs root, bubblewrap, sshd and Go; .ci/full runs it"]
async fn extended_a_place_confines_within_its_range_of_cores_or_says_that_it_cannot() {
    let (network, keys) = (Network::new(), tempfile::tempdir().expect("a directory"));
    let (host, key) = (network.host("oslo"), keys.path().join("key"));
    keygen(&key);
    let _server = Ssh::start(&host, &key);
    let config =
        format!("IdentityFile {}\nStrictHostKeyChecking no\nUserKnownHostsFile /dev/null\n", key.display());
    let site = Site::new(&network, &config);
    fs::copy(GO.built("stub"), site.home.path().join("stub")).expect("a copy");
    let up = |memory_mib: u64| {
        let path = site.home.path().join("kv.toml");
        let description = format!(
            "name = 'kv'\n[application]\ncommand = ['./stub']\n{CONFINED}\nfuzz = 'off'\n[wish]\nfaults = 1\n\
             [[place]]\nname = 'oslo'\nssh = 'root@oslo'\ncores = '0.25-1'\nmemory = '{memory_mib} MiB'\n"
        );
        fs::write(&path, description).expect("a description");
        let up = site.run(&["up", path.to_str().expect("text"), "--detach"]);
        if up.status.success() { Ok(()) } else { Err(text(&up.stderr).replace(char::is_whitespace, "")) }
    };
    let group = || Group::of(site.status()["replicas"][0]["pid"].as_u64().expect("a process"));

    // Only this host sees the mount.
    shell(&host, "mount --bind /dev/null /usr/bin/bwrap");
    let said = up(300).expect_err("the place lacks bubblewrap");
    assert!(said.contains("`oslo`") && said.contains("cannotconfine"), "{said}");
    shell(&host, "umount /usr/bin/bwrap");
    assert_eq!(up(300), Ok(()));
    assert_eq!((group().memory_mib(), group().millicores()), (Some(300), Some(1000)));

    assert_eq!(up(400), Ok(()));
    let group = group();
    assert_eq!(group.memory_mib(), Some(400));
    until("the limit has fallen", || group.millicores() == Some(250)).await;
    assert_eq!(text(&site.run(&["call", "kv", "count", "1"]).stdout), "1\n");
    assert!(site.run(&["down", "kv", "--erase"]).status.success());
    until("the group is removed", || group.is_removed()).await;
}
