//! Chooses protocol and parameters for a service description, with a reason for each choice. The result
//! depends only on the description and the given facts.
//!
//! ```text
//!   faults, against --> protocol, spread over the zones ------------------------+
//!   wishes --> sites --> search: a forecast for each candidate --> the best ----+--> blueprint
//!                                  |                                                    |
//!                          none fits: clash, rent                                  prediction
//! ```

mod amounts;
mod application;
mod assumptions;
mod backups;
mod clash;
mod clusters;
mod confirmation;
mod forecast;
mod intruder;
mod placement;
mod prediction;
mod program;
mod protocol;
mod quota;
mod reasons;
mod rent;
mod scheduler;
mod search;
mod sites;
mod text;
mod web;

use std::collections::BTreeSet;
use std::ops::Range;

use smr_consensus::profile::Profile;
use smr_replica::scheduling::AUTO;
use smr_text::problem::Problem;

use crate::blueprint::{Blueprint, Choice, Limits, Provider};
use crate::calibration::Calibration;
use crate::cost::ProgramCost;
use crate::description::{CheckpointStrategy, Description, FaultModel, Scheduler};
use crate::place::PlaceName;
use crate::removed::StoredRules;
use forecast::Model;
use search::Search;
use sites::Sites;

pub use prediction::{Prediction, predict};
pub use program::load_warning;
pub use scheduler::Atomicity;
pub use search::PLACES_MAX;

/// The first blueprint of the service. Its scheduler is final only after [`Blueprint::for_new_service`].
///
/// # Errors
/// The reason why the description cannot be served, and what is possible instead.
pub fn plan(description: &Description, facts: &Facts) -> Result<Blueprint, Refusal> {
    let existing = facts.existing.as_ref().map(|it| &it.blueprint);
    let description = &description.for_service(existing);
    let smallest = protocol::choose(description, &facts.protocols)?;
    protocol::uses_hardware(description, smallest, &facts.protocols)?;
    application::check_places(description)?;
    let backups = backups::planned(description, facts)?;
    let Group { protocol, faults, against, spread, scheduler, window_slots } =
        match description.is_calculated() {
            true => calculated(description, facts, smallest)?,
            false => Group {
                protocol: *smallest,
                faults: description.faults,
                against: description.against,
                spread: placement::spread(description, smallest.replicas(description.faults))?,
                scheduler: description.scheduler.clone(),
                window_slots: None,
            },
        };
    let replicas = protocol.replicas(faults);
    let mut blueprint = Blueprint {
        number: 1,
        name: description.name.clone(),
        application: description.application.clone(),
        programs: description.programs.clone(),
        fuzz: description.fuzz,
        rules: StoredRules::default(),
        is_confined: description.is_confined,
        is_unconfirmed: false,
        protocol: protocol.name.to_owned(),
        against,
        faults,
        replicas,
        threshold: faults + 1,
        quorum: quorum(protocol.model, replicas, faults),
        is_scheduler_planned: scheduler.is_none(),
        scheduler: scheduler.unwrap_or_else(|| scheduler::first(&description.application, facts.program)),
        checkpoint: description.checkpoints.unwrap_or(CheckpointStrategy::Rolling),
        checkpoint_slots: CHECKPOINT_SLOTS,
        window_slots,
        durability: description.durability,
        trusted_hardware: description.trusted_hardware.filter(|_| protocol.model == FaultModel::Hybrid),
        provider: Provider::Process,
        places: description.places.clone(),
        spread,
        limits: Limits { client_sessions_max: description.client_sessions_max, ..LIMITS },
        clients: description.clients.clone(),
        settings: quota::settings(description, existing),
        keeps_quota: quota::is_kept(description, existing),
        backups,
        web: description.web.clone(),
        webhooks: description.webhooks.clone(),
        webhook_client: None,
        private_hosts: None,
        wishes: description.wishes.clone(),
        cost: program::Basis::of(description, facts).of_commands().cloned(),
        choices: Vec::new(),
        warnings: Vec::new(),
    };
    web::check_bearers(description, &blueprint)?;
    blueprint.choices = reasons::choices(&blueprint, &protocol, description, existing);
    blueprint.warnings = reasons::warnings(&blueprint, &protocol, description, facts);
    blueprint.warnings.extend(load_warning(description, facts, &blueprint));
    blueprint.warnings.extend(web::warning(description));
    Ok(blueprint)
}

impl Description {
    /// Leaves the planner only the choice of places, since a restore keeps the group of the `old` service.
    pub fn keep_group_of(&mut self, old: &Blueprint) {
        *self = self.for_service(Some(old));
        // The plan must not follow another service of this name.
        self.is_replicated_by_default = false;
        if !self.is_calculated() {
            return;
        }
        let wish = self.spans.wish.clone();
        if self.spans.faults.is_none() {
            (self.faults, self.spans.faults) = (old.faults, Some(wish.clone()));
        }
        if self.spans.against.is_none() {
            (self.against, self.spans.against) = (old.against, Some(wish.clone()));
        }
        self.scheduler.get_or_insert_with(|| old.scheduler.clone());
        self.protocol.get_or_insert((old.protocol.clone(), wish));
    }

    /// A service with one replica cannot get more while it runs, so the default does not apply to it.
    fn for_service(&self, existing: Option<&Blueprint>) -> Description {
        let stays_alone = self.is_replicated_by_default && existing.is_some_and(|it| it.faults == 0);
        Description { faults: if stays_alone { 0 } else { self.faults }, ..self.clone() }
    }
}

/// Input of the planner besides the service description.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// All protocols. If two fit and need equally many replicas, the planner takes the first.
    pub protocols: Vec<Profile>,
    /// Of this machine.
    pub cores: u32,
    pub memory_bytes: Option<u64>,
    pub calibration: Calibration,
    pub program: Atomicity,
    /// Measured for this plan.
    pub cost: Option<ProgramCost>,
    /// Measured when the program of the existing service shipped.
    pub fuzzed_cost: Option<ProgramCost>,
    /// The service of this name. A plan from wishes changes it as little as it can.
    pub existing: Option<Existing>,
}

#[derive(Clone, Debug)]
pub struct Existing {
    pub blueprint: Blueprint,
    /// Places that take no replicas at present.
    pub drained: BTreeSet<PlaceName>,
}

/// The choices that depend on each other.
struct Group {
    protocol: Profile,
    faults: u16,
    against: FaultModel,
    spread: Vec<PlaceName>,
    /// Named by the description, or needed for its load.
    scheduler: Option<Scheduler>,
    window_slots: Option<u64>,
}

/// The best candidate that meets the wishes. No protocol needs fewer replicas than `smallest`.
fn calculated(description: &Description, facts: &Facts, smallest: &Profile) -> Result<Group, Refusal> {
    let Description { places, spans, wishes, .. } = description;
    let at_places = spans.places.as_ref().unwrap_or(&spans.wish);
    if places.len() > PLACES_MAX {
        let message =
            format!("the planner compares at most {PLACES_MAX} places, and there are {}", places.len());
        return Err(Refusal::new(at_places, message, "leave out those that are least likely".to_owned()));
    }
    let named = places.iter().find(|place| place.room() > 0 && place.traits.region.is_some());
    if let Some((named, unnamed)) = named.zip(places.iter().find(|place| place.traits.region.is_none())) {
        let message = format!("the place `{}` has a `region`, and `{}` has none", named.name, unnamed.name);
        return Err(Refusal::new(
            at_places,
            message,
            "give each place its region: they may be the same".to_owned(),
        ));
    }
    let searched = |is_parallel| {
        Search::run(Model::new(description, facts, Sites::new(places, &wishes.clients_in), is_parallel))
    };
    let mut search = searched(expected_scheduler(description, facts).has_rounds());
    let needs_rounds = search.best().is_none()
        && !search.model.is_parallel
        && wishes.load_per_s.is_some()
        && search.model.application_ms() > 0.0
        && scheduler::may_get_rounds(description, facts.program);
    if needs_rounds {
        search = searched(true);
    }
    if search.candidates.is_empty() {
        placement::spread(description, smallest.replicas(description.faults))?;
        let message = "the places that are not drained have no room for the replicas".to_owned();
        return Err(Refusal::new(at_places, message, "add a place, or end a drain".to_owned()));
    }
    let best = search.best().ok_or_else(|| clash::refusal(&search))?;
    let (_, pace) = search.model.timing(&search.model.shape(best.protocol, best.faults), &best.spread);
    Ok(Group {
        protocol: best.protocol,
        faults: best.faults,
        against: best.against,
        spread: best.spread.iter().filter_map(|site| Some(places.get(*site)?.name.clone())).collect(),
        scheduler: description.scheduler.clone().or(needs_rounds.then(|| Scheduler::named(AUTO))),
        window_slots: Some(pace.window_slots).filter(|slots| *slots != default_window_slots()),
    })
}

/// The scheduler that the service will run with.
fn expected_scheduler(description: &Description, facts: &Facts) -> Scheduler {
    let kept = facts.existing.as_ref().map(|existing| scheduler::kept(&existing.blueprint));
    let first = || scheduler::first(&description.application, facts.program);
    description.scheduler.clone().or(kept).unwrap_or_else(first)
}

fn default_window_slots() -> u64 {
    smr_consensus::Config::default().window_slots
}

/// The reason why a description cannot be served, and what is possible instead.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{message}; {instead}")]
pub struct Refusal {
    message: String,
    instead: String,
    /// The setting that cannot be served.
    span: Range<usize>,
}

impl Refusal {
    fn new(span: &Range<usize>, message: String, instead: String) -> Refusal {
        Refusal { message, instead, span: span.clone() }
    }

    /// The error at its position in the description `text` of the file `file`.
    #[must_use]
    pub fn problem(&self, file: &str, text: &str) -> Problem {
        Problem::at(file, text, self.span.clone(), &self.message, &self.instead)
    }
}

/// A lagging replica fetches at most a few thousand small batches. The pause for a snapshot occurs only once
/// in some hundred slots.
const CHECKPOINT_SLOTS: u64 = 512;

/// Enough for ordinary commands, while a full batch still crosses a slow link quickly.
pub const LIMITS: Limits = Limits {
    command_bytes_max: smr_replica::config::COMMAND_BYTES_MAX,
    request_bytes_max: 512 << 10,
    reply_bytes_max: smr_replica::config::REPLY_BYTES_MAX,
    sessions_max: 4096,
    client_sessions_max: None,
};

/// Size of a quorum: any two quorums share a replica that cannot have voted twice. Replicas that only crash
/// never vote twice, nor do those with a trusted core.
fn quorum(model: FaultModel, replicas: u16, faults: u16) -> u16 {
    match model {
        FaultModel::Byzantine => (replicas + faults) / 2 + 1,
        FaultModel::Crash | FaultModel::Hybrid => replicas / 2 + 1,
    }
}

fn choice(what: &str, value: impl Into<String>, because: impl Into<String>) -> Choice {
    Choice { what: what.to_owned(), value: value.into(), because: because.into() }
}

#[cfg(test)]
mod properties;
#[cfg(test)]
pub(crate) mod tests;
