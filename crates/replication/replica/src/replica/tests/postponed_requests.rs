use std::sync::Arc;

use smr_consensus::{Entry, EntryBody, ProtocolName};
use smr_crypto::Verifier;
use smr_wire::frames::Accepts;
use smr_wire::{Call, Hint, ReplicaId, Request, Timestamp};

use crate::common::{genesis, key, secrets};
use crate::interface::effect::{Effect, Event, Input, Timer};
use crate::replica::Replica;
use crate::replies::waiting::ConnectionId;

#[test]
fn a_client_waits_for_a_whole_period_before_it_is_sent_away_from_a_program_that_ends() {
    let genesis = Arc::new(genesis(ProtocolName::Paxos, 1));
    let (incarnation, verifier) = (key(21).public(), Arc::new(Verifier::new(8)));
    let request = Request::sign(&key(50), genesis.service(), Call::Open { nonce: 1, window: 1 });
    let entry = Entry::new(EntryBody::Client(request));
    let mut replica = Replica::new(genesis, ReplicaId(1), secrets(1), incarnation, verifier);
    let mut is_sent_away = |event| {
        let mut effects = Vec::new();
        replica.step(Input { clock: Timestamp(1), event }, &mut effects);
        effects.iter().any(|effect| matches!(effect, Effect::Hint { hint: Hint::NotReady, .. }))
    };
    let request = |connection| Event::Request {
        connection: ConnectionId(connection),
        entry: entry.clone(),
        accepts: Accepts::ReplyKeys,
    };
    assert!(is_sent_away(request(1)), "the service has no key yet");
    for event in [Event::Finish, request(1), request(2), Event::Closed(ConnectionId(2))] {
        assert!(!is_sent_away(event));
    }
    let period = || Event::Timer(Timer::Repeat);
    assert!(!is_sent_away(period()));
    assert!(is_sent_away(period()));
    assert!(!is_sent_away(period()), "no other request is left");
}
