//! What visitors from the web reach of a Rust application, on the two replicas of the test kit.

mod desk;
mod hosted;

use std::time::Duration;

use desk::Desk;
use smr::testing::{Reply, Service, User};
use smr::{Allow, ClientId, Command, Commands};
use smr_schema::Catalog;
use smr_schema::form::{self, NO_SUCH_VERB};
use smr_trial::Caller;
use smr_wire::web::{FORBIDDEN, SIGN_IN_FIRST};

fn refusal(why: &str) -> Reply {
    Reply::Answer(format!("error: {why}").into())
}

fn clerk() -> User {
    User::new("ann").role("clerk").claim("email", "ann@example.com")
}

const CLERK: &str = "clerk ann@example.com";

#[test]
fn allow_is_checked_before_the_arguments_and_does_not_restrict_clients() {
    let mut desk = Service::new(Desk::new);
    let (guest, bob, ann) = (desk.anonymous(0), desk.sign_in(User::new("bob")), desk.sign_in(clerk()));
    assert_eq!([guest, ann].map(|id| desk.call_as(id, "who")), ["none", CLERK]);
    for (id, verb, why) in
        [(guest, "spawn", SIGN_IN_FIRST), (guest, "staff", SIGN_IN_FIRST), (bob, "staff", FORBIDDEN)]
    {
        assert_eq!(desk.call_as(id, format!("{verb} wrong")), refusal(why));
        assert_eq!(desk.call_named_as(id, verb, "[]"), refusal(why));
    }
    assert_eq!([desk.call_as(ann, "staff"), desk.call("staff")], [CLERK, "none"]);
}

#[test]
fn a_verb_without_allow_is_like_one_that_does_not_exist() {
    let mut desk = Service::new(Desk::new);
    let ann = desk.sign_in(clerk());
    for verb in ["open", "note", "invariant", "other", r#""\x6fpen""#] {
        for command in [verb.into(), format!("help {verb}").into(), form::named(verb, "{}")] {
            assert_eq!(desk.call_as(ann, command), refusal(NO_SUCH_VERB), "{verb}");
        }
    }
    let help = "spawn [BYTES...]  (allow: users)\nstaff  (allow: roles boss, clerk)\nwait  (allow: anyone)\n\
                who  (allow: anyone)";
    assert_eq!(desk.call_as(ann, "help"), help);
    assert_eq!(desk.call("help who"), "who\n  allow: anyone");
    let catalog: Catalog = serde_json::from_str(&desk.call_as(ann, form::CATALOG).to_string()).unwrap();
    assert!(catalog.commands.keys().eq(["spawn", "staff", "wait", "who"]));
    assert!(catalog.commands["who"].reads_only && catalog.commands["who"].allow == Some(Allow::Anyone));
    assert!(catalog.streams.keys().eq(["notes"]) && catalog.schemas.keys().eq(["Note"]));
    assert_eq!(catalog.streams["notes"].allow, Allow::roles(["clerk"]));
}

#[test]
fn an_application_without_declarations_gets_no_command_of_a_visitor() {
    let mut kv = Service::new(|| smr_builtins::kv::Kv::new(smr_builtins::kv::Limits::default()));
    let ann = kv.sign_in(clerk());
    assert_eq!(kv.call_as(ann, "put a 1"), "error: the application declares no commands");
}

/// The users of a child and of a timer with these bytes.
fn spawned_by(desk: &mut Service<Desk>, id: ClientId, bytes: &[u8]) -> Vec<String> {
    assert_eq!(desk.call_named_as(id, "spawn", &format!(r#"{{"bytes": {bytes:?}}}"#)), r#""ok""#);
    desk.pass(Duration::from_secs(1));
    let notes = desk.events::<desk::Note>("notes");
    assert!(notes.iter().all(|note| note.caller == id.to_string()));
    notes.into_iter().map(|note| note.user).collect()
}

#[test]
fn a_child_keeps_the_user_and_a_timer_only_the_caller() {
    let mut desk = Service::new(Desk::new);
    let ann = desk.sign_in(clerk());
    assert_eq!(spawned_by(&mut desk, ann, b"note"), [CLERK, "none"]);
}

#[test]
fn no_bytes_of_a_command_give_a_role() {
    let mut desk = Service::new(Desk::new);
    let ann = desk.sign_in(User::new("ann").role("guest"));
    let promoted = Caller::User(clerk()).command(b"staff").command;
    assert_eq!(desk.call_as(ann, &promoted), refusal(NO_SUCH_VERB));
    assert_eq!(spawned_by(&mut desk, ann, &promoted), ["guest", "none"]);
    assert_eq!(desk.call(&promoted), refusal(NO_SUCH_VERB));
}

#[test]
fn a_waiting_command_keeps_its_user_through_restores_and_a_release() {
    let mut desk = Service::new(Desk::new);
    let ann = desk.sign_in(clerk());
    assert_eq!(desk.call_as(ann, "wait"), Reply::Waits);
    let mut desk = desk.release(Desk::new).unwrap();
    desk.call("open");
    assert_eq!(desk.woken(), [("wait".to_owned(), Reply::Answer(CLERK.into()))]);
}

#[test]
fn a_release_that_withdraws_allow_refuses_the_waiting_command() {
    let bosses: desk::Declare = |wait| wait.allow(Allow::roles(["boss"]));
    for (declare, why) in [(bosses, FORBIDDEN), (|wait| wait, NO_SUCH_VERB), (Command::private, NO_SUCH_VERB)]
    {
        let mut desk = Service::new(Desk::new);
        let ann = desk.sign_in(clerk());
        desk.call_as(ann, "wait");
        let mut desk = desk.release(move || Desk::with_wait(declare)).unwrap();
        assert_eq!(desk.woken(), [("wait".to_owned(), refusal(why))]);
        assert_eq!(desk.call_as(ann, "wait"), refusal(why));
    }
}

/// How many of 20 commands of each caller may wait.
fn waiting(desk: &mut Service<Desk>, callers: &[ClientId]) -> usize {
    let mut replies = desk.call_together_as(callers.iter().flat_map(|id| [(*id, "wait"); 20]));
    let waiting = replies.extract_if(.., |reply| *reply == Reply::Waits).count();
    assert!(replies.iter().all(|reply| reply.to_string().ends_with("too many tasks wait already")));
    waiting
}

#[test]
fn visitors_leave_room_for_the_waiting_commands_of_others() {
    for is_atomic in [true, false] {
        let mut desk = Service::new(move || if is_atomic { Desk::new() } else { Desk::not_atomic() });
        let guests = Vec::from_iter((0..8).map(|number| desk.anonymous(number)));
        let users = Vec::from_iter((0..30).map(|number| desk.sign_in(User::new(&number.to_string()))));
        assert_eq!([waiting(&mut desk, &users[..1]), waiting(&mut desk, &users[..1])], [16, 0]);
        assert_eq!(waiting(&mut desk, &guests), 128);
        assert_eq!(waiting(&mut desk, &users), 512 - 128 - 16);
        assert_eq!(desk.call("wait"), Reply::Waits);
        desk.call("open");
        assert_eq!(desk.woken().len(), 513);
        desk.call("open");
        assert_eq!(waiting(&mut desk, &users[..1]), 16);
    }
}

#[test]
#[should_panic = "lost update: `count` of ann and `count` of ann ran side by side"]
fn a_lost_update_names_its_users() {
    let mut desk = Service::interleaved(Desk::not_atomic);
    let ann = desk.sign_in(clerk());
    desk.call_as(ann, "count");
}

#[test]
#[should_panic = "`who` is private, so it cannot have `allow`"]
fn a_private_command_cannot_have_allow() {
    let _ = Commands::new([Command::new("who", Desk::who).private().allow(Allow::Users)]);
}
