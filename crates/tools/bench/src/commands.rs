//! Load from a user's own commands. Each client sends the commands of a `file` in their order, and starts
//! again at its end. The `report` counts the answers of each verb.

mod file;
mod report;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use smr_client::Client;
use smr_wire::Descriptor;
use tokio::time::{sleep, timeout};

pub use file::{COMMANDS_BYTES_MAX, CommandFile, Fit};
pub use report::CommandReport;

use crate::answers::{Answers, LAST_ANSWERS};
use crate::cost::own_cpu;
use crate::report::HOPELESS;
use crate::run::{Clients, FIRST_ANSWER, PROGRESS, Sessions};
use report::{Outcome, VerbTally};

/// Pause between two looks whether a session is open.
const LOOK: Duration = Duration::from_millis(5);

/// One file of commands against one service. Its methods block, and must be called outside a runtime.
pub struct CommandRun {
    sessions: Sessions,
    file: Arc<CommandFile>,
}

impl CommandRun {
    /// Creates the clients, which connect in the background.
    ///
    /// # Errors
    /// The descriptor is invalid, or the system gives no threads.
    pub fn new(descriptor: &Descriptor, clients: Clients, file: CommandFile) -> Result<CommandRun, String> {
        Ok(CommandRun { sessions: Sessions::connect(descriptor, clients)?, file: Arc::new(file) })
    }

    /// Waits until every client has a session. It sends no command, because any command may have an effect.
    ///
    /// # Errors
    /// No further session was opened for some seconds.
    pub fn await_sessions(&self) -> Result<(), String> {
        self.sessions.runtime.block_on(async {
            for client in &self.sessions.clients {
                let opened = async {
                    while client.stats().opened == 0 {
                        sleep(LOOK).await;
                    }
                };
                timeout(FIRST_ANSWER, opened).await.map_err(|_| crate::run::silent(client))?;
            }
            Ok(())
        })
    }

    /// Sends each command of `setup` once.
    ///
    /// # Errors
    /// A command is refused, or has a fault or no answer.
    pub fn prepare(&self, setup: &CommandFile) -> Result<(), String> {
        let (answers, Sessions { runtime, clients, .. }) = (Answers::new(), &self.sessions);
        setup.once().try_for_each(|command| {
            match Outcome::of(runtime.block_on(answers.call(&clients[0], command, None))) {
                Outcome::Refused(why) | Outcome::Fault(why) | Outcome::Unanswered(why) => Err(why),
                Outcome::Done => Ok(()),
            }
        })
    }

    /// Sends commands for `time`. The report calls the file `name`. `progress` is called from time to time.
    pub fn measure(&self, name: &str, time: Duration, progress: &dyn Fn()) -> CommandReport {
        let (began, cpu_before) = (Instant::now(), own_cpu());
        let tallies = self.file.verbs().iter().map(|_| Mutex::default()).collect();
        let file = Arc::clone(&self.file);
        let shared = Arc::new(Shared { file, tallies, answers: Answers::new(), end: began + time });
        self.sessions.runtime.block_on(async {
            let start = |(number, client)| tokio::spawn(send(Client::clone(client), number, shared.clone()));
            for mut worker in (0..).zip(&self.sessions.clients).map(start).collect::<Vec<_>>() {
                loop {
                    match timeout(PROGRESS, &mut worker).await {
                        Ok(ended) => break ended.expect("a client does not panic"),
                        Err(_) => progress(),
                    }
                }
            }
        });
        let (took, cpu) = (began.elapsed(), own_cpu() - cpu_before);
        let tally = |one: &Mutex<VerbTally>| one.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let verbs = self.file.verbs().iter().cloned().zip(shared.tallies.iter().map(tally));
        CommandReport::new(name, self.sessions.clients.len(), took, verbs.collect()).with_generator_cpu(cpu)
    }
}

/// The state that all clients of a measurement share.
struct Shared {
    file: Arc<CommandFile>,
    /// In the order of the file's verbs.
    tallies: Vec<Mutex<VerbTally>>,
    answers: Answers,
    end: Instant,
}

/// The closed loop of the client with this `number`. It stops early if the service does not answer any more.
async fn send(client: Client, number: u32, shared: Arc<Shared>) {
    let Shared { file, tallies, answers, end } = &*shared;
    let mut unanswered_in_a_row = 0;
    for (verb, command) in file.commands_of(number) {
        let began = Instant::now();
        if began >= *end || began >= answers.deadline() || unanswered_in_a_row >= HOPELESS {
            return;
        }
        let outcome = Outcome::of(answers.call(&client, command, Some(*end + LAST_ANSWERS)).await);
        let took = began.elapsed();
        unanswered_in_a_row =
            if matches!(outcome, Outcome::Unanswered(_)) { unanswered_in_a_row + 1 } else { 0 };
        tallies[verb].lock().unwrap_or_else(PoisonError::into_inner).add(outcome, took);
    }
}
