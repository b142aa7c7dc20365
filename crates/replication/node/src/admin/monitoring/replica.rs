//! The pages of a replica. Values of the pure replica come from [`NodeStatus`], and the others are read
//! without the event loop, so they are there even if it hangs.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use smr_replica::vitals::{PausedVerb, RiskKind, TimerCounts, Vitals};
use smr_state::cache;
use smr_wire::delivery::StreamStatus;
use smr_wire::stream::ConsumerStatus;
use tokio::time::timeout;

use super::{Exposition, Monitored, process};
use crate::admin::operator::{self, NodePhase, NodeStatus};
use crate::metrics::command_times::{CommandTimes, LATENCY_BOUNDS_US, VerbTimes};
use crate::metrics::{Metrics, PeerReport};
use crate::runtime::Runtime;
use crate::trusted::CoreStatus;

/// Time for the event loop to answer.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);

/// Observes a replica from the first moment of its process.
#[derive(Default)]
pub(crate) struct ReplicaMonitor {
    runtime: OnceLock<Weak<Runtime>>,
}

impl ReplicaMonitor {
    /// The replica has joined its service.
    pub(crate) fn observe(&self, runtime: &Arc<Runtime>) {
        // Each process runs one replica, so this is called once.
        let _ = self.runtime.set(Arc::downgrade(runtime));
    }

    fn runtime(&self) -> Result<Arc<Runtime>, String> {
        let runtime = self.runtime.get().ok_or("it is starting")?;
        runtime.upgrade().ok_or_else(|| "it is ending".to_owned())
    }

    async fn status(&self) -> Result<NodeStatus, String> {
        let runtime = self.runtime()?;
        match timeout(ANSWER_TIME_MAX, operator::status(&runtime)).await {
            Ok(status) => status.ok_or_else(|| "it is ending".to_owned()),
            Err(_) => Err(format!("its event loop gives no answer within {ANSWER_TIME_MAX:?}")),
        }
    }
}

impl Monitored for ReplicaMonitor {
    async fn metrics(&self) -> Exposition {
        let Ok(runtime) = self.runtime() else { return process::metrics() };
        let status = self.status().await.ok();
        let (service, replica) = (runtime.genesis.name.as_str(), runtime.me.to_string());
        let mut page = Exposition::new(&[("service", service), ("replica", &replica)]);
        page.gauge("smrcloud_responsive", "Whether the event loop of the replica answers.")
            .is(u8::from(status.is_some()));
        if let Some(status) = &status {
            of_status(&mut page, status);
            of_vitals(&mut page, &status.vitals);
            of_streams(&mut page, &status.vitals.streams);
            of_consumers(&mut page, &status.consumers);
        }
        of_metrics(&mut page, &runtime.metrics);
        of_commands(&mut page, &runtime.metrics.commands.report());
        page.with(&process::metrics())
    }

    async fn health(&self) -> Result<(), String> {
        self.status().await.map(drop)
    }

    async fn readiness(&self) -> Result<(), String> {
        obstacle(&self.status().await?).map_or(Ok(()), Err)
    }
}

/// Why a replica does not serve clients. The text contains no part of the state, which other users of the
/// machine may not know.
fn obstacle(status: &NodeStatus) -> Option<String> {
    let name = &status.name;
    if status.phase == NodePhase::Halted {
        return Some(format!("it has halted; `smrcloud status {name}` shows why"));
    }
    if status.unreleased {
        return Some("it executes no commands, because the log names another program".to_owned());
    }
    if status.core_stall.is_some() {
        return Some("its trusted core does not answer".to_owned());
    }
    if status.vitals.is_log_stalled() {
        return Some("its disk has stalled".to_owned());
    }
    if let Some(why) = lacks_quorum(&status.peers, status.faults) {
        return Some(why);
    }
    if status.phase != NodePhase::Ready {
        return Some(format!("it is {}", status.phase));
    }
    (!status.certified).then(|| "it has no certificate for clients yet".to_owned())
}

/// A replica needs links to all but f of its peers. The system probes idle links and ends a silent one after
/// [`smr_transport::dial::SILENCE_MAX`], so a link that is up has had recent contact.
fn lacks_quorum(peers: &[PeerReport], faults: u16) -> Option<String> {
    let unlinked = peers.iter().filter(|peer| !peer.connected);
    let unlinked: Vec<String> = unlinked.map(|peer| peer.replica.to_string()).collect();
    (unlinked.len() > faults.into())
        .then(|| format!("it has no contact with a quorum: no link to replica {}", unlinked.join(", ")))
}

const PHASES: [NodePhase; 7] = [
    NodePhase::GeneratingKey,
    NodePhase::Ready,
    NodePhase::ChangingView,
    NodePhase::CatchingUp,
    NodePhase::Rejoining,
    NodePhase::Healing,
    NodePhase::Halted,
];

fn of_status(page: &mut Exposition, status: &NodeStatus) {
    let flag = |holds: bool| u8::from(holds);
    page.gauge("smrcloud_ready", "Whether the replica serves clients.").is(flag(obstacle(status).is_none()));
    page.gauge("smrcloud_phase", "1 for the phase of the replica.").state("phase", &PHASES, &status.phase);
    page.gauge("smrcloud_votes", "Whether the votes of the replica count.").is(flag(status.votes));
    page.gauge("smrcloud_view", "Current view, or the next one during a view change.").is(status.view);
    page.gauge("smrcloud_primary", "Whether the replica is the primary of its view.")
        .is(flag(status.primary == status.replica));
    page.gauge("smrcloud_replicas", "Replicas of the service (n).").is(status.replicas);
    page.gauge("smrcloud_replicas_needed", "Replicas without which the service stops (n-f).")
        .is(status.replicas.saturating_sub(status.faults.into()));
    page.gauge("smrcloud_configuration", "Number of the configuration.").is(status.configuration);
    page.gauge("smrcloud_version", "Format of the replica's state.").is(status.version);
    page.gauge("smrcloud_decided_slot", "Last slot of the decided prefix.").is(status.decided);
    page.gauge("smrcloud_executed_slot", "Last executed slot.").is(status.executed);
    page.gauge("smrcloud_checkpoint_slot", "Slot of the last stable checkpoint.").is(status.stable);
    page.gauge("smrcloud_waiting_commands", "Commands that wait to be ordered.").is(status.waiting);
    page.gauge(
        "smrcloud_endless_commands",
        "Commands that compute without end in threads that were given up.",
    )
    .is(status.endless);
    page.gauge("smrcloud_sessions", "Sessions of clients.").is(status.sessions);
    page.gauge("smrcloud_state_bytes", "Size of the application's state at the last checkpoint.")
        .is(status.state_bytes.unwrap_or_default());
    page.gauge("smrcloud_state_limit_bytes", "state_bytes_max, or the room on disk if that is near; else 0.")
        .is(status.state_bytes_max().unwrap_or_default());
    let cache = cache::current();
    page.gauge("smrcloud_cache_bytes", "Memory of the state's pages; 0 for a service in memory.")
        .is(cache.as_ref().map_or(0, |cache| cache.bytes()));
    page.counter("smrcloud_cache_misses_total", "Pages that commands had to read from the disk.")
        .is(cache.as_ref().map_or(0, |cache| cache.misses()));
    page.counter(
        "smrcloud_page_wait_seconds_total",
        "Time in which a thread waited to read or spill a page.",
    )
    .is(cache.map_or(0.0, |cache| cache.waited().as_secs_f64()));
    if let Some(memory) = status.memory {
        page.gauge("smrcloud_memory_used_bytes", "Resident memory of the replica.").is(memory.used_bytes);
        page.gauge("smrcloud_memory_limit_bytes", "Most memory that the replica can get now.")
            .is(memory.limit_bytes);
    }
    page.gauge("smrcloud_clients", "Connections of clients.").is(status.clients);
    page.gauge("smrcloud_trusted_core_stalled", "Whether the trusted core does not answer.")
        .is(flag(status.core_stall.is_some()));
    let help = "Processor time of the trusted core, if it is a process of its own, in seconds.";
    page.counter("smrcloud_trusted_core_cpu_seconds_total", help).is(status
        .core
        .as_ref()
        .map_or(0, CoreStatus::cpu_us)
        as f64
        / 1e6);
    page.counter("smrcloud_state_repairs_total", "Times that the replica replaced a wrong state.")
        .is(status.heals);
    let help =
        "Value of each setting that the replica has raised above its default, in the unit of its name.";
    let mut gauge = page.gauge("smrcloud_tuned_setting", help);
    status.tuned.iter().for_each(|tuned| gauge.value(&[("setting", &tuned.setting)], tuned.value));
}

fn of_vitals(page: &mut Exposition, vitals: &Vitals) {
    let mut risks = page.gauge("smrcloud_risk", "Whether the replica sees the risk.");
    RiskKind::ALL.iter().for_each(|risk| risks.value(&[("risk", risk)], u8::from(vitals.shows(*risk))));
    let TimerCounts { scheduled, waiting, parked } = vitals.timers.counts;
    let mut timers = page.gauge("smrcloud_timers", "Timers of the application, by state.");
    for (state, count) in [("scheduled", scheduled), ("waiting", waiting), ("parked", parked)] {
        timers.value(&[("state", &state)], count);
    }
    let mut paused = page.gauge("smrcloud_paused_verb", "1 for each verb that is paused or in quarantine.");
    let by = |it: &PausedVerb| if it.is_quarantine() { "quarantine" } else { "administrator" };
    // A verb may be in quarantine for several callers.
    for (verb, by) in BTreeSet::from_iter(vitals.mistakes.paused.iter().map(|it| (&it.verb, by(it)))) {
        paused.value(&[("verb", verb), ("by", &by)], 1_u8);
    }
    let write_ms = vitals.log_write_ms.max(vitals.checkpoint_write_ms);
    for (name, help, ms) in [
        ("smrcloud_checkpoint_wait_seconds", "Wait for a stable checkpoint.", vitals.checkpoint_wait_ms),
        ("smrcloud_time_ahead_seconds", "Lead of the agreed time over the clock.", vitals.time_ahead_ms),
        ("smrcloud_disk_wait_seconds", "Age of the oldest write that has not ended.", write_ms),
        ("smrcloud_timer_delay_seconds", "Time for which the first timer is due.", vitals.timer_delay_ms),
    ] {
        page.gauge(name, help).is(ms as f64 / 1e3);
    }
}

fn of_streams(page: &mut Exposition, streams: &[StreamStatus]) {
    let mut full = page.gauge("smrcloud_stream_full", "Whether a stream refuses commands that append.");
    streams.iter().for_each(|it| full.value(&[("stream", &it.stream)], u8::from(it.full)));
    let mut failed =
        page.gauge("smrcloud_consumer_failed_attempts", "Failed attempts at a consumer's next event.");
    for StreamStatus { stream, deliveries, .. } in streams {
        for it in deliveries {
            failed.value(&[("stream", stream), ("consumer", &it.consumer)], u64::from(it.failures));
        }
    }
}

fn of_consumers(page: &mut Exposition, consumers: &[ConsumerStatus]) {
    let mut each = |name, help, value: fn(&ConsumerStatus) -> u64| {
        let mut gauge = page.gauge(name, help);
        for it in consumers {
            gauge.value(&[("stream", &it.stream), ("consumer", &it.consumer)], value(it));
        }
    };
    each("smrcloud_consumer_behind_events", "Events that a consumer has not acknowledged.", |it| it.behind);
    each("smrcloud_consumer_aside_events", "Events that a consumer has set aside.", |it| it.aside.into());
}

type Count = fn(&PeerReport) -> u64;

fn of_commands(page: &mut Exposition, times: &CommandTimes) {
    let seconds = |us: u64| us as f64 / 1e6;
    let mut latency =
        page.histogram("smrcloud_command_seconds", "Time from the start of a command to its end, by verb.");
    for (name, verb) in &times.verbs {
        latency.distribution(
            ("verb", name),
            &verb.buckets,
            &LATENCY_BOUNDS_US.map(seconds),
            seconds(verb.total_us),
        );
    }
    let mut by_verb = |name, help, count: fn(&VerbTimes) -> u64| {
        let mut metric = page.counter(name, help);
        times.verbs.iter().for_each(|(name, verb)| metric.value(&[("verb", name)], count(verb)));
    };
    by_verb("smrcloud_command_refusals_total", "Commands that the application refused.", |verb| {
        verb.refusals
    });
    by_verb("smrcloud_command_faults_total", "Commands that ended with a fault.", |verb| verb.faults);
    by_verb("smrcloud_command_repeats_total", "Attempts that were undone to end a deadlock.", |verb| {
        verb.repeats
    });
    page.counter("smrcloud_busy_samples_total", "Samples in which a command computed.").is(times.samples);
    page.counter("smrcloud_sampled_computing_total", "Commands that computed, summed over the samples.")
        .is(times.computing);
    let mut waiting = page.counter(
        "smrcloud_sampled_waiting_total",
        "Commands that waited for a table, summed over the samples.",
    );
    times.waiting.iter().for_each(|(table, count)| waiting.value(&[("table", table)], count));
}

fn of_metrics(page: &mut Exposition, metrics: &Metrics) {
    for counter in metrics.counters.for_prometheus() {
        page.counter(counter.name, counter.help).is(counter.count);
    }
    page.counter("smrcloud_aborts_total", "Times that the log has aborted unconfirmed slots.")
        .is(metrics.aborts.get());
    let mut proofs = page.counter("smrcloud_reply_proofs_total", "Replies handed to connections, by proof.");
    metrics.proofs.report().iter().for_each(|(proof, count)| proofs.value(&[("proof", proof)], count));
    let peers = metrics.peers();
    let mut connected =
        page.gauge("smrcloud_peer_connected", "Whether the links to and from the peer are up.");
    peers.iter().for_each(|peer| connected.value(&[("peer", &peer.replica)], u8::from(peer.connected)));
    let counts: [(_, _, Count); 4] = [
        ("smrcloud_peer_sent_frames_total", "Frames sent to the peer.", |peer| peer.sent),
        ("smrcloud_peer_sent_bytes_total", "Bytes of these frames before encryption.", |peer| {
            peer.sent_bytes
        }),
        (
            "smrcloud_peer_dropped_frames_total",
            "Frames dropped because the queue to the peer was full or they were too old.",
            |peer| peer.dropped,
        ),
        ("smrcloud_peer_received_messages_total", "Valid messages of the peer.", |peer| peer.received),
    ];
    for (name, help, count) in counts {
        let mut metric = page.counter(name, help);
        peers.iter().for_each(|peer| metric.value(&[("peer", &peer.replica)], count(peer)));
    }
    let mut refused = page.counter("smrcloud_peer_refused_total", "Dropped input of the peer, by reason.");
    for peer in &peers {
        for (reason, count) in &peer.refused {
            refused.value(&[("peer", &peer.replica), ("reason", reason)], count);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzzers::runtime;

    #[test]
    fn a_replica_is_ready_only_with_links_to_a_quorum() {
        let with_links = |size, faults, links| {
            let mut peers = Metrics::new(smr_wire::ReplicaId(0), size).peers();
            peers.iter_mut().take(links).for_each(|peer| peer.connected = true);
            lacks_quorum(&peers, faults)
        };
        assert_eq!([with_links(1, 0, 0), with_links(3, 1, 1), with_links(4, 1, 2)], [None, None, None]);
        assert!(with_links(3, 1, 0).is_some());
        assert_eq!(with_links(4, 1, 1).unwrap(), "it has no contact with a quorum: no link to replica 2, 3");
    }

    #[tokio::test]
    async fn a_replica_without_a_service_is_starting_and_a_silent_one_still_shows_its_counters() {
        let monitor = ReplicaMonitor::default();
        assert_eq!(monitor.health().await, Err("it is starting".to_owned()));
        assert!(!monitor.metrics().await.into_text().contains("smrcloud_"));
        let (runtime, _queues) = runtime();
        runtime.metrics.counters.requests.add(3);
        monitor.observe(&runtime);
        assert!(monitor.health().await.unwrap_err().contains("within 2s"));
        let text = monitor.metrics().await.into_text();
        for line in [
            r#"smrcloud_responsive{service="test",replica="0"} 0"#,
            r#"smrcloud_requests_total{service="test",replica="0"} 3"#,
            r#"smrcloud_peer_connected{service="test",replica="0",peer="3"} 0"#,
        ] {
            assert!(text.lines().any(|found| found == line), "{line}\n{text}");
        }
        drop(runtime);
        assert_eq!(monitor.readiness().await, Err("it is ending".to_owned()));
    }
}
