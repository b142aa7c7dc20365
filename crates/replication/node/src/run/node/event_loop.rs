//! Steps the pure [`Replica`] with events, and performs its effects in order.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use smr_replica::vitals::Vitals;
use smr_replica::web::WebStatus;
use smr_replica::{Effect, Event, Gate, Halt, Incoming, Input, Observation, Replica, Secrets, Snapshot};
use smr_wire::ReplicaId;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tracing::{debug, error, info, warn};

use super::cache_limit::CacheLimit;
use super::execution::{Execution, HostWork};
use super::finished;
use super::jobs::Jobs;
use super::provider_keys::KeyFetches;
use super::readers::Readers;
use super::system_commands::Looker;
use super::timers::Timers;
use crate::alarm::Ended;
use crate::clients::message::ClientMessage;
use crate::clock::clock;
use crate::dir::identity::change_keys;
use crate::metrics::RefusalKind;
use crate::metrics::stalls::{Serving, Stalls};
use crate::metrics::waits::{ExecutionWait, TimerDelay};
use crate::net::inbox::Waiting;
use crate::run::allocator;
#[cfg(feature = "misbehave")]
use crate::run::misbehave::Liar;
use crate::run::peer_questions::{Account, Questions};
use crate::run::peers::Peers;
use crate::runtime::{Control, Published, Queues, Runtime, Standing};
use crate::store::from_snapshot::write_dump;
use crate::store::keeper::Keeper;
use crate::store::leftovers;
use crate::store::recovery::{DiskError, Unnamed};
use crate::store::tail::{Excerpt, Query, Tail};
use crate::trusted::stall::Silence;
use crate::trusted::{Lost, TrustedCore};

/// Signals from threads and tasks: reasons to end, and progress of the disk.
pub(super) struct Ends {
    pub(super) lost: Lost,
    pub(super) raised: mpsc::Receiver<Ended>,
    /// The highest ticket whose records are on disk.
    pub(super) durable: watch::Receiver<u64>,
    /// The directory of the replica; `None` for a service in memory.
    pub(super) dir: Option<PathBuf>,
}

/// If more effects wait for the disk, the event loop takes no more events. The limit has room for the effects
/// of a turn.
const HELD_MAX: usize = 4096;

/// After a turn of this length, the links get the thread. Tokio counts turns, whatever time they take.
const YIELD_AFTER: Duration = Duration::from_millis(1);

/// How long a primary that is stopping waits for its successor. Without one, the others would have to
/// find out that it is gone.
const HAND_OVER: Duration = Duration::from_millis(500);

/// How long a replica that exits waits for the archiver to take its last slots.
const TAIL_TIMEOUT: Duration = Duration::from_secs(1);

/// The event loop of a replica.
pub(super) struct EventLoop {
    pub(super) runtime: Arc<Runtime>,
    pub(super) replica: Replica,
    /// The keys in the directory of the replica.
    pub(super) secrets: Secrets,
    /// Prevents equivocation even if this process is compromised.
    pub(super) trusted: TrustedCore,
    pub(super) silence: Silence,
    pub(super) timer_delay: TimerDelay,
    pub(super) execution_wait: ExecutionWait,
    pub(super) stalls: Stalls,
    pub(super) cache_limit: CacheLimit,
    pub(super) peers: Peers,
    pub(super) execution: Execution,
    pub(super) readers: Readers,
    pub(super) jobs: Jobs,
    pub(super) key_fetches: KeyFetches,
    /// `None` for a service in memory.
    pub(super) disk: Option<Keeper>,
    /// Set until the replica is readmitted with the incarnation of this store.
    pub(super) unnamed: Option<Unnamed>,
    /// Holds effects until the promises before them are on disk.
    pub(super) gate: Gate,
    pub(super) timers: Timers,
    pub(super) tail: Tail,
    /// Questions of peers that wait for an answer.
    pub(super) questions: Questions<Waiting>,
    /// The peer whose question is being answered, and the budget that pays for it. Every message to that peer
    /// is charged to it meanwhile.
    pub(super) asker: Option<(ReplicaId, Account)>,
    pub(super) effects: Vec<Effect>,
    /// Set if the replica cannot continue.
    pub(super) failed: Option<Ended>,
    /// When the replica ends, even if no other one has taken over its role as the primary.
    pub(super) leaves_by: Option<Instant>,
    /// Whether the replica has written a dump. A later step could acknowledge a command that it lacks.
    pub(super) is_dumped: bool,
    #[cfg(feature = "misbehave")]
    pub(super) liar: Option<Liar>,
}

impl EventLoop {
    /// Runs until the replica is stopped, or the trusted core or the disk fails. A replica without them would
    /// only delay the others.
    pub(super) async fn run(mut self, mut queues: Queues, mut ends: Ends) -> Result<(), Ended> {
        self.replica.set_archived(self.tail.is_leased());
        self.step(Event::Start);
        self.step(Event::Adapt(self.runtime.local.settings()));
        let mut turn = Vec::new();
        let end = loop {
            if let Err(why) = self.check() {
                break Err(why);
            }
            if let ControlFlow::Break(end) = self.wake(&mut queues, &mut turn, &mut ends).await {
                break end;
            }
            if !self.execution.is_whole() {
                break Err(Ended::Panicked("a thread that executes commands panicked".to_owned()));
            }
            if let [Waiting { event: Event::Request { .. }, .. }] = turn[..] {
                // Tokio runs a woken task before other ready connections. Each request would then be
                // forwarded in a packet of its own.
                tokio::task::yield_now().await;
            }
            let began = Instant::now();
            turn.drain(..).for_each(|waiting| self.take(waiting));
            queues.inbox.grow(self.runtime.known().contacts.len(), &self.runtime.sources);
            self.publish();
            if began.elapsed() >= YIELD_AFTER {
                tokio::task::yield_now().await;
            }
        };
        match &end {
            Err(why) if why.replacement(&self.runtime.addresses.dir).is_none() => {
                error!(%why, "this replica ends");
            }
            _ => self.hand_out_tail(&mut queues.control).await,
        }
        let finished = self.replica.finished();
        // The threads of the store write everything in their queue before they end.
        let EventLoop { execution, disk, .. } = self;
        // Running commands may take long, and must not block a thread of the Tokio runtime.
        let _ = tokio::task::spawn_blocking(move || execution.into_workers().stop()).await;
        drop(disk);
        while ends.durable.changed().await.is_ok() {}
        if let (Some(dir), Some(slot)) = (ends.dir, finished)
            && let Err(error) = finished::leave(&dir, slot)
        {
            warn!(%error, "cannot write the file that lets another program continue from this state; it executes the last commands again");
        }
        end
    }

    /// A stop or a release ends all processes at once, and their tails with them.
    async fn hand_out_tail(&mut self, control: &mut mpsc::Receiver<Control>) {
        let deadline = Instant::now() + TAIL_TIMEOUT;
        while self.tail.is_awaited(Instant::now())
            && let Ok(Some(asked)) = tokio::time::timeout_at(deadline, control.recv()).await
        {
            match asked {
                Control::Tail(query, reply) => {
                    drop(reply.send(Excerpt { is_urgent: true, ..self.excerpt(query) }));
                }
                // The archiver asks for it on the same connection.
                Control::Status(reply) => drop(reply.send(self.standing())),
                _ => {}
            }
        }
    }

    fn excerpt(&mut self, query: Query) -> Excerpt {
        self.replica.set_archived(true);
        self.tail.answer(query, self.replica.last_ended(), Instant::now())
    }

    /// Checks that the replica can continue. Names the incarnation of the store once the replica is
    /// readmitted.
    fn check(&mut self) -> Result<(), Ended> {
        if let Some(why) = self.failed.take() {
            return Err(why);
        }
        if let Some(unnamed) = self.unnamed.take_if(|_| self.replica.votes()) {
            await_disk(|| unnamed.name())?;
        }
        match self.replica.halted() {
            Some(why @ Halt::Alone(_)) if self.disk.is_some() => Err(Ended::Flawed(why.clone())),
            Some(why @ Halt::SetBack(_)) => Err(Ended::SetBack(why.clone())),
            // A held effect may name the build that replaces this process.
            Some(Halt::OtherProgram(why)) if self.gate.is_open() => Err(why.clone().into()),
            _ => Ok(()),
        }
    }

    /// Waits for an event, and collects a turn of events. Breaks if the replica ends.
    async fn wake(
        &mut self,
        queues: &mut Queues,
        turn: &mut Vec<Waiting>,
        ends: &mut Ends,
    ) -> ControlFlow<Result<(), Ended>> {
        // Timers that are armed with zero delay from here on run after the events that are already queued.
        let now = Instant::now();
        if self.leaves_by.is_some_and(|by| by <= now || !self.replica.awaits_view()) {
            return ControlFlow::Break(Ok(()));
        }
        while let Some(timer) = self.timers.due(now) {
            if timer == smr_replica::Timer::Repeat {
                allocator::return_free_memory();
                self.cache_limit.tick(self.replica.config(), now);
                self.tail.expire(now);
                self.replica.set_archived(self.tail.is_leased());
                self.execution.tick_threads(now);
                self.readers.tick(self.execution.host(), self.replica.config(), now);
                self.timer_delay.look(now, clock(), self.execution.host().observe().timers().due);
                self.execution_wait.look(now, self.execution.host().observe().computing().len());
            }
            self.step(Event::Timer(timer));
        }
        if self.gate.held() < HELD_MAX
            && let Some(question) = self.questions.take(now, Account::State)
        {
            self.answer(question, Account::State);
        }
        let looker = || if self.replica.is_primary() { Looker::Primary } else { Looker::Other };
        let needs = self.execution.needs(looker);
        if let Some(stuck) = self.execution.watch(self.replica.system()) {
            self.step(stuck);
        }
        if self.replica.runs_timers() {
            self.execution.note_timers_run();
        } else if needs.timers && !self.runtime.local.is_closed() {
            self.step(Event::TimersDue);
        }
        if needs.fill {
            self.step(Event::Starving);
        }
        // While the gate is closed, answers would pile up in it.
        let question = self.questions.next(Instant::now()).filter(|_| self.gate.is_open());
        let timer =
            self.timers.next().into_iter().chain(self.execution.next_look()).chain(self.leaves_by).min();
        tokio::select! {
            biased;
            gone = &mut ends.lost => {
                let silently = |_| Ended::Panicked("the thread that receives answers of the trusted core panicked".to_owned());
                return ControlFlow::Break(Err(gone.map_or_else(silently, Ended::WithCore)));
            }
            Some(why) = ends.raised.recv() => return ControlFlow::Break(Err(why)),
            Some(ended) = self.peers.link_lost() => return ControlFlow::Break(Err(Ended::Panicked(ended))),
            Ok(()) = ends.durable.changed() => {
                let durable = *ends.durable.borrow_and_update();
                self.let_through(durable);
            }
            Some(control) = queues.control.recv() => match control {
                Control::Status(reply) => {
                    let _ = reply.send(self.standing());
                }
                Control::Step(event) => self.step(event),
                Control::Certified(slot, reply) => {
                    let _ = reply.send((self.replica.marked(), self.replica.certified(slot)));
                }
                Control::Tail(query, reply) => drop(reply.send(self.excerpt(query))),
                Control::Dump(reply) => {
                    let _ = reply.send(self.dump().await);
                }
                Control::Stop if self.leaves_by.is_none() && self.hands_over() => {
                    self.leaves_by = Some(Instant::now() + HAND_OVER);
                }
                Control::Stop => return ControlFlow::Break(Ok(())),
            },
            () = queues.inbox.turn(turn), if self.gate.held() < HELD_MAX => {}
            () = reached(question), if question.is_some() => {
                if let Some(question) = self.questions.take(Instant::now(), Account::Idle) {
                    self.answer(question, Account::Idle);
                }
            }
            () = tokio::time::sleep_until(timer.unwrap_or_else(Instant::now)), if timer.is_some() => {}
        }
        ControlFlow::Continue(())
    }

    /// No event is handled meanwhile. After a failure, the replica continues.
    async fn dump(&mut self) -> Result<(), DiskError> {
        if let Some(dump) = self.replica.dump().filter(|_| !self.is_dumped) {
            let runtime = self.runtime.clone();
            let place = (runtime.me, runtime.incarnation());
            let write = move || write_dump(&runtime.addresses.dir, &runtime.genesis, place, &dump);
            tokio::task::spawn_blocking(write).await.expect("writing a store does not panic")?;
        }
        warn!("`smrcloud rescue --stalled` has read this replica, which now only waits to be stopped");
        self.is_dumped = true;
        Ok(())
    }

    fn standing(&mut self) -> Standing {
        let mut status = self.replica.status();
        // The answer to the administrator is a promise, so it must be on disk first.
        status.sealed = status.sealed.filter(|_| self.gate.is_open());
        let vitals = self.vitals(status.web.clone());
        Standing {
            status,
            core_silent: self.silence.lasts(Instant::now()),
            forgot: self.unnamed.is_some(),
            endless: self.execution.endless() + self.readers.endless(),
            is_atomic: self.execution.host().observe().is_atomic(),
            is_dumped: self.is_dumped,
            recent_slots: self.execution.recent_slots(),
            consumers: self
                .execution
                .host()
                .observe()
                .containers()
                .map(smr_state::State::consumers)
                .unwrap_or_default(),
            vitals,
        }
    }

    fn serving(&self) -> Serving {
        let status = self.replica.status();
        let linked = 1 + self.runtime.metrics.peers().iter().filter(|peer| peer.connected).count();
        if linked < status.voters.quorum() || status.finished.is_some() || status.unreleased {
            return Serving::Unable;
        }
        if status.waiting > 0 { Serving::Waits(status.decided) } else { Serving::Idle }
    }

    fn vitals(&self, web: WebStatus) -> Vitals {
        let (now, disk) = (Instant::now(), self.disk.as_ref());
        let mut own = self.replica.vitals(clock());
        own.staging.iter_mut().for_each(|staging| staging.rows = self.execution.converted_rows());
        Vitals {
            log_write_ms: disk.map_or(0, |disk| disk.log_wait.ms(now)),
            checkpoint_write_ms: disk.map_or(0, |disk| disk.checkpoint_wait.ms(now)),
            timer_delay_ms: self.timer_delay.ms(),
            execution_wait_ms: self.execution_wait.ms(),
            stalls: self.stalls.report(now),
            fetch_failures: self.key_fetches.failures(&web),
            web,
            timers: self.execution.host().observe().timers().into(),
            streams: self
                .execution
                .host()
                .observe()
                .containers()
                .map(smr_state::State::streams)
                .unwrap_or_default(),
            ..own
        }
    }

    /// Hands the role of the primary to another replica, if this one has it. Returns whether that takes
    /// a moment.
    fn hands_over(&mut self) -> bool {
        let may_resign = self.replica.may_resign();
        if may_resign {
            self.step(Event::Resign);
        }
        may_resign && self.replica.awaits_view()
    }

    /// Processes an event. Questions for state are queued, and questions beyond the budget of a peer are
    /// dropped.
    fn take(&mut self, waiting: Waiting) {
        let Some(asker) = waiting.asker else { return self.step(waiting.event) };
        let is_refused = if matches!(waiting.event, Event::Peer(Incoming::Peer(_))) {
            !self.questions.put(asker, waiting)
        } else if self.questions.allows(asker, Instant::now()) {
            self.answer(waiting, Account::Consensus);
            false
        } else {
            true
        };
        if is_refused {
            self.runtime.metrics.peer(asker).refuse(RefusalKind::AskedTooMuch);
        }
    }

    fn answer(&mut self, waiting: Waiting, account: Account) {
        self.asker = waiting.asker.map(|asker| (asker, account));
        self.step(waiting.event);
        self.asker = None;
    }

    fn step(&mut self, event: Event) {
        if self.is_dumped {
            return;
        }
        let counters = &self.runtime.metrics.counters;
        counters.events.one();
        #[cfg(feature = "misbehave")]
        let event = match &mut self.liar {
            Some(liar) => liar.bend(event),
            None => event,
        };
        let event = match event {
            Event::Request { connection, entry, accepts } => {
                Event::of_request(connection, entry, accepts, self.execution.host())
            }
            Event::Peer(_) => self.replica.classify(event, self.execution.host()),
            Event::SnapshotRead(_) => {
                let outcomes = self.readers.take_ended(self.execution.host(), self.replica.config());
                self.count_reads(outcomes.iter().filter(|(_, outcome)| outcome.is_ok()).count());
                Event::SnapshotRead(outcomes)
            }
            other => other,
        };
        let event = self.execution.note(event);
        if let Event::Attested(_) | Event::Dealt(_) = &event {
            counters.attested.one();
            self.trusted.answered();
            self.silence.answered(Instant::now());
        }
        if let Event::Executed { slot, outcomes, .. } = &event {
            counters.slots_executed.one();
            self.execution_wait.executed(*slot);
            counters.commands_executed.add(outcomes.len() as u64);
            self.execution.executed(*slot);
        }
        let mut effects = std::mem::take(&mut self.effects);
        self.replica.step(Input { clock: clock(), event }, &mut effects);
        debug_assert_eq!(self.replica.check_invariants(), Ok(()));
        if let Some(disk) = &self.disk {
            disk.set_urgent(self.replica.awaits_snapshot());
        }
        for effect in effects.drain(..) {
            self.pass(effect);
        }
        self.effects = effects;
    }

    fn reply(&self, connection: smr_replica::ConnectionId, reply: ClientMessage) {
        self.runtime.metrics.counters.replies.one();
        self.runtime.metrics.proofs.count(&reply.frame);
        self.runtime.clients.reply(connection, reply);
    }

    /// Where machines may lie, several replicas run a read. It counts once, with the reply of its contact.
    fn count_reads(&self, count: usize) {
        if self.replica.group().model == smr_wire::client::FaultModel::Crash {
            self.runtime.metrics.counters.reads_at_rest.add(count as u64);
        }
    }

    /// Performs an effect, or holds it until the promises before it are on disk.
    fn pass(&mut self, effect: Effect) {
        if let Effect::Regroup(known) = &effect {
            self.runtime.regroup(known);
            self.questions.grow(known.contacts.len(), &self.runtime.limits, Instant::now());
        }
        let Some(disk) = &mut self.disk else { return self.act(effect) };
        match effect {
            Effect::Persist(written) => {
                if let Some(ticket) = disk.append(&written) {
                    self.gate.written(ticket);
                }
            }
            Effect::Keep { certificate, image } => {
                disk.keep(&certificate, image, self.replica.config().checkpoint_bytes);
            }
            Effect::Prune { slot, standing } => disk.prune(slot, &standing),
            effect => {
                self.charge_held(&effect);
                if let Some(effect) = self.gate.pass(effect) {
                    self.act(effect);
                }
            }
        }
    }

    /// Charges a held answer at once. Otherwise a peer could ask for any amount while the disk is busy.
    fn charge_held(&mut self, effect: &Effect) {
        if let Effect::Send { to, message } = effect
            && let Some((_, account)) = self.asker.filter(|(asker, _)| asker == to)
            && !self.gate.is_open()
        {
            self.questions.answered(*to, account, smr_wire::encoded_len(message));
        }
    }

    /// Performs the effects whose promises are on disk, up to the ticket `durable`.
    fn let_through(&mut self, durable: u64) {
        for effect in self.gate.durable(durable) {
            self.act(effect);
        }
    }

    fn act(&mut self, effect: Effect) {
        #[cfg(feature = "misbehave")]
        let Some(effect) = (match &mut self.liar {
            Some(liar) => liar.twist(effect, &self.peers),
            None => Some(effect),
        }) else {
            return;
        };
        match effect {
            Effect::Send { to, message } => {
                let bytes = self.peers.send(to, message);
                if let Some((_, account)) = self.asker.filter(|(asker, _)| *asker == to) {
                    self.questions.answered(to, account, bytes);
                }
            }
            Effect::Broadcast(message) => self.peers.broadcast(&message),
            Effect::Attest(operation) => {
                self.silence.asked(Instant::now());
                self.trusted.ask(operation);
            }
            Effect::Regroup(known) => self.peers.regroup(&known),
            Effect::Deal(attempt) => {
                self.silence.asked(Instant::now());
                self.trusted.deal(attempt);
            }
            Effect::ChangeKeys(change) => {
                match await_disk(|| change_keys(&self.runtime.addresses.dir, &self.secrets, change)) {
                    Ok(secrets) => {
                        self.secrets = secrets.clone();
                        self.runtime.sources.results.put(Event::Secrets(secrets));
                    }
                    Err(error) => warn!(%error, "cannot change the key for shares; the replica tries again"),
                }
            }
            Effect::Execute(work) => {
                self.questions.executes(Instant::now());
                let configuration = self.replica.system().configurations.number();
                self.execution.give(HostWork::Execute(work, configuration));
            }
            Effect::Checkpoint { slot, strategy } => {
                let strategy = self.runtime.local.checkpoints().map_or(strategy, Into::into);
                self.execution.give(HostWork::Checkpoint(slot, strategy));
            }
            Effect::Swap(effect) => {
                let place = (self.replica.status().program, self.replica.system().slot);
                self.failed = self.failed.take().or(self.execution.swap(effect, place).err());
            }
            // The state may be that of the program which replaces this one.
            Effect::Restore { .. } if self.failed.is_some() => {}
            Effect::Restore { slot, chunks, host } => {
                if let Err(error) = self.execution.restore(slot, chunks, &host) {
                    self.failed = Some(Ended::NoHost(error.to_string()));
                }
            }
            Effect::Read { slot, requests, commands } => {
                let answers = self.execution.host().read().at_rest(slot, &commands);
                self.count_reads(answers.len());
                self.runtime.sources.results.put(Event::Read { slot, requests, answers });
            }
            Effect::ReadSnapshot { point, commands } => {
                self.readers.start(self.execution.host(), self.replica.config(), &point, commands);
            }
            Effect::FetchKeys { issuer, private_hosts } => {
                let results = self.runtime.sources.results.clone();
                self.key_fetches.start(&issuer, private_hosts, move |keys| results.put(keys));
            }
            Effect::Archive(ended) => self.tail.push(*ended),
            Effect::Measure => {
                self.runtime.sources.results.put(Event::Growth(self.execution.host().observe().growth()));
            }
            Effect::Sign { statement, digest, share } => {
                let runtime = self.runtime.clone();
                self.jobs.put(move || {
                    let share = share.sign(&digest);
                    runtime.metrics.counters.shares_signed.one();
                    runtime.sources.results.put(Event::Signed { statement, digest, share });
                });
            }
            Effect::Combine { statement, digest, is_checked, shares, key } => {
                let runtime = self.runtime.clone();
                self.jobs.put(move || {
                    let unchecked = if is_checked { None } else { key.combine(&shares).ok() };
                    let (signature, culprits) = match unchecked {
                        Some(signature) => (Some(signature), Vec::new()),
                        None => match key.combine_verified(&digest, &shares) {
                            Ok(combined) => (Some(combined.signature), combined.culprits),
                            Err(bad) => (None, bad.culprits),
                        },
                    };
                    runtime.metrics.counters.combined.one();
                    let culprits = culprits.into_iter().map(ReplicaId).collect();
                    runtime.sources.results.put(Event::Combined { statement, digest, signature, culprits });
                });
            }
            Effect::Chunk { slot, turn, system, application } => {
                let results = self.runtime.sources.results.clone();
                self.jobs.put(move || {
                    let state = application.sections().map(|sections| Snapshot::new(&system, sections));
                    let state = state.map_err(|damaged| damaged.to_string());
                    results.put(Event::Snapshot { slot, turn, state });
                });
            }
            Effect::Reply { connection, reply } => self.reply(connection, reply.into()),
            Effect::Cosigned { connection, reply, certificate } => {
                if reply.proof.is_read() {
                    self.runtime.metrics.counters.reads_at_rest.one();
                }
                self.reply(connection, ClientMessage::cosigned(reply, certificate));
            }
            Effect::Hint { connection, about, hint } => {
                self.runtime.metrics.counters.hints.one();
                self.runtime.clients.hint(connection, about, hint);
            }
            Effect::Parked { connection, about } => self.runtime.clients.parked(connection, about),
            Effect::Arm { timer, after_ms } => {
                let (now, after) = (Instant::now(), Duration::from_millis(after_ms));
                self.timers.arm(timer, now, after);
                if timer == smr_replica::Timer::Repeat {
                    self.stalls.look(now, self.serving(), after);
                }
            }
            Effect::Disarm(timer) => self.timers.disarm(timer),
            // Without a disk, nothing waits for these effects.
            Effect::Persist(_) | Effect::Prune { .. } => {}
            Effect::Keep { certificate, .. } => {
                self.runtime.sources.results.put(Event::Kept(certificate.checkpoint.slot));
            }
            Effect::Erase(slot) => {
                let (dir, results) = (&self.runtime.addresses.dir, &self.runtime.sources.results);
                match &self.disk {
                    Some(disk) => disk.erase(slot, dir.clone(), results.clone()),
                    // Another thread could delete a dump that is being written.
                    None => results.put(await_disk(|| leftovers::erase(dir, leftovers::OF_DUMPS, slot))),
                }
            }
            Effect::Report(observation) => {
                if let Observation::Aborted(_) = observation {
                    self.runtime.metrics.aborts.one();
                }
                report(&observation);
            }
        }
    }

    /// Publishes values that connections read without asking the event loop.
    fn publish(&self) {
        let certificate = self.replica.endpoint_certificate();
        let key = self.replica.group_key().map(|(epoch, key)| (epoch, key.service_key));
        self.runtime.published.send_if_modified(|published| {
            let issued = |c: &smr_wire::EndpointCertificate| (c.endpoints.epoch, c.endpoints.issued);
            let changed =
                published.key != key || published.certificate.as_ref().map(issued) != certificate.map(issued);
            if changed {
                *published = Published { certificate: certificate.cloned(), key };
            }
            changed
        });
    }
}

/// Waits until `at`; returns at once if it has passed.
async fn reached(at: Option<Instant>) {
    if let Some(at) = at.filter(|at| *at > Instant::now()) {
        tokio::time::sleep_until(at).await;
    }
}

fn report(observation: &Observation) {
    match observation {
        Observation::Halted(why) => error!(%why, "this replica halted and sends nothing more to clients"),
        Observation::Flawed(flaw) => {
            warn!(%flaw, "the state of this replica is wrong; it sends nothing to clients until it has the correct one");
        }
        Observation::ReplayDiffers(slot) => {
            error!(
                slot = slot.0,
                "the replay differs from what this replica executed before, so it falls silent; `smrcloud status` names the command"
            );
        }
        Observation::ReplayAccepted(slot) => {
            warn!(
                slot = slot.0,
                "the administrator has accepted a replay that differs; earlier answers may no longer hold"
            );
        }
        Observation::Aborted(slot) => {
            warn!(
                slot = slot.0,
                "the log has aborted the unconfirmed slots; `smrcloud status` names a culprit"
            );
        }
        Observation::Outvoted(slot) => {
            warn!(
                slot = slot.0,
                "this replica does not reach the confirmed result; it is silent until it has fetched the state"
            );
        }
        Observation::Healed(slot) => warn!(slot = slot.0, "this replica has fetched the correct state"),
        Observation::Diverged { .. }
        | Observation::NotRestarted(_)
        | Observation::TransferFailed(_)
        | Observation::BadShare(_)
        | Observation::CoresBroken(_) => warn!(?observation, "this replica or another one is faulty"),
        Observation::Stable(_) => debug!(?observation, "checkpoint"),
        _ => info!(?observation, "progress"),
    }
}

/// Blocks the event loop, but not the heartbeats that share its thread. Peers would replace a silent primary.
fn await_disk<T>(write: impl FnOnce() -> T) -> T {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(write),
        _ => write(),
    }
}
