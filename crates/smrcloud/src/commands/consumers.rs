//! `smrcloud consumers`: shows and deletes the consumers of a stream, and the events that they have set
//! aside.

use std::process::ExitCode;

use clap::{ArgGroup, Args};
use serde::Serialize;
use smr_client::{Client, StreamEvent};
use smr_cloud::words::utc;
use smr_gateway::event_json;
use smr_transport::untrusted::one_line;
use smr_wire::Timestamp;
use smr_wire::stream::{Answer, ConsumerStatus, ConsumerVerb, SetAside, Verb};

use super::watch::line;
use crate::output::{Output, Trouble, print, table};
use crate::streams::StreamArgs;

#[derive(Args)]
#[command(group(ArgGroup::new("verb").args(["aside", "clear", "forget"])))]
pub(crate) struct Consumers {
    #[command(flatten)]
    of: StreamArgs,
    /// Print the events that this consumer has set aside.
    #[arg(long, value_name = "CONSUMER")]
    aside: Option<String>,
    /// Delete the events that this consumer has set aside, up to the number of --through.
    #[arg(long, value_name = "CONSUMER", requires = "through")]
    clear: Option<String>,
    /// The number of the last event that --clear deletes.
    #[arg(long, value_name = "NUMBER", requires = "clear")]
    through: Option<u64>,
    /// Delete this consumer, so that the stream no longer keeps events for it. Stop its workers first.
    #[arg(long, value_name = "CONSUMER")]
    forget: Option<String>,
}

#[derive(Serialize)]
struct Listed {
    consumers: Vec<ConsumerStatus>,
}

impl Consumers {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        self.of.until_stopped(async |client| match &self.aside {
            Some(consumer) => self.print_aside(client, consumer, output).await,
            None => self.change_and_list(client, output).await,
        })?;
        Ok(ExitCode::SUCCESS)
    }

    async fn change_and_list(&self, client: &Client, output: Output) -> Result<(), Trouble> {
        let clear = self.clear.clone().zip(self.through.map(|through| ConsumerVerb::Clear { through }));
        if let Some((consumer, verb)) = clear.or(self.forget.clone().zip(Some(ConsumerVerb::Forget))) {
            self.ask(client, self.verb(&consumer, verb)).await?;
        }
        let Answer::Consumers(consumers) = self.ask(client, Verb::Consumers).await? else { return Ok(()) };
        Ok(output.result(&Listed { consumers }, |listed| match &listed.consumers[..] {
            [] => "The stream has no consumer.".to_owned(),
            all => render(all),
        })?)
    }

    async fn print_aside(&self, client: &Client, consumer: &str, output: Output) -> Result<(), Trouble> {
        let mut after = 0;
        while let Answer::Aside(page) =
            self.ask(client, self.verb(consumer, ConsumerVerb::Aside { after })).await?
            && !page.is_empty()
        {
            for SetAside { cursor, record, reason } in page {
                let event = StreamEvent { cursor, record };
                print(&match output.json {
                    true => format!(
                        r#"{{"event":{},"reason":{}}}"#,
                        event_json(&self.of.stream, &event),
                        serde_json::Value::from(reason)
                    ),
                    false => format!("{}\n  {}", line(&event), one_line(&reason)),
                })?;
                after = cursor.number;
            }
        }
        Ok(())
    }

    /// The table shows the stream before each name.
    fn verb(&self, consumer: &str, verb: ConsumerVerb) -> Verb {
        let name = consumer.strip_prefix(&format!("{}/", self.of.stream)).unwrap_or(consumer);
        Verb::Consumer(name.to_owned(), verb)
    }

    async fn ask(&self, client: &Client, verb: Verb) -> Result<Answer, Trouble> {
        client.stream(&self.of.stream, verb).await.map_err(|failure| self.of.trouble(&failure))
    }
}

pub(super) fn render(consumers: &[ConsumerStatus]) -> String {
    let row = |it: &ConsumerStatus| {
        let lost = if it.behind > 0 { "events were trimmed" } else { "" };
        let since = it.waiting_since_ms.map_or_else(|| lost.to_owned(), |ms| utc(Timestamp(ms)));
        let name = format!("{}/{}", it.stream, it.consumer);
        [name, it.acknowledged.to_string(), it.behind.to_string(), it.aside.to_string(), since]
    };
    table(["consumer", "acknowledged", "behind", "aside", "waiting since (UTC)"], consumers.iter().map(row))
}
