//! Scenarios: scripts that drive a whole service step by step, with the recorded exchange below each step.
//!
//! ```text
//!   script, a line per step -> steps -> a directed world, where each message waits until a step delivers it
//!                                           -> notes -> summarized in the lines below the step
//! ```
//!
//! Replicas, clients, applications and checks are those of all simulated runs. The only assertion of a
//! scenario is its record: [`play`] returns the script with the current exchange, so a change of behaviour is
//! a difference in text. `tests/scenarios/README.md` describes the language. The approach follows the
//! interaction tests of etcd's raft.

use crate::scenarios::director::Director;

/// The reason why a script cannot be played.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("line {line}: {why}")]
pub(crate) struct Trouble {
    pub(crate) line: usize,
    /// The error, and the correct form.
    pub(crate) why: String,
}

/// Separates a step from its record, which ends with an empty line.
const RULE: &str = "----";

/// Plays a script, and returns it with the current exchange instead of the recorded one.
///
/// # Errors
/// The first step that is invalid, that has nothing to do, or after which a property of the service is
/// violated.
pub(crate) fn play(script: &str) -> Result<String, Trouble> {
    let mut played = String::new();
    let mut director = Director::default();
    let mut is_recorded = false;
    for (index, text) in script.lines().enumerate() {
        is_recorded = text == RULE || (is_recorded && !text.is_empty());
        if is_recorded {
            continue;
        }
        played.push_str(&format!("{text}\n"));
        if !text.is_empty() && !text.starts_with('#') {
            let record = director.does(text).map_err(|why| Trouble { line: index + 1, why })?;
            played.push_str(&format!("{RULE}\n"));
            record.iter().for_each(|line| played.push_str(&format!("{line}\n")));
        }
    }
    director.ends().map_err(|why| Trouble { line: script.lines().count(), why })?;
    Ok(played)
}

#[cfg(test)]
mod tests;
