//! What only a replica asks of a host: requests for streams, pushes, snapshot reads, aborts and pauses.

use std::sync::{Arc, mpsc};

use smr::testing::User;
use smr_crypto::Digest;
use smr_exec::host::snapshot_reads::{Ranges, ReadPoint, run_here};
use smr_exec::host::tentative::{SlotEnd, SlotMode};
use smr_exec::{
    AnyHost, CommandFault, CommandOutcome, Host, HostCommand, HostConfig, HostEvent, LateOutcome, SlotResult,
    SlotRules, SlotWork,
};
use smr_scheduler::{Seeded, preset};
use smr_schema::form::{CATALOG, NO_SUCH_VERB};
use smr_state::call::{Call, Scope};
use smr_trial::Caller;
use smr_wire::stream::{Answer, Push, Request, Start, StreamError, Verb};
use smr_wire::web::{FORBIDDEN, Identity, SIGN_IN_FIRST, Visitor};
use smr_wire::{Slot, Timestamp, delivery};

use super::{CLERK, Desk, clerk};

struct Hosted {
    host: Host<Desk>,
    events: mpsc::Receiver<HostEvent>,
    slot: Slot,
    rules: SlotRules,
    /// That of the last slot.
    end: Option<SlotEnd>,
}

impl Hosted {
    fn new() -> Hosted {
        let (sender, events) = mpsc::channel();
        let sink = Arc::new(move |event| drop(sender.send(event)));
        let host = Host::new(Desk::new(), HostConfig::new(preset::auto()), sink).expect("valid settings");
        let mut rules = SlotRules::default();
        rules.supervision.mode = SlotMode::Tentative;
        Hosted { host, events, slot: Slot(0), rules, end: None }
    }

    /// The reply, which is empty for a command that waits, and the late outcomes.
    fn execute(&mut self, command: HostCommand) -> (Vec<u8>, Vec<LateOutcome>) {
        self.slot = self.slot.next();
        let (slot, time, seed, rules) = (self.slot, Timestamp(1), Digest::default(), self.rules.clone());
        let work = SlotWork { slot, time, seed, commands: vec![command], timers: false, fill: true, rules };
        self.host.execute(work).expect("the next slot");
        Seeded::new(1).run(self.host.scheduler());
        let Some(HostEvent::Executed(SlotResult { mut outcomes, late, end, .. })) =
            self.events.try_iter().last()
        else {
            panic!("slot {slot} was not executed")
        };
        self.end = end;
        (outcomes.remove(0).map(reply).unwrap_or_default(), late)
    }
}

fn reply(outcome: CommandOutcome) -> Vec<u8> {
    let CommandOutcome::Answer(reply) = outcome else { panic!("{outcome:?}") };
    reply
}

fn ann(command: &[u8]) -> HostCommand {
    Caller::User(clerk()).command(command)
}

fn relay(command: &[u8]) -> HostCommand {
    HostCommand::of_visitor(&Visitor::new(Identity::Relay), command)
}

#[test]
fn a_visitor_may_only_read_a_stream_and_only_if_that_allows_it() {
    let request = |stream: &str, verb| Request { stream: stream.into(), verb }.command();
    let [notes, audit] = ["notes", "audit"].map(|stream| request(stream, Verb::Read(Start::Oldest)));
    let mut desk = Hosted::new();
    for command in [ann(&notes), relay(&notes), Caller::Client(0).command(&notes)] {
        assert!(Answer::is_page(&desk.execute(command).0));
    }
    for (caller, why) in [(Caller::Anonymous(0), SIGN_IN_FIRST), (Caller::User(User::new("bob")), FORBIDDEN)]
    {
        assert_eq!(
            desk.execute(caller.command(&notes)).0,
            Answer::Refused(StreamError::Invalid(why.into())).reply()
        );
    }
    let status =
        delivery::Request { stream: "notes".into(), consumer: "a".into(), verb: delivery::Verb::Status };
    for visitor in [ann, relay] {
        for command in [&audit, &request("notes", Verb::Consumers)] {
            assert_eq!(desk.execute(visitor(command)).0, Answer::Refused(StreamError::NoSuchStream).reply());
        }
        assert_eq!(
            desk.execute(visitor(&status.command())).0,
            delivery::Answer::Refused(StreamError::NoSuchStream).reply()
        );
    }
}

#[test]
fn a_gateway_gets_the_exposed_catalog_and_pushes_and_calls_no_verb() {
    let mut desk = Hosted::new();
    assert_eq!(desk.execute(relay(CATALOG)), desk.execute(ann(CATALOG)));
    assert!(desk.execute(relay(b"who")).0.ends_with(SIGN_IN_FIRST.as_bytes()));
    let pushes = desk.execute(Caller::Client(0).command(b"other")).1.into_iter().filter(LateOutcome::is_push);
    let pushes = pushes.map(|late| {
        (late.is_exposed_push(), borsh::from_slice::<Push>(&reply(late.outcome)).unwrap().stream)
    });
    assert!(pushes.eq([(false, "audit".to_owned()), (true, "notes".to_owned())]));
}

#[test]
fn a_snapshot_read_enforces_allow_and_has_its_user() {
    let (time, seed) = (Timestamp(1), Digest::default());
    let point = ReadPoint { slot: Slot(0), end: None, time, seed };
    let commands = vec![ann(b"staff"), ann(b"invariant"), Caller::Anonymous(0).command(b"staff")];
    let reads = Hosted::new().host.read().on_snapshot(&point, commands, Ranges::Ignored, None);
    let replies =
        reads.into_iter().map(|read| String::from_utf8(reply(run_here(read).outcome.unwrap())).unwrap());
    assert_eq!(
        Vec::from_iter(replies),
        [CLERK, &format!("error: {NO_SUCH_VERB}"), &format!("error: {SIGN_IN_FIRST}")]
    );
}

#[test]
fn a_waiting_command_keeps_its_user_through_an_abort_and_is_paused_by_its_bare_bytes() {
    let (mut desk, open) = (Hosted::new(), Caller::Client(0).command(b"open"));
    desk.execute(ann(b"wait"));
    let (end, call) = (desk.end.take().unwrap(), Call::of(ann(b"").caller, b"wait"));
    assert_eq!(end.root(0).unwrap().0.call, call);
    let pause =
        (Scope { verb: call.verb, caller: Some(call.caller), command: Some(call.command) }, Timestamp(9));
    for (paused, outcome) in [
        (vec![pause], CommandOutcome::Fault(CommandFault::ReadsOnly)),
        (vec![], CommandOutcome::Answer(CLERK.into())),
    ] {
        (desk.slot, desk.rules.supervision.paused) = (Slot(1), paused);
        desk.host.restore(desk.slot, end.chunks().unwrap());
        assert_eq!(desk.execute(open.clone()).1, [LateOutcome { slot: Slot(1), position: 0, outcome }]);
    }
}
