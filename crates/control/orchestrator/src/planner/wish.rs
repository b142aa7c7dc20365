//! Wishes for other members or new shares. The record gets a wish first, so any planner completes it.

use std::collections::BTreeSet;

use serde::Serialize;
use smr_exec::host::release::Report;
use smr_plan::{Blueprint, PlaceName, ServiceName};
use smr_records::blueprint::differences;
use smr_records::change::{Change, Refresh};
use smr_records::endpoints::OldEndpoints;
use smr_records::error::DeployError;
use smr_records::local::news;
use smr_records::record::Record;
use smr_wire::ReplicaId;
use smr_wire::client::FaultModel;

use super::crossing::{add_this_machine, moved, remote_places, stay_on_this_machine};
use super::drain::{crowding, settled, with_drained};
use super::preparation::Preparation;
use super::stages::{Shape, Stage, distrusts, models, replaceable, stages};
use super::wait::Wait;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Wish {
    /// The members of this blueprint, in place of those that were wanted before.
    Group(Box<Blueprint>),
    /// New replicas take the places of these, one after the other.
    Replicas(BTreeSet<ReplicaId>),
    /// The replicas of this place move to the others, and it gets no new ones.
    Drain(PlaceName),
    /// The place takes replicas again, and they are spread over all places that do.
    Undrain(PlaceName),
    /// The members deal new shares of the service key, and erase the earlier ones.
    Shares,
    /// The service keeps the members that it has now.
    Withdrawal,
}

impl Wish {
    /// Adds the wish to the record. Replicas that an earlier wish has `erased` still get their successors.
    pub(crate) fn note_after(
        self,
        record: &mut Record,
        erased: &BTreeSet<ReplicaId>,
    ) -> Result<(), DeployError> {
        let due = record.change.as_ref().map(|change| &change.replaced & erased).unwrap_or_default();
        self.note(record)?;
        if let Some(change) = &mut record.change {
            change.replaced.extend(due);
        }
        Ok(())
    }

    /// Whether a service whose change has ended is as wished. Another wish may have replaced this one.
    pub(crate) fn is_fulfilled(&self, before: &Record, after: &Record) -> bool {
        match self {
            Wish::Group(asked) => {
                differences(&after.blueprint, &after.blueprint.with_group_of(asked)).is_empty()
            }
            Wish::Replicas(replicas) => {
                replicas.iter().all(|replica| after.identity(*replica) != before.identity(*replica))
            }
            Wish::Drain(place) => after.drained.contains(place),
            Wish::Undrain(place) => !after.drained.contains(place),
            Wish::Shares | Wish::Withdrawal => true,
        }
    }

    /// Adds the wish to the record, which stays as it is after an error.
    pub(crate) fn note(self, record: &mut Record) -> Result<(), DeployError> {
        let (here, name) = (&record.blueprint, record.blueprint.name.clone());
        let mut change = record.change.clone().unwrap_or_else(|| Change::to(here.clone()));
        match self {
            Wish::Group(asked) => {
                let asked = settled(&asked, record)?;
                // Otherwise clients may trust the new replicas again before the next wish.
                let distrusts = change.distrusts && distrusts(here, &asked);
                // The replacements that only the previous wish needed are withdrawn with it.
                match (change.distrusts, distrusts) {
                    (true, true) => {}
                    (true, false) => change.replaced.clear(),
                    (false, _) => change.replaced = &change.replaced - &moved(here, &change.blueprint),
                }
                change.replaced.extend(moved(here, &asked));
                (change.blueprint, change.distrusts) = (asked, distrusts);
                if here.places.is_empty() != change.blueprint.places.is_empty() {
                    add_this_machine(&mut record.blueprint, record.replicas.len(), &change.blueprint);
                    change.crosses = true;
                }
                record.forget_drained_but(&change.blueprint.places);
            }
            Wish::Drain(ref place) | Wish::Undrain(ref place) => {
                let named = BTreeSet::from([place.clone()]);
                let drains = matches!(self, Wish::Drain(_));
                let drained = if drains { &record.drained | &named } else { &record.drained - &named };
                let wanted = with_drained(record, &drained, place)?;
                record.drained = drained;
                return Wish::Group(Box::new(wanted)).note(record);
            }
            Wish::Replicas(replicas) => {
                replaceable(record, &replicas)?;
                change.replaced.extend(replicas);
            }
            Wish::Shares if here.faults == 0 => return Err(DeployError::NoShares { name }),
            Wish::Shares => change.refresh = Some(Refresh::Wanted),
            Wish::Withdrawal if record.change.is_none() => return Ok(()),
            Wish::Withdrawal => {
                let Change { crosses, is_ordered, unrecorded, .. } = change;
                change = Change { crosses, is_ordered, unrecorded, ..Change::to(here.clone()) };
                change.blueprint.spread.truncate(here.replicas.into());
                stay_on_this_machine(&mut change);
                record.drained.retain(|place| !change.blueprint.spread.contains(place));
            }
        }

        record.change = Some(Change { waits: None, ..change });
        Ok(())
    }
}

/// What a description changes in the group of a service.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ChangePlan {
    pub name: ServiceName,
    /// Replicas that may fail at the same time now.
    pub faults: u16,
    /// What happens before that.
    pub preparation: Preparation,
    /// In this order.
    pub stages: Vec<Stage>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub moves: Vec<Move>,
    /// Whether replicas of this machine listen on all its addresses meanwhile, for those on other machines.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub opens: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub old_endpoints: Option<OldEndpoints>,
    /// Why the service survives less afterwards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weaker: Option<String>,
    /// What else the description changes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<&'static str>,
    /// What a new program has found in a dry run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<Report>,
    /// The steps that the planner would take first. Only a dry run asks the replicas for them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<String>,
    /// What it would wait for then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waits: Option<Wait>,
    /// Why it would fail instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fails: Option<String>,
}

/// A replica whose successor runs at another place.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Move {
    pub replica: ReplicaId,
    /// `None`: this machine, in a service without places.
    pub from: Option<PlaceName>,
    pub to: Option<PlaceName>,
}

/// Plans the way from the present group to the one that is `asked` for.
///
/// # Errors
/// The group cannot be changed so, or the description asks for more than that.
pub fn change_plan(record: &Record, asked: &Blueprint) -> Result<ChangePlan, DeployError> {
    let (here, asked) = (&record.blueprint, settled(asked, record)?);
    let name = here.name.clone();
    let differences = differences(here, &asked.with_group_of(here));
    if !differences.is_empty() {
        return Err(DeployError::Fixed { name, differences });
    }
    if here.places.is_empty() != asked.places.is_empty() {
        replaceable(record, &BTreeSet::new())?;
    }
    let opens = !remote_places(here, &asked)?.is_empty();
    let running = record.change.as_ref();
    let mut wished = record.clone();
    Wish::Group(Box::new(asked.clone())).note(&mut wished)?;
    let mut replaced = wished.change.map(|change| change.replaced).unwrap_or_default();
    if distrusts(here, &asked) && !running.is_some_and(|change| change.distrusts) {
        replaced.extend((0..here.replicas).map(ReplicaId));
    }
    let preparation = Preparation::of(record, &asked, &replaced);
    let stages = stages(Shape::of(here)?, Shape::of(&asked)?, &replaced);
    let stages = stages.ok_or_else(|| DeployError::Unchangeable { name: name.clone() })?;
    let (weaker, others) = (weaker(here, &asked)?, news(here, &asked));
    let place = |blueprint: &Blueprint, replica: ReplicaId| blueprint.spread.get(replica.index()).cloned();
    let moves = (moved(here, &asked).into_iter())
        .map(|replica| Move { replica, from: place(here, replica), to: place(&asked, replica) })
        .collect();
    Ok(ChangePlan {
        name,
        faults: here.faults,
        preparation,
        stages,
        moves,
        opens,
        old_endpoints: OldEndpoints::expected(record, &asked, &replaced),
        weaker,
        others,
        rehearsal: None,
        steps: Vec::new(),
        waits: None,
        fails: None,
    })
}

/// Why a service survives less as `asked` than it does `here`.
fn weaker(here: &Blueprint, asked: &Blueprint) -> Result<Option<String>, DeployError> {
    let ([before, after], now, then) = (models(here, asked)?, here.faults, asked.faults);
    let fewer = (then < now).then(|| format!("{then} of its replicas may fail, instead of {now}"));
    let kinds = (after < before).then_some(match after {
        FaultModel::Crash => "its replicas may stop, but none may lie",
        _ => "a replica may lie, but not its trusted core",
    });
    let reasons: Vec<String> = fewer.into_iter().chain(kinds.map(str::to_owned)).collect();
    Ok(Some(reasons.join(", and ")).filter(|reasons| !reasons.is_empty()))
}

/// Plans a wish to drain a place, or to end that.
///
/// # Errors
/// There is no such place, the others have no room, or the service survives no failure.
pub fn drain_plan(record: &Record, wish: &Wish) -> Result<ChangePlan, DeployError> {
    let mut wished = record.clone();
    wish.clone().note(&mut wished)?;
    let (before, after) = (record.wanted_blueprint(), wished.wanted_blueprint());
    let weaker = if matches!(wish, Wish::Drain(_)) { crowding(before, after) } else { None };
    Ok(ChangePlan { weaker, ..change_plan(&wished, after)? })
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;

    use super::*;

    fn with_places(spread: &[&str]) -> Blueprint {
        let mut with = blueprint("kv", 1);
        with.spread = spread.iter().map(|name| PlaceName::new(name).expect("a name")).collect();
        with
    }

    #[test]
    fn replicas_stay_where_the_description_still_has_room() {
        let here = with_places(&["a", "b", "c", "d"]);
        let settled = |asked: &[&str]| {
            let settled = with_places(asked).with_places_of(&here);
            settled.spread.iter().map(ToString::to_string).collect::<Vec<_>>().concat()
        };
        assert_eq!(settled(&["b", "c", "d", "a"]), "abcd");
        assert_eq!(settled(&["a", "c", "d", "e"]), "aecd", "b is gone, and e is new");
        assert_eq!(settled(&["a", "c", "a", "c"]), "aacc");
        assert_eq!(settled(&["a", "b", "c", "d", "a", "b", "e"]), "abcdabe");
    }

    #[test]
    fn a_wish_is_added_to_a_change_that_running() {
        let mut record = Record::new(blueprint("kv", 1));
        Wish::Replicas([ReplicaId(3)].into()).note(&mut record).unwrap();
        let larger = blueprint("kv", 2);
        Wish::Group(Box::new(larger.clone())).note(&mut record).unwrap();
        Wish::Replicas([ReplicaId(1)].into()).note(&mut record).unwrap();
        Wish::Shares.note(&mut record).unwrap();
        let replaced = [ReplicaId(1), ReplicaId(3)].into();
        let wanted = Change { replaced, refresh: Some(Refresh::Wanted), ..Change::to(larger) };
        assert_eq!(record.change, Some(wanted));
        let refused = Wish::Replicas([ReplicaId(4)].into()).note(&mut record).unwrap_err().to_string();
        assert!(refused.contains("0 to 3"), "{refused}");
    }

    #[test]
    fn a_move_is_withdrawn_by_the_previous_description_and_any_wish_on_request() {
        let (here, moved) = (with_places(&["a", "b", "c", "d"]), with_places(&["a", "e", "c", "d"]));
        let mut record = Record::new(here.clone());
        let mut replaced_after = |wish: Wish| {
            wish.note(&mut record).unwrap();
            record
                .change
                .iter()
                .flat_map(|change| &change.replaced)
                .map(|replica| replica.0)
                .collect::<Vec<_>>()
        };
        assert_eq!(replaced_after(Wish::Replicas([ReplicaId(3)].into())), [3]);
        assert_eq!(replaced_after(Wish::Group(Box::new(moved))), [1, 3]);
        assert_eq!(replaced_after(Wish::Group(Box::new(here))), [3]);
        assert!(replaced_after(Wish::Withdrawal).is_empty());
    }

    #[test]
    fn a_service_that_would_survive_less_says_so() {
        let plan = |here: u16, asked| {
            let record = Record::new(blueprint("kv", here));
            change_plan(&record, &blueprint("kv", asked)).unwrap()
        };
        assert_eq!(plan(1, 2).weaker, None);
        assert_eq!(plan(2, 1).weaker.as_deref(), Some("1 of its replicas may fail, instead of 2"));
        let record = Record::new(blueprint("kv", 1));
        let mut larger = blueprint("kv", 1);
        larger.limits.sessions_max = 17;
        assert!(matches!(change_plan(&record, &larger), Err(DeployError::Fixed { .. })));
    }
}
