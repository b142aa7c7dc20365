//! One closed-loop client: it sends an operation, checks the answer, and sends the next one.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use smr_client::{Client, Failure, Trouble};
use smr_text::untrusted::one_line;

use super::answers::{Answers, LAST_ANSWERS};
use super::generator::{Generator, Operation};
use super::inserts::Inserts;
use super::record::Record;
use super::report::{Kind, Tally};
use super::workload::Workload;

/// The state that all clients of a run share.
#[derive(Debug)]
pub(crate) struct Load {
    records: u64,
    /// Whether an update writes all fields. Then it does not read the record first.
    writes_all_fields: bool,
    inserts: Mutex<Inserts>,
    /// Number of records that were accessed in sequence.
    turn: AtomicU64,
    pub(crate) answers: Answers,
}

impl Load {
    pub(crate) fn new(workload: &Workload) -> Load {
        Load {
            records: workload.records,
            writes_all_fields: workload.writes_all_fields,
            inserts: Mutex::new(Inserts::after(workload.records)),
            turn: AtomicU64::new(0),
            answers: Answers::new(),
        }
    }

    fn inserts(&self) -> MutexGuard<'_, Inserts> {
        self.inserts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The end of a run.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Until {
    /// Loads all records and does nothing else.
    Loaded,
    /// Ends after `operations` operations of all clients together, or at `end`.
    Measured { operations: u64, end: Option<Instant> },
}

pub(crate) struct Worker {
    client: Client,
    generator: Generator,
    load: Arc<Load>,
    /// Operations that all clients have begun. While they load, this is the next record.
    begun: Arc<AtomicU64>,
    tally: Tally,
    /// Time after which the client waits for no answer.
    waits_until: Option<Instant>,
}

impl Worker {
    pub(crate) fn new(
        client: Client,
        generator: Generator,
        load: Arc<Load>,
        begun: Arc<AtomicU64>,
    ) -> Worker {
        Worker { client, generator, load, begun, tally: Tally::default(), waits_until: None }
    }

    /// Opens the session, so that the measurement does not contain that.
    pub(crate) async fn greet(client: Client) -> Result<(), String> {
        client.call(b"size".to_vec()).await.map(drop).map_err(|failure| reason(&failure))
    }

    /// Checks that the records exist, if the run does not load them. It reads only the first and the last
    /// one. A record that is missing later counts as a wrong answer.
    pub(crate) async fn find_records(client: &Client, workload: &Workload) -> Result<(), String> {
        let generator = Generator::new(workload.clone(), 0);
        for record in [0, workload.records - 1] {
            let key = generator.key(record);
            let answer = client.call(format!("get {key}").into_bytes()).await;
            let value = answer.map_err(|failure| reason(&failure))?.outcome;
            if generator.read(value).is_err() {
                return Err(format!("the records of this workload are not there: {key} is none of them"));
            }
        }
        Ok(())
    }

    /// Runs until its end, or until the service does not answer any more.
    pub(crate) async fn run(mut self, until: Until) -> Tally {
        if let Until::Measured { end: Some(end), .. } = until {
            self.waits_until = Some(end + LAST_ANSWERS);
        }
        while self.continues(until)
            && !self.tally.is_hopeless()
            && Instant::now() < self.load.answers.deadline()
        {
            match until {
                Until::Loaded => {
                    let record = self.begun.fetch_add(1, Ordering::Relaxed);
                    if record >= self.load.records {
                        break;
                    }
                    self.put(Kind::Insert, record).await;
                }
                Until::Measured { .. } => self.operate().await,
            }
        }
        self.tally
    }

    fn continues(&self, until: Until) -> bool {
        match until {
            Until::Loaded => true,
            Until::Measured { operations, end } => {
                end.is_none_or(|end| Instant::now() < end)
                    && self.begun.fetch_add(1, Ordering::Relaxed) < operations
            }
        }
    }

    async fn operate(&mut self) {
        let present = self.load.inserts().present();
        match self.generator.next(present, &self.load.turn) {
            Operation::Read { record } => {
                let began = Instant::now();
                if self.read(record).await.is_some() {
                    self.tally.done(Kind::Read, began.elapsed());
                }
            }
            Operation::Update { record } if self.load.writes_all_fields => {
                self.put(Kind::Update, record).await;
            }
            Operation::Update { record } => self.change(Kind::Update, record).await,
            Operation::Insert => {
                let record = self.load.inserts().begin();
                if self.put(Kind::Insert, record).await {
                    self.load.inserts().done(record);
                } else {
                    self.load.inserts().lost(record);
                }
            }
            Operation::Scan { record, records } => self.scan(record, records).await,
            Operation::ReadModifyWrite { record } => self.change(Kind::ReadModifyWrite, record).await,
        }
    }

    async fn read(&mut self, record: u64) -> Option<Record> {
        let value = self.ask(format!("get {}", self.generator.key(record)).into_bytes()).await?;
        let wrong = |value: Vec<u8>| {
            self.tally.wrong(if value.starts_with(b"error") {
                format!("a get was answered {}", beginning(&value))
            } else {
                format!("a value of {} bytes is no record of this workload", value.len())
            });
        };
        self.generator.read(value).map_err(wrong).ok()
    }

    /// Writes a new value. Returns whether the answer was `ok`.
    async fn put(&mut self, kind: Kind, record: u64) -> bool {
        let value = self.generator.value();
        let began = Instant::now();
        let is_written = self.write(record, &value).await;
        if is_written {
            self.tally.done(kind, began.elapsed());
        }
        is_written
    }

    async fn write(&mut self, record: u64, value: &[u8]) -> bool {
        let command = [format!("put {} ", self.generator.key(record)).as_bytes(), value].concat();
        let Some(answer) = self.ask(command).await else { return false };
        if answer != b"ok" {
            self.tally.wrong(format!("a put was answered {}", beginning(&answer)));
        }
        answer == b"ok"
    }

    async fn scan(&mut self, record: u64, records: u32) {
        let began = Instant::now();
        let command = format!("scan {} {records}", self.generator.key(record));
        let Some(answer) = self.ask(command.into_bytes()).await else { return };
        self.tally.done(Kind::Scan, began.elapsed());
        match answer.iter().filter(|byte| **byte == b'\n').count() {
            lines if lines == 0 || lines > records as usize => {
                self.tally.wrong(format!("a scan for {records} records gave {lines}"));
            }
            lines => self.tally.short_scans += u64::from(lines < records as usize),
        }
    }

    /// Reads a record, changes it and writes it back. So `kv`, which stores whole values, updates a single
    /// field.
    async fn change(&mut self, kind: Kind, record: u64) {
        let began = Instant::now();
        let Some(read) = self.read(record).await else { return };
        let value = self.generator.updated(read);
        if self.write(record, &value).await {
            self.tally.done(kind, began.elapsed());
        }
    }

    /// The certified answer to a command. A missing answer is counted.
    async fn ask(&mut self, command: Vec<u8>) -> Option<Vec<u8>> {
        let called = self.load.answers.call(&self.client, command, self.waits_until).await;
        match called.map_err(|why| self.tally.unanswered(why)).ok()? {
            Ok(answer) => Some(answer),
            Err(failure @ (Failure::Fault(_) | Failure::Refused(_))) => {
                self.tally.wrong(failure.to_string());
                None
            }
            Err(failure) => {
                self.tally.unanswered(reason(&failure));
                None
            }
        }
    }
}

/// Most bytes of an unexpected answer that are shown.
const SHOWN_BYTES: usize = 60;

fn beginning(answer: &[u8]) -> String {
    one_line(&String::from_utf8_lossy(&answer[..answer.len().min(SHOWN_BYTES)]))
}

/// The reason for a missing answer, without details of the command, so that equal reasons are counted
/// together.
pub(crate) fn reason(failure: &Failure) -> String {
    match failure {
        Failure::Unknown(unknown) => match unknown.last.as_ref().and_then(Trouble::obstacle) {
            Some(last) => format!("no answer in time; last, {last}"),
            None => "no answer in time".to_owned(),
        },
        other => other.to_string(),
    }
}
