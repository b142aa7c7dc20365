//! Each wish of a blueprint beside its measurement, and the change that would restore a broken promise.
//!
//! A figure of the replicas breaks a promise if f+1 of them exceed it, and keeps it if f+1 do not. So a
//! correct replica stands behind each verdict. Where replicas only crash, one figure is enough.

mod amount;
mod outages;

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;
use smr_node::{NodeStatus, clock};
use smr_plan::{FaultModel, Hazard, Wishes};
use smr_records::observations::{Observations, Work};
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_text::numbers::whole;
use smr_text::replicas::names;
use smr_text::units::Kind;
use smr_wire::Timestamp;

use crate::inventory::archive::ArchiveStatus;
use crate::inventory::backups::BackupStatus;
use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::problem::Verdict;
use crate::inventory::replica_health::statuses;
pub use amount::Amount;

/// A contact that answers more requests than this with `Busy` is overloaded.
const TURNED_AWAY_PERCENT_MAX: u64 = 10;

/// `command_takes` is processor time, but the measurement includes waits for a processor and for locks. So it
/// may be this many times as long, or [`COMMAND_US_MIN`].
const COMMAND_FACTOR_MAX: u64 = 2;
const COMMAND_US_MIN: u64 = 250;

const APPLY: &str = "`smrcloud apply FILE`";
const CALIBRATE: &str = "`smrcloud calibrate FILE`";

#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Promise {
    /// The key in `[wish]`. That of `survives` ends with the hazard.
    #[serde(rename = "promise")]
    pub name: String,
    pub promised: Amount,
    pub measured: Option<Amount>,
    pub verdict: Standing,
    /// What the measurement covers, or why there is none.
    pub note: String,
    /// `None` unless the promise is broken.
    pub remedy: Option<Remedy>,
    /// The remedy in whole sentences.
    pub advice: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Standing {
    Kept,
    Broken,
    Unmeasured,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Remedy {
    RestoreReplicas,
    AddPlaces,
    AddCores,
    Calibrate,
    ChangeWish,
    FixBackups,
    /// The cause is over, and will leave the period.
    Wait,
}

impl fmt::Display for Remedy {
    /// The same word as in JSON.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl Promise {
    /// The promises of a service, with the notes that its supervisors have stored, and the outages since.
    pub fn read(service: &ServiceDir, record: &Record, diagnosis: &Diagnosis) -> Vec<Promise> {
        let (backups, mut observations) = (BackupStatus::read(service, record), Observations::read(service));
        observations.are_left = diagnosis.watch == super::problem::Watch::Left;
        let unseen_ms = observations.ms_since_seen(clock());
        super::past_outages::note(&mut observations, diagnosis, clock(), unseen_ms);
        let archive = ArchiveStatus::read(service, record);
        Evidence {
            record,
            diagnosis,
            backups: backups.as_ref(),
            archive,
            observations: &observations,
            now: clock(),
        }
        .promises()
    }
}

/// All facts from which the verdicts follow.
pub(crate) struct Evidence<'a> {
    pub(crate) record: &'a Record,
    pub(crate) diagnosis: &'a Diagnosis,
    pub(crate) backups: Option<&'a BackupStatus>,
    pub(crate) archive: Option<ArchiveStatus>,
    pub(crate) observations: &'a Observations,
    pub(crate) now: Timestamp,
}

impl Evidence<'_> {
    pub(crate) fn promises(&self) -> Vec<Promise> {
        let Wishes {
            availability_ppb,
            survives,
            answers_within_us,
            clients_in: _,
            load_per_s,
            command_takes_us,
            data_bytes,
            back_within_ms,
            lose_at_most_ms,
        } = &self.record.blueprint.wishes;
        let others = [
            availability_ppb.map(|ppb| self.availability(ppb).of("availability", Amount::Ppb(ppb))),
            back_within_ms.map(|ms| self.back_within(ms).of("back_within", Amount::Ms(ms))),
            answers_within_us.map(|us| self.answers_within(us).of("answers_within", Amount::Us(us))),
            load_per_s.map(|per_s| self.load(per_s).of("load", Amount::PerS(per_s))),
            command_takes_us.map(|us| self.command_takes(us).of("command_takes", Amount::Us(us))),
            data_bytes.map(|bytes| self.data(bytes).of("data", Amount::Bytes(bytes))),
            lose_at_most_ms.map(|ms| self.lose_at_most(ms).of("lose_at_most", Amount::Ms(ms))),
        ];
        let survives = survives.iter().map(|hazard| {
            let name = format!("survives_{}", hazard.name().replace('-', "_"));
            self.survives(*hazard).of(&name, Amount::Flag(true))
        });
        survives.chain(others.into_iter().flatten()).collect()
    }

    fn survives(&self, hazard: Hazard) -> Finding {
        let blueprint = &self.record.blueprint;
        if blueprint.do_cores_fail(hazard) {
            let finding =
                Finding::measured(Amount::Flag(false), "trusted cores in software do not stop root");
            return finding.broken(Remedy::ChangeWish, blueprint.intruder_advice());
        }
        if self.record.stopped || self.diagnosis.is_blind() {
            return Finding::unmeasured("the service is stopped, or out of reach from here");
        }
        let survives = self.diagnosis.survives(blueprint, hazard);
        let note = match (self.diagnosis.absent.is_empty(), blueprint.is_trial()) {
            (false, _) => "one more such event, now that replicas are missing",
            (true, true) => "a trial: all replicas fail with this machine",
            (true, false) => "",
        };
        Finding::measured(Amount::Flag(survives), note).broken_if(!survives, || {
            let restored = self.restore_replicas().filter(|_| blueprint.survives(hazard, &BTreeSet::new()));
            restored.unwrap_or_else(|| {
                let hazard = Hazard::in_words(&[hazard].into());
                let advice = format!(
                    "Even with all replicas, this placement does not survive {hazard}. Add places that fail \
                     apart from the others, and run {APPLY}."
                );
                (Remedy::AddPlaces, advice)
            })
        })
    }

    fn answers_within(&self, promised_us: u64) -> Finding {
        let Some(us) = self.reported(promised_us, |status| status.commands.answer_median_us) else {
            return Finding::unmeasured(match self.liars() {
                0 => "needs recent clients".to_owned(),
                liars => format!("needs {} replicas with recent clients, and figures that agree", liars + 1),
            });
        };
        let note = "recent median, without the way between client and contact";
        Finding::measured(Amount::Us(us), note).broken_if(us > promised_us, || {
            self.restore_replicas().unwrap_or_else(|| {
                let advice = format!(
                    "Answers are slower than promised. Run {CALIBRATE} and {APPLY} to plan with the measured \
                     round trips and disks, or set `answers_within = \"{}\"`.",
                    Kind::ShortDuration.show(with_room(us))
                );
                (Remedy::Calibrate, advice)
            })
        })
    }

    fn load(&self, promised_per_s: u64) -> Finding {
        let serves = matches!(self.diagnosis.verdict, Verdict::Healthy | Verdict::Degraded);
        let Some(per_s) = self.worked(promised_per_s, |work| Some(work.commands_per_s)).filter(|_| serves)
        else {
            return Finding::unmeasured("needs a supervisor that sees the service work");
        };
        let finding = Finding::measured(Amount::PerS(per_s), "mean of the last minute");
        if per_s > promised_per_s {
            let advice = format!(
                "More commands arrive than were planned for. Set `load = \"{}/s\"`, and run {APPLY}.",
                with_room(per_s)
            );
            return finding.broken(Remedy::ChangeWish, advice);
        }
        if let Some(advice) = self.excess_cost(promised_per_s) {
            return finding.broken(Remedy::Calibrate, advice);
        }
        let turned_away = self.worked(TURNED_AWAY_PERCENT_MAX, |work| Some(work.turned_away_percent));
        finding.broken_if(turned_away > Some(TURNED_AWAY_PERCENT_MAX), || {
            self.restore_replicas().unwrap_or_else(|| {
                let advice = format!(
                    "The service turns requests away below the promised load. Give its places more `cores`, \
                     and run {CALIBRATE} and {APPLY}."
                );
                (Remedy::AddCores, advice)
            })
        })
    }

    /// Advice if commands cost so much more than planned that the load would not fit. A replica without a
    /// limit counts as having one core.
    fn excess_cost(&self, promised_per_s: u64) -> Option<String> {
        // Otherwise the plan may rest on a calibration that the record does not have.
        self.record.blueprint.cost.as_ref().or(self.record.fuzzed_cost.as_ref())?;
        let (demand, places) = (self.record.demand()?, &self.record.blueprint.places);
        let cores =
            places.iter().filter_map(|place| Some(place.cores?.most())).reduce(f64::min).unwrap_or(1.0);
        let fitting_us = whole(1e6 * cores / (promised_per_s as f64 * demand.executed));
        let limit_us =
            demand.executed_us().saturating_mul(COMMAND_FACTOR_MAX).max(COMMAND_US_MIN).max(fitting_us);
        let us = self.worked(limit_us, |work| work.processor_us).filter(|us| *us > limit_us)?;
        let [real, planned] = [us, demand.executed_us()].map(Amount::Us);
        Some(format!(
            "A command costs {real} of processor time, and the plan counts on {planned}. Run {APPLY} with \
             `--commands` and a file of typical commands, and give the replicas the cores that it names."
        ))
    }

    fn command_takes(&self, promised_us: u64) -> Finding {
        let limit_us = promised_us.saturating_mul(COMMAND_FACTOR_MAX).max(COMMAND_US_MIN);
        let Some(us) = self.worked(limit_us, |work| work.command_us) else {
            return Finding::unmeasured("needs a supervisor, and commands in the last minute");
        };
        let note =
            format!("mean of the last minute, with waits; broken above {}", Amount::Us(limit_us).exact());
        Finding::measured(Amount::Us(us), note).broken_if(us > limit_us, || {
            let advice = format!(
                "Commands take longer than was planned for. Set `command_takes = \"{}\"`, and run {APPLY}.",
                Kind::ShortDuration.show(rounded_up(us))
            );
            (Remedy::ChangeWish, advice)
        })
    }

    fn data(&self, promised_bytes: u64) -> Finding {
        // Before its first checkpoint, a replica reports no bytes.
        let size = |status: &NodeStatus| status.state_bytes.filter(|bytes| *bytes > 0 || status.stable.0 > 0);
        let Some(bytes) = self.reported(promised_bytes, size) else {
            return Finding::unmeasured("too few replicas report a checkpoint");
        };
        Finding::measured(Amount::Bytes(bytes), "at the last checkpoint").broken_if(bytes > promised_bytes, || {
            let advice = format!(
                "The state is larger than was planned for. Delete data, or set `data = \"{}\"` and run {APPLY}.",
                Kind::Size.show(with_room(bytes))
            );
            (Remedy::ChangeWish, advice)
        })
    }

    fn lose_at_most(&self, promised_ms: u64) -> Finding {
        if let Some(ArchiveStatus { lag_ms, overdue, failure, .. }) = &self.archive {
            let (finding, is_broken) = match *lag_ms {
                Some(ms) => (Finding::measured(Amount::Ms(ms), "lag of the archive"), ms > promised_ms),
                None => (Finding::unmeasured("the lag of the archive is unknown"), overdue.is_some()),
            };
            let why = overdue.as_deref().or(failure.as_deref()).unwrap_or("its uploads take too long");
            return finding
                .broken_if(is_broken, || (Remedy::FixBackups, format!("The archive lags: {why}.")));
        }
        let every_ms = self.record.blueprint.wishes.backup_every_ms().unwrap_or(promised_ms);
        let every = format!("`every = \"{}\"`", Kind::Duration.show(every_ms));
        let Some(backups) = self.backups else {
            let advice =
                format!("The service takes no backups. Run {APPLY}, which schedules them for this wish.");
            return Finding::unmeasured("there is no schedule of backups").broken(Remedy::FixBackups, advice);
        };
        let failure = backups.failure.as_ref().map(|failure| failure.error.clone());
        let obstacle = backups.overdue.clone().or(failure);
        let (finding, is_broken) = match backups.age_ms {
            Some(ms) => (Finding::measured(Amount::Ms(ms), "age of the last good backup"), ms > promised_ms),
            None => (Finding::unmeasured("there is no good backup of known age"), obstacle.is_some()),
        };
        finding.broken_if(is_broken, || {
            let advice = match obstacle {
                Some(why) => format!("No backup is as recent as promised: {why}."),
                None if backups.every_ms > every_ms => {
                    format!("Backups are too rare. Set {every} in [backups], and run {APPLY}.")
                }
                None => format!(
                    "Backups take too long, or no supervisor takes them. Use a faster target, or raise \
                     `lose_at_most`, and run {APPLY}."
                ),
            };
            (Remedy::FixBackups, advice)
        })
    }

    /// `None` if all replicas work.
    fn restore_replicas(&self) -> Option<(Remedy, String)> {
        let Diagnosis { name, absent, .. } = self.diagnosis;
        let advice = format!(
            "{} must work again for the promises to hold. `smrcloud up {name} --detach` starts a replica \
             that has exited, and `smrcloud replace {name} {}` replaces one.",
            names(absent)?,
            absent.first()?
        );
        Some((Remedy::RestoreReplicas, advice))
    }

    /// The replicas whose figures may be false.
    fn liars(&self) -> u16 {
        if self.record.blueprint.against == FaultModel::Crash { 0 } else { self.diagnosis.f }
    }

    fn reported(&self, limit: u64, figure: impl Fn(&NodeStatus) -> Option<u64>) -> Option<u64> {
        confirmed(statuses(&self.diagnosis.replicas).filter_map(figure).collect(), self.liars(), limit)
    }

    fn worked(&self, limit: u64, figure: impl Fn(&Work) -> Option<u64>) -> Option<u64> {
        let work = self.observations.work(self.now).iter().filter(|_| !self.record.stopped);
        confirmed(work.filter_map(figure).collect(), self.liars(), limit)
    }
}

/// A promise without its name and its promised amount.
struct Finding {
    measured: Option<Amount>,
    note: String,
    remedy: Option<(Remedy, String)>,
}

impl Finding {
    fn measured(amount: Amount, note: impl Into<String>) -> Finding {
        Finding { measured: Some(amount), note: note.into(), remedy: None }
    }

    fn unmeasured(why: impl Into<String>) -> Finding {
        Finding { measured: None, note: why.into(), remedy: None }
    }

    fn broken(self, remedy: Remedy, advice: String) -> Finding {
        Finding { remedy: Some((remedy, advice)), ..self }
    }

    fn broken_if(self, is_broken: bool, remedy: impl FnOnce() -> (Remedy, String)) -> Finding {
        Finding { remedy: is_broken.then(remedy), ..self }
    }

    fn of(self, name: &str, promised: Amount) -> Promise {
        let Finding { measured, note, remedy } = self;
        let verdict = match (&remedy, measured) {
            (Some(_), _) => Standing::Broken,
            (None, Some(_)) => Standing::Kept,
            (None, None) => Standing::Unmeasured,
        };
        let (remedy, advice) = remedy.unzip();
        Promise { name: name.to_owned(), promised, measured, verdict, note, remedy, advice }
    }
}

/// One of the replicas' figures that lies on the same side of `limit` as f others. The upper side comes
/// first.
fn confirmed(mut figures: Vec<u64>, faults: u16, limit: u64) -> Option<u64> {
    figures.sort_unstable();
    let (reached, bound) = (*figures.iter().nth_back(faults.into())?, figures[usize::from(faults)]);
    if reached > limit { Some(reached) } else { Some(reached.max(bound)).filter(|figure| *figure <= limit) }
}

/// A value to propose for a wish: half as much again as was measured.
fn with_room(measured: u64) -> u64 {
    rounded_up(measured.saturating_add(measured / 2))
}

/// Keeps one digit.
fn rounded_up(value: u64) -> u64 {
    value.checked_next_multiple_of(10_u64.pow(value.max(1).ilog10())).unwrap_or(value)
}

#[cfg(test)]
mod tests;
