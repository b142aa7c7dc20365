//! `smrcloud deliver`: posts the events of a stream as webhooks, in order and each at least once.

mod webhook;

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use smr_client::{Client, StreamEvent, StreamFailure, Worker};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::input;
use crate::output::{Output, Trouble};
use crate::stop::Stop;
use crate::streams::StreamArgs;
use webhook::{Receiver, Rejection};

/// The pause after a failed attempt doubles between these.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(300);

const RETRY_AFTER_MAX: Duration = Duration::from_hours(1);

/// The pause after the service has failed to answer.
const SERVICE_PAUSE: Duration = Duration::from_secs(1);

const SECRETS_BYTES_MAX: usize = 4 << 10;

#[derive(Args)]
pub(crate) struct Deliver {
    #[command(flatten)]
    of: StreamArgs,
    /// The URL of the receiver. An answer from 200 to 299 acknowledges an event, and 410 ends this command.
    #[arg(long, value_name = "URL")]
    to: String,
    /// A file with the secret that the receiver knows: `whsec_` and Base64. With several lines, each signs.
    #[arg(long, value_name = "FILE")]
    secret_file: PathBuf,
    /// The name under which the service keeps the cursor. Give each receiver its own.
    #[arg(long, value_name = "NAME", default_value = "deliver")]
    consumer: String,
    /// Set an event aside after so many failed attempts. Without it, later events wait until it is delivered.
    #[arg(long, value_name = "COUNT")]
    attempts: Option<NonZeroU32>,
}

#[derive(Serialize)]
struct Passed {
    number: u64,
    key: String,
    attempts: u32,
    /// The reason, if the event was set aside.
    aside: Option<String>,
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
            let event = match worker.next().await {
                Ok(event) => event,
                Err(failure) => {
                    self.outlast(&failure, output).await?;
                    continue;
                }
            };
            let passed = tokio::select! {
                passed = self.post(receiver, &event, output) => passed?,
                () = worker.lost() => continue,
            };
            let noted = match &passed.aside {
                Some(reason) => worker.set_aside(&event, reason).await,
                None => worker.acknowledge(&event).await,
            };
            match noted {
                Ok(()) => output.event(&passed, |passed| match &passed.aside {
                    Some(reason) => format!("event {} is set aside: {reason}", passed.number),
                    None => format!("event {} is delivered", passed.number),
                })?,
                Err(failure) => self.outlast(&failure, output).await?,
            }
        }
    }

    async fn post(
        &self,
        receiver: &Arc<Receiver>,
        event: &StreamEvent,
        output: Output,
    ) -> Result<Passed, Trouble> {
        let (number, key, mut pause) = (event.cursor.number, event.key(&self.of.stream), PAUSE_MIN);
        let passed = |attempts, aside| Ok(Passed { number, key: key.clone(), attempts, aside });
        let Some(body) = webhook::body(&self.of.stream, event) else {
            return passed(0, Some("the replicas had different values for it".to_owned()));
        };
        let mut attempts = 0;
        loop {
            let (receiver, id, body) = (Arc::clone(receiver), key.clone(), body.clone());
            attempts += 1;
            match spawn_blocking(move || receiver.post(&id, &body)).await.map_err(Trouble::new)? {
                Ok(()) => return passed(attempts, None),
                Err(Rejection::Gone) => {
                    return Err(Trouble::new("the receiver answers 410: it wants no further events"));
                }
                Err(Rejection::Failed { why, .. })
                    if self.attempts.is_some_and(|most| attempts >= most.get()) =>
                {
                    return passed(attempts, Some(why));
                }
                Err(Rejection::Failed { why, retry_after }) => {
                    let wait = pause.max(retry_after.min(RETRY_AFTER_MAX));
                    output.warning(&format!("event {number}: {why}; the next attempt follows in {wait:?}"));
                    sleep(wait).await;
                    pause = PAUSE_MAX.min(2 * pause);
                }
            }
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
