//! Linearizability: whether one total order of all operations explains every answer and respects real time.
//!
//! Sources: Wing & Gong, JPDC 1993; Lowe, "Testing for linearizability", 2017, for the memo and for placing
//! operations as late as possible; Horn & Kroening, FORTE 2015, for checking each key separately.
//!
//! ```text
//!   returns, in order:   r1 ------- r2 ------------- r3          a configuration precedes one return:
//!   before r2 returns:   place r2, or first an open one          (return, state, placed early)
//! ```
//!
//! The search is depth first, without recursion. Three exact reductions keep it small:
//!
//! - An open operation that only reads is placed as soon as its answer fits.
//! - An operation with an unknown outcome is placed only directly before one that may need it. Of equal ones,
//!   the earliest is placed first.
//! - A failed configuration is not tried again. Neither is one that differs only by more used operations with
//!   unknown outcomes.
//!
//! If several operations with unknown outcomes would do, the one that fewest others may need is placed first.
//! A wrong choice here would show only much later.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display, Formatter, Result as FmtResult};

/// The sequential specification.
pub trait Model {
    type State: Clone + Ord + Debug;
    type Op: Clone + PartialEq + Debug;
    type Answer: Clone + Debug;

    fn first(&self) -> Self::State;

    /// The state after `op`, or `None` if the answer would not be `answer`. An unknown answer always fits.
    fn step(&self, state: &Self::State, op: &Self::Op, answer: Option<&Self::Answer>) -> Option<Self::State>;

    /// Whether `op` with this answer leaves every state unchanged. `false` is always correct, but slower.
    fn only_reads(&self, op: &Self::Op, answer: &Self::Answer) -> bool;

    /// Whether the result of `then` may depend on `first` directly before it; the outcome of `first` is
    /// unknown. `false` promises: wherever `then` can follow `first`, it is also possible without `first`,
    /// and leaves the same state. `true` is always correct, but slower.
    fn may_need(&self, then: &Self::Op, answer: Option<&Self::Answer>, first: &Self::Op) -> bool;
}

/// An operation as its client observed it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Operation<O, A> {
    pub client: usize,
    pub op: O,
    /// The time of the call. All operations must use the same unit.
    pub asked: u64,
    /// The time and value of the answer. Without one, the operation may take effect at any later time, or
    /// never.
    pub answer: Option<(u64, A)>,
}

pub type OperationOf<M> = Operation<<M as Model>::Op, <M as Model>::Answer>;

/// Maximum number of placements, in addition to some for each operation. A failed one needs some hundred
/// bytes. A linearizable history needs hardly more than one for each operation. A history that is not, with
/// many unknown writes to one key, may need more than any machine has.
pub const TRIES_MAX: usize = 300_000;

/// Maximum number of sets of used operations that are stored for one configuration. A larger number costs
/// more than it saves.
const SETS_MAX: usize = 64;

/// Maximum number of classes in all stored sets, 8 bytes each. Beyond it, failed configurations may be tried
/// again.
const REMEMBERED_MAX: usize = 32 << 20;

/// Maximum number of operations in a counterexample.
const SHOWN_MAX: usize = 12;

/// Maximum number of states in a counterexample.
const STATES_MAX: usize = 8;

/// The reason why a history was not accepted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NotLinear {
    /// The history is not linearizable.
    Stuck(Stuck),
    /// The search stopped after [`TRIES_MAX`] placements, because too many operations were open at the same
    /// time. The counterexample shows the furthest point, which is very likely the violation.
    Undecided(Stuck),
}

/// The shortest prefix of a history that no order explains. It ends with an answer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stuck {
    /// The position of the operation whose answer fits nowhere.
    pub operation: usize,
    /// This operation as text.
    pub shown: String,
    /// The number of earlier answers that an order explains.
    pub explained: usize,
    /// The last operations of one such order, as text.
    pub order: Vec<String>,
    /// Possible states after these operations, as text. The list may be incomplete.
    pub states: Vec<String>,
    /// Open operations that are not in this order, as text.
    pub open: Vec<String>,
}

/// Checks that `history` is linearizable for `model`. The operations may have any order.
///
/// # Errors
/// [`NotLinear`].
pub fn check<M: Model>(model: &M, history: &[OperationOf<M>]) -> Result<(), NotLinear> {
    Search::new(model, history, (0..history.len()).collect()).run()
}

/// Like [`check`], for a model with independent parts; `part` returns the part of an operation. Each part is
/// checked separately, which is equally exact and much faster.
///
/// # Errors
/// [`NotLinear`] for the first part that is not linearizable, or else for an undecided one.
pub fn check_parts<M: Model, K: Ord>(
    model: &M,
    history: &[OperationOf<M>],
    part: impl Fn(&M::Op) -> K,
) -> Result<(), NotLinear> {
    let mut parts: BTreeMap<K, Vec<usize>> = BTreeMap::new();
    for (place, operation) in history.iter().enumerate() {
        parts.entry(part(&operation.op)).or_default().push(place);
    }
    let mut undecided = None;
    for places in parts.into_values() {
        let own: Vec<OperationOf<M>> = places.iter().map(|place| history[*place].clone()).collect();
        match Search::new(model, &own, places).run() {
            Ok(()) => {}
            // A later part may have a definite violation.
            Err(NotLinear::Undecided(suspect)) => undecided = undecided.or(Some(suspect)),
            Err(stuck @ NotLinear::Stuck(_)) => return Err(stuck),
        }
    }
    undecided.map_or(Ok(()), |suspect| Err(NotLinear::Undecided(suspect)))
}

impl Display for NotLinear {
    fn fmt(&self, f: &mut Formatter<'_>) -> FmtResult {
        match self {
            NotLinear::Stuck(stuck) => Display::fmt(stuck, f),
            NotLinear::Undecided(stuck) => {
                write!(f, "undecided, too much is open at the same time; but as far as was tried, {stuck}")
            }
        }
    }
}

impl Display for Stuck {
    fn fmt(&self, f: &mut Formatter<'_>) -> FmtResult {
        writeln!(f, "no order explains this answer: {}", self.shown)?;
        writeln!(f, "  {} answers before it are explained, the last by this order:", self.explained)?;
        self.order.iter().try_for_each(|line| writeln!(f, "    {line}"))?;
        writeln!(f, "  the state could then be: {}", self.states.join(" or "))?;
        writeln!(f, "  open at that time and not placed:")?;
        self.open.iter().try_for_each(|line| writeln!(f, "    {line}"))
    }
}

impl std::error::Error for NotLinear {}

type Index = usize;

struct Return {
    place: Index,
    /// Operations with an answer that were called before this return and have not returned earlier. They are
    /// sorted by return time, so this operation is the first.
    open: Vec<Index>,
    now: u64,
}

/// A class of equal operations with unknown outcomes: an index into the list of classes.
type Class = usize;

/// A configuration, and the next placement to try.
struct Frame<S> {
    at: usize,
    state: S,
    /// Operations that are placed and have not returned, sorted by position.
    early: Vec<Index>,
    /// The class of the unknown operation that was placed last, if one was.
    took: Option<Class>,
    /// The state before that operation, until another operation has needed it.
    unneeded: Option<S>,
    /// The possible next placements, computed on demand.
    ways: Ways,
    /// The length of the order before this configuration.
    placed: usize,
}

#[derive(Default)]
enum Ways {
    #[default]
    Unseen,
    /// Operations with an answer, and the index of the next one.
    Known(Vec<Index>, usize),
    /// After all of those have failed: classes that they may need, and the index of the next one.
    Unknown(Vec<Class>, usize),
}

#[derive(Clone, Copy)]
enum Way {
    Known(Index),
    Unknown(Class),
}

/// The return, the state and the placed operations of a failed configuration.
type Failed<S> = (usize, S, Vec<Index>);

/// The number of used operations of each class, sorted by class, without zeros.
type Used = Vec<(Class, usize)>;

struct Search<'a, M: Model> {
    model: &'a M,
    history: &'a [OperationOf<M>],
    /// The positions of the operations in reports.
    names: Vec<usize>,
    returns: Vec<Return>,
    /// Classes of equal operations with unknown outcomes, each in the order of the calls. Classes that few
    /// operations may need come first.
    classes: Vec<Vec<Index>>,
    /// The number of used operations of each class in the current configuration, without zeros.
    used: BTreeMap<Class, usize>,
    /// The classes that each operation with an answer may need, sorted.
    needs: Vec<Vec<Class>>,
    /// The classes that each class may need, sorted.
    class_needs: Vec<Vec<Class>>,
    /// For each class, the last return before which an operation may need it.
    needed_until: Vec<usize>,
    /// Failed configurations, each with the minimal sets of used operations with which it failed.
    failed: BTreeMap<Failed<M::State>, Vec<Used>>,
    /// Number of classes in all sets of `failed`.
    remembered: usize,
    tries: usize,
    order: Vec<Index>,
    furthest: Furthest<M::State>,
}

/// The furthest return that the search has reached, with its order and states.
struct Furthest<S> {
    at: usize,
    order: Vec<Index>,
    states: Vec<S>,
}

impl<'a, M: Model> Search<'a, M> {
    fn new(model: &'a M, history: &'a [OperationOf<M>], names: Vec<usize>) -> Search<'a, M> {
        let (mut known, mut unknown): (Vec<Index>, Vec<Index>) =
            (0..history.len()).partition(|place| history[*place].answer.is_some());
        unknown.sort_by_key(|place| history[*place].asked);
        let returned = |place: &Index| history[*place].answer.as_ref().map(|(at, _)| *at);
        let mut by_asking = known.clone();
        by_asking.sort_by_key(|place| history[*place].asked);
        known.sort_by_key(|place| (returned(place), *place));
        let (mut returns, mut open, mut asked) = (Vec::with_capacity(known.len()), Vec::new(), 0);
        for place in known {
            // A call at the moment of this return is concurrent with it.
            let now = returned(&place);
            while asked < by_asking.len() && Some(history[by_asking[asked]].asked) <= now {
                let key = |other: &Index| (returned(other), *other);
                let newcomer = by_asking[asked];
                let at = open.partition_point(|other| key(other) < key(&newcomer));
                open.insert(at, newcomer);
                asked += 1;
            }
            let now = now.expect("what returns has a time");
            returns.push(Return { place, open: open.clone(), now });
            open.retain(|other| *other != place);
        }
        let mut classes: Vec<Vec<Index>> = Vec::new();
        for place in unknown {
            let op = &history[place].op;
            match classes.iter_mut().find(|class| history[class[0]].op == *op) {
                Some(class) => class.push(place),
                None => classes.push(vec![place]),
            }
        }
        let needed = |then: &OperationOf<M>| -> Vec<Class> {
            let answer = then.answer.as_ref().map(|(_, answer)| answer);
            let may_need = |class: &Class| model.may_need(&then.op, answer, &history[classes[*class][0]].op);
            (0..classes.len()).filter(may_need).collect()
        };
        let known = |operation: &OperationOf<M>| operation.answer.is_some();
        let needs = |operation| if known(operation) { needed(operation) } else { Vec::new() };
        let mut needs: Vec<Vec<Class>> = history.iter().map(needs).collect();
        let mut class_needs: Vec<Vec<Class>> =
            classes.iter().map(|class| needed(&history[class[0]])).collect();
        let mut demand = vec![0; classes.len()];
        needs.iter().flatten().for_each(|class| demand[*class] += 1);
        let mut by_demand: Vec<Class> = (0..classes.len()).collect();
        by_demand.sort_by_key(|class| demand[*class]);
        let mut rank = vec![0; classes.len()];
        by_demand.iter().enumerate().for_each(|(new, old)| rank[*old] = new);
        for list in needs.iter_mut().chain(&mut class_needs) {
            list.iter_mut().for_each(|class| *class = rank[*class]);
            list.sort_unstable();
        }
        let of_rank = |lists: &mut [Vec<Index>]| -> Vec<Vec<Index>> {
            by_demand.iter().map(|class| std::mem::take(&mut lists[*class])).collect()
        };
        let (classes, class_needs) = (of_rank(&mut classes), of_rank(&mut class_needs));
        let needed_until = needed_until(&returns, &needs, &class_needs);
        Search {
            model,
            history,
            names,
            returns,
            classes,
            used: BTreeMap::new(),
            needs,
            class_needs,
            needed_until,
            failed: BTreeMap::new(),
            remembered: 0,
            tries: 0,
            order: Vec::new(),
            furthest: Furthest { at: 0, order: Vec::new(), states: Vec::new() },
        }
    }

    fn run(mut self) -> Result<(), NotLinear> {
        let start = Frame {
            at: 0,
            state: self.model.first(),
            early: Vec::new(),
            took: None,
            unneeded: None,
            ways: Ways::default(),
            placed: 0,
        };
        let Some(start) = self.settle(start) else {
            return Ok(());
        };
        let mut stack = vec![start];
        while let Some(frame) = stack.last_mut() {
            if self.tries > TRIES_MAX + 8 * self.history.len() {
                return Err(NotLinear::Undecided(self.stuck()));
            }
            if let Some(next) = self.next(frame) {
                match self.settle(next) {
                    None => return Ok(()),
                    Some(next) if self.has_failed(&next) => self.leave(&next),
                    Some(next) => stack.push(next),
                }
                continue;
            }
            let frame = stack.pop().expect("it was the last just now");
            self.fail(&frame);
            self.leave(&frame);
        }
        Err(NotLinear::Stuck(self.stuck()))
    }

    /// The configuration after the next possible placement in `frame`, or `None` if all were tried. The
    /// search first tries the operation that returns next, then other open ones by return time, then unknown
    /// ones that these may need.
    fn next(&mut self, frame: &mut Frame<M::State>) -> Option<Frame<M::State>> {
        loop {
            let way = self.next_way(frame)?;
            if let Some(next) = self.placed(frame, way) {
                return Some(next);
            }
        }
    }

    fn next_way(&self, frame: &mut Frame<M::State>) -> Option<Way> {
        loop {
            match &mut frame.ways {
                Ways::Unseen => frame.ways = Ways::Known(self.open(frame), 0),
                Ways::Known(places, next) => match places.get(*next) {
                    Some(place) => {
                        *next += 1;
                        return Some(Way::Known(*place));
                    }
                    None => frame.ways = Ways::Unknown(self.wanted(frame), 0),
                },
                Ways::Unknown(classes, next) => {
                    let class = *classes.get(*next)?;
                    *next += 1;
                    return Some(Way::Unknown(class));
                }
            }
        }
    }

    fn open(&self, frame: &Frame<M::State>) -> Vec<Index> {
        let open = self.returns[frame.at].open.iter();
        open.filter(|place| frame.early.binary_search(place).is_err()).copied().collect()
    }

    /// Classes that open operations may need, directly or through other classes. Each has an unused operation
    /// that was called before this return.
    fn wanted(&self, frame: &Frame<M::State>) -> Vec<Class> {
        let now = self.returns[frame.at].now;
        let has_left = |class: &Class| {
            let next = self.classes[*class].get(self.used(*class));
            next.is_some_and(|place| self.history[*place].asked <= now)
        };
        let mut found = BTreeSet::new();
        let mut wanted: Vec<Class> = Vec::new();
        let mut take = |classes: &[Class], wanted: &mut Vec<Class>| {
            let new = classes.iter().filter(|class| has_left(class));
            wanted.extend(new.filter(|class| found.insert(**class)));
        };
        for place in self.open(frame) {
            take(&self.needs[place], &mut wanted);
        }
        let mut at = 0;
        while at < wanted.len() {
            take(&self.class_needs[wanted[at]], &mut wanted);
            at += 1;
        }
        wanted
    }

    /// The configuration after a placement, or `None` if it is impossible or useless.
    fn placed(&mut self, frame: &Frame<M::State>, way: Way) -> Option<Frame<M::State>> {
        // Of equal operations, the earliest can be placed wherever a later one can.
        let (place, took) = match way {
            Way::Known(place) => (place, None),
            Way::Unknown(class) => (self.classes[class][self.used(class)], Some(class)),
        };
        let state = self.step(&frame.state, place)?;
        // The unknown operation makes no difference here, so it should stay available.
        let without = frame.unneeded.as_ref().and_then(|before| self.step(before, place));
        if without.as_ref() == Some(&state) || (took.is_some() && state == frame.state) {
            return None;
        }
        let mut early = frame.early.clone();
        match took {
            None => early.insert(early.partition_point(|other| *other < place), place),
            Some(class) => *self.used.entry(class).or_default() += 1,
        }
        let placed = self.order.len();
        self.order.push(place);
        self.tries += 1;
        let unneeded = took.is_some().then(|| frame.state.clone());
        Some(Frame { at: frame.at, state, early, took, unneeded, ways: Ways::default(), placed })
    }

    /// Reverts the placements that led to `frame`.
    fn leave(&mut self, frame: &Frame<M::State>) {
        self.order.truncate(frame.placed);
        if let Some(class) = frame.took {
            match self.used(class) {
                1 => drop(self.used.remove(&class)),
                more => drop(self.used.insert(class, more - 1)),
            }
        }
    }

    fn used(&self, class: Class) -> usize {
        self.used.get(&class).copied().unwrap_or_default()
    }

    /// Places open operations that only read, and passes the returns of placed ones. `None` if all returns
    /// were passed.
    fn settle(&mut self, mut frame: Frame<M::State>) -> Option<Frame<M::State>> {
        loop {
            let Return { place, open, .. } = self.returns.get(frame.at)?;
            for other in open {
                if let Err(at) = frame.early.binary_search(other)
                    && self.only_reads(*other)
                    && self.step(&frame.state, *other).is_some()
                {
                    frame.early.insert(at, *other);
                    frame.unneeded = None;
                    self.order.push(*other);
                }
            }
            let Ok(at) = frame.early.binary_search(place) else {
                break;
            };
            frame.early.remove(at);
            frame.at += 1;
        }
        self.note(&frame);
        Some(frame)
    }

    fn step(&self, state: &M::State, place: Index) -> Option<M::State> {
        let operation = &self.history[place];
        self.model.step(state, &operation.op, operation.answer.as_ref().map(|(_, answer)| answer))
    }

    fn only_reads(&self, place: Index) -> bool {
        let operation = &self.history[place];
        operation.answer.as_ref().is_some_and(|(_, answer)| self.model.only_reads(&operation.op, answer))
    }

    fn note(&mut self, frame: &Frame<M::State>) {
        if frame.at > self.furthest.at || self.furthest.states.is_empty() {
            let order = self.order[self.order.len().saturating_sub(SHOWN_MAX)..].to_vec();
            self.furthest = Furthest { at: frame.at, order, states: Vec::new() };
        }
        let is_news = frame.at == self.furthest.at && !self.furthest.states.contains(&frame.state);
        if is_news && self.furthest.states.len() < STATES_MAX {
            self.furthest.states.push(frame.state.clone());
        }
    }

    fn has_failed(&self, frame: &Frame<M::State>) -> bool {
        if self.failed.is_empty() {
            return false;
        }
        let key = (frame.at, frame.state.clone(), frame.early.clone());
        let includes = |set: &Used| set.iter().all(|(class, count)| self.used(*class) >= *count);
        self.failed.get(&key).is_some_and(|sets| sets.iter().any(includes))
    }

    /// Stores a failed configuration.
    fn fail(&mut self, frame: &Frame<M::State>) {
        let matters = |class: &Class| self.needed_until[*class] >= frame.at;
        let used: Used = self
            .used
            .iter()
            .map(|(class, count)| (*class, *count))
            .filter(|(class, _)| matters(class))
            .collect();
        let sets = self.failed.entry((frame.at, frame.state.clone(), frame.early.clone())).or_default();
        let is_larger = |set: &Used| {
            let has = |class| set.binary_search_by_key(&class, |(class, _)| *class).map_or(0, |at| set[at].1);
            used.iter().all(|(class, count)| has(*class) >= *count)
        };
        sets.retain(|set| !is_larger(set));
        if sets.len() < SETS_MAX && self.remembered + used.len() <= REMEMBERED_MAX {
            self.remembered += used.len();
            sets.push(used);
        }
    }

    fn stuck(&self) -> Stuck {
        let Return { place, open, now } = &self.returns[self.furthest.at];
        let shown = |place: &Index| self.show(*place);
        let unknown = self.classes.iter().flatten().filter(|place| self.history[**place].asked <= *now);
        let others = open.iter().chain(unknown);
        let others = others.filter(|other| *other != place && !self.furthest.order.contains(other));
        Stuck {
            operation: self.names[*place],
            shown: self.show(*place),
            explained: self.furthest.at,
            order: self.furthest.order.iter().map(shown).collect(),
            states: self.furthest.states.iter().map(|state| format!("{state:?}")).collect(),
            open: others.map(shown).collect(),
        }
    }

    fn show(&self, place: Index) -> String {
        let Operation { client, op, asked, answer } = &self.history[place];
        let place = self.names[place];
        match answer {
            Some((at, answer)) => format!("#{place} client {client}, {asked} to {at}: {op:?} -> {answer:?}"),
            None => format!("#{place} client {client}, {asked} to unknown: {op:?}"),
        }
    }
}

/// For each class, the last return before which an operation may need it, directly or through another unknown
/// operation. Later, the number of its used operations does not matter.
fn needed_until(returns: &[Return], needs: &[Vec<Class>], class_needs: &[Vec<Class>]) -> Vec<usize> {
    let mut until = vec![0; class_needs.len()];
    for (at, one) in returns.iter().enumerate() {
        needs[one.place].iter().for_each(|class| until[*class] = at);
    }
    loop {
        let before = until.clone();
        for (then, firsts) in class_needs.iter().enumerate() {
            firsts.iter().for_each(|first| until[*first] = until[*first].max(until[then]));
        }
        if until == before {
            return until;
        }
    }
}

#[cfg(test)]
mod tests;
