//! The only listener of a replica. It accepts connections and learns their role and key in a handshake. Then
//! it passes them to the task of a client, to the links between replicas, or to the operator protocol.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use smr_replica::genesis::MEMBERS_MAX;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

use crate::admin::operator;
use crate::net::channel::{Accepted, Acceptor, Arrived, Role};
use crate::net::handshakes::{Pass, Room};
use crate::run::client_connection;
use crate::run::peers::{self, Incomings};
use crate::runtime::Runtime;

/// Pause after a failed `accept`, mostly because the process has too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Time without a further warning about failed `accept` calls.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// State that all connections share.
struct Listener {
    runtime: Arc<Runtime>,
    incomings: Incomings,
    acceptor: Acceptor,
}

/// Accepts connections until it is dropped, which also ends them.
pub(crate) async fn listen(runtime: Arc<Runtime>, sockets: TcpListener, acceptor: Acceptor) {
    let places = Arc::new(Semaphore::new(runtime.limits.accepted_max(MEMBERS_MAX)));
    let listener = Arc::new(Listener { runtime: runtime.clone(), incomings: Incomings::new(), acceptor });
    let mut connections = JoinSet::new();
    let mut warned: Option<Instant> = None;
    loop {
        while connections.try_join_next().is_some() {}
        // A replaced connection frees its place only when its file is closed, because the store needs the
        // other files.
        let place = places.clone().acquire_owned().await.expect("the semaphore is never closed");
        match sockets.accept().await {
            Ok((stream, address)) => match runtime.handshakes.arrive(address.ip()) {
                Some(pass) => {
                    connections.spawn(listener.clone().serve(stream, address.ip(), pass, place));
                }
                None => runtime.metrics.counters.connections_refused.one(),
            },
            Err(error) => {
                if warned.is_none_or(|at| at.elapsed() > WARNING_INTERVAL) {
                    warn!(%error, "cannot accept connections for now");
                    warned = Some(Instant::now());
                }
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

impl Listener {
    /// Serves a connection until it ends, and holds its place until then.
    async fn serve(
        self: Arc<Self>,
        stream: TcpStream,
        address: IpAddr,
        pass: Pass,
        _place: OwnedSemaphorePermit,
    ) {
        let runtime = self.runtime.clone();
        let (Accepted { mut stream, role, key, hears }, pass) = match self.prove(stream, pass).await {
            Ok(Some(proven)) => proven,
            Ok(None) => return runtime.metrics.counters.connections_refused.one(),
            Err(error) => {
                debug!(%error, "a connection failed its handshake");
                return runtime.metrics.counters.handshakes_failed.one();
            }
        };
        match role {
            Role::Client => {
                drop(pass);
                client_connection::serve(runtime, stream, address, hears).await;
            }
            Role::Peer => match key.and_then(|key| Some((runtime.member_with_channel(&key)?, key))) {
                Some((from, key)) => {
                    drop(pass);
                    runtime.handshakes.know(address);
                    runtime.arrives(from);
                    peers::receive(&runtime, &self.incomings, (from, key), stream).await;
                }
                None => runtime.metrics.counters.handshakes_failed.one(),
            },
            Role::Operator if key == Some(runtime.known().administrator) => {
                drop(pass);
                runtime.handshakes.know(address);
                let administrator = runtime.known().administrator;
                operator::serve(runtime, administrator, stream).await;
            }
            Role::Operator => {
                let granted = tokio::select! {
                    biased;
                    granted = operator::zone::granted(&runtime, &mut stream, key) => granted,
                    () = pass.gave_way() => return runtime.metrics.counters.connections_refused.one(),
                };
                match granted {
                    Ok(grant) => {
                        drop(pass);
                        runtime.handshakes.know(address);
                        operator::zone::serve(runtime, stream, grant).await;
                    }
                    Err(why) => {
                        runtime.metrics.counters.handshakes_failed.one();
                        operator::turn_away(stream, &why).await;
                    }
                }
            }
        }
    }

    /// Performs the handshake. `None` if its room is full or another connection took its place.
    async fn prove(&self, stream: TcpStream, pass: Pass) -> io::Result<Option<(Accepted, Pass)>> {
        let limits = &self.runtime.limits;
        // Bytes that arrived before the connection was replaced still count, so the role is read first.
        let arrived = tokio::select! {
            biased;
            arrived = Arrived::hear(stream, limits.arrival) => arrived?,
            () = pass.gave_way() => return Ok(None),
        };
        let room = match arrived.role {
            Role::Client => Room::Clients,
            Role::Peer | Role::Operator => Room::Members,
        };
        let Some(pass) = pass.go_to(room) else { return Ok(None) };
        tokio::select! {
            biased;
            accepted = self.acceptor.accept(arrived, limits.handshake) => Ok(Some((accepted?, pass))),
            () = pass.gave_way() => Ok(None),
        }
    }
}
