//! `smrcloud watch`: prints the events of a stream.

use std::process::ExitCode;

use clap::Args;
use smr_client::{Client, StreamEvent};
use smr_gateway::event_json;
use smr_text::time::utc;
use smr_wire::stream::Start;

use crate::output::{Output, Trouble, stream};
use crate::streams::StreamArgs;

#[derive(Args)]
pub(crate) struct Watch {
    #[command(flatten)]
    pub(super) of: StreamArgs,
    /// Begin with the `oldest` event, after the `newest` one, or after the cursor of an event.
    #[arg(long, value_name = "POSITION", default_value = "newest")]
    from: Start,
    /// End after so many events.
    #[arg(long, value_name = "COUNT")]
    count: Option<u64>,
}

impl Watch {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        self.of.until_stopped(async |client| self.print(client, output).await)?;
        Ok(ExitCode::SUCCESS)
    }

    async fn print(&self, client: &Client, output: Output) -> Result<(), Trouble> {
        let name = &self.of.stream;
        let mut events =
            client.subscribe(name, self.from).await.map_err(|failure| self.of.trouble(&failure))?;
        output.note(&format!("watching {name}; Ctrl-C ends it"));
        for _ in 0..self.count.unwrap_or(u64::MAX) {
            let event = loop {
                match events.next().await {
                    Err(failure) if failure.may_pass() => {
                        output.warning(&format!("events may be late: {failure}"));
                    }
                    next => break next.map_err(|failure| self.of.trouble(&failure))?,
                }
            };
            if stream(&if output.json { event_json(name, &event) } else { line(&event) })?.is_break() {
                break;
            }
        }
        Ok(())
    }
}

pub(super) fn line(StreamEvent { cursor, record }: &StreamEvent) -> String {
    let value = record.value.as_deref().map_or("(gap)".into(), String::from_utf8_lossy);
    format!("{}  {}  {value}", cursor.number, utc(record.time))
}
