//! A Python service with an archive in a folder.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use serde_json::Value;
use smr_archive::{Access, Archive, Store, Until};
use smr_records::options::DeployOptions;
use smr_records::service::Home;
use smr_recovery::point_in_time::{Recovered, recover};
use smr_wire::Slot;

use crate::processes::languages::sdk::PYTHON;
use crate::processes::project::Project;
use crate::processes::until;

const PASSPHRASE: &str = "a long walk through the ward";

/// Its services are erased when it is dropped.
pub(super) struct Ward(pub(super) Project);

impl Ward {
    pub(super) async fn up(wishes: &str) -> Ward {
        let (project, python) = (Project::new(), PYTHON.built("venv/bin/python"));
        let application = format!("[application]\ncommand = [{python:?}, 'ward.py', 'plain']\nfuzz = 'off'");
        let backups = "[backups]\nto = '../store'\npassphrase_file = '../passphrase'";
        project.write("ward.py", include_str!("patients.py"));
        project.write("ward.toml", &format!("name = 'ward'\n{application}\n{backups}\n{wishes}"));
        let ward = Ward(project);
        ward.0.run(&format!("umask 077; echo {PASSPHRASE} >../passphrase; smrcloud up ward.toml --detach"));
        until("the first base", || ward.0.output("smrcloud archive ward --commands").status.success()).await;
        ward
    }

    /// The archived commands and orders with this text.
    pub(super) fn commands(&self, text: &str) -> Vec<Value> {
        let archive = "smrcloud archive ../store --passphrase-file ../passphrase";
        let listed = self.0.run(&format!("{archive} --commands --containing '{text}' --json"));
        listed.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
    }

    /// Waits until a command with this text is archived.
    pub(super) async fn slot_of(&self, text: &str) -> u64 {
        until("the command is archived", || !self.commands(text).is_empty()).await;
        self.commands(text)[0]["slot"].as_u64().expect("a slot")
    }

    /// The objects of a kind, by slot.
    pub(super) fn objects(&self, kind: &str) -> Vec<PathBuf> {
        let found =
            fs::read_dir(self.folder().join(kind)).expect("a folder").map(|it| it.expect("a file").path());
        Vec::from_iter(BTreeSet::from_iter(found))
    }

    /// As `restore`, without starting the service.
    pub(super) fn recover(&self, slot: u64) -> Result<Recovered, String> {
        let store = Store::open(&self.folder().into(), &Access::default()).expect("a store");
        let archive = Archive::open(store, PASSPHRASE).expect("an archive");
        let options = DeployOptions::new(env!("CARGO_BIN_EXE_smrcloud").into(), self.0.file(""));
        recover(&archive, Until::Slot(Slot(slot)), &self.home(), &options, drop)
            .map_err(|why| why.to_string())
    }

    pub(super) fn home(&self) -> Home {
        Home::at(self.0.file("../home"))
    }

    fn folder(&self) -> PathBuf {
        self.0.file(&self.0.run("echo ../store/*"))
    }
}

impl Drop for Ward {
    fn drop(&mut self) {
        self.0.output("for name in ward trial; do smrcloud down $name --erase || true; done");
    }
}
