//! Compares the answers of [`crate::erratic`] with its final journal.

use std::collections::BTreeSet;

use crate::clients::NEVER;
use crate::erratic::{TIMER, parts};
use crate::history::Record;

/// Checks that no command has had its effect twice, that the journal confirms each answer in `history`, and
/// that a command with a fault has had no effect.
///
/// # Errors
/// The entry or the command that breaks one of these rules.
pub fn check_journal(history: &[Record], journal: &str) -> Result<(), String> {
    let mut numbers = BTreeSet::new();
    for entry in journal.split_whitespace() {
        let number = entry.split_once('=').and_then(|(number, _)| number.parse::<u64>().ok());
        if !number.is_some_and(|number| numbers.insert(number)) {
            return Err(format!("the entry {entry} is forged or repeated in {journal}"));
        }
    }
    if let Some(timer) = numbers.range(TIMER..).find(|timer| !numbers.contains(&(*timer - TIMER))) {
        return Err(format!("the timer {timer} of a command without effect has run in {journal}"));
    }
    for record in history {
        let command = String::from_utf8_lossy(&record.command()).into_owned();
        let ((verb, number, _), Some((_, answer))) = (parts(&command), &record.answer) else { continue };
        let is_true = match answer.split(' ').collect::<Vec<_>>()[..] {
            _ if has_failed(answer) => !numbers.contains(&number),
            _ if verb == "audit" => journal.starts_with(answer),
            [position, entry, _] => {
                let rest = position.parse().ok().and_then(|position: usize| journal.get(position..));
                rest.and_then(|rest| rest.split(' ').next()) == Some(entry)
            }
            _ => false,
        };
        if !is_true {
            return Err(format!("`{command}` got `{answer}`, but the journal is {journal}"));
        }
    }
    Ok(())
}

/// Checks what no cure of the administrator may change: an answered correct command has its effect, and a
/// command with a fault has none.
///
/// # Errors
/// The command that breaks this rule.
pub fn check_effects(history: &[Record], journal: &str) -> Result<(), String> {
    for record in history {
        let command = String::from_utf8_lossy(&record.command()).into_owned();
        let ((verb, number, _), Some((_, answer))) = (parts(&command), &record.answer) else { continue };
        let has_effect = journal.split_whitespace().any(|entry| entry.starts_with(&format!("{number}=")));
        let is_true = if has_failed(answer) {
            !has_effect
        } else {
            has_effect || !["note", "open", "after"].contains(&verb)
        };
        if !is_true {
            return Err(format!("`{command}` got `{answer}`, but after a cure the journal is {journal}"));
        }
    }
    Ok(())
}

fn has_failed(answer: &str) -> bool {
    answer == NEVER || answer.starts_with("fault: ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Ask, BankOp};

    fn history(answer: &str) -> [Record; 1] {
        let (ask, answer) = (Ask::Bank(BankOp::Neutral("note 2".into())), Some((1, answer.to_owned())));
        [Record { client: 0, ask, asked_us: 0, answer }]
    }

    #[test]
    fn a_cure_may_move_an_effect_but_neither_lose_nor_add_one() {
        let passes = |answer, journal| check_effects(&history(answer), journal).is_ok();
        assert!(passes("4 2=0 0", "2=0 ") && !passes("4 2=0 0", "12=0 ") && !passes("fault: no", "2=0 "));
    }

    #[test]
    fn each_contradiction_is_found() {
        let passes = |answer, journal| check_journal(&history(answer), journal).is_ok();
        assert!(passes("4 2=0 0", "1=0 2=0 10002=0 ") && passes("fault: no", "1=0 "));
        for journal in ["1=0 ", "2=0 1=0 ", "1=0 2=1 ", "1=0 2=0 2=0 "] {
            assert!(!passes("4 2=0 0", journal), "{journal}");
        }
        assert!(!passes("fault: no", "2=0 ") && !passes("fault: no", "10002=0 ") && !passes("a lie", ""));
    }
}
