//! The description that `dev` runs, as the plan of a service with one replica.

use std::fs;
use std::path::{Path, PathBuf};

use smr_plan::description::Dev;
use smr_plan::{Application, Blueprint};

use crate::calibration_file::cores;
use crate::commands::plan;
use crate::input::directory_of;
use crate::output::Trouble;

pub(super) struct Project {
    pub(super) file: PathBuf,
    pub(super) blueprint: Blueprint,
    pub(super) dev: Dev,
}

impl Project {
    pub(super) fn read(file: PathBuf) -> Result<Project, Trouble> {
        if file.exists() && !file.is_file() || crate::input::is_dash(&file) {
            return Err(Trouble::new(format!("{} is no regular file", file.display()))
                .help("name the description in the directory of the project"));
        }
        let (text, description) = plan::read(&file)?;
        let description = description.for_development();
        let blueprint = smr_plan::plan(&description, &plan::facts(cores())).map_err(|refusal| {
            Trouble::in_file(refusal.problem(&file.display().to_string(), &text).into())
        })?;
        Ok(Project { file, blueprint, dev: description.dev })
    }

    pub(super) fn read_again(&mut self) -> Result<(), Trouble> {
        let read = Project::read(self.file.clone())?;
        if read.blueprint.name != self.blueprint.name {
            return Err(Trouble::new(format!("{} has another `name` now", self.file.display()))
                .help("start `smrcloud dev` again, for a service of that name"));
        }
        *self = read;
        Ok(())
    }

    pub(super) fn dir(&self) -> &Path {
        directory_of(&self.file)
    }

    /// The paths that the words of `[application]` may stand for.
    pub(super) fn named(&self) -> Vec<PathBuf> {
        let words: Vec<&String> = match &self.blueprint.application {
            Application::Program(path) => vec![path],
            Application::Command(commands) => {
                commands.builds.iter().flatten().chain(&commands.files).collect()
            }
            Application::Builtin(_) | Application::Image(_) => Vec::new(),
        };
        words.into_iter().filter(|word| !word.is_empty()).map(|word| self.dir().join(word)).collect()
    }
}

/// The one file of the working directory that looks like a description.
pub(crate) fn only_description() -> Result<PathBuf, Trouble> {
    let entries =
        fs::read_dir(".").map_err(|error| Trouble::new(format!("cannot list this directory: {error}")))?;
    let mut found: Vec<PathBuf> = entries
        .flatten()
        .map(|entry| entry.file_name().into())
        .filter(|file: &PathBuf| is_description(file))
        .collect();
    found.sort();
    match found.as_slice() {
        [] => Err(Trouble::new("this directory has no service description")
            .help("`smrcloud init --language python` writes a project to begin with")),
        [only] => Ok(only.clone()),
        [first, ..] => {
            let names: Vec<String> = found.iter().map(|file| file.display().to_string()).collect();
            Err(Trouble::new(format!(
                "this directory has several service descriptions: {}",
                names.join(", ")
            ))
            .help(format!("name one, as in `smrcloud dev {}`", first.display())))
        }
    }
}

/// A description with a mistake counts too, so that the user learns of the mistake.
fn is_description(file: &Path) -> bool {
    let begins_section = |line: &str| line.trim_start().trim_start_matches('[').starts_with("application");
    file.extension().is_some_and(|ending| ending == "toml")
        && file.is_file()
        && fs::read_to_string(file).is_ok_and(|text| text.lines().any(begins_section))
}
