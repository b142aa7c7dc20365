//! What `smrcloud calibrate` has measured. The planner uses it in place of its assumptions.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use smr_consensus::profile::Profile;
use smr_predict::capacity::{Costs, Machine, Sample, Storage};

use crate::cost::{BadCost, ProgramCost, Source};
use crate::description::{Application, Description, Durability};
use crate::place::{Host, PlaceKind, PlaceName};

/// Times that a measurement can give: from a nanosecond to an hour.
const TIMES_MS: RangeInclusive<f64> = 1e-6..=3.6e6;

/// As [`TIMES_MS`], for times that may be too short for a clock.
const SHORT_TIMES_MS: RangeInclusive<f64> = 0.0..=3.6e6;

/// Measurements for one description. The default has none.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Calibration {
    /// The day of the measurement in UTC, as `2026-12-31`.
    pub date: String,
    /// Distinguishes the machine that ran the command. On another one, "this machine" has another meaning.
    pub measured_from: String,
    /// For a description without places.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub here: Option<Machine>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub places: BTreeMap<PlaceName, MeasuredPlace>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub application: Option<MeasuredApplication>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MeasuredPlace {
    /// With `address`, it identifies the machine.
    pub kind: PlaceKind,
    pub address: Host,
    pub machine: Machine,
    /// To other places. Only one place of each pair has the entry.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub round_trips_ms: BTreeMap<PlaceName, f64>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MeasuredApplication {
    pub described: Application,
    /// The mean time by which a lone command executes longer than a write to `kv`. After fuzzing, the mean
    /// processor time of `cost`.
    pub command_ms: f64,
    /// `None` if the program runs only at its places.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cost: Option<ProgramCost>,
}

/// A whole machine.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Size {
    pub cores: f64,
    pub memory_bytes: u64,
}

/// In all questions, a place of `None` is this machine, for a description without places.
impl Calibration {
    #[must_use]
    pub fn round_trip_ms(&self, one: &PlaceName, other: &PlaceName) -> Option<f64> {
        let (of_one, of_other) = (self.places.get(one)?, self.places.get(other)?);
        of_one.round_trips_ms.get(other).or_else(|| of_other.round_trips_ms.get(one)).copied()
    }

    #[must_use]
    pub fn size(&self, place: Option<&PlaceName>) -> Option<Size> {
        self.machine(place).map(|it| Size { cores: it.cores.into(), memory_bytes: it.memory_bytes })
    }

    #[must_use]
    pub fn costs(
        &self,
        place: Option<&PlaceName>,
        protocol: &Profile,
        faults: u16,
        durability: Durability,
    ) -> Option<Costs> {
        Some(self.machine(place)?.costs(protocol, faults, durability.into()))
    }

    /// The time of a lone command of the user's file.
    #[must_use]
    pub fn command_ms(&self) -> Option<f64> {
        let is_fuzzed = self.cost().is_some_and(|cost| cost.source == Source::Fuzzing);
        self.application.as_ref().filter(|_| !is_fuzzed).map(|application| application.command_ms)
    }

    #[must_use]
    pub fn cost(&self) -> Option<&ProgramCost> {
        self.application.as_ref()?.cost.as_ref()
    }

    /// The measurements that still hold for a description that is planned on the machine `planned_from`.
    #[must_use]
    pub fn still_valid(mut self, description: &Description, planned_from: &str) -> Calibration {
        let has_moved = self.measured_from != planned_from;
        self.here.take_if(|_| has_moved);
        self.places.retain(|name, MeasuredPlace { kind, address, .. }| {
            let mut described = description.places.iter();
            described.any(|it| it.name == *name && it.kind == *kind && it.address == *address)
                && !(has_moved && kind.host().is_none())
        });
        self.application.take_if(|application| application.described != description.application);
        self
    }

    /// # Errors
    /// The first value that no measurement can give.
    pub fn check(&self) -> Result<(), BadCalibration> {
        let shape: String = self.date.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }).collect();
        if shape != "0000-00-00" {
            return Err(BadCalibration::Date);
        }
        self.here.iter().try_for_each(check_machine)?;
        for MeasuredPlace { machine, round_trips_ms, .. } in self.places.values() {
            check_machine(machine)?;
            round_trips_ms.values().try_for_each(|ms| within("round_trips_ms", *ms, SHORT_TIMES_MS))?;
        }
        self.cost().map_or(Ok(()), ProgramCost::check)?;
        self.command_ms().map_or(Ok(()), |ms| within("command_ms", ms, SHORT_TIMES_MS))
    }

    fn machine(&self, place: Option<&PlaceName>) -> Option<&Machine> {
        place.map_or(self.here.as_ref(), |place| Some(&self.places.get(place)?.machine))
    }
}

impl From<Durability> for Storage {
    fn from(durability: Durability) -> Storage {
        match durability {
            Durability::Disk => Storage::Disk,
            Durability::Memory => Storage::Memory,
        }
    }
}

#[derive(Clone, PartialEq, Debug, thiserror::Error)]
pub enum BadCalibration {
    #[error("`date` is no day such as 2026-12-31")]
    Date,
    #[error(transparent)]
    Cost(#[from] BadCost),
    #[error("`{field}` is {value:?}, but must be {} to {}", range.start(), range.end())]
    Number { field: &'static str, value: f64, range: RangeInclusive<f64> },
}

/// # Errors
/// A figure is impossible.
pub fn check_machine(machine: &Machine) -> Result<(), BadCalibration> {
    within("cores", machine.cores.into(), 1.0..=65_536.0)?;
    within("memory_bytes", machine.memory_bytes as f64, 1e6..=1e15)?;
    within("sync_ms", machine.sync_ms, SHORT_TIMES_MS)?;
    for Sample { alone_ms, slot_ms, command_ms, commands_per_s } in [machine.paxos, machine.pbft] {
        within("alone_ms", alone_ms, TIMES_MS)?;
        within("slot_ms", slot_ms, TIMES_MS)?;
        within("command_ms", command_ms, TIMES_MS)?;
        within("commands_per_s", commands_per_s, 0.01..=1e8)?;
    }
    Ok(())
}

fn within(field: &'static str, value: f64, range: RangeInclusive<f64>) -> Result<(), BadCalibration> {
    if range.contains(&value) { Ok(()) } else { Err(BadCalibration::Number { field, value, range }) }
}
