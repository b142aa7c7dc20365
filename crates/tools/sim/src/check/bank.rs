//! Checks of a bank's history: each total lies between the deposits that surely happened and those that
//! possibly did, no command fails, and waiting payments are made. Linearizability of commands that lock many
//! accounts is too expensive to decide. [`crate::observe`] checks that replicas agree.

use crate::clients::NEVER;
use crate::history::{Ask, BankOp, Record};

/// Checks the history of a bank. Commands sent after `healed_us` must have an answer.
///
/// # Errors
/// The violated rule, as text.
pub fn check_bank(history: &[Record], healed_us: u64) -> Result<(), String> {
    for record in history {
        match &record.answer {
            None if record.asked_us > healed_us && !may_stay_unpaid(record, history) => {
                return Err(format!("no outcome: {record:?}"));
            }
            Some((_, text)) if text.starts_with("fault: ") => return Err(format!("it failed: {record:?}")),
            Some((answered_us, text)) if record.ask == Ask::Bank(BankOp::Total) && text != NEVER => {
                let sum = text.split(' ').next_back().and_then(|sum| sum.parse().ok());
                let (least, most) = brought(history, record.asked_us, *answered_us);
                if sum.is_none_or(|sum: u64| !(least..=most).contains(&sum)) {
                    return Err(format!("not from {least} to {most}: {record:?}"));
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// A payment may wait for ever if a deposit of its client was lost.
fn may_stay_unpaid(record: &Record, history: &[Record]) -> bool {
    let lost = |other: &Record| {
        let is_deposit = matches!(other.ask, Ask::Bank(BankOp::Deposit(..)));
        other.client == record.client && is_deposit && !is_done(other)
    };
    matches!(record.ask, Ask::Bank(BankOp::Pay(..))) && history.iter().any(lost)
}

/// Whether a deposit surely happened: its answer is a balance.
fn is_done(deposit: &Record) -> bool {
    deposit.answer.as_ref().is_some_and(|(_, text)| text.parse::<u64>().is_ok())
}

/// The sum of the deposits that surely happened before `asked_us`, and of those that possibly happened before
/// `answered_us`.
fn brought(history: &[Record], asked_us: u64, answered_us: u64) -> (u64, u64) {
    let (mut least, mut most) = (0, 0);
    for record in history {
        let Ask::Bank(BankOp::Deposit(_, amount)) = &record.ask else { continue };
        let done = is_done(record);
        if done && record.answer.as_ref().is_some_and(|(done_us, _)| *done_us < asked_us) {
            least += amount;
        }
        if (done || record.answer.is_none()) && record.asked_us <= answered_us {
            most += amount;
        }
    }
    (least, most)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(op: BankOp, asked_us: u64, answer: Option<(u64, &str)>) -> Record {
        let answer = answer.map(|(when, text)| (when, text.to_owned()));
        Record { client: 0, ask: Ask::Bank(op), asked_us, answer }
    }

    fn deposit(amount: u64, asked_us: u64, answer: Option<(u64, &str)>) -> Record {
        record(BankOp::Deposit("a".into(), amount), asked_us, answer)
    }

    #[test]
    fn a_total_contains_finished_deposits_and_may_contain_pending_ones() {
        let total = |text: &str| {
            let seen = record(BankOp::Total, 20, Some((30, text)));
            let under_way = [deposit(2, 25, Some((40, "3"))), deposit(4, 0, None)];
            let not = [deposit(8, 0, Some((10, "(none)"))), deposit(16, 31, Some((50, "19")))];
            let history = [&[deposit(1, 0, Some((10, "1"))), seen], &under_way[..], &not[..]].concat();
            check_bank(&history, 100).is_ok()
        };
        let right = (0..32).filter(|sum| total(&format!("1 {sum}"))).collect::<Vec<u64>>();
        assert_eq!(right, (1..=7).collect::<Vec<u64>>());
        assert!(!total("fault: panicked") && !total("(none)") && total(NEVER));
    }

    #[test]
    fn a_payment_stays_open_only_if_its_money_did_not_come() {
        let pay = record(BankOp::Pay("p".into(), "a".into(), 5), 20, None);
        assert!(check_bank(&[pay.clone(), deposit(5, 25, Some((30, "5")))], 10).is_err());
        assert!(check_bank(&[pay.clone(), deposit(5, 25, Some((30, NEVER)))], 10).is_ok());
        assert!(check_bank(&[pay, deposit(5, 25, Some((30, "5")))], 20).is_ok());
    }
}
