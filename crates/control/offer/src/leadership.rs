//! Sends the heartbeats of a server, and runs the patrol and the controllers while it has the lease.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use smr_offer_state::commands::{Duty, Fenced, Heartbeat, Resign};
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::{info, warn};

use crate::controller::{self, Turns};
use crate::patrol;
use crate::server::{Contact, Server};
use crate::term::{Moment, Term};

const BEAT_EVERY: Duration = Duration::from_secs(1);

const FINISH_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct Leadership {
    server: Arc<Server>,
    /// The name of this server, and its address for the others.
    name: String,
    address: String,
    term: Option<Arc<Term>>,
    turns: Arc<Turns>,
    /// A controller ends when its sender is dropped.
    duties: BTreeMap<u64, watch::Sender<Duty>>,
    /// Also those of earlier terms, until they have ended.
    threads: BTreeMap<u64, JoinHandle<()>>,
}

impl Leadership {
    pub(crate) fn new(server: Arc<Server>, name: String, address: String) -> Leadership {
        let (turns, duties, threads) = Default::default();
        Leadership { server, name, address, term: None, turns, duties, threads }
    }

    /// Runs until `stop`, and then hands the lease on.
    pub(crate) async fn run(mut self, stop: impl Future<Output = ()>) {
        let beats = async {
            loop {
                self.beat().await;
                let _ = timeout(BEAT_EVERY, self.server.news.notified()).await;
            }
        };
        tokio::select! {
            () = beats => {}
            () = stop => {}
        }
        let _ = timeout(FINISH_TIMEOUT, self.finish_operations()).await;
        if let Some(epoch) = self.end_term() {
            // A controller that computes may still be in its last step. Then the lease runs out instead.
            let have_ended = async {
                while !self.threads.values().all(JoinHandle::is_finished) {
                    tokio::time::sleep(BEAT_EVERY / 20).await;
                }
                self.server.ledger.call(Fenced { epoch, write: Resign }).await
            };
            let _ = timeout(3 * BEAT_EVERY, have_ended).await;
        }
    }

    /// Without another server, an interrupted release could leave its service down until the next start.
    async fn finish_operations(&mut self) {
        while self.server.peers.are_none()
            && self.duties.values().any(|duty| duty.borrow().operation.is_some())
        {
            info!("waiting for open operations, since no other server would continue them");
            tokio::time::sleep(2 * BEAT_EVERY).await;
            self.beat().await;
        }
    }

    pub(crate) async fn beat(&mut self) {
        if self.term.as_ref().is_some_and(|term| !term.lasts()) {
            self.end_term();
        }
        let (asked, epoch) = (Moment::now(), self.term.as_ref().map(|term| term.epoch));
        let heartbeat = Heartbeat { server: self.name.clone(), address: self.address.clone(), epoch };
        let standing = match self.server.ledger.call(heartbeat).await {
            Ok(standing) => standing,
            Err(error) => return warn!(%error, "no heartbeat"),
        };
        if standing.epoch != epoch {
            self.end_term();
            self.term = standing.epoch.map(|epoch| Arc::new(Term::begin(epoch, asked)));
            if let Some(term) = &self.term {
                info!(epoch = term.epoch, "this server leads");
                tokio::spawn(patrol::run(self.server.clone(), term.clone()));
            }
        }
        self.server.peers.set(standing.peers);
        let services = u32::try_from(standing.duties.len()).unwrap_or(u32::MAX);
        *self.server.contact.lock().expect("no holder panics") =
            Contact { at: Instant::now(), leads: self.term.is_some(), services };
        self.threads.retain(|_, thread| !thread.is_finished());
        if let Some(term) = self.term.clone() {
            term.renew(asked);
            self.assign(&term, standing.duties);
        }
    }

    fn assign(&mut self, term: &Arc<Term>, duties: Vec<Duty>) {
        let mut before = std::mem::take(&mut self.duties);
        for duty in duties {
            let sender = match before.remove(&duty.service).filter(|sender| !sender.is_closed()) {
                Some(sender) => sender,
                // Its controller of an earlier term still uses the files.
                None if self.threads.contains_key(&duty.service) => continue,
                None => {
                    let (sender, duties) = watch::channel(duty);
                    match controller::spawn(self.server.clone(), term.clone(), self.turns.clone(), duties) {
                        Ok(thread) => drop(self.threads.insert(duty.service, thread)),
                        Err(error) => warn!(%error, service = duty.service, "cannot start a controller"),
                    }
                    sender
                }
            };
            sender.send_if_modified(|known| std::mem::replace(known, duty) != duty);
            self.duties.insert(duty.service, sender);
        }
    }

    /// Returns its epoch.
    fn end_term(&mut self) -> Option<u64> {
        let term = self.term.take()?;
        term.end();
        self.duties.clear();
        self.server.contact.lock().expect("no holder panics").leads = false;
        info!(epoch = term.epoch, "this server leads no more");
        Some(term.epoch)
    }
}
