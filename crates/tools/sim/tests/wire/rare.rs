//! Valid values of the kinds that a short run lacks. Where possible they take slots and certificates from a
//! recorded message, so that they mean something to its receiver.

use smr_consensus::sync::SyncMessage;
use smr_consensus::{Batch, Message as Ordering, lanes, pbft};
use smr_crypto::{Digest, IdentityKey};
use smr_exec::host::swap::Migrating;
use smr_exec::host::tentative::{Root, RootHash};
use smr_exec::host::timers::{TimerAction, TimerChange};
use smr_replica::confirmation::{Confirm, Doubt, Entry, Interrupted, Mistake, Observed, Suspect};
use smr_replica::erasure::NextKey;
use smr_replica::message::{PeerMessage, SlotResult};
use smr_replica::orders::pause::{PauseAction, PauseOrder};
use smr_replica::orders::time::SetTime;
use smr_replica::programs::{Begins, Release};
use smr_replica::staging::{Process, StagePlan, StageVote};
use smr_replica::system::SystemCommand;
use smr_replica::web::{KeyReport, Policy};
use smr_replica::{
    Adopt, AgreedSettings, CheckpointOrder, Configuration, Genesis, Interruption, Message, NewAdministrator,
    NewPolicy, NewRights, NewScheduling, NewSettings, Order, ReadmissionCertificate, Reconfiguration,
    Reversal, Right, Rights, Scheduling, Stage, Statement, TimerOrder, ZoneGrant, ZoneReadmission,
};
use smr_state::Place;
use smr_wire::client::CommandId;
use smr_wire::frames::{ClientFrame, ContactFrame};
use smr_wire::{
    Call, ClientId, Epoch, FromContact, Hint, Outcome, Refusal, ReplicaId, Reply, Request, SessionId, Slot,
    Timestamp, ToContact, View,
};

/// `message`, and rare ones about the same slot.
pub(crate) fn messages(message: &Message, genesis: &Genesis) -> Vec<Message> {
    let mut all = vec![message.clone()];
    match message {
        Message::Consensus(Ordering::Pbft(pbft::Message::Proposal { view, slot, batch, .. })) => {
            let rare = sync(*view, *slot, batch).map(pbft::Message::SyncMessage);
            all.extend(rare.map(Ordering::Pbft).map(Message::Consensus));
        }
        Message::Consensus(Ordering::Lanes(lanes::Message::Endorse { endorsement, batches })) => {
            if let Some((slot, batch)) = batches.first() {
                let rare = sync(endorsement.view, *slot, batch).map(lanes::Message::SyncMessage);
                let rare = rare.into_iter().chain([lanes::Message::Nudge { slot: *slot }]);
                all.extend(rare.map(Ordering::Lanes).map(Message::Consensus));
            }
        }
        Message::Peer(message) => all.extend(of_peers(message, genesis).into_iter().map(Message::Peer)),
        Message::Consensus(_) => {}
    }
    all
}

fn sync<C>(view: View, slot: Slot, batch: &Batch) -> [SyncMessage<C>; 5] {
    [
        SyncMessage::FetchBody { slot, digest: batch.digest() },
        SyncMessage::Body { slot, batch: batch.clone() },
        SyncMessage::Resigns(view),
        SyncMessage::Misses(ReplicaId(0)),
        SyncMessage::Consents(smr_consensus::consents::Consents {
            view: view.next(),
            signatures: Vec::new(),
        }),
    ]
}

fn of_peers(message: &PeerMessage, genesis: &Genesis) -> Vec<PeerMessage> {
    match message {
        PeerMessage::StateOffer(offer) => vec![
            PeerMessage::Moved(offer.certificate.clone()),
            PeerMessage::Reconfigured(Box::new(reconfiguration(genesis))),
        ],
        &PeerMessage::Cosigned { slot, digest, .. } => {
            vec![PeerMessage::Agrees { statement: Statement::Block(slot), digest }]
        }
        PeerMessage::ReadLeaves(signed) => {
            vec![PeerMessage::ReadsDeclined(signed.leaves.iter().map(|(ticket, _)| *ticket).collect())]
        }
        PeerMessage::Results { first, hashes } => vec![
            PeerMessage::ShareQuery { statement: Statement::Block(*first) },
            PeerMessage::HistoryQuery {
                first: *first,
                digests: (first.0..).map(Slot).zip(hashes.clone()).collect(),
            },
            PeerMessage::History { first: *first, confirmed: first.next() },
            PeerMessage::Load(smr_replica::primary_choice::LoadReport {
                share: 700,
                round_trips_ms: vec![92; genesis.members.len()],
            }),
            PeerMessage::KeyShareQuery,
            PeerMessage::KeyShare(smr_wire::decode(&[1; 34], 34).expect("a share")),
            PeerMessage::Admitted {
                configuration: smr_wire::ConfigurationNumber(0),
                slot: *first,
                barrier: None,
            },
            PeerMessage::SlotResult(SlotResult {
                slot: first.next(),
                previous: Digest::default(),
                result: genesis.service().0,
                hashes: vec![RootHash { reply: 1, changes: 2 }],
                signature: None,
            }),
        ],
        _ => Vec::new(),
    }
}

/// `frame`, and rare ones of the same client.
pub(crate) fn to_contact(frame: &ClientFrame) -> Vec<ClientFrame> {
    let mut rare = Vec::new();
    if let ClientFrame::Basic(ToContact::Request(request)) = frame {
        let refute = |about| ToContact::Refute { client: request.client, about };
        rare.extend(CommandId::all(&request.call).into_iter().map(refute));
        let call = Call::Close { session: SessionId(1) };
        rare.push(ToContact::Request(Request { call, ..request.clone() }));
        if let Call::TimedCommands { session, access, commands } = &request.call {
            let commands = commands.iter().map(|timed| timed.command.clone()).collect();
            let call = Call::Commands { session: *session, access: *access, commands };
            rare.push(ToContact::Request(Request { call, ..request.clone() }));
        }
    }
    rare.into_iter().map(Into::into).chain([frame.clone()]).collect()
}

/// `frame`, and rare ones that the contact could have sent in its place.
pub(crate) fn from_contact(frame: &ContactFrame) -> Vec<ContactFrame> {
    let mut rare = Vec::new();
    match frame {
        ContactFrame::Basic(FromContact::Welcome { certificate: Some(certificate), .. }) => {
            rare.push(FromContact::Addresses(certificate.endpoints.contacts.clone()));
        }
        ContactFrame::Basic(FromContact::Reply(reply)) => {
            let outcomes = [Outcome::Refused(Refusal::Stale), Outcome::Fault("it failed".into())];
            rare.extend(outcomes.map(|outcome| FromContact::Reply(Reply { outcome, ..reply.clone() })));
            let hints = [
                Hint::Busy,
                Hint::NotReady,
                Hint::TooLarge { bytes_max: 9 },
                Hint::Unacceptable("no".into()),
            ];
            rare.extend(hints.map(|hint| FromContact::Hint { about: Some(reply.about), hint }));
        }
        _ => {}
    }
    rare.into_iter().map(Into::into).chain([frame.clone()]).collect()
}

pub(crate) fn system_commands(genesis: &Genesis) -> Vec<SystemCommand> {
    let (key, service, slot, at) = (&key(), genesis.service(), Slot(5), Timestamp(7));
    let number = Configuration::first(genesis).number;
    let readmission = ReadmissionCertificate::sign(key, service, ReplicaId(1), number, key.public());
    let grant = ZoneGrant::sign(key, service, key.public(), [key.public()].into(), at);
    let place = Place { slot, position: 2, path: vec![1], history: service.0 };
    let root =
        Root { place: place.clone(), call: smr_state::call::Call::of(ClientId(key.public()), b"book") };
    let suspects = vec![Suspect { root, entries: vec![Entry { table: "t".into(), key: vec![7] }] }];
    let observed = Some(Observed { mistake: Mistake::Changes, suspects });
    let votes = vec![(ReplicaId(1), key.sign(&service.0))];
    vec![
        SystemCommand::Fill { end: slot },
        SystemCommand::TimerCredit { end: slot, total: 8 },
        SystemCommand::Confirm(Confirm { slot, results: vec![service.0], digest: service.0, votes }),
        SystemCommand::Doubt(Doubt {
            slot,
            observed,
            is_fallback: false,
            disputed: vec![place],
            has_waited: true,
        }),
        SystemCommand::Repair { last: slot },
        SystemCommand::Adopt { last: slot },
        SystemCommand::Staged { order: 1, vote: StageVote::Switched(service.0) },
        SystemCommand::Purge { end: Slot(8), need: smr_replica::purging::Need::Files },
        SystemCommand::ProviderKeys(KeyReport { issuer: "id".into(), fetched: at, keys: [].into() }),
        SystemCommand::Resized { last: slot },
        SystemCommand::Room { end: slot, bytes: Some(1) },
        SystemCommand::Renew { issued: at },
        SystemCommand::Rejoin(readmission),
        SystemCommand::RejoinInZone(Box::new(ZoneReadmission { readmission, grant })),
        SystemCommand::NextKey(NextKey { epoch: Epoch(2), key: genesis.members[0].encryption, at }),
    ]
}

pub(crate) fn orders(genesis: &Genesis) -> Vec<Order> {
    let (key, service, number) = (&key(), genesis.service(), Configuration::first(genesis).number);
    let agreed = AgreedSettings { order: 1, settings: [("checkpoint_slots".into(), 70)].into() };
    let rights = Rights { order: 1, clients: Some([(key.public(), Right::Read)].into()) };
    vec![
        Release::sign(key, service, 1, Begins::AtOnce, vec![service.0]).into(),
        NewSettings::sign(key, service, agreed).into(),
        NewRights::sign(key, service, rights).into(),
        NewPolicy::sign(key, service, 1, Some(Policy::default())).into(),
        NewScheduling::sign(key, service, number, Scheduling::auto()).into(),
        NewAdministrator::sign(key, key, service, number).into(),
        CheckpointOrder::sign(key, service, Slot(8)).into(),
        Reversal::sign(key, service, Slot(8), "cents".into()).into(),
        TimerOrder::sign(
            key,
            service,
            1,
            TimerChange { action: TimerAction::Park, selection: Default::default() },
        )
        .into(),
        PauseOrder::sign(key, service, 2, PauseAction::Resume, "put".into()).into(),
        SetTime::sign(key, service, 3, smr_wire::Timestamp(7)).into(),
        smr_replica::PurgeOrder::sign(key, service, 4).into(),
        Adopt::sign(key, service, 1, ReplicaId(1), Timestamp(7)).into(),
        Stage::sign(
            key,
            service,
            1,
            Some(StagePlan {
                release: 2,
                builds: vec![service.0],
                migrating: Migrating { reverses: Some("m".into()), is_online: true },
                process: Process::Stays,
                awaited: 3,
                grace_ms: 7,
                prepare_ms: 7,
                switch_ms: 7,
            }),
        )
        .into(),
        Interruption::sign(key, service, Slot(8), Interrupted::RunAgain).into(),
        reconfiguration(genesis).into(),
    ]
}

fn reconfiguration(genesis: &Genesis) -> Reconfiguration {
    let first = Configuration::first(genesis);
    Reconfiguration::sign(
        &key(),
        genesis.service(),
        first.number,
        first.membership().voters(),
        first.membership(),
    )
}

/// Not the administrator's, which no faulty replica has.
fn key() -> IdentityKey {
    IdentityKey::from_seed(&[9; 32])
}
