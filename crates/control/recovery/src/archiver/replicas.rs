//! The archiver's connection to each replica. A replica that hangs delays one round, and then misses them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use smr_crypto::PublicKey;
use smr_node::operator::{Client, OperatorError};
use smr_node::store::tail::{Excerpt, Query};
use smr_node::{NodeStatus, clock};
use smr_orchestrator::reports::{Reports, reached};
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_wire::{ReplicaId, Slot, Timestamp};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use super::confirmation::Excerpts;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// A later answer counts in a later round.
const ROUND_TIMEOUT: Duration = Duration::from_millis(300);

/// The slots take longer than their fingerprints.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(2);

const STATUS_EVERY: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Replicas {
    links: BTreeMap<ReplicaId, Link>,
    /// The index of the replica that sends the slots.
    source: usize,
    /// Why the last question failed.
    pub(super) failure: Option<String>,
}

struct Link {
    channel: PublicKey,
    client: Option<Client>,
    asked: Instant,
    asking: Option<JoinHandle<Result<(Client, Answer), String>>>,
    answer: Option<Answer>,
}

struct Answer {
    asked: Timestamp,
    excerpt: Excerpt,
    report: Arc<Report>,
}

struct Report {
    at: Instant,
    status: NodeStatus,
    purged: Slot,
}

impl Replicas {
    /// Asks each member that owes no answer.
    pub(super) async fn ask(&mut self, service: &ServiceDir, record: &Record, query: Query) {
        let mut earlier = std::mem::take(&mut self.links);
        let mut deadlines = Vec::new();
        self.source %= record.replicas.len().max(1);
        for (index, kept) in record.replicas.iter().enumerate() {
            let (replica, Some(public)) = (ReplicaId::at(index), &kept.public) else { continue };
            let new = Link {
                channel: public.channel,
                client: None,
                asked: Instant::now(),
                asking: None,
                answer: None,
            };
            let mut link = earlier.remove(&replica).filter(|link| link.channel == new.channel).unwrap_or(new);
            deadlines
                .push(Instant::now() + if link.asking.is_none() { ROUND_TIMEOUT } else { Duration::ZERO });
            if link.asking.is_none() {
                let with_slots = query.with_slots && index == self.source;
                link.ask(service.clone(), public.address.clone(), Query { with_slots, ..query });
            }
            self.links.insert(replica, link);
        }
        for (link, deadline) in self.links.values_mut().zip(deadlines) {
            self.failure = link.receive(deadline).await.err().or(self.failure.take());
        }
    }

    pub(super) fn excerpts(&self, record: &Record) -> Excerpts<'_> {
        let all = self.links.iter().filter_map(|(id, link)| Some((*id, &link.answer.as_ref()?.excerpt)));
        let (faults, against) = (record.blueprint.faults.into(), record.blueprint.against);
        Excerpts { all: all.collect(), replicas: record.replicas.len(), faults, against }
    }

    pub(super) fn reports(&self, record: &Record) -> Reports<'_> {
        Reports::new(self.answers().map(|answer| &answer.report.status), record.blueprint.faults)
    }

    /// The slot in which the data of the last purge left the state.
    pub(super) fn purged(&self, record: &Record) -> Option<Slot> {
        reached(self.answers().map(|answer| answer.report.purged), record.blueprint.faults.into())
    }

    /// No excerpt is older. `None` if there is none.
    pub(super) fn asked(&self) -> Option<Timestamp> {
        self.answers().map(|answer| answer.asked).min()
    }

    pub(super) fn is_urgent(&self) -> bool {
        self.answers().any(|answer| answer.excerpt.is_urgent)
    }

    /// Turns to the next replica if the source has not delivered the slot after `taken`.
    pub(super) fn review_source(&mut self, record: &Record, taken: Slot) {
        let source = ReplicaId::at(self.source);
        let is_sending = |link: &Link| link.asking.is_some() && link.asked.elapsed() < SOURCE_TIMEOUT;
        if !self.links.get(&source).is_some_and(is_sending) && self.excerpts(record).is_poor(source, taken) {
            self.source += 1;
        }
    }

    fn answers(&self) -> impl Iterator<Item = &Answer> {
        self.links.values().filter_map(|link| link.answer.as_ref())
    }
}

impl Link {
    fn ask(&mut self, service: ServiceDir, address: String, query: Query) {
        let (client, channel, asked) = (self.client.take(), self.channel, clock());
        let report =
            self.answer.as_ref().map(|it| it.report.clone()).filter(|it| it.at.elapsed() < STATUS_EVERY);
        self.asked = Instant::now();
        self.asking = Some(tokio::spawn(async move {
            let mut client = match client {
                Some(client) => client,
                None => {
                    let key = service.administrator().map_err(|error| error.to_string())?;
                    Client::connect(&address, channel, &key, ANSWER_TIMEOUT).await.map_err(words)?
                }
            };
            let report = match report {
                Some(recent) => recent,
                None => {
                    let status = client.status().await.map_err(words)?;
                    let purged = status.vitals.purges.scrubbed_slot;
                    Arc::new(Report { at: Instant::now(), status, purged })
                }
            };
            let excerpt = client.tail(query).await.map_err(words)?;
            Ok((client, Answer { asked, excerpt, report }))
        }));
    }

    async fn receive(&mut self, deadline: Instant) -> Result<(), String> {
        let Some(asking) = &mut self.asking else { return Ok(()) };
        let Ok(answered) = timeout_at(deadline, asking).await else { return Ok(()) };
        (self.asking, self.answer) = (None, None);
        let (client, answer) = answered.map_err(|panic| panic.to_string())??;
        (self.client, self.answer) = (Some(client), Some(answer));
        Ok(())
    }
}

fn words(error: OperatorError) -> String {
    match error {
        old if old.is_unknown() => "they run an earlier release of SMRCloud; upgrade the service".to_owned(),
        other => other.to_string(),
    }
}
