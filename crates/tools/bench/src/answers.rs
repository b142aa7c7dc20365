//! The time for which the clients of a run wait for answers.

use std::pin::pin;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use smr_client::{Client, Failure};
use tokio::time::timeout_at;

/// Time after the end of a measurement for outstanding answers. A working service needs a small part of it. A
/// broken one would otherwise delay the end until the calls time out.
pub(crate) const LAST_ANSWERS: Duration = Duration::from_secs(5);

/// Time without an answer to any client, after which all clients stop. A service that loses a replica, or
/// loses all and restarts them, is silent for a part of it.
const SILENCE: Duration = Duration::from_secs(15);

/// The time of the last answer to any client.
#[derive(Debug)]
pub(crate) struct Answers(Mutex<Instant>);

impl Answers {
    pub(crate) fn new() -> Answers {
        Answers(Mutex::new(Instant::now()))
    }

    /// Notes an answer, or the start of a run.
    pub(crate) fn note(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
    }

    /// Time limit for an answer, unless another client gets one before.
    pub(crate) fn deadline(&self) -> Instant {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) + SILENCE
    }

    /// Calls the service, and waits at most until `end`. The outer error says why it stopped waiting.
    pub(crate) async fn call(
        &self,
        client: &Client,
        command: Vec<u8>,
        end: Option<Instant>,
    ) -> Result<Result<Vec<u8>, Failure>, String> {
        let mut call = pin!(client.call(command));
        loop {
            let deadline = self.deadline();
            let until = end.map_or(deadline, |end| end.min(deadline));
            if let Ok(called) = timeout_at(until.into(), &mut call).await {
                if matches!(called, Ok(_) | Err(Failure::Fault(_) | Failure::Forbidden { .. })) {
                    self.note();
                }
                return Ok(called.map(|certified| certified.outcome));
            }
            if end.is_some_and(|end| end <= Instant::now()) {
                return Err("no answer before the measurement ended".to_owned());
            }
            if self.deadline() <= Instant::now() {
                return Err(format!("no client was answered for {} s", SILENCE.as_secs()));
            }
        }
    }
}
