//! The throughput and the cores that follow from the cost of the program.
//!
//! A measurement varies from run to run, and the usual cost of a language is a guess. So the search refuses
//! no wish for these figures, and [`load_warning`] reports a load that they do not carry.

use std::collections::BTreeMap;

use smr_predict::Estimate;
use smr_predict::capacity::Work;
use smr_text::numbers::whole;

use super::Facts;
use super::forecast::{CORES, CORES_ASSUMED, Model, Shape, UTILISATION_MAX};
use super::sites::Sites;
use crate::blueprint::Blueprint;
use crate::cost::{Demand, ProgramCost, Source, VerbCost, readers};
use crate::description::{Application, Description};

/// More cores are not proposed once a replica reaches this share of the most that it ever can.
const SATURATED: f64 = 0.8;

/// Replicas spend more on a command than a trial does. For the verbs of the shop in Go and their mix, they
/// took 1.1 to 1.8 times as long. Generated commands get no such factor: their keys collide, and their run is
/// short, so they are too dear already.
const IN_SERVICE: f64 = 1.4;

/// The program on the replicas of one blueprint.
pub(super) struct Capacity<'a> {
    model: &'a Model<'a>,
    shape: Shape,
    spread: Vec<usize>,
    basis: Basis<'a>,
    readers: Option<f64>,
    /// The most cores that the commands of the log can use. Reads have as many of their own.
    program_cores: f64,
}

impl<'a> Capacity<'a> {
    pub(super) fn of(model: &'a Model<'a>, blueprint: &Blueprint) -> Option<Capacity<'a>> {
        let (description, facts) = (model.description, model.facts);
        let protocol = facts.protocols.iter().find(|protocol| protocol.name == blueprint.protocol)?;
        let basis = Basis::of(description, facts);
        let is_parallel = match &facts.existing {
            Some(existing) => blueprint.for_existing_service(&existing.blueprint).scheduler.has_rounds(),
            None => {
                model.is_parallel
                    || (blueprint.is_scheduler_planned && basis.cost().is_some_and(|cost| cost.is_atomic))
            }
        };
        let program_cores = match Language::of(&description.application) {
            _ if !is_parallel => 1.0,
            Some(Language { has_one_core: true, .. }) => model.setting("processes").unwrap_or(1) as f64,
            _ => f64::INFINITY,
        };
        Some(Capacity {
            model,
            shape: model.shape(*protocol, blueprint.faults),
            spread: model.sites.spread_of(blueprint),
            basis,
            readers: blueprint.readers(model.setting("ordered_reads")),
            program_cores,
        })
    }

    /// Fuzzing does not show the mix of verbs, so the range then covers each of them.
    pub(super) fn throughput_per_s(&self) -> Estimate {
        let mut mix = self.planned_per_s(self.basis.demand(self.readers));
        for verb in self.by_verb_per_s().values().filter(|_| self.basis.of_commands().is_none()) {
            (mix.low, mix.high) = (mix.low.min(verb.low), mix.high.max(verb.high));
        }
        mix
    }

    pub(super) fn by_verb_per_s(&self) -> BTreeMap<String, Estimate> {
        let alone = |verb: &VerbCost| {
            self.planned_per_s(self.basis.in_service(Demand::of([verb].into_iter(), self.readers)))
        };
        let verbs = self.basis.cost().into_iter().flat_map(|cost| &cost.verbs);
        verbs.map(|(name, verb)| (name.clone(), alone(verb))).collect()
    }

    /// The least cores for each replica that carry the load, or else all that the program can use.
    pub(super) fn cores(&self) -> f64 {
        let load_per_s = self.model.description.wishes.load_per_s.unwrap_or(0) as f64;
        let (wanted, largest) = (load_per_s / UTILISATION_MAX, CORES[CORES.len() - 1]);
        let reaching = |per_s| CORES.into_iter().find(|cores| self.with_cores_per_s(*cores) >= per_s);
        // A program that fills its cores needs another one for the host and the protocol.
        let with_host = CORES.into_iter().find(|cores| *cores > self.program_cores).unwrap_or(0.0);
        let most = || Some(reaching(SATURATED * self.with_cores_per_s(largest))?.max(with_host));
        let cores = reaching(wanted).or_else(most);
        cores.unwrap_or(largest).max(self.model.cores_needed(&self.shape, &self.spread))
    }

    fn with_cores_per_s(&self, cores: f64) -> f64 {
        let demand = self.basis.demand(self.readers);
        let rates = self.spread.iter().map(|site| self.work(*site, demand).rate_per_s(cores).expected);
        rates.fold(f64::INFINITY, f64::min)
    }

    fn planned_per_s(&self, demand: Demand) -> Estimate {
        self.model
            .slowest_per_s(&self.spread, self.cores().max(CORES_ASSUMED), |site| self.work(site, demand))
    }

    fn work(&self, site: usize, demand: Demand) -> Work {
        let mut costs = self.shape.costs[site];
        costs.serial_ms += demand.idle_ms;
        let (application_ms, larger_ms) = (demand.processor_ms(), demand.log_ms.max(demand.reads_ms));
        let overlap = if larger_ms > 0.0 { application_ms / larger_ms } else { 1.0 };
        Work { costs, application_ms, application_cores: self.program_cores * overlap }
    }
}

/// For a `load` that `blueprint` does not carry at the cost of its program.
#[must_use]
pub fn load_warning(description: &Description, facts: &Facts, blueprint: &Blueprint) -> Option<String> {
    let (load, language) = (description.wishes.load_per_s?, Language::of(&description.application)?);
    let sites = Sites::new(&description.places, &description.wishes.clients_in);
    let model = Model::new(description, facts, sites, blueprint.scheduler.has_rounds());
    let capacity = Capacity::of(&model, blueprint)?;
    let (likely, wanted) = (capacity.throughput_per_s().expected, load as f64 / UTILISATION_MAX);
    let advice = match capacity.basis {
        Basis::Usual(_) => "Its cost is assumed, and `--commands FILE` measures it.".to_owned(),
        _ if capacity.with_cores_per_s(capacity.cores()) >= wanted => {
            format!("Give each replica `cores` = {}.", capacity.cores())
        }
        _ if language.has_one_core => "Raise `processes` in [settings], and the cores.".to_owned(),
        _ => "More cores alone do not carry it.".to_owned(),
    };
    (wanted > likely).then(|| {
        let likely = whole(likely);
        format!("`load` is {load}/s, but the program may be saturated at {likely}/s here, and a plan uses half. {advice}")
    })
}

impl Blueprint {
    /// What the plan of this service expects of a replica. `None` for a built-in application.
    #[must_use]
    pub fn demand(&self, fuzzed: Option<&ProgramCost>) -> Option<Demand> {
        let usual = Basis::Usual(Language::of(&self.application)?);
        let basis =
            self.cost.as_ref().map(Basis::Measured).or(self.wishes.command_takes_us.map(Basis::stated));
        let ordered_reads = self.settings.as_ref().and_then(|settings| settings.get("ordered_reads"));
        Some(
            basis
                .or(fuzzed.map(Basis::Measured))
                .unwrap_or(usual)
                .demand(self.readers(ordered_reads.copied())),
        )
    }

    /// The replicas that share the reads while f are down. On one machine, the others get their cores.
    fn readers(&self, ordered_reads: Option<u64>) -> Option<f64> {
        let running = if self.is_trial() { self.replicas } else { self.replicas - self.faults };
        readers(self.against, self.faults, running, ordered_reads).filter(|_| self.confirms())
    }
}

/// The best that is known about the cost of a command.
#[derive(Clone, Copy, Debug)]
pub(super) enum Basis<'a> {
    Measured(&'a ProgramCost),
    /// `command_takes`, or a calibration that has only timed lone commands.
    Mean {
        ms: f64,
    },
    Usual(Language),
    /// The cost of the protocol contains it.
    Builtin,
}

impl<'a> Basis<'a> {
    pub(super) fn of(description: &Description, facts: &'a Facts) -> Basis<'a> {
        let language = Language::of(&description.application);
        let existing = facts.existing.as_ref().map(|existing| &existing.blueprint);
        let is_rewritten = existing.is_some_and(|it| Language::of(&it.application) != language);
        let kept = |cost: Option<&'a ProgramCost>| cost.filter(|_| !is_rewritten).map(Basis::Measured);
        let given = |source| {
            facts
                .cost
                .iter()
                .chain(facts.calibration.cost())
                .find(|cost| cost.source == source)
                .map(Basis::Measured)
        };
        let by_rank = [
            given(Source::Commands),
            facts.calibration.command_ms().map(|ms| Basis::Mean { ms }),
            description.wishes.command_takes_us.map(Basis::stated),
            kept(existing.and_then(|blueprint| blueprint.cost.as_ref())),
            given(Source::Fuzzing),
            kept(facts.fuzzed_cost.as_ref()),
            language.map(Basis::Usual),
        ];
        by_rank.into_iter().flatten().next().unwrap_or(Basis::Builtin)
    }

    fn stated(us: u64) -> Basis<'a> {
        Basis::Mean { ms: us as f64 / 1000.0 }
    }

    pub(super) fn cost(self) -> Option<&'a ProgramCost> {
        if let Basis::Measured(cost) = self { Some(cost) } else { None }
    }

    pub(super) fn of_commands(self) -> Option<&'a ProgramCost> {
        self.cost().filter(|cost| cost.source == Source::Commands)
    }

    fn in_service(self, tried: Demand) -> Demand {
        let factor = if self.of_commands().is_some() { IN_SERVICE } else { 1.0 };
        Demand { log_ms: factor * tried.log_ms, reads_ms: factor * tried.reads_ms, ..tried }
    }

    pub(super) fn demand(self, readers: Option<f64>) -> Demand {
        match self {
            Basis::Measured(cost) => self.in_service(cost.demand(readers)),
            Basis::Mean { ms } | Basis::Usual(Language { command_ms: ms, .. }) => Demand::uniform(ms),
            Basis::Builtin => Demand::uniform(0.0),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) struct Language {
    pub(super) name: &'static str,
    /// Assumed: the processor time of program and host for a command that uses a few rows.
    pub(super) command_ms: f64,
    /// For each process.
    pub(super) has_one_core: bool,
}

const PYTHON: Language = Language { name: "Python", command_ms: 0.3, has_one_core: true };
const JAVASCRIPT: Language = Language { name: "JavaScript", command_ms: 0.2, has_one_core: true };
const RUST: Language = Language { name: "Rust", command_ms: 0.03, has_one_core: false };
const OTHER: Language = Language { name: "a separate process", command_ms: 0.2, has_one_core: false };

impl Language {
    /// The slowest one of its builds. `None` for a built-in application.
    pub(super) fn of(application: &Application) -> Option<Language> {
        let commands = match application {
            Application::Builtin(_) => return None,
            Application::Program(_) => return Some(RUST),
            Application::Image(_) => return Some(OTHER),
            Application::Command(commands) => commands,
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Existing, Prediction, plan, predict};

    const GO: &str = "command = ['./a']";

    /// On 12 cores, with one replica unless the `lines` ask for more.
    fn with_facts(application: &str, lines: &str, facts: Facts) -> (Blueprint, Prediction) {
        let faults = if lines.contains("faults") { "" } else { "faults = 0" };
        let text = format!(
            "name = 'a'\n[application]\n{application}\n[wish]\nload = 2000\n{faults}\n{lines}\n\
             [scheduler]\npreset = 'auto'"
        );
        let description = Description::parse(&text, "a.toml", &["kv"]).unwrap();
        let protocols = smr_consensus::registry::PROTOCOLS.iter().map(|name| name.profile()).collect();
        let facts = Facts { protocols, cores: 12, ..facts };
        let blueprint = plan(&description, &facts).unwrap();
        let prediction = predict(&description, &facts, &blueprint).unwrap();
        (blueprint, prediction)
    }

    fn warns(blueprint: &Blueprint) -> bool {
        blueprint.warnings.iter().any(|it| it.contains("saturated"))
    }

    fn planned(application: &str, lines: &str) -> (f64, bool) {
        let (blueprint, prediction) = with_facts(application, lines, Facts::default());
        (prediction.throughput_per_s.expected, warns(&blueprint))
    }

    /// Three reads for each write.
    fn measured(source: Source, us: u64) -> Facts {
        let verb = |weight, reads_only| VerbCost { weight, processor_ns: 1000 * us, idle_ns: 0, reads_only };
        let verbs = [("get".to_owned(), verb(3, true)), ("put".to_owned(), verb(1, false))].into();
        Facts { cost: Some(ProgramCost { source, is_atomic: true, verbs }), ..Facts::default() }
    }

    #[test]
    fn cores_follow_the_cost_and_a_load_beyond_them_is_a_warning() {
        let with = |application, us| {
            let (blueprint, prediction) = with_facts(application, "", measured(Source::Fuzzing, us));
            (whole(prediction.cores), warns(&blueprint))
        };
        assert_eq!([300, 1500, 6000].map(|us| with(GO, us)), [(2, false), (8, false), (32, true)]);
        assert_eq!(with("command = ['./a.py']", 6000), (2, true), "it cannot use more");
    }

    #[test]
    fn replicas_share_the_reads_only_if_these_run_on_a_snapshot() {
        let gains = ["'crash'", "'byzantine'", "'crash'\n[settings]\nordered_reads = 1"].map(|rest| {
            let lines = format!("faults = 1\nagainst = {rest}");
            let (_, it) = with_facts(GO, &lines, measured(Source::Commands, 9000));
            let verbs = &it.throughput_by_verb_per_s;
            [verbs["get"], it.throughput_per_s]
                .map(|rate| whole((rate.expected / verbs["put"].expected).round()))
        });
        assert_eq!(gains, [[3, 2], [1, 1], [1, 1]]);
    }

    #[test]
    fn a_byzantine_read_runs_on_three_of_four_replicas() {
        let (_, it) = with_facts(GO, "faults = 1\nagainst = 'byzantine'", measured(Source::Commands, 9000));
        let [get, put] = ["get", "put"].map(|verb| it.throughput_by_verb_per_s[verb].expected);
        assert!((1.3..1.34).contains(&(get / put)), "{get}, {put}");
    }

    #[test]
    fn a_service_keeps_the_cost_of_its_commands_until_the_user_names_another() {
        let (blueprint, _) = with_facts(GO, "", measured(Source::Commands, 100));
        let existing = Some(Existing { blueprint, drained: [].into() });
        let next = |application, lines, source| {
            let facts = Facts { existing: existing.clone(), ..measured(source, 200) };
            with_facts(application, lines, facts).1.cost.map(|cost| cost.demand(None).executed_us())
        };
        assert_eq!(next(GO, "", Source::Fuzzing), Some(100));
        assert_eq!(next("command = ['./a.py']", "", Source::Fuzzing), Some(200));
        assert_eq!(next(GO, "command_takes = '1 ms'", Source::Fuzzing), None);
        assert_eq!(next(GO, "command_takes = '1 ms'", Source::Commands), Some(200));
    }

    #[test]
    fn a_rust_program_has_a_usual_cost_too() {
        let (_, rust) = with_facts("program = 'a'", "", Facts::default());
        assert!(rust.throughput_per_s.expected < planned("builtin = 'kv'", "").0);
        assert!(rust.assumptions.iter().any(|it| it.text.contains("in Rust")));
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
