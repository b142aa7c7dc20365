//! Services return from their archives, to any point that these cover.

mod ward;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::Value;
use smr_recovery::restore::Backup;

use self::ward::Ward;
use crate::processes::until;

const PAXOS: &str = "[wish]\nfaults = 1\nagainst = 'crash'\n";
const PBFT: &str = "[wish]\nfaults = 1\nagainst = 'byzantine'\n";

const RESTORE: &str = "smrcloud restore ../store/ --passphrase-file ../passphrase";

/// Whether a page of the application has this text.
fn has(backup: &Backup, text: &str) -> bool {
    backup.initial_state().chunks().iter().any(|chunk| String::from_utf8_lossy(&chunk.bytes()).contains(text))
}

fn damage(object: &Path) {
    let mut bytes = fs::read(object).expect("an object");
    *bytes.last_mut().expect("a byte") ^= 1;
    fs::write(object, bytes).expect("an object");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn a_service_returns_under_its_key_to_just_before_a_wrong_command() {
    let ward = Ward::up(PAXOS).await;
    ward.0.run("for words in 'admit Ann' 'admit Bob' 'discharge Ann'; do smrcloud call ward $words; done");
    ward.0.run("smrcloud descriptor ward >../old.json; smrcloud down ward --erase");
    let before = ward.slot_of("DISCHARGE").await - 1;
    let export = format!("smrcloud export ../store/ --passphrase-file ../passphrase --until {before}");
    assert!(ward.0.run(&export).contains(r#""key":"Ann""#));
    let result: Value =
        serde_json::from_str(&ward.0.run(&format!("{RESTORE} --until {before} --json"))).unwrap();
    assert_eq!(result["restored"]["slot"], before);
    assert_eq!(ward.0.run("smrcloud call ../old.json census"), "Ann=1 Bob=1");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/full runs it"]
async fn extended_a_restored_service_continues_its_archive_and_a_trial_does_not() {
    let ward = Ward::up(PBFT).await;
    ward.0.run("smrcloud call ward admit Ann; smrcloud call ward discharge Ann");
    let before = ward.slot_of("discharge").await - 1;
    let [time, given_up] = ["admit", "discharge"].map(|verb| ward.commands(verb)[0]["time"].clone());
    ward.0.run(&format!("smrcloud restore ward --new-key --name trial --until {time}"));
    assert_eq!(ward.0.run("smrcloud call trial census"), "Ann=1");
    for name in ["Bob", "Cem"] {
        ward.0.run("smrcloud down ward --erase");
        let newest = ward.objects("bases").pop();
        ward.0.run(&format!("{RESTORE} --until {before}"));
        until("a base above all others", || ward.objects("bases").pop() > newest).await;
        ward.0.run(&format!("smrcloud call ward admit {name}"));
    }
    // A second archive in the store would make it ambiguous.
    ward.0.run(&format!("smrcloud down ward --erase; {RESTORE}"));
    assert_eq!(ward.0.run("smrcloud call ward census"), "Ann=1 Cem=1");
    ward.0.run(&format!("smrcloud down ward --erase; {RESTORE} --until {given_up}"));
    assert_eq!(ward.0.run("smrcloud call ward census"), "");
}

/// Admits a patient after each change. Then restores the state before and after each command and order, from
/// the first base alone.
async fn replays_across(wishes: &str, changes: &[&str]) {
    let (ward, mut admitted) = (Ward::up(wishes).await, Vec::new());
    for (number, change) in [":"].iter().chain(changes).enumerate() {
        let name = format!("patient-{number}");
        ward.0.run(&format!("{change}; smrcloud call ward admit {name}"));
        admitted.push((ward.slot_of(&name).await, name));
    }
    let census = ward.0.run("smrcloud call ward census");
    ward.0.run("smrcloud down ward --erase");
    ward.objects("bases")[1..].iter().for_each(|base| fs::remove_file(base).expect("a base"));
    let slots = ward.commands("").into_iter().filter_map(|command| command["slot"].as_u64());
    let slots = BTreeSet::from_iter(slots.flat_map(|slot| [slot - 1, slot]));
    for &slot in slots.range(admitted[0].0 - 1..=admitted[changes.len()].0) {
        let recovered = ward.recover(slot).unwrap_or_else(|why| panic!("slot {slot}: {why}"));
        for (since, name) in &admitted {
            assert_eq!(has(&recovered.backup, name), *since <= slot, "{name} after slot {slot}");
        }
        assert!(!has(&recovered.backup, "ghost"), "after slot {slot}");
    }
    ward.0.run(RESTORE);
    assert_eq!(ward.0.run("smrcloud call ward census"), census);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/full runs it"]
async fn extended_the_log_is_replayed_across_releases_migrations_and_rollbacks() {
    let staged = "sed -i s/plain/converted/ ward.toml; smrcloud apply ward.toml";
    let stopped = "smrcloud down ward; smrcloud up ward.toml --detach";
    let upgrade = "cp $(command -v smrcloud) ../next; echo >>../next; ../next apply ward.toml";
    replays_across(PAXOS, &[staged, "smrcloud rollback ward", stopped, upgrade]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/full runs it"]
async fn extended_the_log_is_replayed_across_other_members_shares_and_protocols() {
    let protocol = "sed -i s/byzantine/crash/ ward.toml; smrcloud apply ward.toml --yes";
    replays_across(PBFT, &["smrcloud replace ward 0", "smrcloud refresh ward", protocol]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/full runs it"]
async fn extended_an_aborted_or_endless_command_does_not_run_again() {
    // A call may give up before the verdict. The next command is then aborted too, and runs in a later slot.
    let hang = "! smrcloud call ward hang ghost; smrcloud call ward discharge Eve";
    replays_across(PBFT, &["! smrcloud call ward gamble ghost", hang]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/full runs it"]
async fn extended_damage_and_other_results_are_never_passed_silently() {
    // The program can read it only if it exists at the start.
    let name = tempfile::NamedTempFile::new().unwrap();
    fs::write(&name, "Ann").unwrap();
    let ward = Ward::up(PAXOS).await;
    ward.0.run(&format!("smrcloud call ward admit_from {}", name.path().display()));
    let (first, bases) = (ward.slot_of("admit_from").await, ward.objects("bases").len());
    let piece = ward.objects("log").pop().expect("a piece");
    ward.0.run("smrcloud refresh ward");
    until("another base", || ward.objects("bases").len() > bases).await;
    ward.0.run("smrcloud call ward admit Bob; smrcloud down ward --erase");
    let last = ward.slot_of("Bob").await;
    ward.objects("bases")[bases..].iter().for_each(|base| damage(base));
    let recovered = ward.recover(last).unwrap();
    assert!(recovered.warnings[0].contains("an earlier base"), "{:?}", recovered.warnings);

    let (mut file, path) = (Vec::new(), Path::new("-"));
    recovered.backup.write_replayed(recovered.builds, &mut file).unwrap();
    let (backup, builds) = Backup::read_replayed(path, &file[..], &ward.home()).unwrap();
    assert!(has(&backup, "Ann") && has(&backup, "Bob") && builds.len() == 1);
    assert!(Backup::read(path, &file[..]).is_err(), "no replica has certified it");

    let fails_with = |reason: &str| {
        let why = ward.recover(last).err().expect("it fails");
        let advised = why.split(['`', ' ']).skip_while(|word| *word != "--until").nth(1).expect(&why);
        assert!(why.contains(reason), "{why}");
        assert!(ward.recover(advised.parse().expect("a slot")).unwrap().reached.slot.0 <= first);
    };
    fs::write(&name, "Eve").unwrap();
    fails_with("gives a different result");
    fs::write(&name, "Ann").unwrap();
    damage(&piece);
    fails_with("object log/");
    fs::remove_file(piece).unwrap();
    fails_with("object bases/");
}
