//! What a customer asks of a service in plain words. A blueprint stores them as its promises.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use smr_text::units::{DAY_MS, Kind};
use smr_text::words::{enumeration, percent};

use crate::place::ZoneName;
pub use smr_text::numbers::BILLION;

/// Against an intruder, a replica is replaced so often.
pub(crate) const REJUVENATION_MS: u64 = DAY_MS;

/// The default has no wish, as a description that only says `faults` and `against`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Wishes {
    /// The least share of time in which the service answers, in parts per billion.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub availability_ppb: Option<u32>,
    /// The service survives each of them, but not two at once.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub survives: BTreeSet<Hazard>,
    /// The median time from a command to its answer, for each of `clients_in`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answers_within_us: Option<u64>,
    /// Zones or regions. Empty: the clients are in the zone of the first primary.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub clients_in: Vec<ZoneName>,
    /// Commands a second, also while f replicas are down.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_per_s: Option<u64>,
    /// Processor time of the application for a command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command_takes_us: Option<u64>,
    /// The size of the state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_bytes: Option<u64>,
    /// The longest time without answers after a failure that the service survives.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub back_within_ms: Option<u64>,
    /// The greatest age of the last good backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lose_at_most_ms: Option<u64>,
}

impl Wishes {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Wishes::default()
    }

    /// The time between two replacements of a replica, if the wishes need rejuvenation.
    #[must_use]
    pub fn rejuvenation_ms(&self) -> Option<u64> {
        self.survives.contains(&Hazard::Intruder).then_some(REJUVENATION_MS)
    }

    /// Half of `lose_at_most`, which leaves time to take a backup, or to repeat one that failed.
    #[must_use]
    pub fn backup_every_ms(&self) -> Option<u64> {
        self.lose_at_most_ms.map(|ms| ms / 2)
    }

    /// The wishes that a plan can miss, in the order of display.
    #[must_use]
    pub fn each(&self) -> Vec<Wish> {
        let stated = [
            self.availability_ppb.map(Wish::Availability),
            self.answers_within_us.map(Wish::AnswersWithin),
            self.load_per_s.map(Wish::Load),
            self.data_bytes.map(Wish::Data),
            self.back_within_ms.map(Wish::BackWithin),
        ];
        self.survives.iter().copied().map(Wish::Survives).chain(stated.into_iter().flatten()).collect()
    }
}

/// One of the [`Wishes`], in its unit there. It is displayed as a line of a description.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wish {
    Survives(Hazard),
    Availability(u32),
    AnswersWithin(u64),
    Load(u64),
    Data(u64),
    BackWithin(u64),
}

impl Wish {
    /// Its key in `[wish]`.
    #[must_use]
    pub fn key(self) -> &'static str {
        match self {
            Wish::Survives(_) => "survives",
            Wish::Availability(_) => "availability",
            Wish::AnswersWithin(_) => "answers_within",
            Wish::Load(_) => "load",
            Wish::Data(_) => "data",
            Wish::BackWithin(_) => "back_within",
        }
    }

    /// Its value, as a description may have it.
    #[must_use]
    pub fn value(self) -> String {
        match self {
            Wish::Survives(hazard) => hazard.name().to_owned(),
            Wish::Availability(ppb) => percent(ppb),
            Wish::AnswersWithin(us) => Kind::ShortDuration.show(us),
            Wish::Load(per_s) => format!("{per_s}/s"),
            Wish::Data(bytes) => Kind::Size.show(bytes),
            Wish::BackWithin(ms) => Kind::Duration.show(ms),
        }
    }
}

impl fmt::Display for Wish {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Wish::Survives(_) => write!(f, "{} = [{:?}]", self.key(), self.value()),
            _ => write!(f, "{} = {:?}", self.key(), self.value()),
        }
    }
}

/// An event that a service can survive.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Hazard {
    /// Any one machine stops.
    Machine,
    /// All machines of any one zone stop.
    Zone,
    /// All machines of any one region stop.
    Region,
    /// Any one replica computes wrong results.
    BitFlips,
    /// An intruder controls any one machine.
    Intruder,
}

impl Hazard {
    pub const ALL: [Hazard; 5] =
        [Hazard::Machine, Hazard::Zone, Hazard::Region, Hazard::BitFlips, Hazard::Intruder];

    /// Its name in `survives`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Hazard::Machine => "machine",
            Hazard::Zone => "zone",
            Hazard::Region => "region",
            Hazard::BitFlips => "bit-flips",
            Hazard::Intruder => "intruder",
        }
    }

    /// Whether the replicas that it hits may send wrong messages.
    #[must_use]
    pub fn is_byzantine(self) -> bool {
        matches!(self, Hazard::BitFlips | Hazard::Intruder)
    }

    /// The hazards as the object of "survives": `the loss of a zone and an intruder`.
    #[must_use]
    pub fn in_words(hazards: &BTreeSet<Hazard>) -> String {
        let words = |hazard: &Hazard| match hazard {
            Hazard::BitFlips => "bit flips".to_owned(),
            Hazard::Intruder => "an intruder".to_owned(),
            lost => format!("the loss of a {}", lost.name()),
        };
        if hazards.is_empty() {
            return "nothing".to_owned();
        }
        enumeration(&hazards.iter().map(words).collect::<Vec<_>>())
    }
}
