//! The program that `try` and `fuzz` run: a command, or the application of a description.

use std::ffi::OsString;
use std::path::Path;

use smr_app_fuzz::Sources;
use smr_plan::Application;

use super::builds::Builds;
use super::dev::project::only_description;
use super::plan;
use crate::output::Trouble;

/// The time zone of the project in the working directory. A command is tried also beside a description that
/// is not finished yet.
fn zone_flag() -> Option<String> {
    let (_, description) = only_description().and_then(|file| plan::read(&file)).ok()?;
    let Application::Command(commands) = &description.application else { return None };
    commands.env.0.get("TZ").map(|zone| format!("--zone={zone}"))
}

/// The only word, if it names a description.
pub(super) fn description_in(words: &[OsString]) -> Option<&Path> {
    let [word] = words else { return None };
    Some(Path::new(word)).filter(|path| path.extension().is_some_and(|end| end.eq_ignore_ascii_case("toml")))
}

impl Builds {
    /// `flags` are those of `trial-replica`, for a command.
    pub(super) fn of(words: &[OsString], flags: &[&str]) -> Result<Builds, Trouble> {
        let Some(description) = description_in(words) else {
            let zone = zone_flag();
            let flags: Vec<&str> = zone.as_deref().into_iter().chain(flags.iter().copied()).collect();
            return Builds::served(&flags, words, Sources::read(Path::new("."), words));
        };
        Builds::described(&plan::blueprint(description)?, description)
    }
}
