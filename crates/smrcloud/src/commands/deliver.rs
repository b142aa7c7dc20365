//! `smrcloud deliver`: posts the events of a stream as webhooks, in order and each at least once.

mod retries;
mod webhook;

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use smr_client::{Client, StreamEvent, StreamFailure, Worker};
use smr_text::time::span;
use smr_text::units::{Kind, Quantity};
use smr_text::untrusted::one_line;
use smr_transport::tls::system_seed;
use smr_wire::delivery::{Failures, PAUSE_MS_MAX};
use smr_wire::stream::StreamError;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use crate::arguments::duration;
use crate::input;
use crate::output::{Output, Trouble};
use crate::stop::Stop;
use crate::streams::StreamArgs;
use retries::Schedule;
use webhook::{Receiver, Rejection};

const PAUSE: Quantity = Quantity { kind: Kind::Duration, bare: None, range: 1..=PAUSE_MS_MAX, example: "5s" };

/// From this pause on, the warning says how to cut it short.
const LONG_PAUSE: Duration = Duration::from_mins(1);

/// The pause after the service has failed to answer.
const SERVICE_PAUSE: Duration = Duration::from_secs(1);

const SECRETS_BYTES_MAX: usize = 4 << 10;

#[derive(Args)]
pub(crate) struct Deliver {
    #[command(flatten)]
    pub(super) of: StreamArgs,
    /// The URL of the receiver. An answer from 200 to 299 acknowledges an event, and 410 ends this command.
    #[arg(long, value_name = "URL")]
    to: String,
    /// A file with the secret that the receiver knows: `whsec_` and Base64. With several lines, each signs.
    #[arg(long, value_name = "FILE")]
    secret_file: PathBuf,
    /// The name under which the service keeps the cursor. Give each receiver its own.
    #[arg(long, value_name = "NAME", default_value = "deliver")]
    consumer: String,
    /// Set an event aside after so many failed attempts; ten span two days. Without it, later events wait
    /// until it is delivered.
    #[arg(long, value_name = "COUNT")]
    attempts: Option<NonZeroU32>,
    /// The pauses between the attempts at an event, such as `5s,5m,30m`. The last one repeats.
    #[arg(long, value_name = "TIMES", value_delimiter = ',')]
    #[arg(value_parser = duration(PAUSE), allow_hyphen_values = true)]
    pauses: Vec<Duration>,
}

#[derive(Serialize)]
struct Passed {
    number: u64,
    key: String,
    attempts: u32,
    /// The reason, if the event was set aside.
    aside: Option<String>,
    /// The receiver's wish for a pause holds for the next event too.
    #[serde(skip)]
    pause: Duration,
}

/// The reason why an event has not passed.
enum Interruption {
    Service(StreamFailure),
    Fatal(Trouble),
}

impl From<StreamFailure> for Interruption {
    fn from(failure: StreamFailure) -> Interruption {
        Interruption::Service(failure)
    }
}

impl Deliver {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let secrets = input::text(&self.secret_file, SECRETS_BYTES_MAX).map_err(Trouble::new)?;
        let receiver = Arc::new(Receiver::new(&self.to, &secrets)?);
        self.of.with_client(async |client: &Client| {
            let mut worker = client.worker(&self.of.stream, &self.consumer).map_err(Trouble::new)?;
            let stop = Stop::listen();
            output.note(&format!(
                "delivering {} as the consumer {}; Ctrl-C ends it",
                self.of.stream, self.consumer
            ));
            let ended = tokio::select! {
                () = stop.asked() => Ok(ExitCode::SUCCESS),
                Err(trouble) = self.work(&mut worker, &receiver, output) => Err(trouble),
            };
            worker.release().await;
            ended
        })
    }

    async fn work(
        &self,
        worker: &mut Worker,
        receiver: &Arc<Receiver>,
        output: Output,
    ) -> Result<(), Trouble> {
        loop {
            match self.pass_next(worker, receiver, output).await {
                Ok(passed) => {
                    output.event(&passed, |passed| match &passed.aside {
                        Some(reason) => format!("event {} is set aside: {}", passed.number, one_line(reason)),
                        None => format!("event {} is delivered", passed.number),
                    })?;
                    if !passed.pause.is_zero() {
                        output.warning(&next_attempt(passed.pause));
                        // `--retry` interrupts the lease.
                        let _ = timeout(passed.pause, worker.lost()).await;
                    }
                }
                Err(Interruption::Service(failure)) => self.outlast(&failure, output).await?,
                Err(Interruption::Fatal(trouble)) => return Err(trouble),
            }
        }
    }

    async fn pass_next(
        &self,
        worker: &mut Worker,
        receiver: &Arc<Receiver>,
        output: Output,
    ) -> Result<Passed, Interruption> {
        let event = worker.next().await?;
        if !worker.pause().is_zero() {
            let (number, next) = (event.cursor.number, next_attempt(worker.pause()));
            output.warning(&format!("event {number} has failed before; {next}"));
        }
        let passed = self.post(worker, receiver, &event, output).await?;
        match &passed.aside {
            Some(reason) => worker.set_aside(&event, reason).await?,
            None => worker.acknowledge(&event).await?,
        }
        Ok(passed)
    }

    async fn post(
        &self,
        worker: &mut Worker,
        receiver: &Arc<Receiver>,
        event: &StreamEvent,
        output: Output,
    ) -> Result<Passed, Interruption> {
        let (number, key) = (event.cursor.number, event.key(&self.of.stream));
        let passed =
            |attempts, aside| Passed { number, key: key.clone(), attempts, aside, pause: Duration::ZERO };
        let is_last = |attempt| self.attempts.is_some_and(|most| attempt >= most.get());
        let Some(body) = webhook::body(&self.of.stream, event) else {
            return Ok(passed(0, Some("the replicas had different values for it".to_owned())));
        };
        loop {
            let Failures { count, reason } = worker.attempt(event).await?;
            if is_last(count) {
                return Ok(passed(count, Some(reason)));
            }
            let (receiver, id, body) = (Arc::clone(receiver), key.clone(), body.clone());
            let posted = tokio::select! {
                posted = spawn_blocking(move || receiver.post(&id, &body)) => posted,
                () = worker.lost() => return Err(Interruption::Service(StreamError::LeaseLost.into())),
            };
            let attempts = count.saturating_add(1);
            match posted.map_err(|panic| Interruption::Fatal(Trouble::new(panic)))? {
                Ok(()) => return Ok(passed(attempts, None)),
                Err(Rejection::Gone) => {
                    let gone = Trouble::new("the receiver answers 410: it wants no further events");
                    return Err(Interruption::Fatal(gone));
                }
                Err(Rejection::Failed { why, retry_after }) if is_last(attempts) => {
                    return Ok(Passed { pause: retry_after, ..passed(attempts, Some(why)) });
                }
                Err(Rejection::Failed { why, retry_after }) => {
                    let pause =
                        self.schedule().pause(attempts, retry_after, system_seed().unwrap_or_default()[0]);
                    worker.fail(event, &why, pause).await?;
                    output.warning(&format!("event {number}: {why}; {}", next_attempt(pause)));
                }
            }
        }
    }

    fn schedule(&self) -> Schedule<'_> {
        match (&self.pauses[..], self.attempts) {
            ([], None) => Schedule::Endless,
            ([], Some(_)) => Schedule::Limited,
            (pauses, _) => Schedule::Listed(pauses),
        }
    }

    async fn outlast(&self, failure: &StreamFailure, output: Output) -> Result<(), Trouble> {
        if !failure.may_pass() {
            return Err(self.of.trouble(failure));
        }
        output.warning(&failure.to_string());
        sleep(SERVICE_PAUSE).await;
        Ok(())
    }
}

fn next_attempt(pause: Duration) -> String {
    if pause < LONG_PAUSE {
        return format!("the next attempt follows in {pause:.0?}");
    }
    let pause = span(pause.as_secs() * 1000);
    format!("the next attempt follows in {pause}, or after `smrcloud consumers --retry`")
}
