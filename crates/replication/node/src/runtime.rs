//! State that the tasks of one replica share.

use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::thread;
use std::time::Duration;

use smr_consensus::Group;
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::verified::Rules;
use smr_crypto::threshold::ServiceKey;
use smr_crypto::{IdentityKey, PublicKey, Verifier};
use smr_replica::genesis::MEMBERS_MAX;
use smr_replica::{Event, Genesis, Incarnations, KnownReplicas, Snapshot, Status};
use smr_wire::{EndpointCertificate, Epoch, ReplicaId, ServiceId, Slot};
use tokio::sync::{Notify, Semaphore, mpsc, oneshot, watch};
use tracing::warn;

use crate::clients::connections::Clients;
use crate::clients::signatures::Checking;
use crate::dir::addresses::Addresses;
use crate::dir::administrator;
use crate::dir::local::Current;
use crate::dir::members;
use crate::dir::public_file::PublicFile;
use crate::metrics::Metrics;
use crate::metrics::slot_times::RecentSlots;
use crate::net::handshakes::Handshakes;
use crate::net::inbox::{Inbox, Sources};
use crate::net::limits::Limits;
use crate::net::liveness::Liveness;
use crate::store::pace::Pace;
use crate::store::recovery::DiskError;
use crate::store::tail::{Excerpt, Query};
use crate::trusted::CoreStatus;

/// Number of valid signatures to cache, so that repeated messages need no second check; about 8 MB.
const SIGNATURES_REMEMBERED: usize = 1 << 16;

pub(crate) struct Runtime {
    pub(crate) genesis: Arc<Genesis>,
    pub(crate) service: ServiceId,
    /// The members of the current configuration.
    known: RwLock<Arc<KnownReplicas>>,
    /// Wakes the link to a peer, which has just connected.
    arrivals: Vec<Notify>,
    /// By number of the peer.
    pub(crate) liveness: Vec<Liveness>,
    pub(crate) me: ReplicaId,
    pub(crate) addresses: Addresses,
    pub(crate) identity: Arc<IdentityKey>,
    pub(crate) own: Own,
    pub(crate) limits: Limits,
    pub(crate) metrics: Metrics,
    pub(crate) verifier: Arc<Verifier>,
    pub(crate) checking: Checking,
    /// Queues into the event loop: messages of peers, requests of clients, and results of the replica's own
    /// work.
    pub(crate) sources: Sources,
    pub(crate) pace: Arc<Pace>,
    /// Questions and orders of the administrator.
    pub(crate) control: mpsc::Sender<Control>,
    pub(crate) clients: Clients,
    /// The accepted clients and the local settings.
    pub(crate) local: Current,
    pub(crate) published: watch::Sender<Published>,
    pub(crate) handshakes: Arc<Handshakes>,
    pub(crate) operators: Arc<Semaphore>,
    /// Supervisors of zones may have half of the connections in `operators`, so that a stolen key of a zone
    /// does not lock out the administrator.
    pub(crate) zones: Semaphore,
    pub(crate) started: tokio::time::Instant,
}

/// Keys, program and trusted core of this process.
pub(crate) struct Own {
    pub(crate) incarnations: Incarnations,
    pub(crate) core: CoreStatus,
    /// What the replica has published.
    pub(crate) file: Mutex<PublicFile>,
}

/// Values of the replica that other tasks read without asking the event loop.
#[derive(Clone, Debug, Default)]
pub(crate) struct Published {
    /// The contacts' certificate, signed by the service key.
    pub(crate) certificate: Option<EndpointCertificate>,
    /// The service key, and the epoch of its shares.
    pub(crate) key: Option<(Epoch, ServiceKey)>,
}

/// Questions and orders of the administrator.
pub(crate) enum Control {
    Status(oneshot::Sender<Standing>),
    Step(Event),
    /// Asks for the certified snapshot after a slot, or else the newest one.
    Certified(Slot, oneshot::Sender<Certified>),
    Tail(Query, oneshot::Sender<Excerpt>),
    Dump(oneshot::Sender<Result<(), DiskError>>),
    Stop,
}

/// The slot that a checkpoint has to cover for a backup, and a certified snapshot.
pub(crate) type Certified = (Option<Slot>, Option<(CheckpointCertificate, Arc<Snapshot>)>);

/// The status of the pure replica, and what only the event loop knows.
pub(crate) struct Standing {
    pub(crate) status: Status,
    /// For how long the trusted core has owed answers.
    pub(crate) core_silent: Option<Duration>,
    /// Whether the replica lost its store and is not readmitted yet.
    pub(crate) forgot: bool,
    /// Number of endless commands in hosts that were replaced.
    pub(crate) endless: u32,
    pub(crate) is_atomic: bool,
    pub(crate) is_dumped: bool,
    pub(crate) recent_slots: RecentSlots,
    pub(crate) consumers: Vec<smr_wire::stream::ConsumerStatus>,
    pub(crate) vitals: smr_replica::vitals::Vitals,
}

/// The receiving ends of the queues of a [`Runtime`].
pub(crate) struct Queues {
    pub(crate) inbox: Inbox,
    pub(crate) control: mpsc::Receiver<Control>,
}

/// Maximum number of orders that wait for the event loop.
const CONTROL_MAX: usize = 16;

impl Runtime {
    pub(crate) fn new(
        genesis: Arc<Genesis>,
        known: KnownReplicas,
        (me, addresses): (ReplicaId, Addresses),
        identity: Arc<IdentityKey>,
        own: Own,
        limits: Limits,
    ) -> (Arc<Runtime>, Queues) {
        let size = known.contacts.len();
        let (inbox, sources) = Inbox::new(size, &limits);
        let (control, control_end) = mpsc::channel(CONTROL_MAX);
        let verifier = Arc::new(Verifier::new(SIGNATURES_REMEMBERED));
        let runtime = Runtime {
            pace: Arc::default(),
            service: genesis.service(),
            metrics: Metrics::new(me, size),
            checking: Checking::start(
                verifier.clone(),
                thread::available_parallelism().unwrap_or(NonZeroUsize::MIN),
            ),
            verifier,
            clients: Clients::new(&limits),
            local: Current::default(),
            published: watch::Sender::new(Published::default()),
            handshakes: Handshakes::new(
                limits.handshakes,
                known.contacts.iter().map(|contact| contact.address.as_str()),
            ),
            operators: Arc::new(Semaphore::new(limits.operators_max)),
            zones: Semaphore::new(limits.operators_max / 2),
            started: tokio::time::Instant::now(),
            genesis,
            known: RwLock::new(Arc::new(known)),
            arrivals: (0..MEMBERS_MAX).map(|_| Notify::new()).collect(),
            liveness: (0..MEMBERS_MAX).map(|_| Liveness::default()).collect(),
            me,
            addresses,
            identity,
            own,
            limits,
            sources,
            control,
        };
        let queues = Queues { inbox, control: control_end };
        (Arc::new(runtime), queues)
    }

    /// The replicas to talk to.
    pub(crate) fn known(&self) -> Arc<KnownReplicas> {
        self.known.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The members and incarnations of the current configuration.
    pub(crate) fn voters(&self) -> Arc<Group> {
        self.known().voters.clone()
    }

    /// The present incarnation.
    pub(crate) fn incarnation(&self) -> PublicKey {
        self.own.incarnations.under(self.voters().model)
    }

    /// The trusted core, if the present protocol uses one.
    pub(crate) fn core(&self) -> Option<&CoreStatus> {
        (!self.voters().is_bound_by_disk()).then_some(&self.own.core)
    }

    /// Talks to these replicas from now on.
    pub(crate) fn regroup(&self, known: &Arc<KnownReplicas>) {
        self.metrics.resize(known.contacts.len());
        if let Err(error) = self.addresses.regroup(known) {
            warn!(%error, "cannot store the addresses of the members");
        }
        let mut file = self.own.file.lock().unwrap_or_else(PoisonError::into_inner);
        if let Err(error) = file.count_under(known.voters.model, &self.addresses.dir) {
            warn!(%error, "cannot publish the present incarnation");
        }
        drop(file);
        let before = std::mem::replace(
            &mut *self.known.write().unwrap_or_else(PoisonError::into_inner),
            known.clone(),
        );
        if let Some(order) = known.order.as_ref().filter(|_| before.order != known.order)
            && let Err(error) = members::write(&self.addresses.dir, order)
        {
            warn!(%error, "cannot store the members; if this replica loses its state, it may not find them");
        }
        if before.administrator != known.administrator
            && let Err(error) = administrator::write(&self.addresses.dir, &known.administrator)
        {
            warn!(%error, "cannot store the current key of the administrator");
        }
    }

    /// The member with this channel key.
    pub(crate) fn member_with_channel(&self, channel: &PublicKey) -> Option<ReplicaId> {
        self.known().peer_with(self.me, channel)
    }

    /// Notes that a peer has connected, so that it can be reached.
    pub(crate) fn arrives(&self, peer: ReplicaId) {
        self.arrivals[peer.index()].notify_one();
    }

    /// Returns once a peer has connected.
    pub(crate) async fn arrived(&self, peer: ReplicaId) {
        self.arrivals[peer.index()].notified().await;
    }

    /// The rules for checking messages of peers in the configuration of `voters`.
    pub(crate) fn rules<'a>(&'a self, voters: &'a Group) -> Rules<'a> {
        Rules { group: voters, config: &self.genesis.config.consensus, verifier: &self.verifier }
    }
}
