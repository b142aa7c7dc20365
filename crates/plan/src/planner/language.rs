//! What the language of an application in its own process suggests about its speed.

use smr_consensus::profile::Profile;

use super::Facts;
use super::forecast::{Model, UTILISATION_MAX};
use super::sites::Sites;
use crate::blueprint::Blueprint;
use crate::description::{Application, Description};
use crate::numbers::whole;

#[derive(Clone, Copy, Debug)]
pub(super) struct Language {
    pub(super) name: &'static str,
    /// Assumed: the processor time of program and host for a command that uses a few rows.
    pub(super) command_ms: f64,
    /// For each process.
    pub(super) has_one_core: bool,
}

const PYTHON: Language = Language { name: "Python", command_ms: 0.3, has_one_core: true };
const JAVASCRIPT: Language = Language { name: "JavaScript", command_ms: 0.2, has_one_core: true };
const OTHER: Language = Language { name: "a separate process", command_ms: 0.2, has_one_core: false };

impl Language {
    /// The slowest one of its builds. `None` for an application inside the replica.
    pub(super) fn of(application: &Application) -> Option<Language> {
        let Application::Command(commands) = application else {
            return application.is_separate().then_some(OTHER);
        };
        let has = |program: &str, extensions: &[&str]| {
            commands.builds.iter().flatten().filter_map(|word| word.rsplit('/').next()).any(|file| {
                file.trim_end_matches(|it: char| it.is_ascii_digit() || it == '.') == program
                    || file.rsplit_once('.').is_some_and(|(_, extension)| extensions.contains(&extension))
            })
        };
        let known =
            [(has("python", &["py"]), PYTHON), (has("node", &["js", "mjs", "cjs", "ts"]), JAVASCRIPT)];
        Some(known.into_iter().find_map(|(fits, language)| fits.then_some(language)).unwrap_or(OTHER))
    }
}

/// For a `load` that the plan carries only if the program is faster than its language suggests.
pub(super) fn warning(
    blueprint: &Blueprint,
    protocol: &Profile,
    description: &Description,
    facts: &Facts,
) -> Option<String> {
    let (load, language) = (description.wishes.load_per_s?, Language::of(&description.application)?);
    let sites = Sites::new(&description.places, &description.wishes.clients_in);
    let model = Model::new(description, facts, sites, blueprint.scheduler.has_rounds());
    let likely =
        model.likely_per_s(&model.shape(*protocol, blueprint.faults), &model.sites.spread_of(blueprint));
    let advice = match model.usual_language() {
        Some(_) => "State `command_takes`, so that the plan gives it enough cores.",
        None => "Raise `processes` in [settings].",
    };
    (load as f64 > UTILISATION_MAX * likely.expected).then(|| {
        let (name, likely) = (language.name, whole(likely.expected));
        format!("`load` is {load}/s, but a program in {name} may be saturated at {likely}/s here. {advice}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{plan, predict};

    /// The predicted throughput on 12 cores, and whether the plan warns of the load.
    fn planned(application: &str, lines: &str) -> (f64, bool) {
        let text = format!(
            "name = 'a'\n[application]\n{application}\n[wish]\nload = 2000\n{lines}\n[scheduler]\npreset = 'auto'"
        );
        let description = Description::parse(&text, "a.toml", &["kv"]).unwrap();
        let protocols = smr_consensus::registry::PROTOCOLS.iter().map(|name| name.profile()).collect();
        let facts = Facts { protocols, cores: 12, ..Facts::default() };
        let blueprint = plan(&description, &facts).unwrap();
        let rate = predict(&description, &facts, &blueprint).unwrap().throughput_per_s.expected;
        (rate, blueprint.warnings.iter().any(|it| it.contains("saturated")))
    }

    #[test]
    fn no_program_in_another_language_is_promised_the_speed_of_kv() {
        let kinds = [
            "command = ['.venv/bin/python3.12', '-m', 'a']",
            "command = ['./a.mjs']",
            "image = 'a'",
            "builtin = 'kv'",
        ];
        let plans = kinds.map(|kind| planned(kind, ""));
        assert!(plans.is_sorted_by(|slow, quick| 1.3 * slow.0 < quick.0), "{plans:?}");
        assert_eq!(plans.map(|(_, warns)| warns), [true, false, false, false]);
    }

    #[test]
    fn python_uses_one_core_for_each_process() {
        let with = |count| {
            planned(
                "command = ['python', 'a.py']",
                &format!("command_takes = '1 ms'\n[settings]\nprocesses = {count}"),
            )
        };
        let ((one, warns), (eight, still_warns)) = (with(1), with(8));
        assert!(one < 1000.0 && eight > 5.0 * one && warns && !still_warns, "{one}, {eight}");
    }
}
