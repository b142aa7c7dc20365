//! A backup and its restores leave the original, its revocations and other backups as they are.

use serde_json::Value;

use super::said;
use crate::processes::project::Project;
use crate::processes::until;

const RESTORE: &str = "smrcloud restore file --passphrase-file phrase";

/// Its services are erased when it is dropped.
struct Bank(Project);

impl Bank {
    /// Applies a description that admits these key files.
    fn admit(&self, clients: &[&str]) {
        let keys = Vec::from_iter(clients.iter().map(|name| self.0.run(&format!("cat {name}.public"))));
        let rest = "[application]\nbuiltin = 'bank'\n[wish]\nfaults = 0\nagainst = 'crash'";
        self.0.write("bank.toml", &format!("name = 'bank'\n{rest}\n[access]\nclients = {keys:?}"));
        self.0.run("smrcloud apply bank.toml");
    }

    fn balance(&self, service: &str) -> String {
        self.0.run(&format!("smrcloud call {service} balance confidential --key ann.key"))
    }

    fn refuses(&self, script: &str, why: &str) {
        let output = self.0.output(script);
        assert!(!output.status.success() && said(&output).contains(why), "{script}: {}", said(&output));
    }

    fn refuses_bob(&self, service: &str) {
        let call = format!("smrcloud call {service} total --key bob.key --timeout 1s");
        assert!(!self.0.output(&call).status.success(), "{service} admits a revoked client");
    }
}

impl Drop for Bank {
    fn drop(&mut self) {
        self.0.output("for name in bank copy; do smrcloud down $name --erase --yes || true; done");
    }
}

#[tokio::test]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn an_encrypted_backup_makes_a_quiet_copy_and_takes_over_only_from_an_erased_original() {
    let bank = Bank(Project::new());
    bank.0.run("umask 077; echo words >phrase; for it in ann bob; do smrcloud key $it.key >$it.public; done");
    bank.admit(&["ann", "bob"]);
    let call = "smrcloud call bank --key ann.key";
    bank.0.run(&format!("{call} open confidential; smrcloud pause bank deposit"));
    bank.0.run(&format!("{call} after 1 deposit confidential 5"));
    bank.0.run("smrcloud backup bank file; smrcloud backup bank file --with-keys --passphrase-file phrase");
    assert!(!bank.0.output("grep -q confidential file").status.success());
    bank.refuses("smrcloud export ./file", "passphrase");
    for export in ["smrcloud export ./file", "cat file | smrcloud export -"] {
        assert!(bank.0.run(&format!("{export} --passphrase-file phrase")).contains("confidential"));
    }
    bank.admit(&["ann"]);
    bank.0.run("smrcloud down bank");

    bank.refuses(&format!("{RESTORE} --name copy"), "--take-over");
    bank.0.run(&format!("{RESTORE} --name copy --new-key"));
    assert!(bank.0.run("smrcloud timers copy --parked").contains("resume"));
    assert_eq!(bank.balance("copy"), "0");
    bank.refuses_bob("copy");
    bank.refuses("smrcloud backup copy file", "another service");
    bank.0.run("smrcloud resume copy");
    until("the timer of the copy runs", || bank.balance("copy") == "5").await;

    bank.0.run(&format!("smrcloud descriptor bank >old.json; smrcloud down bank --erase --yes; {RESTORE}"));
    bank.refuses_bob("./old.json");
    bank.0.run("smrcloud resume bank deposit");
    until("the timer of the original runs", || bank.balance("./old.json") == "5").await;
}

#[test]
#[ignore = "starts real replicas; .ci/run runs it"]
fn a_take_over_brings_no_rotated_key_back() {
    let bank = Bank(Project::new());
    bank.0.write("bank.toml", "name = 'bank'\n[application]\nbuiltin = 'bank'\n[wish]");
    let keys = "../home/services/bank";
    bank.0.run(&format!(
        "umask 077; echo words >phrase; smrcloud apply bank.toml; smrcloud call bank open ann
         smrcloud backup bank file --with-keys --passphrase-file phrase; cp -r {keys} stolen
         smrcloud administrator rekey bank"
    ));
    // The second restore learns of the rotation from the first one.
    for _ in 0..2 {
        let restored = bank.0.output(&format!("smrcloud down bank --erase; {RESTORE}"));
        assert!(restored.status.success() && said(&restored).contains("rotated"), "{}", said(&restored));
        assert!(!bank.0.output(&format!("cmp stolen/admin.key {keys}/admin.key")).status.success());
        bank.refuses("smrcloud call bank total --key stolen/owner.key", "refuses this client");
        assert_eq!(bank.0.run("smrcloud call bank balance ann"), "0");
    }
    bank.0.run("smrcloud refresh bank");
}

#[test]
#[ignore = "starts real replicas; .ci/run runs it"]
fn an_old_copy_of_the_directory_continues_only_above_the_slots_that_the_service_has_used() {
    for faults in [0, 1] {
        let bank = Bank(Project::new());
        bank.0.write(
            "bank.toml",
            &format!("name = 'bank'\n[application]\nbuiltin = 'bank'\n[wish]\nfaults = {faults}"),
        );
        let (services, up) = ("../home/services", "smrcloud up bank.toml --detach");
        let slot_of = |command: &str| {
            let answer = bank.0.run(&format!("smrcloud call bank {command} --json"));
            serde_json::from_str::<Value>(&answer).expect("JSON")["slot"].as_u64().expect("a slot")
        };
        // Other tests link the shared engine, which `tar` would take for a change of that file.
        bank.0.run("rm -r ../home/engines");
        bank.0.run(&format!("{up}; smrcloud call bank open ann; smrcloud descriptor bank >old.json"));
        bank.0.run(&format!("smrcloud down bank; tar -C {services} -cf copy.tar bank; {up}"));
        bank.0.run("for _ in 1 2 3 4 5; do smrcloud call bank deposit ann 1; done");
        let used = slot_of("deposit ann 1");
        bank.0.run(&format!("smrcloud down bank; mv {services}/bank later; tar -C {services} -xf copy.tar"));
        bank.refuses(up, "`smrcloud rescue bank`");
        bank.0.run("smrcloud rescue bank --yes");
        assert!(slot_of("deposit ann 7") > used + 1_000_000);
        assert_eq!(bank.0.run("smrcloud call old.json balance ann"), "7");

        let kept = || bank.0.run("find ../home -name '*.seed' -o -name '*.key'");
        assert!(kept().contains("rescued"));
        bank.0.run("smrcloud down bank --erase");
        assert_eq!(kept(), "");
    }
}

#[test]
#[ignore = "starts real replicas; .ci/run runs it"]
fn the_rescue_of_an_old_copy_undoes_no_revocation() {
    let bank = Bank(Project::new());
    bank.0.run("for it in ann bob; do smrcloud key $it.key >$it.public; done");
    let dir = "../home/services/bank";
    bank.admit(&["ann", "bob"]);
    bank.0.run("smrcloud call bank open confidential --key bob.key");
    bank.0.run(&format!("smrcloud down bank; cp -r {dir} old; smrcloud up bank --detach"));
    bank.admit(&["ann"]);
    bank.0.run("smrcloud administrator rekey bank; smrcloud down bank");
    // The second `down` sees the old lists last.
    bank.0.run(&format!("mv {dir} later; cp -r old {dir}; smrcloud down bank"));
    assert!(bank.0.run("smrcloud rescue bank --yes 2>&1").contains("rotated"));
    bank.refuses_bob("bank");
    assert_eq!(bank.balance("bank"), "0");
    assert!(!bank.0.output(&format!("cmp old/admin.key {dir}/admin.key")).status.success());
    bank.0.run("smrcloud status bank --check");
}
