//! Checks a history of [`crate::transfers`]: only the intended commands fail, and the order that the replies
//! name respects real time and explains all balances. So the history is linearizable, as far as it is known.

use std::collections::BTreeMap;

use crate::clients::NEVER;
use crate::history::Record;

/// An answered command that reads or moves.
struct Seen<'a> {
    /// Its place in the serial order: the number of transfers up to it, and whether it only reads.
    place: (i64, bool),
    /// Each account that it saw: its change, and its balance afterwards.
    accounts: Vec<(i64, i64, i64)>,
    answered_us: u64,
    record: &'a Record,
}

/// Checks the history.
///
/// # Errors
/// The violated rule, as text.
pub fn check_transfers(history: &[Record]) -> Result<(), String> {
    let mut all: Vec<Seen<'_>> =
        history.iter().filter_map(|record| seen(record).transpose()).collect::<Result<_, _>>()?;
    all.sort_by_key(|seen| (seen.place, seen.record.asked_us));
    let mut unknown = history.iter().filter(|record| record.answer.is_none()).count();
    // `untouched` is the balance of all other accounts, until a transfer with an unknown outcome has run.
    let (mut moves, mut asked_us, mut balances, mut untouched) = (0, 0, BTreeMap::new(), Some(0));
    for Seen { place: (number, only_reads), accounts, answered_us, record } in all {
        let missing = usize::try_from(number - moves - i64::from(!only_reads));
        let missing = missing.map_err(|_| format!("two transfers have one number: {record:?}"))?;
        unknown = unknown
            .checked_sub(missing)
            .ok_or_else(|| format!("a transfer of no client precedes {record:?}"))?;
        if missing > 0 {
            (balances, untouched) = (BTreeMap::new(), None);
        }
        if answered_us < asked_us {
            return Err(format!("a later call precedes {record:?}"));
        }
        for (account, change, balance) in accounts {
            let before = balances.insert(account, balance).or(untouched);
            if before.is_some_and(|before| before + change != balance) {
                return Err(format!("account {account} had {before:?} before {record:?}"));
            }
        }
        (moves, asked_us) = (number, asked_us.max(record.asked_us));
    }
    Ok(())
}

/// What a command saw. `None` if it has no answer, or has failed as it should.
fn seen(record: &Record) -> Result<Option<Seen<'_>>, String> {
    let Some((answered_us, answer)) = record.answer.as_ref().filter(|(_, answer)| answer != NEVER) else {
        return Ok(None);
    };
    let command = String::from_utf8_lossy(&record.command()).into_owned();
    let numbers = |text: &str| -> Vec<i64> { text.split(' ').filter_map(|word| word.parse().ok()).collect() };
    let (place, accounts) = match (&numbers(&command)[..], &numbers(answer)[..]) {
        _ if command.ends_with("refuse") && answer == "error: refused" => return Ok(None),
        _ if command.ends_with("panic") && answer.ends_with("it panicked") => return Ok(None),
        ([], [number, balances @ ..]) if balances.iter().sum::<i64>() == 0 => {
            ((*number, true), (0..).zip(balances).map(|(account, balance)| (account, 0, *balance)).collect())
        }
        (&[from, to, amount], &[number, left, got]) => {
            ((number, false), vec![(from, -amount, left), (to, amount, got)])
        }
        _ => return Err(format!("a wrong answer: {record:?}")),
    };
    Ok(Some(Seen { place, accounts, answered_us: *answered_us, record }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Ask, BankOp};

    /// Checks calls that follow each other. An empty answer is an unknown outcome.
    fn is_right(calls: &[(&str, &str)]) -> bool {
        let record = |(at, (command, answer)): (u64, &(&str, &str))| Record {
            client: 0,
            ask: Ask::Bank(BankOp::Neutral((*command).into())),
            asked_us: 2 * at,
            answer: (!answer.is_empty()).then(|| (2 * at + 1, (*answer).into())),
        };
        check_transfers(&(0..).zip(calls).map(record).collect::<Vec<_>>()).is_ok()
    }

    #[test]
    fn lost_updates_half_transfers_stale_reads_and_deadlocks_are_found() {
        let first = ("move 0 1 5", "1 -5 5");
        assert!(is_right(&[first, ("move 1 0 7 refuse", "error: refused"), ("audit", "1 -5 5 0 0 0")]));
        assert!(is_right(&[first, ("move 1 2 1", ""), ("move 1 0 2", "3 2 -3")]));
        for wrong in [
            ("move 1 0 2", "2 -2 2"),
            ("move 1 0 2", "1 3 -3"),
            ("move 1 0 2", "3 3 -3"),
            ("move 1 0 2", "fault: it waited in a circle"),
            ("move 1 0 2 panic", "fault: it waited in a circle"),
            ("audit", "1 -5 -2 0 0 0"),
            ("audit", "0 0 0 0 0 0"),
        ] {
            assert!(!is_right(&[first, wrong]), "{wrong:?}");
        }
    }
}
