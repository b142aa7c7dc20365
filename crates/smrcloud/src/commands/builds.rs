//! The builds of a program as processes that a trial, the fuzzer or a measurement can start.

use std::ffi::OsString;
use std::path::Path;

use smr_app_fuzz::{Sources, Subject};
use smr_orchestrator::Subjects;
use smr_plan::{Application, Blueprint};
use tempfile::TempDir;

use crate::input::directory_of;
use crate::output::Trouble;
use crate::services;
use crate::stop::Stop;

pub(super) struct Builds {
    /// At least one.
    pub(super) all: Vec<Subject>,
    _packs: Option<(Subjects, TempDir)>,
}

impl Builds {
    pub(super) fn described(blueprint: &Blueprint, description: &Path) -> Result<Builds, Trouble> {
        if let Application::Builtin(name) = &blueprint.application {
            let mut sources = Sources::default();
            sources.words.extend(
                smr_builtins::find(name).into_iter().flat_map(|it| it.usages).map(|it| it.verb.into()),
            );
            let mut builds = Builds::served(&["--builtin"], &[name.into()], sources)?;
            builds.all[0].command_bytes_max = blueprint.command_bytes_max() as usize;
            return Ok(builds);
        }
        let scratch = smr_records::privacy::private_temporary()
            .tempdir()
            .map_err(|error| Trouble::new(format!("no temporary directory: {error}")))?;
        let (home, options) = (services::home()?, services::options(directory_of(description))?);
        let packs = services::runtime()?.block_on(Subjects::of(&home, blueprint, &options, scratch.path()));
        let packs = packs.map_err(Trouble::new)?;
        Ok(Builds { all: packs.all.clone(), _packs: Some((packs, scratch)) })
    }

    /// Ctrl-C ends the fuzzer's runs instead of this process, which can then remove the packs.
    pub(super) fn cancel_at_signals(&self) -> Result<(), Trouble> {
        let (all, runtime) = (self.all.clone(), services::runtime()?);
        let stop = runtime.block_on(async { Stop::listen() });
        std::thread::spawn(move || {
            runtime.block_on(stop.asked());
            all.iter().for_each(Subject::cancel);
        });
        Ok(())
    }

    pub(super) fn served(flags: &[&str], words: &[OsString], sources: Sources) -> Result<Builds, Trouble> {
        let this = std::env::current_exe()
            .map_err(|error| Trouble::new(format!("cannot find this program: {error}")))?;
        let verb = [&["trial-replica"], flags, &["--"]].concat().into_iter().map(OsString::from);
        let command = [this.into()].into_iter().chain(verb).chain(words.iter().cloned()).collect();
        Ok(Builds { all: vec![Subject::new(command, sources)], _packs: None })
    }
}
