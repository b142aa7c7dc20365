//! The section `[scheduler]`.

use serde::{Deserialize, Serialize};
use smr_replica::scheduling::{AUTO, preset_names};

use super::reader::{Found, Reader, Section};
use super::{one_of, quoted};

/// A preset of the deterministic scheduler, with its parameters.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scheduler {
    /// One of [`preset_names`].
    pub preset: String,
    /// Commands that take turns in a round (N). 1 if the preset has no such parameter.
    pub primaries: u32,
    /// Steps of each command in a round (S). 1 if the preset has no such parameter.
    pub steps: u32,
}

impl Scheduler {
    /// A preset without parameters.
    #[must_use]
    pub fn named(preset: &str) -> Scheduler {
        Scheduler { preset: preset.to_owned(), primaries: 1, steps: 1 }
    }

    #[must_use]
    pub fn is_auto(&self) -> bool {
        self.preset == AUTO
    }

    /// Whether commands take turns. Otherwise a command keeps the turn until it ends or blocks.
    #[must_use]
    pub fn has_rounds(&self) -> bool {
        !["sequential", "sat", "mat"].contains(&self.preset.as_str())
    }

    /// Name and parameters, for display.
    #[must_use]
    pub fn title(&self) -> String {
        let Scheduler { preset, primaries, steps } = self;
        match preset.as_str() {
            "rounds" | "blocks" => format!("{preset} {primaries} x {steps}"),
            "auto" | "sequential" | "sat" | "mat" => preset.clone(),
            _ => format!("{preset} {primaries}"),
        }
    }
}

/// Most commands in a round. More commands than processor cores only make rounds longer.
const PRIMARIES_MAX: u32 = 256;

const STEPS_MAX: u32 = 64;

/// Values of `order`, each with its preset.
const ORDERS: [(&str, &str); 3] = [("round-robin", "rounds"), ("blocks", "blocks"), ("clocks", "kendo")];

/// The chosen scheduler. `None` if the description has no such section.
pub(super) fn scheduler(reader: &mut Reader<'_>) -> Option<Scheduler> {
    let section = reader.section(Section::Scheduler)?;
    let chosen = match (
        reader.stated(Section::Scheduler, "preset"),
        reader.stated(Section::Scheduler, "order"),
    ) {
        (Some(_), Some(order)) => {
            let message = "both `preset` and `order` are given, and a preset has its order";
            reader.problem(order, message, "leave one of them out");
            return None;
        }
        (Some(_), None) => {
            let found = reader.text(Section::Scheduler, "preset")?;
            let names: Vec<(&'static str, &'static str)> = preset_names().map(|name| (name, name)).collect();
            one_of(reader, "preset", &found, &names)?
        }
        (None, Some(_)) => {
            let found = reader.text(Section::Scheduler, "order")?;
            one_of(reader, "order", &found, &ORDERS)?
        }
        (None, None) if reader.stated(Section::Scheduler, "primaries").is_some() => "rounds",
        (None, None) => {
            if !reader.excused(Section::Scheduler, &["preset", "order", "primaries"]) {
                let help = "say for example preset = \"mat\", or primaries = 4, steps = 2 and order = \"round-robin\"";
                reader.problem(section, "[scheduler] names no scheduler", help);
            }
            return None;
        }
    };
    let takes_primaries = !["auto", "sequential", "sat", "mat"].contains(&chosen);
    let takes_steps = ["rounds", "blocks"].contains(&chosen);
    let primaries = number(reader, chosen, "primaries", takes_primaries, PRIMARIES_MAX)?;
    let steps = number(reader, chosen, "steps", takes_steps, STEPS_MAX)?;
    Some(Scheduler { preset: chosen.to_owned(), primaries, steps })
}

/// The parameter `key` of the chosen scheduler. It is 1 if the scheduler has no such parameter, and a missing
/// `steps` is 1, too. Any other missing parameter is an error.
fn number(reader: &mut Reader<'_>, chosen: &str, key: &'static str, takes: bool, max: u32) -> Option<u32> {
    let stated = reader.stated(Section::Scheduler, key);
    match stated {
        Some(span) if !takes => {
            let message = format!("the scheduler {} has no choice of `{key}`", quoted(chosen));
            reader.problem(span, message, "leave it out");
            None
        }
        None if !takes || key == "steps" => Some(1),
        _ => {
            let Found { value, span } = reader.number(Section::Scheduler, key)?;
            let number = u32::try_from(value).ok().filter(|number| (1..=max).contains(number));
            if number.is_none() {
                reader.problem(span, format!("`{key}` cannot be {value}"), format!("say 1 to {max}"));
            }
            number
        }
    }
}
