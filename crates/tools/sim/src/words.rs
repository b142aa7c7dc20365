//! Describes messages, events and observations as text, for traces and for the records of scenarios.

use std::collections::{BTreeMap, BTreeSet};

use smr_client::Report;
use smr_consensus::decision::{Decides, Decision};
use smr_consensus::lanes::{Message as Lanes, beginning};
use smr_consensus::pbft::{Message as Pbft, ViewChange};
use smr_consensus::protocol::EngineObservation;
use smr_consensus::quorum::{Ballot, Phase, QuorumCertificate};
use smr_consensus::sync::SyncMessage;
use smr_consensus::view_change_votes::ViewChangeVote;
use smr_consensus::{Batch, Entry, EntryBody, Message as Ordering};
use smr_crypto::Digest;
use smr_crypto::dkg;
use smr_exec::SlotWork;
use smr_replica::effect::Observation;
use smr_replica::message::PeerMessage;
use smr_replica::replies::Statement;
use smr_replica::staging::StageVote;
use smr_replica::system::SystemCommand;
use smr_replica::{Event, Message, Order, Timer};
use smr_wire::{Call, ClientId, FromContact, Outcome, Slot, ToContact, View};

use crate::clients::Notice;
use crate::event::{DiskWork, Letter, SimEvent};
use crate::reply::AnyReply;
use crate::setting::START;

/// The kinds of messages. The description of a message begins with its kind.
pub const KINDS: [&str; 58] = [
    "Forward",
    "Proposal",
    "Prepare",
    "Commit",
    "Endorse",
    "Acknowledge",
    "Begun",
    "Nudge",
    "Suspects",
    "ViewChange",
    "NewView",
    "Status",
    "Fetch",
    "Decided",
    "Pruned",
    "FetchBody",
    "Body",
    "Resigns",
    "Misses",
    "Consents",
    "ShareOn",
    "Agrees",
    "ShareQuery",
    "Cosigned",
    "SignaturesWanted",
    "SharesWanted",
    "Result",
    "Results",
    "ReadQuery",
    "ReadIndex",
    "Reads",
    "ReadLeaves",
    "ReadsDeclined",
    "HistoryQuery",
    "History",
    "Probe",
    "Echo",
    "Load",
    "CheckpointVote",
    "Stable",
    "Moved",
    "Reconfigured",
    "StateQuery",
    "StateOffer",
    "LeavesQuery",
    "Leaves",
    "ListsQuery",
    "Lists",
    "ChunksQuery",
    "Chunks",
    "Hello",
    "Identify",
    "Request",
    "Refute",
    "Welcome",
    "Addresses",
    "Reply",
    "Hint",
];

/// The names of digests and clients in descriptions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Words {
    /// Names for digests, in the order of their appearance. Without names, descriptions show the first
    /// digits.
    names: Option<BTreeMap<Digest, String>>,
    explained: BTreeSet<Digest>,
    clients: Vec<ClientId>,
    /// The meaning of new names since the last call of [`Words::take_fresh`].
    fresh: Vec<String>,
    /// Whether new digests get no name, because the description will not be shown.
    hushed: bool,
}

impl Words {
    /// Shows the first digits of digests.
    pub(crate) fn plain() -> Words {
        Words::default()
    }

    /// Shows names for digests, and indices in `clients` for clients.
    pub(crate) fn naming(clients: Vec<ClientId>) -> Words {
        Words { names: Some(BTreeMap::new()), clients, ..Words::default() }
    }

    /// Stops or resumes the assignment of new names.
    pub(crate) fn hush(&mut self, hushed: bool) {
        self.hushed = hushed;
    }

    /// The meaning of new names since the last call.
    pub(crate) fn take_fresh(&mut self) -> Vec<String> {
        std::mem::take(&mut self.fresh)
    }

    pub(crate) fn sim_event(&mut self, sim_event: &SimEvent) -> String {
        match sim_event {
            SimEvent::Arrival(letter) => {
                let (from, to) = letter.ends();
                format!("{from} -> {to}  {}", self.letter(letter))
            }
            SimEvent::Timer { machine, timer, .. } => format!("r{machine} {}", self::timer(*timer)),
            SimEvent::Standby { machine, .. } => format!("r{machine}'s standby continues"),
            SimEvent::Look { machine, .. } => format!("somebody looks after r{machine}'s application"),
            SimEvent::Chunk { machine, slot, .. } => format!("r{machine} makes chunks of s{slot}"),
            SimEvent::Disk { machine, work: DiskWork::Synced(_) } => format!("r{machine}'s disk is in step"),
            SimEvent::Disk { machine, work: DiskWork::Kept(state) } => {
                format!("r{machine} has the state after s{} on disk", state.0.checkpoint.slot)
            }
            SimEvent::Operator { machine } => format!("the administrator looks after r{machine}"),
            SimEvent::Administrator => "the administrator changes the members".into(),
            SimEvent::Renew(replica) => format!("the administrator replaces replica {replica}"),
            SimEvent::Switch(protocol) => format!("the administrator changes to {protocol}"),
            SimEvent::Event { machine, event } => format!("r{machine} {}", self.event(event)),
            SimEvent::Client { client } => format!("c{client} looks at its clock"),
            SimEvent::Fault(fault) => format!("fault: {fault:?}"),
        }
    }

    /// Describes a message. The first word is one of [`KINDS`].
    pub(crate) fn letter(&mut self, letter: &Letter) -> String {
        match letter {
            Letter::Peer { message: Message::Consensus(Ordering::Pbft(message)), .. } => self.pbft(message),
            Letter::Peer { message: Message::Consensus(Ordering::Lanes(message)), .. } => self.lanes(message),
            Letter::Peer { message: Message::Consensus(Ordering::Solo(never)), .. } => format!("{never:?}"),
            Letter::Peer { message: Message::Peer(message), .. } => self.peer(message),
            Letter::ToContact { frame, .. } => to_contact(&frame.clone().into_parts().0),
            Letter::Reply { reply, .. } => self::reply(reply),
            Letter::ToClient { frame, .. } => from_contact(frame),
        }
    }

    pub(crate) fn observation(&mut self, observation: &Observation) -> String {
        match observation {
            Observation::Consensus(ordered) => ordering(ordered),
            Observation::Ceremony(progress) => progress.clone(),
            Observation::KeyGenerated { qualified, excluded, share } => {
                let dealers: Vec<String> = qualified.iter().map(|who| format!("r{who}")).collect();
                let out: Vec<String> =
                    excluded.iter().map(|(who, why)| format!("; r{who} is excluded: {why}")).collect();
                let share = if *share { "" } else { "; it has no share" };
                format!("has the key, dealt by {}{}{share}", dealers.join(" "), out.concat())
            }
            Observation::CoresBroken(whose) => {
                let whose: Vec<String> = whose.iter().map(|who| format!("r{who}")).collect();
                format!("finds that these have no trusted core: {}", whose.join(" "))
            }
            Observation::BadShare(author) => format!("finds shares of r{author} bad"),
            Observation::Stable(slot) => format!("has a stable checkpoint at s{slot}"),
            Observation::Diverged { slot, certified, own } => {
                let (certified, own) = (self.state(certified), self.state(own));
                format!("has diverged at s{slot}: its state is {own}, that of the others {certified}")
            }
            Observation::Flawed(flaw) => format!("is silent: {flaw}"),
            Observation::Healed(slot) => format!("has the right state again, after s{slot}"),
            Observation::Halted(why) => format!("halts: {why}"),
            Observation::Configuration(configuration) => format!("enters configuration {configuration}"),
            Observation::Released(slot) => format!("has another program named from s{slot} on"),
            Observation::NotRestarted(why) => format!("does not take up the restart certificate: {why}"),
            Observation::Aborted(slot) => format!("aborts the open slots in s{slot}"),
            Observation::Outvoted(slot) => format!("is outvoted in s{slot}"),
            Observation::ExecutesAgain(slot) => format!("executes again from s{slot} on"),
            Observation::ReplayDiffers(slot) => format!("finds that its replay of s{slot} differs"),
            Observation::ReplayAccepted(slot) => format!("accepts its replay from s{slot} on"),
            Observation::TransferBegan(slot) => format!("wants a state above s{slot}"),
            Observation::TransferDone(slot) => format!("has taken over the state after s{slot}"),
            Observation::TransferFailed(why) => format!("cannot use the state: {why}"),
        }
    }

    /// Describes the commands that a replica passes to its application.
    pub(crate) fn work(&mut self, work: &SlotWork) -> String {
        let mut parts: Vec<String> = work.commands.iter().map(|c| text(&c.command)).collect();
        parts.extend(work.timers.then(|| "timed commands".to_string()));
        let parts = if parts.is_empty() { "no command".to_string() } else { parts.join(" | ") };
        format!("executes s{}: {parts}", work.slot)
    }

    pub(crate) fn notice(&mut self, notice: &Notice) -> String {
        match notice {
            Notice::Ended { command, how } => format!("{}: {how}", text(command)),
            Notice::Reported(report) => match report {
                Report::Opened(_) => "has a session".into(),
                Report::SessionGone(_) => "has lost its session".into(),
                Report::Resent { contact, .. } => format!("asks again, at r{}", contact.0),
                Report::Hint { contact, hint } => format!("hears from r{}: {hint}", contact.0),
                Report::Lie { contact, lie } => format!("avoids r{}: {lie}", contact.0),
                Report::Lost { contact, why } => format!("gives up r{}: {why}", contact.0),
                Report::Surplus(contact) => format!("has no use for what r{} says", contact.0),
            },
        }
    }

    fn event(&mut self, event: &Event) -> String {
        match event {
            Event::Executed { slot, outcomes, late, .. } => {
                format!("executed slot {slot}: {} commands, {} that had waited", outcomes.len(), late.len())
            }
            Event::Checkpointed { slot, state } => match state {
                Ok(_) => format!("state after slot {slot} is taken"),
                Err(why) => format!("no state after slot {slot}: {why}"),
            },
            Event::Snapshot { slot, state, .. } => match state {
                Ok(image) => format!("state after slot {slot} in {} chunks", image.count()),
                Err(why) => format!("no state after slot {slot}: {why}"),
            },
            Event::Restored { slot, .. } => format!("restored slot {slot}"),
            Event::Relies(_) => "hears that a client checks no signature".into(),
            Event::Refuted { about, .. } => format!("hears that the reply to #{} is wrong", about.number.0),
            Event::Signed { statement, .. } => format!("signed {}", self::statement(statement)),
            Event::Combined { statement, signature, culprits, .. } => {
                let whole = signature.is_some();
                format!("combined {}: {whole}, bad shares of {culprits:?}", self::statement(statement))
            }
            Event::Standby { report: smr_replica::swap::StandbyReport::Switched { state, .. }, .. } => {
                format!("has a standby with the state {}", state.changes)
            }
            Event::Start => "starts".into(),
            other => format!("{other:?}"),
        }
    }

    fn pbft(&mut self, message: &Pbft) -> String {
        match message {
            Pbft::Proposal { view, slot, batch, .. } => {
                format!("Proposal v{view} s{slot} {}", self.batch(batch))
            }
            Pbft::Vote { ballot, .. } => self.ballot(ballot),
            Pbft::ViewChange(change) => format!("ViewChange v{}: {}", change.to, self.view_change(change)),
            Pbft::NewView(new_view) => {
                let changes: Vec<String> = new_view.changes.iter().map(|c| self.view_change(c)).collect();
                format!("NewView v{}: {}", new_view.view, changes.join(", "))
            }
            Pbft::SyncMessage(sync) => self.sync(sync),
        }
    }

    fn lanes(&mut self, message: &Lanes) -> String {
        match message {
            Lanes::Endorse { endorsement, batches } => {
                let word = if batches.is_empty() { "Endorse" } else { "Proposal" };
                let items: Vec<String> = endorsement
                    .items
                    .iter()
                    .map(|item| match batches.iter().find(|(slot, _)| *slot == item.slot) {
                        Some((slot, batch)) => format!("s{slot} {}", self.batch(batch)),
                        None => format!("s{} {} too", item.slot, self.digest(&item.digest)),
                    })
                    .collect();
                format!("{word} v{} {}", endorsement.view, items.join(", "))
            }
            Lanes::Propose { view, batches } => {
                let words = |(slot, batch): &(Slot, Batch)| format!("s{slot} {}", self.batch(batch));
                format!("Proposal v{view} ahead {}", batches.iter().map(words).collect::<Vec<_>>().join(", "))
            }
            Lanes::ViewChange(change) => format!("ViewChange v{}: {}", change.to, self.lanes_change(change)),
            Lanes::NewView(new_view) => {
                let changes: Vec<String> = new_view.changes.iter().map(|c| self.lanes_change(c)).collect();
                format!("NewView v{}: {}", new_view.view, changes.join(", "))
            }
            Lanes::Acknowledge { view, .. } => format!("Acknowledge v{view}"),
            Lanes::Nudge { slot } => format!("Nudge s{slot}"),
            Lanes::Begun(certificate) => format!("Begun v{}", certificate.beginning.view),
            Lanes::SyncMessage(sync) => self.sync(sync),
        }
    }

    fn sync<C: Decides>(&mut self, message: &SyncMessage<C>) -> String {
        match message {
            SyncMessage::Forward(entries) => self.forward(entries),
            SyncMessage::ViewChangeVotes(view_votes) => suspects(view_votes),
            SyncMessage::Status { view, installed, decided } => status(*view, *installed, *decided),
            SyncMessage::Fetch { after } => format!("Fetch after s{after}"),
            SyncMessage::Decided(decisions) => self.decided(decisions),
            SyncMessage::Pruned(certificate) => format!("Pruned: state of s{}", certificate.checkpoint.slot),
            SyncMessage::FetchBody { slot, digest } => format!("FetchBody s{slot} {}", self.digest(digest)),
            SyncMessage::Body { slot, batch } => format!("Body s{slot} {}", self.batch(batch)),
            SyncMessage::Resigns(view) => format!("Resigns v{view}"),
            SyncMessage::Misses(peer) => format!("Misses r{peer}"),
            SyncMessage::Consents(consents) => format!("Consents v{}", consents.view),
        }
    }

    fn lanes_change(&mut self, change: &beginning::ViewChange) -> String {
        let votes: Vec<String> = change
            .open()
            .iter()
            .map(|vote| format!("s{} {} in v{}", vote.item.slot, self.digest(&vote.item.digest), vote.view))
            .collect();
        let voted =
            if votes.is_empty() { String::new() } else { format!(" voted for {}", votes.join(" and ")) };
        format!("r{} decided s{}{voted}", change.author, change.decided)
    }

    fn forward(&self, entries: &[Entry]) -> String {
        let entries: Vec<String> = entries.iter().map(|entry| self.entry(entry)).collect();
        format!("Forward {}", entries.join(" | "))
    }

    fn decided<C: Decides>(&mut self, decisions: &[Decision<C>]) -> String {
        let slots: Vec<String> =
            decisions.iter().map(|d| format!("s{} {}", d.certificate.slot(), self.batch(&d.batch))).collect();
        format!("Decided {}", slots.join(", "))
    }

    fn peer(&mut self, message: &PeerMessage) -> String {
        match message {
            PeerMessage::ShareOn { statement, digest, .. } => {
                format!("ShareOn {} {}", self::statement(statement), self.digest(digest))
            }
            PeerMessage::Results { first, hashes } => format!("Results s{first} and {} more", hashes.len()),
            PeerMessage::Agrees { statement, digest } => {
                format!("Agrees {} {}", self::statement(statement), self.digest(digest))
            }
            PeerMessage::Cosigned { slot, digest, share, .. } => {
                let share = if share.is_some() { " with a share" } else { "" };
                format!("Cosigned block s{slot} {}{share}", self.digest(digest))
            }
            PeerMessage::SignaturesWanted { first } => format!("SignaturesWanted from s{first}"),
            PeerMessage::SharesWanted { until } => format!("SharesWanted until s{until}"),
            PeerMessage::Reads(batch) => {
                let requests: Vec<String> =
                    batch.requests.iter().map(|(_, entry)| self.entry(entry)).collect();
                format!("Reads after s{}: {}", batch.floor, requests.join(" | "))
            }
            PeerMessage::ReadLeaves(signed) => {
                let leaves: Vec<String> = signed.leaves.iter().map(|(_, leaf)| self.digest(leaf)).collect();
                format!("ReadLeaves after s{}: {}", signed.slot, leaves.join(" "))
            }
            PeerMessage::ReadsDeclined(tickets) => format!("ReadsDeclined {}", tickets.len()),
            PeerMessage::ReadQuery { .. } => "ReadQuery".to_owned(),
            PeerMessage::ReadIndex { slot, .. } => format!("ReadIndex s{slot}"),
            PeerMessage::HistoryQuery { first, .. } => format!("HistoryQuery s{first}"),
            PeerMessage::History { first, confirmed } => format!("History s{first} up to s{confirmed}"),
            PeerMessage::Probe { .. } => "Probe".to_owned(),
            PeerMessage::Admitted { slot, .. } => format!("Admitted s{slot}"),
            PeerMessage::SlotResult(result) => format!("Result s{}", result.slot),
            PeerMessage::KeyShareQuery => "KeyShareQuery".to_owned(),
            PeerMessage::KeyShare(_) => "KeyShare".to_owned(),
            PeerMessage::Echo { .. } => "Echo".to_owned(),
            PeerMessage::Load(_) => "Load".to_owned(),
            PeerMessage::ShareQuery { statement } => format!("ShareQuery {}", self::statement(statement)),
            PeerMessage::CheckpointVote { checkpoint, .. } => {
                format!("CheckpointVote s{} {}", checkpoint.slot, self.state(&checkpoint.digest))
            }
            PeerMessage::Stable(certificate) => format!("Stable s{}", certificate.checkpoint.slot),
            PeerMessage::Moved(certificate) => format!("Moved s{}", certificate.checkpoint.slot),
            PeerMessage::Reconfigured(order) => format!("Reconfigured {}", order.configuration),
            PeerMessage::StateQuery { above, begun } => {
                let begun = begun.map(|slot| format!(", begun s{slot}")).unwrap_or_default();
                format!("StateQuery above s{above}{begun}")
            }
            PeerMessage::StateOffer(offer) => {
                format!("StateOffer s{} in {} sections", offer.certificate.checkpoint.slot, offer.count)
            }
            PeerMessage::LeavesQuery { slot, block } => format!("LeavesQuery s{slot} #{block}"),
            PeerMessage::Leaves { slot, path, .. } => format!("Leaves s{slot} #{}", path.index),
            PeerMessage::ListsQuery { slot, sections } => format!("ListsQuery s{slot} {sections:?}"),
            PeerMessage::Lists { slot, lists } => format!("Lists s{slot} of {}", lists.len()),
            PeerMessage::ChunksQuery { slot, places } => format!("ChunksQuery s{slot} {places:?}"),
            PeerMessage::Chunks { slot, chunks } => {
                let places: Vec<u32> = chunks.iter().map(|(place, _)| *place).collect();
                format!("Chunks s{slot} {places:?}")
            }
        }
    }

    fn ballot(&mut self, ballot: &Ballot) -> String {
        let Ballot { phase, view, slot, digest } = ballot;
        format!("{phase:?} v{view} s{slot} {}", self.digest(digest))
    }

    fn view_change(&mut self, change: &ViewChange) -> String {
        let claims: Vec<String> = change.claims.iter().map(|claim| self.claim(claim)).collect();
        let claims =
            if claims.is_empty() { String::new() } else { format!(" claims {}", claims.join(" and ")) };
        format!("r{} decided s{}{claims}", change.author, change.decided)
    }

    fn claim(&mut self, claim: &QuorumCertificate) -> String {
        let Ballot { phase, view, slot, digest } = &claim.ballot;
        let how = match phase {
            Phase::Prepare => "prepared",
            Phase::Commit => "decided",
        };
        format!("s{slot} {} {how} in v{view}", self.digest(digest))
    }

    fn entry(&self, entry: &Entry) -> String {
        match entry.body() {
            EntryBody::Client(request) => {
                let known = self.clients.iter().position(|client| *client == request.client);
                let client = known.map_or("a client".into(), |index| format!("c{index}"));
                format!("{client} {}", call(&request.call))
            }
            EntryBody::System(own) => {
                let decoded = smr_wire::decode::<SystemCommand>(&own.payload, own.payload.len());
                let said = match (decoded, Order::read(&own.payload)) {
                    (Ok(command), _) => system(&command),
                    (_, Some(ordered)) => order(&ordered),
                    (Err(_), None) => "what cannot be read".into(),
                };
                format!("r{} {said}", own.author)
            }
        }
    }

    /// The name of a batch. Its first use also adds the meaning.
    fn batch(&mut self, batch: &Batch) -> String {
        let digest = batch.digest();
        let name = self.digest(&digest);
        if self.names.as_ref().is_some_and(|names| names.contains_key(&digest))
            && self.explained.insert(digest)
        {
            let entries: Vec<String> = batch.entries().iter().map(|entry| self.entry(entry)).collect();
            self.fresh.push(format!("{name} is {} at {} ms", entries.join(" | "), batch.time().since(START)));
        }
        if self.names.is_some() { name } else { format!("{name}, {} entries", batch.entries().len()) }
    }

    fn digest(&mut self, digest: &Digest) -> String {
        if *digest == Batch::nil().digest() { "nil".into() } else { self.name(digest, b'A') }
    }

    /// The name of a state: a lowercase letter.
    fn state(&mut self, digest: &Digest) -> String {
        self.name(digest, b'a')
    }

    fn name(&mut self, digest: &Digest, first: u8) -> String {
        let short = || digest.to_string()[..8].to_string();
        let Some(names) = &mut self.names else { return short() };
        if let Some(name) = names.get(digest) {
            return name.clone();
        }
        if self.hushed {
            return short();
        }
        let is_alike =
            |name: &&String| name.starts_with(|c: char| c.is_ascii_lowercase() == first.is_ascii_lowercase());
        let place = names.values().filter(is_alike).count();
        let letter = char::from(first + u8::try_from(place % 26).expect("below 26"));
        let round = place / 26;
        let name = if round == 0 { letter.to_string() } else { format!("{letter}{round}") };
        names.insert(*digest, name.clone());
        name
    }
}

fn suspects(view_votes: &[ViewChangeVote]) -> String {
    let view_votes: Vec<String> =
        view_votes.iter().map(|s| format!("r{} wants v{}", s.author, s.wants)).collect();
    format!("Suspects {}", view_votes.join(", "))
}

fn status(view: View, installed: bool, decided: Slot) -> String {
    format!("Status v{view}{} decided s{decided}", if installed { "" } else { ", not begun," })
}

pub fn timer(timer: Timer) -> String {
    match timer {
        Timer::Consensus(timer) => format!("timer {timer:?}"),
        timer => format!("timer {timer:?}"),
    }
}

fn to_contact(frame: &ToContact) -> String {
    match frame {
        ToContact::Hello { .. } => "Hello".into(),
        ToContact::Identify { .. } => "Identify".into(),
        ToContact::Refute { about, .. } => format!("Refute #{}", about.number.0),
        ToContact::Request(request) => format!("Request {}", call(&request.call)),
    }
}

fn from_contact(frame: &FromContact) -> String {
    match frame {
        FromContact::Welcome { certificate: Some(_), .. } => "Welcome".into(),
        FromContact::Welcome { certificate: None, .. } => "Welcome without a certificate".into(),
        FromContact::Reply(basic) => reply(&AnyReply::Basic(basic.clone())),
        FromContact::Hint { hint, .. } => format!("Hint: {hint}"),
        FromContact::Addresses(_) => "Addresses".into(),
    }
}

fn reply(reply: &AnyReply) -> String {
    let (slot, place) = (reply.slot(), if reply.freshest_read().is_some() { "after" } else { "in" });
    match reply.outcome() {
        Outcome::Opened(_) => format!("Reply {place} s{slot}: a session"),
        other => format!("Reply {place} s{slot} #{}: {}", reply.about().number, outcome(other)),
    }
}

fn outcome(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Answer(bytes) => text(bytes),
        Outcome::Opened(_) => "a session".into(),
        Outcome::Refused(refusal) => format!("refused, {refusal}"),
        Outcome::Fault(why) => format!("fault, {why}"),
    }
}

fn call(call: &Call) -> String {
    match call {
        Call::Open { .. } => "opens a session".into(),
        Call::Close { .. } => "closes its session".into(),
        Call::Commands { .. } | Call::TimedCommands { .. } => {
            let describe = |((_, command), bytes): ((_, &smr_wire::Command), _)| {
                format!("#{} {}", command.number, text(bytes))
            };
            call.commands().zip(call.contents()).map(describe).collect::<Vec<_>>().join(", ")
        }
    }
}

fn system(command: &SystemCommand) -> String {
    match command {
        SystemCommand::Ceremony { command, .. } => match &**command {
            dkg::Command::Deal(_) => "deals".into(),
            dkg::Command::Confirm(confirm) if confirm.complaints.is_empty() => "confirms".into(),
            dkg::Command::Confirm(confirm) => {
                let dealers: Vec<String> =
                    confirm.complaints.iter().map(|c| format!("r{}", c.dealer)).collect();
                format!("confirms, complaining about {}", dealers.join(" "))
            }
            dkg::Command::Close => "closes".into(),
        },
        SystemCommand::Attested(_) => "deals, by its core".into(),
        SystemCommand::Fill { end } => format!("fills up to s{end}"),
        SystemCommand::Rejoin(readmission) => {
            format!("has a new incarnation, in configuration {}", readmission.configuration)
        }
        SystemCommand::RejoinInZone(in_zone) => {
            let configuration = in_zone.readmission.configuration;
            format!("has a new incarnation, in configuration {configuration}, by its zone")
        }
        SystemCommand::TimerCredit { total: 0, .. } => "lags with its timers".to_owned(),
        SystemCommand::TimerCredit { total, .. } => format!("lets {total} timers begin in all"),
        SystemCommand::ReplyKey(_) => "announces its reply key".to_owned(),
        SystemCommand::NextKey(next) => format!("announces its key after epoch {}", next.epoch.0),
        SystemCommand::Confirm(confirm) => format!("confirms s{}", confirm.slot),
        SystemCommand::Doubt(doubt) => format!("doubts s{}", doubt.slot),
        SystemCommand::Purge { .. } => "needs a checkpoint for a purge".to_owned(),
        SystemCommand::ProviderKeys(_) => "reports the keys of a provider".to_owned(),
        SystemCommand::Staged { vote, .. } => match vote {
            StageVote::Ready => "has the next program ready".to_owned(),
            StageVote::Switched(_) => "has given the next program its state".to_owned(),
            StageVote::Failed(why) => format!("finds that the next program fails: {why}"),
        },
        SystemCommand::Adopt { .. } => "offers its state to all".to_owned(),
        SystemCommand::Repair { last } => format!("asks for a later checkpoint than s{last}"),
        SystemCommand::Room { bytes, .. } => format!("reports the room on its disk: {bytes:?}"),
        SystemCommand::Resized { last } => format!("finds the size of the state after s{last} outdated"),
        SystemCommand::Renew { .. } => "renews the contacts' certificate".into(),
    }
}

fn order(order: &Order) -> String {
    match order {
        Order::Release(release) => format!("names the program of release {}", release.number),
        Order::Checkpoint(order) => format!("orders a checkpoint, the next after s{}", order.last),
        Order::Settings(order) => {
            format!("names the settings of order {}", order.agreed.order)
        }
        Order::Purge(order) => format!("orders purge {}", order.number),
        Order::Schedule(order) => format!("names the scheduler {}", order.scheduling.preset),
        Order::Rights(order) => format!("names the rights of order {}", order.rights.order),
        Order::Reconfigure(order) => {
            format!("orders {} members after configuration {}", order.next.members.len(), order.configuration)
        }
        Order::Administrator(order) => {
            format!("names another administrator after configuration {}", order.configuration)
        }
        other => format!("orders {other:?}"),
    }
}

fn statement(statement: &Statement) -> String {
    match statement {
        Statement::Block(slot) => format!("block s{slot}"),
        Statement::Endpoints(epoch, _) => format!("endpoints e{epoch}"),
        Statement::ReplyKeys(epoch, count) => format!("{count} reply keys e{epoch}"),
    }
}

fn ordering(observation: &EngineObservation) -> String {
    match observation {
        EngineObservation::Suspected { view, why } => format!("suspects the primary of v{view}: {why}"),
        EngineObservation::LeftFor(view) => format!("leaves for v{view}"),
        EngineObservation::Installed { view, primary } => {
            format!("begins v{view}, whose primary is r{primary}")
        }
        EngineObservation::Equivocation { by, view, slot } => {
            format!("sees that r{by} equivocates in v{view} s{slot}")
        }
        EngineObservation::Skewed { by, skew_ms } => format!("finds the clock of r{by} {skew_ms} ms off"),
        EngineObservation::CoreRefused(why) => format!("is refused by its core: {why}"),
        EngineObservation::Dropped { from, why } => format!("drops what r{from} says: {why}"),
    }
}

/// Maximum number of characters of a command or an answer.
const SHOWN_MAX: usize = 64;

/// A command or an answer as text, truncated if it is long.
fn text(bytes: &[u8]) -> String {
    let said = String::from_utf8_lossy(bytes);
    match said.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}... ({} bytes)", &said[..end], bytes.len()),
        None => said.into_owned(),
    }
}
