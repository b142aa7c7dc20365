//! `smrcloud consumers`: shows and deletes the consumers of a stream, and skips and redelivers their events.

use std::process::ExitCode;

use clap::{ArgGroup, Args};
use serde::Serialize;
use smr_admin::operations::status::consumers::render;
use smr_client::{Client, StreamEvent};
use smr_gateway::event_json;
use smr_text::untrusted::one_line;
use smr_wire::delivery::{self, DeliveryStatus};
use smr_wire::stream::{Answer, ConsumerStatus, ConsumerVerb, SetAside, Verb};

use super::watch::line;
use crate::output::{Output, Trouble, print};
use crate::streams::StreamArgs;

#[derive(Args)]
#[command(group(ArgGroup::new("verb").args(["aside", "skip", "retry", "redeliver", "clear", "forget", "trim"])))]
#[command(group(ArgGroup::new("one").args(["skip", "redeliver"])))]
#[command(group(ArgGroup::new("many").args(["clear", "redeliver"])))]
pub(crate) struct Consumers {
    #[command(flatten)]
    pub(super) of: StreamArgs,
    /// Print the events that this consumer has set aside.
    #[arg(long, value_name = "CONSUMER")]
    aside: Option<String>,
    /// Set the next event of this consumer aside, so that it continues with the later ones.
    #[arg(long, value_name = "CONSUMER")]
    skip: Option<String>,
    /// Let this consumer repeat its failed event now, without the rest of its pause.
    #[arg(long, value_name = "CONSUMER")]
    retry: Option<String>,
    /// Deliver the events again that this consumer has set aside.
    #[arg(long, value_name = "CONSUMER")]
    redeliver: Option<String>,
    /// The only event that --skip or --redeliver may take.
    #[arg(long, value_name = "NUMBER", requires = "one", conflicts_with = "through")]
    event: Option<u64>,
    /// Delete the events that this consumer has set aside, up to the number of --through.
    #[arg(long, value_name = "CONSUMER", requires = "through")]
    clear: Option<String>,
    /// The number of the last event that --clear or --redeliver takes.
    #[arg(long, value_name = "NUMBER", requires = "many")]
    through: Option<u64>,
    /// Delete this consumer, so that the stream no longer keeps events for it. Stop its workers first.
    #[arg(long, value_name = "CONSUMER")]
    forget: Option<String>,
    /// Delete the events that all consumers have acknowledged. Subscribers and later consumers miss them.
    #[arg(long)]
    trim: bool,
}

#[derive(Serialize)]
struct Listed {
    /// How far each consumer has come.
    consumers: Vec<ConsumerStatus>,
    /// The next event of each consumer.
    deliveries: Vec<DeliveryStatus>,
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
        if let Some(consumer) = &self.skip {
            let next = self.direct(client, consumer, delivery::Verb::Status).await?.number;
            let number = self.event.unwrap_or(next);
            let next = self.direct(client, consumer, delivery::Verb::Skip { number }).await?.number;
            output.note(&format!("event {number} is skipped; the consumer continues with event {next}"));
        }
        if let Some(consumer) = &self.retry {
            self.direct(client, consumer, delivery::Verb::Retry).await?;
        }
        if let Some(consumer) = &self.redeliver {
            let (from, through) = (self.event.unwrap_or(0), self.event.or(self.through).unwrap_or(u64::MAX));
            self.direct(client, consumer, delivery::Verb::Redeliver { from, through }).await?;
        }
        if self.trim {
            let mut all = 0;
            while let Answer::Trimmed(count @ 1..) = self.ask(client, Verb::Trim).await? {
                all += count;
            }
            output.note(&format!("deleted {}", smr_state::hosting::counted(all, "event")));
        }
        self.list(client, output).await
    }

    async fn list(&self, client: &Client, output: Output) -> Result<(), Trouble> {
        let Answer::Consumers(consumers) = self.ask(client, Verb::Consumers).await? else { return Ok(()) };
        let mut deliveries = Vec::new();
        for it in &consumers {
            deliveries.push(self.direct(client, &it.consumer, delivery::Verb::Status).await?);
        }
        Ok(output.result(&Listed { consumers, deliveries }, |listed| match &listed.consumers[..] {
            [] => "The stream has no consumer.".to_owned(),
            all => render(all, |_| &listed.deliveries),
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
    fn name<'a>(&self, consumer: &'a str) -> &'a str {
        consumer.strip_prefix(&format!("{}/", self.of.stream)).unwrap_or(consumer)
    }

    fn verb(&self, consumer: &str, verb: ConsumerVerb) -> Verb {
        Verb::Consumer(self.name(consumer).to_owned(), verb)
    }

    async fn direct(
        &self,
        client: &Client,
        consumer: &str,
        verb: delivery::Verb,
    ) -> Result<DeliveryStatus, Trouble> {
        match client.delivery(&self.of.stream, self.name(consumer), verb).await {
            Ok(delivery::Answer::Status(status)) => Ok(status),
            Ok(_) => Err(Trouble::new("the service has answered another question")),
            Err(failure) => Err(self.of.trouble(&failure)),
        }
    }

    async fn ask(&self, client: &Client, verb: Verb) -> Result<Answer, Trouble> {
        client.stream(&self.of.stream, verb).await.map_err(|failure| self.of.trouble(&failure))
    }
}
