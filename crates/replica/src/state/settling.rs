//! Settles commands whose results differ between replicas, or that compute without end, after their
//! slots have taken effect. It serves releases 0.2.0 and 0.3.0, and services without the setting `confirm`.
//!
//! ```text
//!   a replica sees other results than its own, or a command that computes for too long
//!     --Report--> log: the other replicas add their reports on this command
//!     n-f reports, f+1 of them equal --> that result counts; the others take it over
//!     no f+1 equal ones              --> the case waits for the other reports, for a limited time; then
//!                                        the reply becomes a fault; writes stay that f+1 replicas share;
//!                                        other entries are marked, and reading them is a fault
//!     f+1 replicas see no end        --> all replicas execute again without the command
//! ```
//!
//! Only the log decides, so a command has one result. Replicas that lie can open a case, but f+1 equal
//! reports include one of a correct replica. In hybrid groups, f+1 replicas are all that one may wait for.
//! There only the reports of all replicas show that a deterministic command did not get f+1 equal ones.

pub mod waits;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_app::state::is_event_key;
use smr_app::{CommandFault, Correction, Place, Write};
use smr_consensus::Group;
use smr_crypto::Digest;
use smr_wire::client::{CommandId, FaultModel};
use smr_wire::{ClientId, Outcome, ReplicaId, Slot};

use self::waits::{Overdue, Reason, Waits};
use crate::parameters::version::Version;
use crate::state::sessions::LogPosition;

/// A command in the block of a slot.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub struct CommandRun {
    pub block: Slot,
    pub place: Place,
}

/// The ordered statement of a replica about a command.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Report {
    pub run: CommandRun,
    /// The first word of the command, for people.
    pub word: String,
    pub finding: Finding,
    /// Whether the author knows of a replica with another result.
    pub differs: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Finding {
    /// The command ended.
    Ended(Account),
    /// It has computed for too long since its last operation on a lock.
    Endless,
}

/// The result of a command on one replica.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Account {
    /// The client and its command. `None` if another command started it.
    pub command: Option<(ClientId, CommandId)>,
    /// The encoded [`Outcome`].
    pub outcome: Part,
    /// The last write to each entry, sorted by table and key.
    pub writes: Vec<(Entry, Part)>,
}

/// An entry of a table.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub struct Entry {
    pub table: String,
    pub key: Vec<u8>,
}

/// A value in a report. Long ones are only named by their digests. Replicas cannot take them over.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Part {
    pub digest: Digest,
    pub bytes: Option<Vec<u8>>,
}

/// Longest value in a report.
const PART_BYTES_MAX: usize = 4 << 10;

/// Most bytes of an account, so that a report fits into a system command.
const ACCOUNT_BYTES_MAX: usize = 32 << 10;

/// Most open cases that one replica has begun, counted separately for commands that ended and others. It may
/// add its report to any number of cases that others have begun.
const BEGUN_MAX: usize = 8;

/// Cases that wait for their last reports count against [`BEGUN_MAX`] only from this number on. Otherwise a
/// crashed replica would slow the settling of a burst of mistakes down to a few cases in each wait.
const WAITING_MAX: usize = 256;

/// Most differences that one replica may claim within [`RANGE_SLOTS`] while all reports are equal.
const CLAIMS_MAX: usize = 8;

/// A case can be opened for this many slots after the block of its command. Replicas compare their results
/// within a second.
pub(crate) const RANGE_SLOTS: u64 = 4096;

/// Faults of programs that the state remembers for operators.
const FAULTS_KEPT: usize = 16;

impl Part {
    pub fn of(bytes: Vec<u8>) -> Part {
        let digest = Digest::of("SMRCLOUD-PART-V1", &[&bytes]);
        Part { digest, bytes: Some(bytes).filter(|bytes| bytes.len() <= PART_BYTES_MAX) }
    }

    fn is_sound(&self) -> bool {
        self.bytes.as_ref().is_none_or(|bytes| Digest::of("SMRCLOUD-PART-V1", &[bytes]) == self.digest)
    }
}

impl Account {
    pub fn new(command: Option<(ClientId, CommandId)>, outcome: &Outcome, writes: Vec<Write>) -> Account {
        let last: BTreeMap<Entry, Option<Vec<u8>>> = writes
            .into_iter()
            .map(|Write { table, key, value }| (Entry { table: table.to_string(), key }, value))
            .collect();
        let outcome = Part::of(smr_wire::encode(outcome));
        let mut room = ACCOUNT_BYTES_MAX - outcome.bytes.as_ref().map_or(0, Vec::len);
        let mut parts = Vec::new();
        for (entry, value) in last {
            let value = Part::of(smr_wire::encode(&value));
            let bytes = entry.table.len() + entry.key.len() + value.bytes.as_ref().map_or(0, Vec::len) + 64;
            // The rest stays unknown to the others, and what differs in it stays different.
            let Some(left) = room.checked_sub(bytes) else { break };
            room = left;
            parts.push((entry, value));
        }
        Account { command, outcome, writes: parts }
    }

    fn is_sound(&self) -> bool {
        self.outcome.is_sound()
            && self.writes.iter().all(|(_, value)| value.is_sound())
            && self.writes.is_sorted_by(|(one, _), (next, _)| one < next)
    }

    /// Equal for equal results, however much of them the report contains.
    fn digest(&self) -> Digest {
        let writes: Vec<_> = self.writes.iter().map(|(entry, value)| (entry, value.digest)).collect();
        Digest::of_value("SMRCLOUD-ACCOUNT-V1", &(&self.command, self.outcome.digest, writes))
    }
}

impl Finding {
    fn is_sound(&self) -> bool {
        match self {
            Finding::Ended(account) => account.is_sound(),
            Finding::Endless => true,
        }
    }

    fn digest(&self) -> Digest {
        match self {
            Finding::Ended(account) => account.digest(),
            Finding::Endless => Digest::of("SMRCLOUD-ENDLESS-V1", &[]),
        }
    }
}

/// What the log has decided about a command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Settled {
    pub run: CommandRun,
    pub verdict: Verdict,
}

impl Settled {
    /// The entries that become equal on all replicas.
    pub fn corrections(&self) -> &[Correction] {
        if let Verdict::Corrected { corrections, .. } = &self.verdict { corrections } else { &[] }
    }

    /// Whether states may have differed before.
    pub fn changes_state(&self) -> bool {
        self.verdict != Verdict::Stands
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// All replicas have the same result, as far as the reports show.
    Stands,
    /// Some replicas may have other results.
    Corrected {
        command: Option<(ClientId, CommandId)>,
        /// `None` if it is too long for a report. Then f+1 replicas have it.
        outcome: Option<Outcome>,
        corrections: Vec<Correction>,
    },
    /// The command never ends, so it does not begin.
    Endless,
}

/// A fault of the program that runs, for operators.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct ProgramFault {
    pub slot: Slot,
    /// The first word of the command, if it is text.
    pub command: String,
    pub kind: FaultKind,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum FaultKind {
    /// It computed without end.
    Endless,
    /// Its reply differed between replicas.
    Reply,
    /// It wrote different values into these entries.
    State(Vec<Entry>),
}

impl FaultKind {
    /// Leaves only the names of the collections.
    pub(crate) fn drop_keys(&mut self) {
        if let FaultKind::State(entries) = self {
            entries.iter_mut().for_each(|entry| entry.key.clear());
            entries.dedup();
        }
    }
}

/// Open cases and the last settled ones. Part of the replicated state.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Settling {
    open: BTreeMap<CommandRun, Case>,
    settled: BTreeSet<CommandRun>,
    /// Replicas whose result was not that of f+1 others, until a slot. Meanwhile they begin no cases on
    /// commands that ended. They add their reports to others, since the program may be to blame.
    barred: BTreeMap<ReplicaId, Slot>,
    /// Slots in which a replica claimed a difference that no report has shown.
    claims: BTreeMap<ReplicaId, Vec<Slot>>,
    faults: VecDeque<ProgramFault>,
    /// Stored after the fields of release 0.2.0; see [`crate::system::stored`].
    #[borsh(skip)]
    pub(crate) waits: Waits,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
struct Case {
    begun_by: ReplicaId,
    reports: BTreeMap<ReplicaId, Report>,
}

impl Settling {
    /// The last faults of the program, oldest first.
    pub fn faults(&self) -> impl Iterator<Item = &ProgramFault> {
        self.faults.iter()
    }

    pub(crate) fn faults_mut(&mut self) -> impl Iterator<Item = &mut ProgramFault> {
        self.faults.iter_mut()
    }

    /// Whether a replica begins no cases for now, since its results were wrong.
    pub fn is_barred(&self, replica: ReplicaId) -> bool {
        self.barred.contains_key(&replica)
    }

    pub fn has_open(&self) -> bool {
        !self.open.is_empty()
    }

    /// Whether a replica is to report on this command.
    pub fn is_open(&self, run: &CommandRun) -> bool {
        self.open.contains_key(run)
    }

    pub fn is_settled(&self, run: &CommandRun) -> bool {
        self.settled.contains(run)
    }

    /// Whether nothing more is expected of `author` on this command.
    pub fn has_report(&self, run: &CommandRun, author: ReplicaId) -> bool {
        self.settled.contains(run)
            || self.open.get(run).is_some_and(|case| case.reports.contains_key(&author))
    }

    /// Adds the report of `author`. Returns the decision if the case is settled by it.
    pub fn report(
        &mut self,
        author: ReplicaId,
        report: Report,
        at: LogPosition,
        group: &Group,
    ) -> Option<Settled> {
        let now = at.slot;
        self.forget(now);
        let run = report.run.clone();
        let counts = run.block <= now
            && now.since(run.block) < RANGE_SLOTS
            && !self.settled.contains(&run)
            && (self.open.contains_key(&run) || self.may_begin(author, &report.finding))
            && report.finding.is_sound();
        if !counts {
            return None;
        }
        let new = || Case { begun_by: author, reports: BTreeMap::new() };
        let case = self.open.entry(run.clone()).or_insert_with(new);
        case.reports.entry(author).or_insert(report);
        let verdict = self.decide(&run, at, group)?;
        Some(self.close(run, verdict))
    }

    /// Decides the cases that have waited long enough for their last reports.
    pub fn overdue(
        &mut self,
        author: ReplicaId,
        overdue: Overdue,
        at: LogPosition,
        group: &Group,
    ) -> Vec<Settled> {
        if let Reason::Witnessed { witness, block } = overdue.reason {
            return self.report_for(witness, author, block, at, group);
        }
        let due = self.waits.due(author, overdue, at.now, group);
        let decide = |run| {
            let verdict = self.differ(&run, at.version, group);
            self.close(run, verdict)
        };
        due.into_iter().map(decide).collect()
    }

    /// Adds the reports of `author` on `block` as those of `witness`. A replica that may lie cannot speak for
    /// another one.
    fn report_for(
        &mut self,
        witness: ReplicaId,
        author: ReplicaId,
        block: Slot,
        at: LogPosition,
        group: &Group,
    ) -> Vec<Settled> {
        if group.model != FaultModel::Crash || !group.contains(witness) {
            return Vec::new();
        }
        let runs = self.waits.runs().filter(|run| run.block == block);
        let reports: Vec<Report> =
            runs.filter_map(|run| self.open.get(run)?.reports.get(&author)).cloned().collect();
        // A replica that lagged may have many other results, and only that replica begins their cases.
        let barred = self.barred.clone();
        let settled =
            reports.into_iter().filter_map(|report| self.report(witness, report, at, group)).collect();
        self.barred = barred;
        settled
    }

    fn close(&mut self, run: CommandRun, verdict: Verdict) -> Settled {
        self.open.remove(&run);
        self.waits.retain(|waiting| *waiting != run);
        self.settled.insert(run.clone());
        Settled { run, verdict }
    }

    fn may_begin(&self, author: ReplicaId, finding: &Finding) -> bool {
        let ended = |finding: &Finding| matches!(finding, Finding::Ended(_));
        let is_alike = |(run, case): &(&CommandRun, &Case)| {
            case.begun_by == author
                && !(self.waits.contains(run) && self.waits.count() < WAITING_MAX)
                && case.reports.get(&author).is_some_and(|own| ended(&own.finding) == ended(finding))
        };
        // A command without end stops all others, so every replica may report it.
        let may_accuse = !ended(finding) || !self.is_barred(author);
        may_accuse && self.open.iter().filter(is_alike).count() < BEGUN_MAX
    }

    /// Whether a difference counts that only this replica knows of. It costs a checkpoint.
    fn may_claim(&self, author: ReplicaId) -> bool {
        self.claims.get(&author).is_none_or(|slots| slots.len() < CLAIMS_MAX)
    }

    /// Lets all but f replicas begin cases again, those first whose mistakes are oldest. If more had other
    /// results, the program is to blame.
    fn pardon(&mut self, group: &Group) {
        let mut latest: Vec<(Slot, ReplicaId)> =
            self.barred.iter().map(|(author, until)| (*until, *author)).collect();
        latest.sort_unstable();
        let surplus = latest.len().saturating_sub(group.faults.into());
        for (_, author) in &latest[..surplus] {
            self.barred.remove(author);
        }
    }

    /// Whether a report of `author` would count now.
    pub fn accepts(&self, author: ReplicaId, report: &Report) -> bool {
        let Report { run, finding, .. } = report;
        !self.has_report(run, author) && (self.is_open(run) || self.may_begin(author, finding))
    }

    fn forget(&mut self, now: Slot) {
        self.claims.retain(|_, slots| {
            slots.retain(|slot| now.since(*slot) < RANGE_SLOTS);
            !slots.is_empty()
        });
        self.barred.retain(|_, until| *until > now);
        let is_recent = |run: &CommandRun| now.since(run.block) < RANGE_SLOTS;
        self.open.retain(|run, _| is_recent(run));
        self.waits.retain(is_recent);
        self.settled.retain(is_recent);
    }

    fn decide(&mut self, run: &CommandRun, at: LogPosition, group: &Group) -> Option<Verdict> {
        let (reports, now) = (&self.open[run].reports, at.slot);
        if reports.len() < group.available() {
            return None;
        }
        let shared = shared(reports.values().map(|report| (report.finding.digest(), report)), group);
        if let Some(Report { word, finding, .. }) = shared {
            let Finding::Ended(account) = finding else {
                let word = word.clone();
                return Some(self.endless(run, word));
            };
            let digest = finding.digest();
            let is_other = |report: &Report| {
                matches!(report.finding, Finding::Ended(_)) && report.finding.digest() != digest
            };
            let others: Vec<ReplicaId> =
                reports.iter().filter(|(_, report)| is_other(report)).map(|(author, _)| *author).collect();
            let claims = reports.iter().filter(|(author, report)| report.differs && self.may_claim(**author));
            let claims: Vec<ReplicaId> = claims.map(|(author, _)| *author).collect();
            if others.is_empty() && claims.is_empty() {
                return Some(Verdict::Stands);
            }
            // Without its bytes, no replica can take a value over.
            let bytes = |part: &Part| self.bytes_of(run, part);
            let corrections = account.writes.iter().filter_map(|(entry, value)| {
                bytes(value).and_then(|bytes| run.correction(entry, Some(bytes)))
            });
            let verdict = Verdict::Corrected {
                command: account.command,
                outcome: bytes(&account.outcome).and_then(|bytes| outcome(bytes)),
                corrections: corrections.collect(),
            };
            if others.is_empty() {
                claims.into_iter().for_each(|author| self.claims.entry(author).or_default().push(now));
            }
            self.barred.extend(others.into_iter().map(|author| (author, now.plus(RANGE_SLOTS))));
            self.pardon(group);
            return Some(verdict);
        }
        // f of the reports in a hybrid group may be lies, and f correct replicas may be late.
        let enough = if group.model == FaultModel::Hybrid { group.size() } else { group.available() };
        if reports.len() < enough {
            return None;
        }
        let endless = reports.values().filter(|report| report.finding == Finding::Endless).count();
        // One lie about the end, or one process without memory, must not undo a reply that clients have.
        if reports.len() - endless < group.available() && reports.len() < group.size() {
            return None;
        }
        if reports.len() < group.size() && at.version >= Version::V0_3_0 {
            self.waits.begin(run, at.now);
            return None;
        }
        Some(self.differ(run, at.version, group))
    }

    fn endless(&mut self, run: &CommandRun, word: String) -> Verdict {
        self.note(ProgramFault { slot: run.block, command: word, kind: FaultKind::Endless });
        Verdict::Endless
    }

    /// The bytes of a value, from any report that has them.
    fn bytes_of(&self, run: &CommandRun, part: &Part) -> Option<&Vec<u8>> {
        let reports = self.open[run].reports.values();
        let accounts = reports.filter_map(|report| match &report.finding {
            Finding::Ended(account) => Some(account),
            Finding::Endless => None,
        });
        let parts = accounts
            .flat_map(|account| account.writes.iter().map(|(_, value)| value).chain([&account.outcome]));
        parts.filter(|other| other.digest == part.digest).find_map(|other| other.bytes.as_ref())
    }

    /// Decides on each part of a result alone.
    fn differ(&mut self, run: &CommandRun, version: Version, group: &Group) -> Verdict {
        let reports = &self.open[run].reports;
        let word = reports.values().next().map(|report| report.word.clone()).unwrap_or_default();
        let accounts: Vec<&Account> = reports
            .values()
            .filter_map(|report| match &report.finding {
                Finding::Ended(account) => Some(account),
                Finding::Endless => None,
            })
            .collect();
        let commands = accounts.iter().map(|account| (account.command, account.command));
        let command = shared(commands, group).flatten();
        let outcomes = accounts.iter().map(|account| (account.outcome.digest, &account.outcome));
        let reply = shared(outcomes, group);
        let entries: BTreeSet<&Entry> =
            accounts.iter().flat_map(|account| account.writes.iter().map(|(entry, _)| entry)).collect();
        let (mut corrections, mut differing) = (Vec::new(), Vec::new());
        for entry in entries {
            let values = accounts.iter().filter_map(|account| {
                let found = account.writes.binary_search_by_key(&entry, |(entry, _)| entry).ok()?;
                let value = &account.writes[found].1;
                Some((value.digest, value))
            });
            let agreed = shared(values.clone(), group);
            let value = agreed.and_then(|value| self.bytes_of(run, value));
            // A long event that a quorum shares stays, because subscribers may have it. Other replicas heal.
            let sharers = values.filter(|(digest, _)| agreed.is_some_and(|it| it.digest == *digest));
            if value.is_none() && is_event_key(&entry.key) && sharers.count() >= group.available() {
                continue;
            }
            if value.is_none() {
                differing.push(entry.clone());
            }
            corrections.extend(run.correction(entry, value));
        }
        let differs = Outcome::Fault(fault_text(CommandFault::RepliesDiffer, version));
        let outcome = match reply {
            None => Some(differs),
            Some(part) => self.bytes_of(run, part).and_then(|bytes| outcome(bytes)),
        };
        let slot = run.block;
        if reply.is_none() {
            self.note(ProgramFault { slot, command: word.clone(), kind: FaultKind::Reply });
        }
        if !differing.is_empty() {
            self.note(ProgramFault { slot, command: word, kind: FaultKind::State(differing) });
        }
        Verdict::Corrected { command, outcome, corrections }
    }

    fn note(&mut self, fault: ProgramFault) {
        self.faults.push_back(fault);
        if self.faults.len() > FAULTS_KEPT {
            self.faults.pop_front();
        }
    }
}

impl CommandRun {
    /// The correction of an entry: to the encoded value, or to a mark if there is none.
    fn correction(&self, entry: &Entry, value: Option<&Vec<u8>>) -> Option<Correction> {
        let value = match value {
            Some(bytes) => Some(smr_wire::decode(bytes, bytes.len()).ok()?),
            None => None,
        };
        let Entry { table, key } = entry.clone();
        Some(Correction { block: self.block, place: self.place.clone(), table, key, value })
    }
}

/// The text that the client of a command gets for `fault`. It is part of the replicated result.
pub(crate) fn fault_text(fault: CommandFault, version: Version) -> String {
    match fault {
        CommandFault::RepliesDiffer | CommandFault::ReadsDiffering if version >= Version::V0_4_0 => format!(
            "{fault}. Take time and random values from ctx, or use uuid4 or randomUUID with deterministic = true; \
             cryptographic sources always differ"
        ),
        _ => fault.to_string(),
    }
}

fn outcome(bytes: &[u8]) -> Option<Outcome> {
    smr_wire::decode(bytes, bytes.len()).ok()
}

/// The value whose key f+1 replicas share.
fn shared<K: Ord, V>(all: impl Iterator<Item = (K, V)>, group: &Group) -> Option<V> {
    let mut counts: BTreeMap<K, (usize, V)> = BTreeMap::new();
    for (key, value) in all {
        counts.entry(key).or_insert((0, value)).0 += 1;
    }
    counts.into_values().find(|(count, _)| *count >= group.one_correct()).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;
    use smr_crypto::PublicKey;
    use smr_wire::{RequestNumber, SessionId, Timestamp};

    use super::waits::WAIT_MS;
    use super::*;
    use crate::common::genesis;

    const CLIENT: ClientId = ClientId(PublicKey([1; 32]));
    const COMMAND: CommandId = CommandId { session: SessionId(1), number: RequestNumber(1) };

    fn run(block: u64) -> CommandRun {
        let place = Place { slot: Slot(block), position: 0, path: vec![], history: Digest::default() };
        CommandRun { block: Slot(block), place }
    }

    /// The command answered `reply`, and wrote `value` into `a`, and 7 into `b`.
    fn ended(block: u64, reply: &str, value: u8) -> Report {
        let write = |key: &str, value| Write { table: "t".into(), key: key.into(), value: Some(vec![value]) };
        let outcome = Outcome::Answer(reply.into());
        let account = Account::new(Some((CLIENT, COMMAND)), &outcome, vec![write("a", value), write("b", 7)]);
        Report { run: run(block), word: "w".into(), finding: Finding::Ended(account), differs: false }
    }

    fn endless(block: u64) -> Report {
        Report { run: run(block), word: "w".into(), finding: Finding::Endless, differs: false }
    }

    struct Bench {
        group: Group,
        settling: Settling,
        at: LogPosition,
    }

    impl Bench {
        fn new(protocol: ProtocolName) -> Bench {
            let at = LogPosition { slot: Slot(10), now: Timestamp(100), version: Version::LATEST };
            Bench { group: genesis(protocol, 1).group(), settling: Settling::default(), at }
        }

        fn report(&mut self, author: u16, report: Report) -> Option<Verdict> {
            let settled = self.settling.report(ReplicaId(author), report, self.at, &self.group);
            settled.map(|settled| settled.verdict)
        }

        fn overdue(&mut self, author: u16, end: u64, reason: Reason) -> Option<Verdict> {
            let overdue = Overdue { end: Slot(end), reason };
            let mut settled = self.settling.overdue(ReplicaId(author), overdue, self.at, &self.group);
            settled.pop().map(|settled| settled.verdict)
        }

        /// The verdict after the last of these reports, of the replicas 0, 1, 2...
        fn verdict(&mut self, reports: impl IntoIterator<Item = Report>) -> Option<Verdict> {
            let verdicts: Vec<_> =
                (0..).zip(reports).map(|(author, report)| self.report(author, report)).collect();
            let (last, earlier) = verdicts.split_last().expect("some");
            assert!(earlier.iter().all(Option::is_none), "too early: {earlier:?}");
            last.clone()
        }

        fn kinds(&self) -> Vec<&FaultKind> {
            self.settling.faults().map(|fault| &fault.kind).collect()
        }
    }

    type Corrected = (Vec<u8>, Option<Option<Vec<u8>>>);

    fn corrected(verdict: Option<Verdict>) -> (Option<Outcome>, Vec<Corrected>) {
        let Some(Verdict::Corrected { outcome, corrections, .. }) = verdict else { panic!("{verdict:?}") };
        let entries = corrections.into_iter().map(|correction| (correction.key, correction.value));
        (outcome, entries.collect())
    }

    #[test]
    fn equal_reports_let_the_result_stand() {
        let mut bench = Bench::new(ProtocolName::Pbft);
        assert_eq!(bench.verdict([1, 1, 1].map(|value| ended(1, "x", value))), Some(Verdict::Stands));
        assert_eq!(bench.report(3, ended(1, "y", 9)), None, "the case is closed");
        assert!(bench.kinds().is_empty());
    }

    #[test]
    fn one_replica_of_a_crash_service_undoes_no_command_that_ended_on_the_others() {
        let reports = [endless(1), ended(1, "x", 1), ended(1, "x", 1)];
        assert_eq!(Bench::new(ProtocolName::Paxos).verdict(reports), Some(Verdict::Stands));
    }

    #[test]
    fn a_result_that_a_late_replica_lacks_is_taken_over_without_its_report() {
        let mut bench = Bench::new(ProtocolName::Pbft);
        let first = Report { differs: true, ..ended(1, "x", 1) };
        let (outcome, _) = corrected(bench.verdict([first, ended(1, "x", 1), ended(1, "x", 1)]));
        assert_eq!(outcome, Some(Outcome::Answer("x".into())));
    }

    #[test]
    fn a_liar_changes_no_result_and_begins_no_case_for_a_while() {
        let mut bench = Bench::new(ProtocolName::Pbft);
        let verdict = bench.verdict([ended(1, "lie", 9), ended(1, "x", 1), ended(1, "x", 1)]);
        let (outcome, entries) = corrected(verdict);
        assert_eq!(outcome, Some(Outcome::Answer("x".into())));
        assert_eq!(entries, [(b"a".to_vec(), Some(Some(vec![1]))), (b"b".to_vec(), Some(Some(vec![7])))]);
        assert!(bench.kinds().is_empty(), "the program is not to blame");
        assert_eq!(bench.report(0, ended(2, "lie", 9)), None);
        assert!(!bench.settling.is_open(&run(2)));
    }

    #[test]
    fn at_most_f_replicas_are_barred_from_beginning_cases() {
        let mut bench = Bench::new(ProtocolName::Pbft);
        // A random reply puts another replica into the minority each time.
        for (block, other) in [(1, 0), (2, 1), (3, 2)] {
            let reply = |author| ended(block, if author == other { "y" } else { "x" }, 1);
            assert_eq!((0..4).filter_map(|author| bench.report(author, reply(author))).count(), 1);
            assert!(bench.settling.is_barred(ReplicaId(other)));
        }
        assert_eq!((0..4).filter(|replica| bench.settling.is_barred(ReplicaId(*replica))).count(), 1);
        assert!(bench.settling.accepts(ReplicaId(0), &ended(4, "x", 1)));
    }

    #[test]
    fn what_no_f_plus_1_replicas_share_becomes_a_fault_and_the_rest_stays() {
        let mut bench = Bench::new(ProtocolName::Pbft);
        let (outcome, entries) = corrected(bench.verdict([
            ended(1, "x", 1),
            ended(1, "y", 2),
            ended(1, "z", 3),
            ended(1, "w", 4),
        ]));
        assert_eq!(outcome, Some(Outcome::Fault(fault_text(CommandFault::RepliesDiffer, Version::LATEST))));
        assert_eq!(entries, [(b"a".to_vec(), None), (b"b".to_vec(), Some(Some(vec![7])))]);
        let entry = Entry { table: "t".into(), key: b"a".to_vec() };
        assert_eq!(bench.kinds(), [&FaultKind::Reply, &FaultKind::State(vec![entry])]);
    }

    #[test]
    fn the_fault_of_a_differing_reply_names_the_cure_from_release_0_4_0_on() {
        for (version, end) in [(Version::V0_3_0, "has had its effect"), (Version::V0_4_0, "always differ")] {
            let mut bench = Bench::new(ProtocolName::Paxos);
            bench.at.version = version;
            let (outcome, _) = corrected(bench.verdict(["x", "y", "z"].map(|reply| ended(1, reply, 1))));
            assert!(matches!(&outcome, Some(Outcome::Fault(text)) if text.ends_with(end)), "{outcome:?}");
        }
    }

    #[test]
    fn the_last_report_saves_a_value_that_one_odd_replica_lacks() {
        let mut bench = Bench::new(ProtocolName::Paxos);
        let (outcome, entries) =
            corrected(bench.verdict([ended(1, "odd", 9), ended(1, "x", 1), ended(1, "x", 1)]));
        assert_eq!((outcome, &entries[0].1), (Some(Outcome::Answer("x".into())), &Some(Some(vec![1]))));
        assert!(bench.kinds().is_empty());
        assert_eq!(bench.settling.waits, Waits::default());
    }

    #[test]
    fn the_log_of_release_0_2_0_decides_without_the_last_report() {
        let mut bench = Bench::new(ProtocolName::Paxos);
        bench.at.version = Version::V0_2_0;
        let (_, entries) = corrected(bench.verdict([ended(1, "odd", 9), ended(1, "x", 1)]));
        assert_eq!(entries[0], (b"a".to_vec(), None));
    }

    #[test]
    fn a_case_waits_for_its_last_report_by_the_agreed_time() {
        let mut bench = Bench::new(ProtocolName::Paxos);
        assert_eq!(bench.verdict([ended(1, "odd", 9), ended(1, "x", 1)]), None);
        bench.at.now = Timestamp(99 + WAIT_MS);
        assert_eq!([0, 1].map(|author| bench.overdue(author, 9, Reason::Timeout)), [None, None]);
        bench.at.now = Timestamp(100 + WAIT_MS);
        assert_eq!(corrected(bench.overdue(0, 9, Reason::Timeout)).1[0], (b"a".to_vec(), None));
        assert_eq!(bench.overdue(0, 9, Reason::Timeout), None, "the case is closed");
    }

    #[test]
    fn the_wait_ends_early_if_the_logs_of_f_plus_1_replicas_fill() {
        let mut bench = Bench::new(ProtocolName::Paxos);
        assert_eq!(bench.verdict([ended(5, "odd", 9), ended(5, "x", 1)]), None);
        assert_eq!([0, 0].map(|author| bench.overdue(author, 9, Reason::LogFills)), [None, None]);
        assert_eq!(bench.overdue(2, 4, Reason::LogFills), None, "it lags behind the command");
        assert!(bench.overdue(1, 9, Reason::LogFills).is_some());
    }

    #[test]
    fn a_report_counts_for_a_silent_witness_only_under_crash_faults() {
        let witnessed =
            |witness, block| Reason::Witnessed { witness: ReplicaId(witness), block: Slot(block) };
        let mut bench = Bench::new(ProtocolName::Paxos);
        assert_eq!(bench.verdict([ended(5, "changed", 9), ended(5, "x", 1)]), None);
        for other in [witnessed(2, 4), witnessed(3, 5), witnessed(1, 5), witnessed(0, 5)] {
            assert_eq!(bench.overdue(1, 9, other), None, "{other:?}");
        }
        assert_eq!(corrected(bench.overdue(1, 9, witnessed(2, 5))).1[0].1, Some(Some(vec![1])));
        assert!(bench.kinds().is_empty() && !bench.settling.is_barred(ReplicaId(0)));

        let mut bench = Bench::new(ProtocolName::Pbft);
        assert_eq!(bench.verdict([ended(5, "lie", 9), ended(5, "x", 1), ended(5, "y", 2)]), None);
        assert_eq!(bench.overdue(0, 9, witnessed(3, 5)), None);
    }

    #[test]
    fn waiting_cases_leave_room_for_further_ones_up_to_a_limit() {
        let mut bench = Bench::new(ProtocolName::Paxos);
        bench.at.slot = Slot(1000);
        for block in 1..1000 {
            assert_eq!(bench.verdict([ended(block, "odd", 9), ended(block, "x", 1)]), None);
        }
        assert_eq!(bench.settling.waits.count(), WAITING_MAX);
    }

    #[test]
    fn in_a_hybrid_group_one_liar_and_one_late_replica_decide_nothing() {
        let mut bench = Bench::new(ProtocolName::Minbft);
        assert_eq!(bench.verdict([ended(1, "x", 1), ended(1, "lie", 9)]), None);
        bench.at.now = Timestamp(100 + WAIT_MS);
        assert_eq!(bench.overdue(1, 9, Reason::Timeout), None);
        let (outcome, _) = corrected(bench.report(2, ended(1, "x", 1)));
        assert_eq!(outcome, Some(Outcome::Answer("x".into())));
    }

    #[test]
    fn a_command_does_not_begin_if_f_plus_1_replicas_see_no_end() {
        let mut bench = Bench::new(ProtocolName::Pbft);
        let verdict = bench.verdict([endless(1), ended(1, "x", 1), endless(1)]);
        assert_eq!(verdict, Some(Verdict::Endless));
        assert_eq!(bench.kinds(), [&FaultKind::Endless]);
        // One faulty replica cannot stop a command that ends.
        let verdict = bench.verdict([endless(2), ended(2, "x", 1), ended(2, "x", 1)]);
        assert_eq!(verdict, Some(Verdict::Stands));
    }

    #[test]
    fn one_lie_about_the_end_does_not_undo_a_reply_that_all_others_share() {
        let mut bench = Bench::new(ProtocolName::Pbft);
        assert_eq!(bench.verdict([endless(1), ended(1, "x", 1), ended(1, "x", 2)]), None);
        let (outcome, entries) = corrected(bench.report(3, ended(1, "x", 3)));
        assert_eq!(outcome, Some(Outcome::Answer("x".into())));
        assert_eq!(entries[0], (b"a".to_vec(), None));
    }

    #[test]
    fn claims_without_a_differing_report_count_a_few_times() {
        let mut bench = Bench::new(ProtocolName::Pbft);
        let mut claim = |block| {
            let first = Report { differs: true, ..ended(block, "x", 1) };
            bench.verdict([first, ended(block, "x", 1), ended(block, "x", 1)])
        };
        let stands: Vec<bool> = (1..=10).map(|block| claim(block) == Some(Verdict::Stands)).collect();
        assert_eq!(stands.iter().position(|stands| *stands), Some(CLAIMS_MAX));
    }

    #[test]
    fn values_that_do_not_match_their_digests_are_not_taken_over() {
        let mut bench = Bench::new(ProtocolName::Pbft);
        let mut forged = ended(1, "x", 1);
        let Finding::Ended(account) = &mut forged.finding else { unreachable!() };
        account.outcome.bytes = Some(vec![1]);
        assert_eq!(bench.report(0, forged), None);
        assert!(!bench.settling.is_open(&run(1)));
    }

    #[test]
    fn one_replica_begins_few_cases_and_joins_all_others() {
        let mut bench = Bench::new(ProtocolName::Pbft);
        (1..=10).for_each(|block| drop(bench.report(0, ended(block, "x", 1))));
        assert_eq!((1..=10).filter(|block| bench.settling.is_open(&run(*block))).count(), BEGUN_MAX);
        assert_eq!(bench.report(0, endless(10)), None);
        assert!(bench.settling.is_open(&run(10)), "nothing else may hold up a command without end");
        assert_eq!(bench.report(1, ended(9, "x", 1)), None);
        assert_eq!(bench.report(0, ended(9, "x", 1)), None);
        assert!(bench.settling.has_report(&run(9), ReplicaId(0)));
    }
}
