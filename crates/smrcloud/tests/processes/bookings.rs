//! A load whose history can be checked: clients contend for two slots, and create slots of their own.

use std::process::Output;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant, SystemTime};

use smr_sim::check::linear::{Model, Operation, check_parts};

const SLOTS: [&str; 2] = ["mon", "tue"];

/// The application that keeps the slots.
#[derive(Clone, Copy)]
pub(crate) enum Desk {
    Clinic,
    Kv,
}

/// Two clients. They stop when this value is dropped.
pub(crate) struct Load {
    ends: Arc<AtomicBool>,
    clients: Vec<JoinHandle<Seen>>,
}

/// A linearizable history.
pub(crate) struct Checked {
    pub(crate) calls: usize,
    pub(crate) answered: usize,
    /// The slots whose creation was acknowledged, each with that time.
    pub(crate) created: Vec<(String, SystemTime)>,
}

type Seen = (Vec<Operation<Call, bool>>, Vec<(String, SystemTime)>);

impl Load {
    /// `call` runs `smrcloud call` with a command. Each client makes a `pause` after three commands.
    pub(crate) fn start(
        desk: Desk,
        pause: Duration,
        call: impl Fn(&str) -> Output + Send + Sync + 'static,
    ) -> Load {
        for slot in SLOTS {
            let created = call(&desk.create(slot));
            assert!(created.status.success(), "{}", String::from_utf8_lossy(&created.stderr));
        }
        let (call, began, ends) = (Arc::new(call), Instant::now(), Arc::new(AtomicBool::new(false)));
        let client = |client: usize| {
            let (call, ends) = (call.clone(), ends.clone());
            spawn(move || {
                let now = || u64::try_from(began.elapsed().as_micros()).expect("a short time");
                let (mut history, mut created) = (Vec::new(), Vec::new());
                for turn in (0..).take_while(|_| !ends.load(Relaxed)) {
                    for verb in ["book", "cancel"] {
                        let (op, asked) =
                            (Call { verb, slot: SLOTS[turn % 2], patient: format!("p{client}") }, now());
                        let answer = has_changed(&call(&desk.line(&op))).map(|it| (now(), it));
                        history.push(Operation { client, op, asked, answer });
                    }
                    let slot = format!("slot-{client}-{turn}");
                    if call(&desk.create(&slot)).status.success() {
                        created.push((slot, SystemTime::now()));
                    }
                    sleep(pause);
                }
                (history, created)
            })
        };
        Load { clients: (0..2).map(client).collect(), ends }
    }

    pub(crate) fn stop(&self) {
        self.ends.store(true, Relaxed);
    }

    pub(crate) fn check(mut self) -> Checked {
        self.stop();
        let (history, created): (Vec<_>, Vec<_>) =
            self.clients.drain(..).map(|client| client.join().expect("it only calls")).unzip();
        let history = history.concat();
        check_parts(&Bookings, &history, |call| call.slot).expect("a linearizable history");
        let answered = history.iter().filter(|call| call.answer.is_some()).count();
        Checked { calls: history.len(), answered, created: created.concat() }
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Desk {
    /// Its reply has a line for each slot, which begins with the name.
    pub(crate) fn list(self) -> &'static str {
        match self {
            Desk::Clinic => "list",
            Desk::Kv => "scan m 10000",
        }
    }

    fn create(self, slot: &str) -> String {
        match self {
            Desk::Clinic => format!("create {slot} Lee"),
            Desk::Kv => format!("put {slot} free"),
        }
    }

    fn line(self, Call { verb, slot, patient }: &Call) -> String {
        match (self, *verb) {
            (Desk::Clinic, _) => format!("{verb} {slot} {patient}"),
            (Desk::Kv, "book") => format!("cas {slot} free {patient}"),
            (Desk::Kv, _) => format!("cas {slot} {patient} free"),
        }
    }
}

/// `None` if the outcome is unknown.
fn has_changed(output: &Output) -> Option<bool> {
    let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    match output.status.success() {
        true => Some(!said.contains("taken") && !said.contains("differs")),
        false => said.contains("not booked by this patient").then_some(false),
    }
}

#[derive(Clone, PartialEq, Debug)]
struct Call {
    verb: &'static str,
    slot: &'static str,
    patient: String,
}

/// One slot. The answer is whether a call has changed it.
struct Bookings;

impl Model for Bookings {
    type State = Option<String>;
    type Op = Call;
    type Answer = bool;

    fn first(&self) -> Option<String> {
        None
    }

    fn step(&self, state: &Option<String>, call: &Call, answer: Option<&bool>) -> Option<Option<String>> {
        let patient = Some(call.patient.clone());
        let (from, to) = if call.verb == "book" { (None, patient) } else { (patient, None) };
        let changes = *state == from;
        answer.is_none_or(|answer| *answer == changes).then(|| if changes { to } else { state.clone() })
    }

    fn only_reads(&self, _: &Call, has_changed: &bool) -> bool {
        !has_changed
    }

    fn may_need(&self, _: &Call, _: Option<&bool>, _: &Call) -> bool {
        true
    }
}
