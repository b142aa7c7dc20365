//! The simulated runtime: executes the effects of a replica.

use smr_consensus::protocol::EngineObservation;
use smr_consensus::quorum::{Ballot, Phase};
use smr_consensus::sync::SyncMessage;
use smr_consensus::{Entry, EntryBody, Message as Ordering, lanes, pbft};
use smr_exec::{CommandOutcome, HostEvent, SlotResult, SlotWork};
use smr_replica::ConnectionId;
use smr_replica::effect::{Observation, WhichHost};
use smr_replica::message::PeerMessage;
use smr_replica::system::SystemState;
use smr_replica::{Effect, Event, Halt, Message, Snapshot};
use smr_state::Taken;
use smr_wire::client::{FaultModel, WIRE_VERSION, channel_statement};
use smr_wire::frames::ClientFrame;
use smr_wire::{Call, FromContact, Hint, ReplicaId, Slot, ToContact};

use super::World;
use crate::clients::CHANNEL;
use crate::event::{Letter, Note, Party, SimEvent};
use crate::host::Machine;
use crate::observe::{Violation, is_unique};
use crate::reply::AnyReply;
use crate::trace::Said;
use crate::words::Words;

/// Time after which a starving application is reported to its replica, in microseconds.
const FILL_AFTER_US: u64 = 20_000;

/// Maximum answer time of a trusted core, in microseconds. The core is another process on the same machine.
const CORE_US_MAX: u64 = 100;

impl World {
    pub(super) fn act(&mut self, machine: usize, effect: Effect) {
        match effect {
            Effect::Send { to, message } => {
                for to in self.machines_at(machine, to) {
                    self.post(machine, to, message.clone());
                }
            }
            Effect::Broadcast(message) => {
                let me = self.machines[machine].local.me;
                self.watch_word(machine, &message);
                if let Message::Peer(PeerMessage::CheckpointVote { checkpoint, .. }) = &message {
                    self.observer.votes_for_state(machine, checkpoint.slot);
                }
                let others = self.machines[machine].known.voters.members().filter(|other| *other != me);
                let mut others: Vec<usize> = others.flat_map(|to| self.machines_at(machine, to)).collect();
                others.sort_unstable();
                for to in others {
                    self.post(machine, to, message.clone());
                }
            }
            Effect::Attest(operation) => {
                let home = self.core_of(machine);
                let core = self.machines[home].core.as_mut();
                let answer = core.expect("only protocols with a core ask it").attest(&operation);
                self.watch_core(machine);
                self.core_answers(machine, Event::Attested(answer));
            }
            Effect::Deal(attempt) => {
                self.note(|_| Note::says(Party::Replica(machine), "has its core deal".into()));
                let home = self.core_of(machine);
                let mut core = self.machines[home].core.take().expect("only protocols with a core ask it");
                let dealt = match &mut self.machines[machine].adversary {
                    Some(adversary) => adversary.deal(&attempt, &mut core),
                    None => vec![core.deal(&attempt)],
                };
                self.machines[home].core = Some(core);
                for answer in dealt {
                    self.core_answers(machine, Event::Dealt(answer.map(Box::new)));
                }
            }
            // The world has no providers.
            Effect::FetchKeys { .. } => {}
            Effect::ChangeKeys(change) => {
                let secrets = self.change_keys(machine, change);
                self.core_answers(machine, Event::Secrets(secrets));
            }
            Effect::Regroup(known) => {
                self.machines[machine].says_in = known.voters.configuration;
                if let Some(adversary) = &mut self.machines[machine].adversary {
                    adversary.enter(&known.voters);
                }
                let real = !self.is_correct(machine)
                    || known
                        .voters
                        .incarnations
                        .iter()
                        .all(|incarnation| self.incarnations.contains(incarnation));
                let wrong = Violation::Wronged { replica: machine, wrong: "counts on a life that is none" };
                self.fail(if real { Ok(()) } else { Err(wrong) });
            }
            Effect::Execute(mut work) => {
                self.note(|words| Note::says(Party::Replica(machine), words.work(&work)));
                if self.is_correct(machine) {
                    let executes = self.observer.executes(machine, &work, work.rules.supervision.mode);
                    self.fail(executes);
                    self.fail(self.executes_in_time(&work));
                    let by_one_program = self.programs.executes(machine, &work);
                    self.fail(by_one_program);
                    self.fail(self.is_named(machine, &work));
                }
                self.apply_code(machine, &mut work);
                self.machines[machine].host.execute(work).expect("within the host's limits");
                self.run_host(machine);
            }
            Effect::Checkpoint { slot, strategy } => {
                self.note(|_| Note::says(Party::Replica(machine), format!("takes its state after s{slot}")));
                if !self.has_failed_restore(machine) {
                    let host = &self.machines[machine].host;
                    host.checkpoint(slot, strategy).expect("within the host's limits");
                    self.run_host(machine);
                }
            }
            Effect::Restore { .. } if self.machines[machine].replacement.is_some() => {}
            Effect::Restore { slot, chunks, host } => {
                if self.is_correct(machine) {
                    self.observer.installs(machine, slot);
                }
                if let WhichHost::Scheduled(scheduling) = &host {
                    self.machines[machine].scheduling = scheduling.clone();
                }
                if host != WhichHost::Same {
                    self.drop_reports(machine);
                    self.machines[machine].renew_host(&self.genesis, self.now_us);
                }
                if chunks.is_empty() {
                    self.report_later(machine, 100, Event::Restored { slot, result: Ok(()) });
                } else {
                    self.machines[machine].host.restore(slot, chunks);
                    self.run_host(machine);
                }
            }
            Effect::Read { slot, requests, commands } => {
                self.read_at_rest(machine, slot, requests, &commands);
            }
            Effect::ReadSnapshot { point, commands } => self.read_snapshot(machine, &point, commands),
            Effect::Swap(effect) => self.swap(machine, effect),
            Effect::Archive(_) => unreachable!("no simulated replica is archived"),
            Effect::Measure => {
                let growth = self.machines[machine].host.observe().growth();
                self.report_later(machine, 10, Event::Growth(growth));
            }
            Effect::Sign { statement, digest, share } => {
                let author = self.machines[machine].local.me;
                let share = self.setting.scheme.sign(author.0, &digest, &share);
                self.report_later(machine, 300, Event::Signed { statement, digest, share });
            }
            Effect::Combine { statement, digest, is_checked, shares, key } => {
                let scheme = self.setting.scheme;
                let unchecked =
                    if is_checked { None } else { scheme.combine_blindly(&key, &digest, &shares) };
                let (signature, culprits) = match unchecked {
                    Some(signature) => (Some(signature), Vec::new()),
                    None => scheme.combine(&key, &digest, &shares),
                };
                // Clients would hide a wrong signature: they refuse it and turn to another contact.
                if is_checked
                    && signature.is_some_and(|made| !scheme.verify(&key.service_key, &digest, &made))
                {
                    let wrong = "takes a wrong signature for a verified one";
                    self.fail(Err(Violation::Wronged { replica: machine, wrong }));
                }
                self.report_later(machine, 2_000, Event::Combined { statement, digest, signature, culprits });
            }
            Effect::Chunk { slot, turn, system, application } => {
                self.trace.hear(|| Said::State(system.clone()));
                for session in system.sessions.iter() {
                    self.trace.hear(|| Said::Session(smr_wire::encode(session)));
                }
                let due_us = self.now_us + self.own_work_us(25_000, 100_000);
                self.plan(due_us, SimEvent::Chunk { machine, slot, turn, system, application });
            }
            Effect::Reply { connection, reply } => {
                self.send_reply(machine, connection, AnyReply::Basic(reply));
            }
            Effect::Cosigned { connection, reply, certificate } => {
                self.send_reply(
                    machine,
                    connection,
                    AnyReply::Cosigned { certificates: vec![certificate], reply },
                );
            }
            Effect::Hint { connection, about, hint } => {
                self.send_to_client(machine, connection, &FromContact::Hint { about, hint });
            }
            // Simulated contacts take any number of requests.
            Effect::Parked { .. } => {}
            Effect::Arm { timer, after_ms } => {
                let due_us = self.now_us + after_ms * 1000;
                self.machines[machine].timers.insert(timer, due_us);
                self.plan(due_us, SimEvent::Timer { machine, timer, due_us });
            }
            Effect::Disarm(timer) => {
                self.machines[machine].timers.remove(&timer);
            }
            Effect::Persist(written) => self.watch_record(machine, &written),
            Effect::Keep { certificate, .. } => {
                self.report_later(machine, 100, Event::Kept(certificate.checkpoint.slot));
            }
            Effect::Prune { .. } => {}
            Effect::Erase(slot) => {
                let files_left = self.machines[machine].disk.as_mut().map_or(0, |disk| disk.erase(slot));
                self.report_later(machine, 100, Event::Erased { files_left: Some(files_left) });
            }
            Effect::Report(observation) => self.on_report(machine, &observation),
        }
    }

    /// Checks that no command with a deadline begins after the end of its call. A faulty proposer may set the
    /// agreed time back, as far as the others accept it.
    fn executes_in_time(&self, work: &SlotWork) -> Result<(), Violation> {
        let has_faulty = !self.setting.misdeeds.is_empty() || self.setting.twin.is_some();
        let skew_ms = if has_faulty { self.genesis.config.consensus.skew_max_ms } else { 0 };
        for position in work.rules.deadlines.keys() {
            let command = &work.commands[*position as usize];
            let end = is_unique(command).then(|| self.clients.ends(&command.caller, &command.command));
            if end.flatten().is_some_and(|end| work.time > end.plus_ms(skew_ms)) {
                let command = String::from_utf8_lossy(&command.command).into_owned();
                return Err(Violation::Late { slot: work.slot, command });
            }
        }
        Ok(())
    }

    /// Schedules an answer of the trusted core. Answers keep the order of the requests.
    fn core_answers(&mut self, machine: usize, answer: Event) {
        let due_us = self.now_us + self.own_work_us(5, CORE_US_MAX);
        let due_us = due_us.max(self.machines[machine].core_until_us + 1);
        self.machines[machine].core_until_us = due_us;
        self.plan(due_us, SimEvent::Event { machine, event: answer });
    }

    fn on_report(&mut self, machine: usize, observation: &Observation) {
        let (now_us, step) = (self.now_us, self.happened);
        self.trace.note(now_us, step, || format!("  r{machine} {}", Words::plain().observation(observation)));
        self.note(|words| Note::says(Party::Replica(machine), words.observation(observation)));
        if let Observation::Consensus(
            EngineObservation::LeftFor(view) | EngineObservation::Installed { view, .. },
        ) = observation
        {
            self.machines[machine].view = *view;
        }
        if matches!(observation, Observation::KeyGenerated { .. }) && self.machines[machine].means_well() {
            let key = self.machines[machine].replica.group_key().map(|(_, key)| key.service_key);
            self.known.get_or_init(|| key.expect("a replica that reports its key has one"));
        }
        if matches!(observation, Observation::Configuration(_)) {
            self.notice_lost_core(machine);
        }
        self.fail(self.treats_well(machine, observation));
        if self.is_correct(machine) {
            self.watch_views(machine, observation);
            self.watch_verdicts(machine, observation);
        }
        if let Observation::Halted(Halt::OtherProgram(other)) = observation {
            self.follow(machine, other.needs);
        }
        if let Observation::Halted(why) = observation
            && (self.notices(machine, why) || self.has_left(machine, why) || self.programs.explain(why))
        {
            return;
        }
        if self.watch_replay(machine, observation) || self.has_missed_release(machine, observation) {
            return;
        }
        let is_due_to_program = (self.is_erratic() || self.had_other_code(machine))
            && matches!(observation, Observation::Flawed(_));
        if matches!(observation, Observation::Flawed(_) | Observation::Halted(_))
            && self.is_correct(machine)
            && !is_due_to_program
        {
            self.fail(Err(Violation::Flawed { replica: machine }));
        }
    }

    /// Checks that no correct replica is wronged, according to the report of a correct one:
    ///
    /// - No correct replica is found to be faulty.
    /// - A replica that confirmed its share in key generation has one.
    /// - If trusted cores deal, all replicas have shares, and no core is found to be broken.
    /// - A certified state can be restored.
    fn treats_well(&self, machine: usize, observation: &Observation) -> Result<(), Violation> {
        match observation {
            _ if !self.is_correct(machine) => Ok(()),
            Observation::BadShare(accused) => {
                let correct =
                    self.machines_at(machine, *accused).into_iter().find(|accused| self.is_correct(*accused));
                let wronged = |replica| Violation::Wronged { replica, wrong: "is taken for faulty" };
                correct.map_or(Ok(()), |replica| Err(wronged(replica)))
            }
            Observation::TransferFailed(_) => {
                Err(Violation::Wronged { replica: machine, wrong: "cannot read the state that it fetched" })
            }
            Observation::CoresBroken(_) => {
                Err(Violation::Wronged { replica: machine, wrong: "finds a core broken that is not" })
            }
            Observation::KeyGenerated { share: false, .. }
                if self.machines[machine].model() == FaultModel::Hybrid =>
            {
                Err(Violation::Wronged { replica: machine, wrong: "has no share, though cores dealt" })
            }
            Observation::KeyGenerated { share: false, .. } => {
                let Machine { replica, local, secrets, .. } = &self.machines[machine];
                let system = replica.system();
                // A replica that executes an older log again may have erased that key.
                let has_key = system.receiver(local.me).is_some_and(|key| secrets.decrypting(key).is_some());
                let confirmed = has_key && system.last_ceremony().has_confirmed(local.me.0);
                let wrong = Violation::Wronged { replica: machine, wrong: "has confirmed, but has no share" };
                if confirmed { Err(wrong) } else { Ok(()) }
            }
            _ => Ok(()),
        }
    }

    /// Checks that faulty replicas alone cannot make a correct one leave its view.
    fn watch_views(&mut self, machine: usize, observation: &Observation) {
        match observation {
            Observation::Consensus(EngineObservation::Suspected { view, .. }) => {
                self.observer.suspects(*view);
            }
            Observation::Consensus(EngineObservation::LeftFor(to)) => {
                let leaves = self.observer.leaves(machine, *to);
                self.fail(leaves);
            }
            _ => {}
        }
    }

    fn watch_consents(&mut self, machine: usize, message: &Message) {
        if let Message::Consensus(
            Ordering::Pbft(pbft::Message::SyncMessage(SyncMessage::Consents(consents)))
            | Ordering::Lanes(lanes::Message::SyncMessage(SyncMessage::Consents(consents))),
        ) = message
            && consents.signatures.iter().any(|(signer, _)| *signer == self.machines[machine].local.me)
        {
            self.observer.consents(consents.view);
        }
    }

    /// Checks that a correct replica votes once in each phase, view and slot, and in no view it has left.
    fn watch_votes(&mut self, machine: usize, message: &Message) {
        let Message::Consensus(Ordering::Pbft(message)) = message else { return };
        let (me, configuration) = (self.machines[machine].local.me, self.machines[machine].says_in);
        let ballot = match message {
            pbft::Message::ViewChange(change) if change.author == me => {
                return self.observer.changes_view(machine, configuration, change);
            }
            pbft::Message::Vote { ballot, .. } => *ballot,
            pbft::Message::Proposal { view, slot, batch, .. } => {
                Ballot { phase: Phase::Prepare, view: *view, slot: *slot, digest: batch.digest() }
            }
            _ => return,
        };
        let votes = self.observer.votes(machine, configuration, ballot);
        self.fail(votes);
    }

    /// Sends a message. A faulty sender may replace it or add others.
    fn post(&mut self, from: usize, to: usize, message: Message) {
        let clock = self.clock();
        let receiver = self.machines[to].local.me;
        let configuration = self.machines[from].says_in;
        let sender = &mut self.machines[from];
        let really = match &mut sender.adversary {
            Some(adversary) => adversary.alter(receiver, message, clock, sender.core.as_mut()),
            None => {
                self.watch_consents(from, &message);
                self.watch_votes(from, &message);
                vec![message]
            }
        };
        if self.machines[from].adversary.is_some() {
            self.watch_core(from);
            really.iter().for_each(|message| self.watch_lie(from, message));
        }
        let own_tricks = match &mut self.machines[from].adversary {
            Some(adversary) => adversary.invent(clock),
            None => Vec::new(),
        };
        for message in really.into_iter().chain(own_tricks) {
            let late_us = self.machines[from].adversary.as_ref().map_or(0, |own| own.late_us(&message));
            self.dispatch_after(late_us, &Letter::Peer { from, to, configuration, message });
        }
    }

    /// Passes a message to the network, which may lose or delay it. In a scenario, it waits for its delivery.
    pub(super) fn dispatch(&mut self, letter: &Letter) {
        self.dispatch_after(0, letter);
    }

    fn dispatch_after(&mut self, late_us: u64, letter: &Letter) {
        self.trace.hear(|| letter.said());
        if !self.is_carried(letter) {
            self.network.lost += 1;
            return;
        }
        let (from, to) = letter.ends();
        let delays_us = self.network.send(self.host(from), self.host(to));
        if self.stage.is_some() {
            self.hold(letter, !delays_us.is_empty());
            return;
        }
        for delay_us in delays_us {
            self.plan(self.now_us + late_us + delay_us, SimEvent::Arrival(letter.clone()));
        }
    }

    /// Runs the application, and schedules its reports in their order.
    pub(super) fn run_host(&mut self, machine: usize) {
        let reported = self.machines[machine].run_host();
        for (event, stall) in reported {
            if let HostEvent::Executed(SlotResult { slot, .. }) = &event
                && let Some(stall) = stall.filter(|_| !self.machines[machine].is_stuck)
            {
                self.stall(machine, *slot, stall);
            }
            if self.machines[machine].is_stuck {
                return;
            }
            let mut event = Machine::event_of(event);
            if let Event::Executed { outcomes, results, .. } = &mut event {
                let reported = self.outcomes(machine, outcomes.clone());
                // A replica that lies about replies does so in its hashes too.
                let lie = u64::from(reported != *outcomes);
                results.iter_mut().for_each(|result| *result ^= lie);
                *outcomes = reported;
            }
            let begin_us = self.machines[machine].busy_until_us.max(self.now_us);
            let due_us = begin_us + self.own_work_us(10, self.setting.execution_us_max);
            self.machines[machine].busy_until_us = due_us;
            self.plan(due_us, SimEvent::Event { machine, event });
        }
        self.look_after_host(machine);
    }

    /// Whether the host has no state, and the replica does not know that yet.
    fn has_failed_restore(&self, machine: usize) -> bool {
        self.queue.values().any(|sim_event| match &**sim_event {
            SimEvent::Event { machine: at, event: Event::Restored { result: Err(_), .. } } => *at == machine,
            _ => false,
        })
    }

    /// Drops the events of a host that is replaced.
    pub(super) fn drop_reports(&mut self, machine: usize) {
        self.queue.retain(|_, sim_event| {
            let SimEvent::Event { machine: at, event } = &**sim_event else { return true };
            *at != machine
                || !matches!(
                    event,
                    Event::Executed { .. }
                        | Event::Checkpointed { .. }
                        | Event::Restored { .. }
                        | Event::Stuck { .. }
                )
        });
    }

    /// Converts a snapshot to chunks. The application may have waited for this before its next checkpoint.
    pub(super) fn chunk(
        &mut self,
        machine: usize,
        slot: Slot,
        turn: u64,
        system: &SystemState,
        application: Taken,
    ) {
        let state = application.sections().map(|sections| Snapshot::new(system, sections));
        let state = state.map_err(|damaged| damaged.to_string());
        self.step(machine, Event::Snapshot { slot, turn, state });
        self.run_host(machine);
    }

    /// Schedules the next check for starvation and due delayed commands.
    fn look_after_host(&mut self, machine: usize) {
        let clock = self.clock();
        let host = &self.machines[machine].host;
        let starving = host.scheduler().is_starving().then_some(FILL_AFTER_US);
        let due = host.observe().due().map(|due| (due.since(clock) * 1000).max(FILL_AFTER_US));
        let Some(after_us) = starving.into_iter().chain(due).min() else {
            return;
        };
        let look_us = self.now_us + after_us;
        // An earlier check stays scheduled, and schedules the next one.
        if self.machines[machine].look_us.is_none_or(|planned| planned > look_us) {
            self.machines[machine].look_us = Some(look_us);
            self.plan(look_us, SimEvent::Look { machine, look_us });
        }
    }

    /// Checks for starvation and due delayed commands.
    pub(super) fn look_at_host(&mut self, machine: usize, look_us: u64) {
        if self.machines[machine].look_us.take_if(|planned| *planned == look_us).is_none() {
            return;
        }
        let clock = self.clock();
        if self.machines[machine].host.observe().due().is_some_and(|due| due <= clock) {
            self.step(machine, Event::TimersDue);
        }
        // The host runs ahead of the simulated time, so it may starve in a slot after a long command.
        let computes =
            self.machines[machine].busy_until_us > self.now_us + 1000 * self.setting.config.repeat_ms;
        if self.machines[machine].host.scheduler().is_starving() && !computes {
            self.step(machine, Event::Starving);
        }
        self.look_after_host(machine);
    }

    /// The duration of local work. In a scenario, it takes no time.
    pub(super) fn own_work_us(&mut self, least_us: u64, most_us: u64) -> u64 {
        if self.stage.is_some() { 0 } else { self.rng.within(least_us, most_us) }
    }

    fn outcomes(
        &mut self,
        machine: usize,
        outcomes: Vec<Option<CommandOutcome>>,
    ) -> Vec<Option<CommandOutcome>> {
        match &mut self.machines[machine].adversary {
            Some(adversary) => adversary.outcomes(outcomes),
            None => outcomes,
        }
    }

    pub(super) fn report_later(&mut self, machine: usize, about_us: u64, event: Event) {
        let due_us = self.now_us + self.own_work_us(about_us / 2, about_us * 2);
        self.plan(due_us, SimEvent::Event { machine, event });
    }

    pub(super) fn send_to_client(&mut self, contact: usize, connection: ConnectionId, frame: &FromContact) {
        let client = usize::try_from(connection.0).expect("a connection is a client's index here");
        self.dispatch(&Letter::ToClient { client, contact, frame: frame.clone() });
    }

    /// Whether the partitions of the current view let a message pass.
    fn is_carried(&self, letter: &Letter) -> bool {
        let Some(rounds) = &self.rounds else { return true };
        match letter {
            Letter::Peer { from, to, message, .. } => {
                rounds.carry(self.machines[*from].view, *from, *to, message)
            }
            Letter::ToContact { client, contact, .. }
            | Letter::Reply { client, contact, .. }
            | Letter::ToClient { client, contact, .. } => {
                rounds.connect(self.machines[*contact].view, *client, *contact)
            }
        }
    }

    /// Handles a client's frame, as the gateway of a replica does.
    pub(super) fn on_contact(&mut self, client: usize, contact: usize, frame: ClientFrame) {
        let (frame, accepts) = frame.into_parts();
        let connection = ConnectionId(client as u64);
        match frame {
            ToContact::Hello { .. } => {
                let certificate = self.machines[contact].replica.endpoint_certificate().cloned();
                let welcome = FromContact::Welcome { version: WIRE_VERSION, certificate };
                self.send_to_client(contact, connection, &welcome);
            }
            ToContact::Identify { client, signature } => {
                let statement = channel_statement(self.group.service, client, &CHANNEL);
                assert!(self.verifier.verify(&client.0, &statement, &signature), "clients sign rightly");
            }
            ToContact::Refute { client, about } => {
                self.step(contact, Event::Refuted { connection, client, about });
            }
            ToContact::Request(request) => {
                if self.forges_reply(contact, client, &request) {
                    return;
                }
                if let Call::Close { session } = request.call {
                    self.observer.closes(session);
                }
                let is_known = request.is_unsigned();
                let entry = Entry::new(EntryBody::Client(request));
                let checked = if is_known {
                    let voters = &self.machines[contact].known.voters;
                    Entry::check_passed_on(std::slice::from_ref(&entry), voters, &self.verifier)
                } else {
                    entry.check(&self.group, &self.verifier)
                };
                match checked {
                    Ok(()) => {
                        let event =
                            Event::of_request(connection, entry, accepts, &*self.machines[contact].host);
                        if let Event::Reads { entry, .. } = &event {
                            super::reads::keys_of(entry).for_each(|key| self.observer.asks_to_read(key));
                        }
                        self.step(contact, event);
                    }
                    Err(error) => {
                        let hint = Hint::Unacceptable(error.to_string());
                        self.send_to_client(contact, connection, &FromContact::Hint { about: None, hint });
                    }
                }
            }
        }
    }

    /// Sends the frames of a client, and schedules its next timer.
    pub(super) fn serve_client(&mut self, client: usize) {
        for notice in self.clients.take_notices(client) {
            self.note(|words| Note::says(Party::Client(client), words.notice(&notice)));
        }
        for (contact, frame) in self.clients.take_frames(client) {
            for contact in self.machines_of(ReplicaId::at(contact)) {
                let late_us = match (&frame, &self.setting.regions) {
                    (ClientFrame::Basic(ToContact::Hello { .. }), Some(regions)) => {
                        let one_way_us = regions.one_way_us(self.host(Party::Client(client)), contact);
                        self.setting.handshake_round_trips * 2 * one_way_us
                    }
                    _ => 0,
                };
                self.dispatch_after(late_us, &Letter::ToContact { client, contact, frame: frame.clone() });
            }
        }
        if let Some(due_us) = self.clients.next_wake_us(client) {
            self.plan(due_us.max(self.now_us), SimEvent::Client { client });
        }
    }
}
