//! Services that come back to machines: from a backup, and from what is left at their places.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::sync::Arc;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::{Site, Ssh, keygen, text};
use crate::hosts::{Host, Network};
use crate::processes::until;

/// A user, and two sets of machines that `ssh` reaches. `old.toml` and `new.toml` describe the service there.
struct World {
    site: Site,
    /// `old0` to `old2`, then `new0` to `new2`.
    machines: Vec<(Host, Ssh)>,
    _keys: TempDir,
}

impl World {
    fn new(network: &Network, wish: &str) -> World {
        let keys = tempfile::tempdir().expect("a directory");
        let key = keys.path().join("key");
        keygen(&key);
        let machine = |name| {
            let host = network.host(name);
            let ssh = Ssh::start(&host, &key);
            (host, ssh)
        };
        let machines = ["old0", "old1", "old2", "new0", "new1", "new2"].map(machine).into();
        let home = Arc::new(smr_records::privacy::private_temporary().tempdir().expect("a directory"));
        let write = |name: &str, text: String, mode| {
            fs::write(home.path().join(name), text).expect("a file");
            fs::set_permissions(home.path().join(name), Permissions::from_mode(mode)).expect("a mode");
        };
        let options = "-F /dev/null -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null";
        write(
            "ssh",
            format!("#!/bin/sh\nexec /usr/bin/ssh {options} -i '{}' \"$@\"\n", key.display()),
            0o755,
        );
        write("passphrase", "a b".to_owned(), 0o600);
        for set in ["old", "new"] {
            let places = [0, 1, 2].map(|n| format!("[[place]]\nname = '{set}{n}'\nssh = 'root@{set}{n}'\n"));
            let text =
                format!("name = 'kv'\n[application]\nbuiltin = 'kv'\n[wish]\n{wish}\n{}", places.concat());
            write(&format!("{set}.toml"), text, 0o600);
        }
        World { site: Site { user: Arc::new(network.host("user")), home }, machines, _keys: keys }
    }

    /// The arguments of a line, in which `~` stands for the home.
    fn arguments(&self, line: &str) -> Vec<String> {
        line.split(' ').map(|word| word.replace('~', &self.site.home.path().display().to_string())).collect()
    }

    /// Everything that the command prints, in one line.
    fn ends_with(&self, success: bool, line: &str) -> String {
        let arguments = self.arguments(line);
        let output = self.site.run(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
        let said = text(&[output.stdout, output.stderr].concat());
        assert_eq!(output.status.success(), success, "{line}: {said}");
        said.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    fn begin(&self, line: &str) -> Child {
        let (home, mut command) =
            (self.site.home.path(), self.site.user.command(env!("CARGO_BIN_EXE_smrcloud")));
        let path = format!("{}:{}", home.display(), std::env::var("PATH").expect("a path"));
        command.env("SMRCLOUD_HOME", home).env("PATH", path).args(self.arguments(line));
        command.stdout(Stdio::null()).spawn().expect("the program runs")
    }

    fn succeeds(&self, line: &str) -> String {
        self.ends_with(true, line)
    }

    fn fails(&self, line: &str, why: &str) {
        let said = self.ends_with(false, line);
        assert!(said.contains(why), "{line}: {said}");
    }

    /// The directories of the agents on a machine.
    fn agents(&self, machine: usize) -> Vec<PathBuf> {
        let agents = self.machines[machine].1.dir.path().join("home/.local/state/smrcloud/agents");
        fs::read_dir(agents).into_iter().flatten().flatten().map(|agent| agent.path()).collect()
    }

    /// Checks that all replicas serve at one set of machines with this value, and that this machine has none.
    async fn serves_at(&self, set: &str, value: &str) {
        self.site.until("healthy").await;
        until("the old replicas are stopped", || !self.succeeds("status kv").contains("old service")).await;
        assert_eq!(self.succeeds("call kv get k"), value);
        let dir = self.site.home.path().join("services/kv");
        assert_eq!(fs::read_dir(dir.join("replicas")).expect("a directory").count(), 0);
        let other = if set == "old" { "new0" } else { "old0" };
        for file in ["service.json", "descriptor.json"] {
            let kept = fs::read_to_string(dir.join(file)).expect("a file");
            assert!(kept.contains(&format!("{set}0:")) && !kept.contains(other), "{kept}");
        }
    }

    /// Stops the service, and deletes the stores on these machines.
    fn lose_stores(&self, machines: [usize; 2]) {
        self.succeeds("down kv");
        for agent in machines.into_iter().flat_map(|machine| self.agents(machine)) {
            fs::remove_dir_all(agent.join("replica/store")).expect("a store");
        }
    }

    fn key(&self) -> serde_json::Value {
        self.site.status()["group"]["service_key"].clone()
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.machines.iter().for_each(|(host, _)| host.end_processes());
    }
}

const BACKUP: &str = "backup kv ~/backup --with-keys --passphrase-file ~/passphrase";

const RESTORE: &str = "restore ~/backup --take-over --passphrase-file ~/passphrase";

#[tokio::test]
#[ignore = "needs root, Docker and sshd; .ci/full runs it"]
async fn extended_every_kind_of_service_is_restored_onto_other_machines_under_either_key() {
    for wish in [
        "faults = 0\nagainst = 'crash'",
        "faults = 1\nagainst = 'byzantine'",
        "faults = 1\nagainst = 'byzantine'\ntrusted_hardware = 'software'",
    ] {
        let network = Network::new();
        let world = World::new(&network, wish);
        world.succeeds("up ~/old.toml --detach");
        let key = world.key();
        for line in ["call kv put k kept", BACKUP, "down kv --erase"] {
            world.succeeds(line);
        }
        assert!(world.succeeds(&format!("{RESTORE} --to ~/new.toml")).contains("MB copied"));
        world.serves_at("new", "kept").await;
        assert_eq!(world.key(), key);
        world.succeeds("down kv --erase");
        world.succeeds("restore ~/backup --new-key --to ~/new.toml --passphrase-file ~/passphrase");
        world.serves_at("new", "kept").await;
        assert_ne!(world.key(), key);
    }
}

#[tokio::test]
#[ignore = "needs root, Docker and sshd; .ci/full runs it"]
async fn extended_a_restore_spares_the_old_service_and_leaves_nothing_if_it_is_interrupted() {
    let network = Network::new();
    let world = World::new(&network, "faults = 1\nagainst = 'crash'");
    for line in
        ["up ~/old.toml --detach", "administrator rekey kv", "replace kv 1", "call kv put k kept", BACKUP]
    {
        world.succeeds(line);
    }
    let home = world.site.home.path();
    world.fails(&format!("{RESTORE} --to ~/new.toml --name twin"), "runs here as `kv`");
    world.succeeds("down kv");
    fs::remove_dir_all(home.join("services/kv")).expect("a service");
    world.fails("apply ~/old.toml", "takes that service over");
    world.fails(&format!("{RESTORE} --to ~/old.toml"), "which may know later commands");
    assert!((0..3).all(|old| world.agents(old)[0].join("replica/store").exists()));
    let other = fs::read_to_string(home.join("new.toml")).expect("it").replace("'crash'", "'byzantine'");
    fs::write(home.join("other.toml"), other).expect("a file");
    world.fails(&format!("{RESTORE} --to ~/other.toml"), "replicas is 3, not 4");

    let line = format!("{RESTORE} --to ~/new.toml");
    let mut restore = world.begin(&line);
    until("a replica has arrived", || world.agents(3).iter().any(|it| it.join("replica").exists())).await;
    kill_process(Pid::from_child(&restore), Signal::INT).expect("it runs");
    assert!(!restore.wait().expect("it ends").success());
    assert!((3..6).all(|new| world.agents(new).is_empty()) && !home.join("services/kv").exists());

    world.succeeds(&line);
    world.serves_at("new", "kept").await;
    for line in ["down kv", "up kv --detach", "down kv --erase"] {
        world.succeeds(line);
    }
    assert!((3..6).all(|new| world.agents(new).is_empty()));
    assert!((0..3).all(|old| world.agents(old)[0].join("replica/store").exists()));
}

#[tokio::test]
#[ignore = "needs root, Docker and sshd; .ci/full runs it"]
async fn extended_a_service_is_rescued_at_its_places_and_then_from_one_machine_onto_others() {
    let network = Network::new();
    let world = World::new(&network, "faults = 1\nagainst = 'crash'");
    world.succeeds("up ~/old.toml --detach");
    let key = world.key();
    world.succeeds("call kv put k first");
    world.lose_stores([1, 2]);
    // This machine has no room for such a store. The file is sparse.
    let store = world.agents(2)[0].join("replica/store");
    fs::create_dir(&store).expect("a directory");
    fs::File::create(store.join("large")).and_then(|file| file.set_len(1 << 43)).expect("a file");
    world.fails("rescue kv --yes --without 2", "the store of replica 2 was not copied");
    fs::remove_dir_all(store).expect("it is still there");
    let report = world.succeeds("rescue kv");
    assert!(report.contains("has lost 2 of 3") && !report.contains("was copied"), "{report}");
    let mut killed = world.begin("rescue kv --yes");
    until("a store has arrived", || world.agents(2).iter().any(|it| it.join("replica/store").exists())).await;
    killed.kill().and_then(|()| killed.wait()).expect("an own process");
    world.succeeds("rescue kv --yes");
    world.serves_at("old", "first").await;
    assert_eq!(world.key(), key);
    let kept = world.site.home.path().join("rescued/kv/1/fetched/0");
    assert!(kept.join("store").exists() && !kept.join("identity.seed").exists());

    world.succeeds("call kv put k second");
    world.succeeds("down kv");
    [1, 2].into_iter().for_each(|lost| world.machines[lost].0.cut());
    world.fails("rescue kv", "add `--without 1 2`");
    world.fails("rescue kv --yes --without 1 2", "`--to DESCRIPTION` names other places");
    let said = world.succeeds("rescue kv --yes --without 1 2 --to ~/new.toml");
    assert!(said.contains("old0 still has the directory"), "{said}");
    assert!(world.succeeds("status kv").contains("of the old service starts by itself if old1 returns"));
    [1, 2].into_iter().for_each(|lost| world.machines[lost].0.heal());
    world.serves_at("new", "second").await;
    assert!(world.agents(1)[0].join("replica/store").exists());
    assert_ne!(world.key(), key);
    // This replica has not got the first state of the service.
    world.succeeds("replace kv 1");
    world.serves_at("new", "second").await;
}

#[tokio::test]
#[ignore = "needs root, Docker and sshd; .ci/full runs it"]
async fn extended_an_old_record_changes_nothing_and_an_abandoned_replica_is_erased_after_an_adoption() {
    let network = Network::new();
    let world = World::new(&network, "faults = 1\nagainst = 'crash'");
    let (home, user) = (world.site.home.path(), &world.site.user);
    let record = home.join("services/kv/service.json");
    for line in ["up ~/old.toml --detach --no-supervisor", "call kv put k kept", BACKUP] {
        world.succeeds(line);
    }
    let old = fs::read(&record).expect("a record");
    let moved = fs::read_to_string(home.join("old.toml")).expect("it").replace("old2", "new2");
    fs::write(home.join("moved.toml"), moved).expect("a file");
    world.machines[2].0.cut();
    for line in ["apply ~/moved.toml", "replace kv 0 1"] {
        world.succeeds(line);
    }
    assert!(world.succeeds("status kv").contains("A former replica 2 stays at old2"));

    user.end_processes();
    fs::write(&record, old).expect("a record");
    for line in ["status kv", "up kv --detach", "replace kv 1", "down kv --erase", BACKUP, "rescue kv"] {
        world.fails(line, "`smrcloud adopt kv` fetches the current record");
    }
    fs::rename(home.join("services/kv"), home.join("previous")).expect("a service");
    world.fails("adopt ~/old.toml", "name a copy of `admin.key`");
    world.succeeds("adopt ~/backup --passphrase-file ~/passphrase");
    world.site.until("healthy").await;
    assert_eq!(world.succeeds("call kv get k"), "kept");
    assert_eq!(world.agents(2).len(), 1);
    world.succeeds("administrator rekey kv");
    world.machines[2].0.heal();
    until("the former replica is erased", || !world.succeeds("status kv").contains("former")).await;
    assert!(world.agents(2).is_empty());

    world.machines[5].0.cut();
    world.succeeds("apply ~/old.toml");
    assert!(world.succeeds("drain kv new2 --abandon").contains("If new2 ever returns"));

    // The previous machine has seen nothing of all this, and the agents of a stopped service do not run.
    world.succeeds("down kv");
    fs::rename(home.join("services/kv"), home.join("current")).expect("a service");
    fs::rename(home.join("previous"), home.join("services/kv")).expect("a service");
    fs::remove_file(home.join("services/kv/behind.json")).expect("a note");
    world.fails("down kv --erase", "do not obey the key of this machine");
    assert!((0..3).all(|old| world.agents(old)[0].join("replica/store").exists()));
}

#[tokio::test]
#[ignore = "needs root, Docker and sshd; .ci/full runs it"]
async fn extended_a_withdrawal_erases_a_further_replica_whose_start_was_interrupted() {
    let network = Network::new();
    let world = World::new(&network, "faults = 1\nagainst = 'crash'");
    let home = world.site.home.path();
    world.succeeds("up ~/old.toml --detach --no-supervisor");
    let places = [0, 1].map(|n| format!("[[place]]\nname = 'new{n}'\nssh = 'root@new{n}'\n")).concat();
    let five = fs::read_to_string(home.join("old.toml")).expect("it").replace("faults = 1", "faults = 2");
    fs::write(home.join("five.toml"), five + &places).expect("a file");

    let mut apply = world.begin("apply ~/five.toml");
    until("the agent has arrived", || !world.agents(3).is_empty()).await;
    apply.kill().expect("it runs");
    apply.wait().expect("it ends");
    let record = fs::read_to_string(home.join("services/kv/service.json")).expect("a record");
    assert!(record.contains("unrecorded"), "the start was not interrupted");

    world.succeeds("apply kv --withdraw");
    assert!(world.agents(3).is_empty() && world.agents(4).is_empty());
    assert_eq!(world.succeeds("call kv put k kept"), "ok");
}
