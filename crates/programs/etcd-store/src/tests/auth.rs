//! The life of tokens, and the ways into the store that a comparison with etcd does not take.

use super::*;
use crate::tokens::TURN_MS;

const ANN: Caller = Caller::Token([1; 32]);

impl Store {
    /// `ann` may use the keys from `a` to `c`.
    fn guarded(mut self) -> Store {
        let permission = Permission { kind: Permission::BOTH, span: range("a", "c").span };
        self.manage(Auth::Role("ann".into(), RoleChange::Add));
        self.manage(Auth::Role("ann".into(), RoleChange::Grant(permission)));
        for name in ["ann", "root"] {
            self.manage(Auth::User(name.into(), UserChange::Add(Some(vec![1]))));
            self.manage(Auth::User(name.into(), UserChange::Grant(name.into())));
        }
        self.manage(Auth::Enable);
        self.manage(login(1));
        self
    }

    fn manage(&mut self, command: Auth) {
        assert_eq!(self.denial(&Caller::Gateway, &Command::Auth(command)), None);
    }

    fn denial(&mut self, caller: &Caller, command: &Command) -> Option<Denial> {
        let reply = self.execute(Command::with_caller(&command.encode(), caller));
        let refusal = borsh::from_slice::<Reply>(&reply).unwrap().result.err()?;
        let Refusal::Denied(denial) = refusal else { panic!("{refusal:?}") };
        Some(denial)
    }

    fn try_token(&mut self, token: u8) -> Option<Denial> {
        self.denial(&Caller::Token([token; 32]), &Command::Revision)
    }
}

fn login(token: u8) -> Auth {
    Auth::LogIn { user: "ann".into(), hash: vec![1], token: [token; 32] }
}

#[test]
fn a_token_lasts_while_it_is_refreshed_and_leaves_no_timer() {
    let mut store = Store::new().guarded();
    store.manage(login(2));
    store.jump(TURN_MS);
    assert_eq!(store.try_token(1), Some(Denial::IdleToken));
    store.manage(Auth::Refresh([1; 32]));
    assert_eq!(store.try_token(1), None);
    store.jump(TURN_MS);
    store.manage(Auth::Refresh([2; 32]));
    assert_eq!([1, 2].map(|it| store.try_token(it)), [Denial::IdleToken, Denial::InvalidToken].map(Some));
    store.jump(TURN_MS);
    assert_eq!((store.try_token(1), store.host.observe().due()), (Some(Denial::InvalidToken), None));
}

#[test]
fn tokens_are_bounded_and_the_newest_is_valid() {
    let mut store = Store::of(Etcd { tokens_max: 8, ..Etcd::default() }).guarded();
    for token in 2..20 {
        store.manage(login(token));
        assert_eq!(store.try_token(token), None);
    }
    assert_eq!((1..20).filter(|it| store.try_token(*it).is_none()).count(), 8);
}

#[test]
fn a_new_password_or_a_deletion_ends_all_tokens_and_a_login_in_progress() {
    for change in [UserChange::Password(vec![2]), UserChange::Delete] {
        let mut store = Store::new().guarded();
        store.manage(login(2));
        store.manage(Auth::User("ann".into(), change));
        assert_eq!(store.denial(&Caller::Gateway, &Command::Auth(login(3))), Some(Denial::LoginFailed));
        assert_eq!([1, 2, 3].map(|it| store.try_token(it)), [Some(Denial::InvalidToken); 3]);
    }
}

#[test]
fn an_upload_has_the_rights_of_the_caller_that_joins_it() {
    let mut store = Store::new().guarded();
    for (key, denial) in [("b", None), ("c", Some(Denial::Forbidden))] {
        let bytes = Command::with_caller(&Command::Txn(vec![put(key, 1, 0)]).encode(), &Caller::Gateway);
        assert_eq!(store.denial(&ANN, &Command::Upload { id: 1, index: 0, bytes }), None);
        assert_eq!(store.denial(&ANN, &Command::Join { id: 1 }), denial);
    }
}

#[test]
fn history_and_hashes_are_closed_to_users_and_to_earlier_gateways() {
    let (mut store, at) = (Store::new().guarded(), Point::before(1));
    let (rest, hash) =
        (Command::Rest { range: range("a", "d"), at }, Command::Auth(Auth::HashOf("ann".into())));
    for command in [Command::Changes(at), Command::Part(at, 0), rest, hash, Command::Auth(login(2))] {
        assert_eq!(store.denial(&ANN, &command), Some(Denial::Forbidden));
        assert_eq!(store.call::<()>(command), Err(Denial::NoUserName.into()));
    }
}

#[test]
fn a_lease_with_a_foreign_key_is_closed_to_a_user_and_still_expires() {
    let mut store = Store::leased(0);
    store.write(put("a", 1, 7));
    let (mut store, list) = (store.guarded(), Command::Leases { from: 0 });
    for command in [&Command::Revoke(7), &Command::Txn(vec![put("b", 1, 7)]), &list] {
        assert_eq!(store.denial(&ANN, command), Some(Denial::Forbidden));
    }
    store.pass(10_000);
    assert_eq!(store.denial(&ANN, &list), None);
}

#[test]
fn a_check_of_rights_waits_for_a_large_deletion_in_place_of_walking_it() {
    let mut store = Store { has_timers: false, ..Store::leased(0) };
    let puts = (0..2000).map(|key| put(&format!("x{key}"), 1, 7));
    store.call::<Executed>(Command::Txn(puts.collect())).unwrap();
    store.write(Op::Delete(range("k", "y")));
    let (mut store, list) = (store.guarded(), Command::Leases { from: 0 });
    let reply = store.execute(Command::with_caller(&list.encode(), &ANN));
    assert_eq!(borsh::from_slice::<Reply>(&reply).unwrap().result, Err(Refusal::Deleting));
    store.has_timers = true;
    store.pass(1000);
    assert_eq!(store.denial(&ANN, &list), None);
}

#[test]
fn after_a_loss_the_users_stay_and_their_tokens_do_not() {
    let mut store = Store::new().guarded();
    store.host.checkpoint(store.slot, Strategy::Quiescent).unwrap();
    let HostEvent::Checkpointed { state, .. } = store.run() else { panic!("no checkpoint") };
    let chunks = after_loss(&Section::flat(&state.sections().unwrap()), store.time).unwrap();
    store.host.restore(store.slot, chunks);
    assert!(matches!(store.run(), HostEvent::Restored { result: Ok(()), .. }));
    store.manage(login(2));
    assert_eq!([1, 2].map(|it| store.try_token(it)), [Some(Denial::InvalidToken), None]);
}
