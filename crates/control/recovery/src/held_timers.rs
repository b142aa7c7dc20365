//! The timers that a restore holds back until `resume`. They are parked with a reason of their own, which the
//! program in any backup understands.
//!
//! An order cannot select timers by their reason. So `resume` selects them by names and verbs that no timer
//! has which was parked for another reason.

use std::collections::BTreeSet;

use smr_exec::host::timers::{TimerAction, TimerChange, TimerSelection, TimerStateKind};
use smr_machines::Provider;
use smr_orchestrator::timers::order;
use smr_records::record::Record;
use smr_records::recovery::HELD_REASON;
use smr_records::service::ServiceDir;
use smr_state::Timer;

use super::certified::read_service;
use super::timers::TimersError;

/// Most verbs of one order, so that it fits into a system entry.
const VERBS_MAX: usize = 64;

/// Starts the held timers, or only those of a `verb`. Returns their number.
pub(super) async fn start(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    verb: Option<&str>,
) -> Result<u64, TimersError> {
    let mut parked = Parked { verbs: Vec::from_iter(verb.map(str::to_owned)), ..Parked::default() };
    let listing = read_service(
        service,
        record,
        provider,
        |_, _| (),
        move |mut certified| {
            certified.state.timers(&mut |timer| parked.add(&timer))?;
            Ok(parked.plan())
        },
    );
    let (selections, count) = listing.await?;
    for selection in selections {
        order(service, record, TimerChange { action: TimerAction::Retry, selection }, drop).await?;
    }
    Ok(count)
}

#[derive(Default)]
struct Parked {
    /// If there are any, other timers are ignored.
    verbs: Vec<String>,
    held: Group,
    others: Group,
}

#[derive(Default)]
struct Group {
    names: BTreeSet<String>,
    /// The verb of each timer without a name.
    unnamed: Vec<String>,
}

impl Parked {
    fn add(&mut self, timer: &Timer) {
        if self.all().includes(timer) {
            let is_held = timer.state.reason().is_some_and(|reason| reason == HELD_REASON);
            let group = if is_held { &mut self.held } else { &mut self.others };
            group.add(&timer.name, &timer.verb());
        }
    }

    /// Selections of held timers only, and the number of timers in them. A held timer without a name stays
    /// parked if another one without a name has its verb.
    fn plan(&self) -> (Vec<TimerSelection>, u64) {
        let Parked { held, others, .. } = self;
        let mixed = BTreeSet::from_iter(&others.unnamed);
        let unnamed = Vec::from_iter(held.unnamed.iter().filter(|verb| !mixed.contains(verb)).cloned());
        let count = (held.names.len() + unnamed.len()) as u64;
        if count > 0 && others.names.is_empty() && mixed.is_empty() {
            return (vec![self.all()], count);
        }
        let mut selections: Vec<TimerSelection> = Vec::new();
        for name in &held.names {
            if !selections.last().is_some_and(|last| last.name.is_none() && name.starts_with(&last.prefix)) {
                selections.push(self.widest_with(name));
            }
        }
        let verbs = Vec::from_iter(BTreeSet::from_iter(unnamed));
        let of_verbs = |verbs: &[String]| TimerSelection {
            name: Some(String::new()),
            verbs: verbs.to_vec(),
            ..self.all()
        };
        selections.extend(verbs.chunks(VERBS_MAX).map(of_verbs));
        (selections, count)
    }

    /// Selects by the shortest prefix of `name` that none of the other timers has, or else by the name.
    fn widest_with(&self, name: &str) -> TimerSelection {
        let mut prefixes = name.char_indices().map(|(at, last)| name[..at + last.len_utf8()].to_owned());
        let is_free = |prefix: &String| {
            self.others.names.range(prefix.clone()..).next().is_none_or(|other| !other.starts_with(prefix))
        };
        match prefixes.find(is_free) {
            Some(prefix) => TimerSelection { prefix, ..self.all() },
            None => TimerSelection { name: Some(name.to_owned()), ..self.all() },
        }
    }

    fn all(&self) -> TimerSelection {
        let states = vec![TimerStateKind::Parked];
        TimerSelection { verbs: self.verbs.clone(), states, ..TimerSelection::default() }
    }
}

impl Group {
    fn add(&mut self, name: &str, verb: &str) {
        if name.is_empty() {
            self.unnamed.push(verb.to_owned());
        } else {
            self.names.insert(name.to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Timers are `NAME VERB`, and selections `NAME,PREFIX,VERBS`.
    fn plan(held: &[&str], others: &[&str]) -> (Vec<String>, u64) {
        let mut parked = Parked::default();
        for (group, timers) in [(&mut parked.held, held), (&mut parked.others, others)] {
            timers.iter().filter_map(|it| it.split_once(' ')).for_each(|(name, verb)| group.add(name, verb));
        }
        let words = |it: &TimerSelection| {
            format!("{},{},{}", it.name.as_deref().unwrap_or("*"), it.prefix, it.verbs.join(" "))
        };
        let (selections, count) = parked.plan();
        (selections.iter().map(words).collect(), count)
    }

    #[test]
    fn resume_retries_no_timer_that_was_parked_for_another_reason() {
        let held = ["pay/1 pay", "pay/20 pay", "pay/21 pay", "mail/1 mail", "mail/2 mail", " tidy", " pay"];
        assert_eq!(plan(&held, &[]), (vec!["*,,".to_owned()], 7));
        assert_eq!(plan(&[], &[]), (vec![], 0));
        let (selections, count) = plan(&held, &["pay/10 pay", " pay"]);
        assert_eq!(selections, ["*,m,", "pay/1,,", "*,pay/2,", ",,tidy"]);
        assert_eq!(count, 6);
    }
}
