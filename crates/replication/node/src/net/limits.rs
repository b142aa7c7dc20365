//! Limits of the runtime. They concern only this machine, so replicas of one service may have different ones.

use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use smr_replica::Config;
use smr_replica::sessions::room::ACTIVE_MS;

use crate::net::budget::BudgetLimits;
use crate::net::handshakes::{HandshakeLimits, RoomLimits};
use crate::net::outbox::OutboxLimits;

/// Limits of queues, connections and waiting times. Larger queues tolerate longer delays, and cost memory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Limits {
    /// Verified messages of one peer that wait for the event loop. If the queue is full, the link to the peer
    /// waits, and so does the peer.
    pub peer_queue: OutboxLimits,
    /// Verified requests of all clients that wait for the event loop. If the queue is full, the connections
    /// wait.
    pub requests_queue: OutboxLimits,
    /// Most events that the event loop takes from each source before it checks the timers again.
    pub weights: Weights,
    /// Answers to the questions of each peer for decisions and batches.
    pub answers: BudgetLimits,
    /// Chunks of state for each peer while clients send commands. More speeds up state transfer and slows
    /// down clients.
    pub state_answers: BudgetLimits,
    /// Chunks of state for each peer while there is nothing to execute. More takes more of the network.
    pub idle_answers: BudgetLimits,
    /// Largest frame between replicas. The largest ones are answers to lagging replicas and chunks of state.
    pub peer_frame_bytes_max: usize,
    /// Messages that wait for one peer. Beyond that, the oldest ones are dropped.
    pub peer_outbox: OutboxLimits,
    /// Frames from clients: the largest one, and all incomplete ones together. An incomplete frame has the
    /// grace period, and additional time for each received byte.
    pub client_frames: FrameLimits,
    /// Messages that wait for one client. Beyond the frames, its requests wait. Beyond the bytes, replies use
    /// a reserve of 128 MiB for all clients. Without room there, the client gets `Busy` and asks again.
    pub client_outbox: OutboxLimits,
    /// Most connections of clients. Beyond that, a new connection replaces the one that was quiet for
    /// longest.
    pub clients_max: usize,
    /// Most connections of clients from one address.
    pub clients_per_address_max: usize,
    /// Most clients that share a connection. Requests of further ones are answered `Busy`.
    pub client_identities_max: usize,
    /// New sessions at this contact. Further ones are answered `Busy`. The limit for an address is half of
    /// this replica's share of `sessions_max`, which is 512 in a group of four.
    pub openings: OpeningLimits,
    /// Most connections that wait for the outcome of one command. Beyond that, a new one replaces the last.
    pub askers_max: usize,
    /// Most commands of one connection without a reply. Further ones are answered `Busy`.
    pub client_in_flight_max: usize,
    /// Time for which a command counts as in flight if it has no reply, or if the client does not read the
    /// reply. After that, the client has probably gone to another contact.
    pub client_in_flight_for: Duration,
    /// Time after which a connection of a client is closed if nothing is sent on it in either direction.
    pub client_idle: Duration,
    /// Time for which a connection of a client must be quiet before another one may replace it. Less admits
    /// new clients sooner, but clients that pause for so long need another handshake.
    pub client_quiet: Duration,
    /// Connections that have not finished their handshake.
    pub handshakes: HandshakeLimits,
    /// Time for a new connection to send its role, with the first bytes of the handshake.
    pub arrival: Duration,
    /// Time for the whole handshake of a connection.
    pub handshake: Duration,
    /// Most connections of the administrator and of supervisors of a zone. These may have half of them.
    pub operators_max: usize,
    /// Largest frame of the operator protocol.
    pub operator_frame_bytes_max: usize,
    /// First pause before a replica dials a peer again. It doubles up to `redial_max`, with jitter.
    pub redial_min: Duration,
    /// Longest pause before a replica dials a peer again.
    pub redial_max: Duration,
    /// Bytes that are combined into one write.
    pub write_bytes: usize,
    /// Time for connections to end when the replica stops.
    pub stop: Duration,
}

/// Maximum number of events from each source in one turn. Their sum bounds the delay of the replica's timers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Weights {
    /// Results of the replica's own work. They come first, so that work in progress ends before new work
    /// begins.
    pub results: usize,
    /// Messages of each peer.
    pub peer_messages: usize,
    /// Requests and closed connections of all clients together.
    pub requests: usize,
}

/// New sessions at this contact. A session counts until it is closed, or for `counts_for`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OpeningLimits {
    /// New sessions from one address (for IPv6, from one /64 network). More lets a larger group of clients
    /// behind one address start together.
    pub per_address_max: u32,
    /// New sessions on one connection. More leaves fewer sessions to other clients behind the same address.
    pub per_connection_max: u32,
    /// Time for which a session counts if it is not closed. Less serves more clients that never close their
    /// sessions, and leaves fewer sessions to other addresses.
    pub counts_for: Duration,
}

/// Limits of frames from clients while they are received.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FrameLimits {
    /// Largest frame. A larger one ends the connection.
    pub bytes_max: usize,
    /// Bytes of all incomplete frames together. More lets more clients on slow links send large requests at
    /// once.
    pub under_way_bytes_max: usize,
    /// Time for a frame, besides the time for its bytes.
    pub grace: Duration,
    /// Slowest accepted link. A lower rate serves slower links, and lets a client occupy room for longer.
    pub bytes_per_second_min: u32,
}

impl FrameLimits {
    /// Time limit for a frame of which `bytes` have arrived.
    pub(crate) fn timeout(&self, bytes: usize) -> Duration {
        let seconds = Duration::from_secs(1) * u32::try_from(bytes).unwrap_or(u32::MAX);
        self.grace + seconds / self.bytes_per_second_min.max(1)
    }
}

const PEER_OUTBOX_BYTES_MAX: usize = 32 << 20;

impl Limits {
    /// Limits of one of `replicas` that admit everything that `config` allows.
    #[must_use]
    pub fn for_config(config: &Config, replicas: u32) -> Limits {
        let batch = config.consensus.batch_bytes_max as usize;
        let fetch = config.consensus.fetch_bytes_max as usize;
        let request = config.request_bytes_max as usize;
        let reply = config.reply_bytes_max as usize;
        Limits {
            peer_queue: OutboxLimits { frames_max: 512, bytes_max: 32 << 20 },
            requests_queue: OutboxLimits { frames_max: 1024, bytes_max: 32 << 20 },
            weights: Weights { results: 64, peer_messages: 32, requests: 32 },
            answers: BudgetLimits {
                bytes_per_second: 32 << 20,
                burst_bytes: PEER_OUTBOX_BYTES_MAX as u64 / 4,
            },
            state_answers: BudgetLimits {
                bytes_per_second: 12 << 20,
                burst_bytes: PEER_OUTBOX_BYTES_MAX as u64 / 8,
            },
            idle_answers: BudgetLimits {
                bytes_per_second: 512 << 20,
                burst_bytes: PEER_OUTBOX_BYTES_MAX as u64 / 8,
            },
            // A view change may carry the certificates of two windows, which take at most 8 MiB.
            peer_frame_bytes_max: (8 << 20) + batch + fetch + config.answer_bytes as usize,
            peer_outbox: OutboxLimits { frames_max: 16_384, bytes_max: PEER_OUTBOX_BYTES_MAX },
            client_frames: FrameLimits {
                bytes_max: 2 * request + 1024,
                under_way_bytes_max: (8 << 20) + 8 * request,
                grace: Duration::from_secs(5),
                // The rate of a bad mobile connection.
                bytes_per_second_min: 16 << 10,
            },
            client_outbox: OutboxLimits { frames_max: 8192, bytes_max: (1 << 20) + 2 * reply },
            clients_max: 1024,
            // Many clients may share an address, but it must leave connections to others.
            clients_per_address_max: 768,
            client_identities_max: 16,
            openings: OpeningLimits {
                // At all contacts together, half of the sessions. The least is what one client may have.
                per_address_max: (config.sessions_max / (2 * replicas.max(1)))
                    .max(config.client_sessions_max),
                per_connection_max: config.client_sessions_max,
                // After that, a session that is not used gives way.
                counts_for: Duration::from_millis(ACTIVE_MS),
            },
            askers_max: 4,
            client_in_flight_max: 4096,
            client_in_flight_for: Duration::from_secs(60),
            client_idle: Duration::from_secs(600),
            client_quiet: Duration::from_secs(1),
            handshakes: HandshakeLimits {
                strangers: RoomLimits { at_once_max: 256, per_address_max: 128 },
                known: RoomLimits { at_once_max: 512, per_address_max: 256 },
                clients: RoomLimits { at_once_max: 256, per_address_max: 128 },
                members: RoomLimits { at_once_max: 256, per_address_max: 128 },
            },
            arrival: Duration::from_secs(3),
            handshake: Duration::from_secs(10),
            operators_max: 16,
            operator_frame_bytes_max: 128 << 10,
            redial_min: Duration::from_millis(20),
            redial_max: Duration::from_secs(2),
            write_bytes: 256 << 10,
            stop: Duration::from_secs(5),
        }
    }

    /// Adapts the limits to a process that may open `files` files, in a group of `members`. The store and the
    /// links to peers keep what they need. All other connections share the rest.
    #[must_use]
    pub fn within(self, files: usize, members: usize) -> Limits {
        let left = files.saturating_sub(OTHER_FILES + FILES_PER_PEER * members);
        let left = left - left.saturating_sub(FEW_FILES).min(PAGE_FILES);
        let wanted = self.others_max();
        if wanted <= left {
            return self;
        }
        let shared = left.saturating_sub(KINDS * SHARE_MIN);
        let share = |count: usize| SHARE_MIN + count * shared / wanted;
        let room = |room: RoomLimits| RoomLimits {
            at_once_max: share(room.at_once_max),
            per_address_max: share(room.per_address_max),
        };
        let HandshakeLimits { strangers, known, clients, members } = self.handshakes;
        Limits {
            clients_max: share(self.clients_max),
            clients_per_address_max: share(self.clients_per_address_max),
            handshakes: HandshakeLimits {
                strangers: room(strangers),
                known: room(known),
                clients: room(clients),
                members: room(members),
            },
            operators_max: share(self.operators_max),
            ..self
        }
    }

    /// Most accepted connections, in a group of `members`.
    pub(crate) fn accepted_max(&self, members: usize) -> usize {
        // A peer may connect again before the end of its previous link is noticed.
        self.others_max() + 2 * members
    }

    /// Most accepted connections besides those of peers.
    fn others_max(&self) -> usize {
        let HandshakeLimits { strangers, known, clients, members } = self.handshakes;
        let unproven: usize = [strangers, known, clients, members].map(|room| room.at_once_max).iter().sum();
        unproven + self.clients_max + self.operators_max
    }
}

/// Open files besides connections, with a reserve: log, store, trusted core, runtime.
const OTHER_FILES: usize = 32;

/// Chunk files and spill files, which stay open for a state that exceeds the cache.
const PAGE_FILES: usize = 384;

/// Connections get so many files before pages get any.
const FEW_FILES: usize = 512;

/// Links to a peer: the dialled one, the accepted one, and a previous one that the peer has already replaced.
const FILES_PER_PEER: usize = 3;

/// Kinds of connections that share the rest: four rooms of handshakes, clients, administrator.
const KINDS: usize = 6;

/// Fewest connections of each kind, however low the limit of open files is.
const SHARE_MIN: usize = 4;

/// Raises the limit of open files of this process to the allowed maximum and returns it. Systems set a low
/// default for programs that cannot handle more.
pub(crate) fn raise_open_files() -> usize {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let raised = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    let files = if raised.is_ok() { maximum } else { current };
    files.and_then(|files| usize::try_from(files).ok()).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_frame_has_the_time_that_a_slow_link_takes() {
        let config = Config::default();
        let frames = Limits::for_config(&config, 4).client_frames;
        assert_eq!(frames.timeout(0), frames.grace);
        let took = frames.timeout(config.request_bytes_max as usize);
        assert!((37..38).contains(&took.as_secs()), "{took:?} for half a MiB");
    }

    #[test]
    fn one_address_leaves_half_of_the_sessions_to_others_however_many_contacts_there_are() {
        let config = Config::default();
        for replicas in [1, 3, 4, 16, 64] {
            let OpeningLimits { per_address_max, .. } = Limits::for_config(&config, replicas).openings;
            assert!(replicas * per_address_max <= config.sessions_max / 2, "{replicas} replicas");
        }
    }

    #[test]
    fn connections_leave_files_to_the_store_and_the_peers_however_few_there_are() {
        let usual = Limits::for_config(&Config::default(), 4);
        assert_eq!(usual.clone().within(usize::MAX, 64), usual);
        for (files, members) in [(96, 3), (96, 4), (256, 13), (1024, 4), (4096, 64)] {
            let limits = usual.clone().within(files, members);
            let taken = limits.accepted_max(members) + members + OTHER_FILES;
            assert!(taken + if files >= 1024 { PAGE_FILES } else { 0 } <= files, "{taken} of {files}");
            assert!(
                limits.clients_max >= 16 && limits.clients_per_address_max < limits.clients_max,
                "{limits:?}"
            );
        }
    }
}
