//! Reads from the state of one replica.

use smr_replica::effect::ReadSource;

use super::*;

const STALE: SessionId = SessionId(0xfe00_0000_0000_0007);

impl Bench {
    fn builtin(protocol: ProtocolName) -> Bench {
        let mut bench = Bench::under(protocol, Config::default());
        bench.replica.set_builtin();
        bench
    }

    /// Returns whether the read is answered. Otherwise its client is sent to another contact.
    fn reads_stale(&mut self) -> bool {
        let service = self.replica.system().endpoints.as_ref().expect("there is a key").service;
        let commands = vec![Command { number: RequestNumber(1), bytes: b"get".to_vec() }];
        let call = Call::Commands { session: STALE, access: Access::Ordered, commands };
        let entry = Entry::new(EntryBody::Client(Request::sign(&self.client, service, call)));
        let (source, slot) = (ReadSource::AtRest, self.replica.system().slot);
        self.replies.clear();
        self.hints.clear();
        self.handle(Event::Reads { connection: ConnectionId(1), entry, source, accepts: Accepts::ReplyKeys });
        assert_eq!((self.replica.system().slot, self.replies.len() + self.hints.len()), (slot, 1));
        self.replies.iter().any(|reply| matches!(reply.outcome, Outcome::Answer(_)))
    }
}

#[test]
fn a_stale_read_needs_no_session_but_a_state_at_rest_and_a_right() {
    let mut bench = Bench::builtin(ProtocolName::Paxos);
    assert!(bench.reads_stale());
    let session = bench.open();
    bench.held = Some(VecDeque::new());
    bench.command(session, 1..=1);
    assert!(!bench.reads_stale());
    bench.execute_held();
    assert!(bench.reads_stale());
    bench.restrict(1, None);
    assert!(!bench.reads_stale());
}

#[test]
fn only_a_built_in_application_on_machines_that_do_not_lie_has_stale_reads() {
    assert!(!Bench::builtin(ProtocolName::Solo).reads_stale());
    assert!(!Bench::under(ProtocolName::Paxos, Config::default()).reads_stale());
}

#[test]
fn a_write_that_poses_as_a_stale_read_stays_out_of_the_log() {
    let mut bench = Bench::builtin(ProtocolName::Paxos);
    let slot = bench.replica.system().slot;
    bench.command(STALE, 1..=1);
    assert_eq!((bench.replica.system().slot, bench.replies.len(), bench.hints.len()), (slot, 0, 1));
}

#[test]
fn several_commands_are_no_stale_read() {
    let mut bench = Bench::builtin(ProtocolName::Paxos);
    bench.command(STALE, 1..=2);
    let outcomes = Vec::from_iter(bench.answered().into_iter().map(|(_, _, outcome)| outcome));
    assert_eq!(outcomes, vec![Outcome::Refused(Refusal::SessionGone); 2]);
}
