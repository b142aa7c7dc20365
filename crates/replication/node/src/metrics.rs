//! Counters of a replica. No decision depends on them, so relaxed atomic additions suffice.

pub(crate) mod answer_times;
pub mod command_times;
mod failures;
pub mod memory;
pub(crate) mod proc;
mod proofs;
pub mod slot_times;
pub(crate) mod stalls;
pub(crate) mod waits;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use serde::{Deserialize, Serialize};
use smr_consensus::Refused;
use smr_replica::genesis::MEMBERS_MAX;
use smr_wire::ReplicaId;

use crate::metrics::command_times::CommandMeter;
use crate::metrics::proofs::ProofCounters;

/// A number that only grows.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    pub fn one(&self) {
        self.add(1);
    }

    pub fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A counter as Prometheus knows it.
pub(crate) struct CounterReport {
    pub(crate) name: &'static str,
    pub(crate) help: &'static str,
    pub(crate) count: u64,
}

/// Defines each counter with its name in [`Counters::report`] and its name for Prometheus. The doc comment is
/// the help text there.
macro_rules! counters {
    ($($(#[doc = $doc:literal])+ $name:ident: $metric:literal,)+) => {
        /// Counters of one replica since its process started.
        #[derive(Debug, Default)]
        pub struct Counters {
            $($(#[doc = $doc])+ pub $name: Counter,)+
        }

        impl Counters {
            /// All counters by name.
            #[must_use]
            pub fn report(&self) -> BTreeMap<String, u64> {
                [$((stringify!($name).to_owned(), self.$name.get())),+].into()
            }

            pub(crate) fn for_prometheus(&self) -> Vec<CounterReport> {
                let report = |name, help: &'static str, counter: &Counter| CounterReport {
                    name,
                    help: help.trim_start(),
                    count: counter.get(),
                };
                vec![$(report($metric, concat!($($doc),+), &self.$name)),+]
            }
        }
    };
}

counters! {
    /// Events that the event loop has processed.
    events: "smrcloud_events_total",
    /// Slots given to the application.
    slots_given: "smrcloud_slots_given_total",
    /// Slots given to the application with a `Fill` marker, because their commands waited for later ones.
    slots_filled: "smrcloud_slots_filled_total",
    /// Slots that the application has executed.
    slots_executed: "smrcloud_slots_executed_total",
    /// Commands that the application has executed.
    commands_executed: "smrcloud_commands_executed_total",
    /// Commands that the application has answered without a slot.
    reads_at_rest: "smrcloud_reads_without_slot_total",
    /// Answers of the trusted core.
    attested: "smrcloud_trusted_core_answers_total",
    /// Signature shares made.
    shares_signed: "smrcloud_signature_shares_total",
    /// Service signatures combined from shares.
    combined: "smrcloud_service_signatures_total",
    /// Replies handed to connections.
    replies: "smrcloud_replies_total",
    /// Hints handed to connections.
    hints: "smrcloud_hints_total",
    /// Requests of clients that passed all checks.
    requests: "smrcloud_requests_total",
    /// Requests answered `Busy` before any check, because they exceeded the rate at which the service
    /// answers.
    requests_turned_away: "smrcloud_requests_turned_away_total",
    /// New sessions answered `Busy`, because their address or connection had opened too many.
    openings_turned_away: "smrcloud_sessions_turned_away_total",
    /// Connections of clients accepted.
    clients_taken: "smrcloud_clients_accepted_total",
    /// Connections closed because there were too many.
    connections_refused: "smrcloud_connections_refused_total",
    /// Connections that proved no key in time, or a key without access.
    handshakes_failed: "smrcloud_handshakes_failed_total",
    /// Connections of clients closed because the client did not read.
    clients_lagging: "smrcloud_clients_lagging_total",
    /// Frames of clients that were malformed, for another service, or wrongly signed.
    clients_refused: "smrcloud_client_frames_refused_total",
}

/// Why input from a peer was dropped.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum RefusalKind {
    /// The first frame named another service, version or replica.
    Hello,
    /// A frame above the size limit.
    TooLong,
    /// A frame that does not decode.
    Malformed,
    /// A question beyond the peer's budget.
    AskedTooMuch,
    Message(Refused),
}

impl RefusalKind {
    /// The name in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            RefusalKind::Hello => "hello",
            RefusalKind::TooLong => "too_long",
            RefusalKind::Malformed => "malformed",
            RefusalKind::AskedTooMuch => "asked_too_much",
            RefusalKind::Message(refused) => match refused {
                Refused::Stranger => "stranger",
                Refused::Signature => "signature",
                Refused::Certificate => "certificate",
                Refused::NoRight => "no_right",
                Refused::Shape => "shape",
                Refused::BatchLimit => "batch_limit",
                Refused::Request(_) => "request",
                Refused::OtherProtocol => "other_protocol",
            },
        }
    }
}

/// The counters of one peer; [`PeerReport`] describes them.
#[derive(Debug, Default)]
pub struct PeerMetrics {
    /// Whether the outgoing link is up.
    pub out: AtomicBool,
    /// Whether the incoming link is up.
    pub incoming: AtomicBool,
    pub sent: Counter,
    pub sent_bytes: Counter,
    pub dropped: Counter,
    pub received: Counter,
    refused: Mutex<BTreeMap<&'static str, u64>>,
}

impl PeerMetrics {
    /// Counts dropped input.
    pub fn refuse(&self, kind: RefusalKind) {
        let mut refused = self.refused.lock().unwrap_or_else(PoisonError::into_inner);
        *refused.entry(kind.name()).or_default() += 1;
    }

    fn report(&self, replica: ReplicaId) -> PeerReport {
        let refused = self.refused.lock().unwrap_or_else(PoisonError::into_inner);
        PeerReport {
            replica,
            connected: self.out.load(Ordering::Relaxed) && self.incoming.load(Ordering::Relaxed),
            sent: self.sent.get(),
            sent_bytes: self.sent_bytes.get(),
            dropped: self.dropped.get(),
            received: self.received.get(),
            refused: refused.iter().map(|(kind, count)| ((*kind).to_owned(), *count)).collect(),
        }
    }
}

#[derive(Debug)]
pub struct Metrics {
    pub counters: Counters,
    /// No field of [`Counters`], since programs may name all of those.
    pub(crate) aborts: Counter,
    pub(crate) proofs: ProofCounters,
    pub(crate) commands: Arc<CommandMeter>,
    me: ReplicaId,
    /// With room for the largest group.
    peers: Vec<PeerMetrics>,
    size: AtomicUsize,
}

impl Metrics {
    /// Counters for replica `me` in a group of `size` replicas.
    #[must_use]
    pub fn new(me: ReplicaId, size: usize) -> Metrics {
        let peers = (0..MEMBERS_MAX).map(|_| PeerMetrics::default()).collect();
        Metrics {
            counters: Counters::default(),
            aborts: Counter::default(),
            proofs: ProofCounters::default(),
            commands: Arc::new(CommandMeter::new()),
            me,
            peers,
            size: AtomicUsize::new(size),
        }
    }

    /// The counters of a status, by name.
    pub(crate) fn report(&self) -> BTreeMap<String, u64> {
        let proofs = self.proofs.report().map(|(proof, count)| (format!("replies_by_{proof}"), count));
        self.counters.report().into_iter().chain(proofs).collect()
    }

    /// Reports on this number of members from now on.
    pub fn resize(&self, size: usize) {
        self.size.store(size, Ordering::Relaxed);
    }

    /// The counters of one member.
    ///
    /// # Panics
    /// If no group is that large.
    #[must_use]
    pub fn peer(&self, replica: ReplicaId) -> &PeerMetrics {
        &self.peers[replica.index()]
    }

    /// Reports on all other members.
    #[must_use]
    pub fn peers(&self) -> Vec<PeerReport> {
        let all = self
            .peers
            .iter()
            .take(self.size.load(Ordering::Relaxed))
            .enumerate()
            .map(|(index, peer)| (ReplicaId::at(index), peer));
        all.filter(|(replica, _)| *replica != self.me).map(|(replica, peer)| peer.report(replica)).collect()
    }
}

/// The counters of one peer, for `status` and its JSON.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PeerReport {
    pub replica: ReplicaId,
    /// Whether the links in both directions are up.
    pub connected: bool,
    /// Frames sent.
    pub sent: u64,
    /// Bytes of these frames before encryption.
    #[serde(default)]
    pub sent_bytes: u64,
    /// Frames dropped because the queue was full or they were too old.
    pub dropped: u64,
    /// Valid messages received.
    pub received: u64,
    /// Dropped input, by [`RefusalKind::name`].
    pub refused: BTreeMap<String, u64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_names_counts_by_kind_and_leaves_out_oneself() {
        let metrics = Metrics::new(ReplicaId(1), 3);
        metrics.peer(ReplicaId(2)).refuse(RefusalKind::Malformed);
        metrics.peer(ReplicaId(2)).refuse(RefusalKind::Message(Refused::Signature));
        metrics.peer(ReplicaId(2)).refuse(RefusalKind::Message(Refused::Signature));
        metrics.counters.events.add(3);
        let peers = metrics.peers();
        assert_eq!(peers.iter().map(|peer| peer.replica.0).collect::<Vec<_>>(), [0, 2]);
        assert_eq!(peers[1].refused, [("malformed".to_owned(), 1), ("signature".to_owned(), 2)].into());
        assert_eq!(metrics.counters.report()["events"], 3);
    }
}
