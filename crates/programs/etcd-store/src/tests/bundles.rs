//! A bundle does what its commands do one by one.

use super::*;

fn bundle(kind: Bundle, commands: &[Command]) -> Command {
    Command::Bundle(kind, commands.iter().map(Command::encode).collect())
}

#[test]
fn each_write_of_a_bundle_has_its_own_revision_and_refusal() {
    let (mut store, mut model) = (Store::leased(0), Store::leased(0));
    let writes = [("k", 0), ("a", 9), ("k", 7), ("b", 7)];
    let writes = writes.map(|(key, lease)| Command::Txn(vec![Op::Range(range("k", "")), put(key, 2, lease)]));
    let replies = Vec::from_iter(writes.iter().map(|write| model.execute(write.encode())));
    assert_eq!(store.call(bundle(Bundle::Writes, &writes)), Ok(replies));
    let changes = Command::Changes(Point::before(0));
    assert_eq!(store.call::<Changes>(changes.clone()), model.call(changes));
}

#[test]
fn a_bundle_ends_at_a_command_of_another_kind_and_when_its_reply_is_full() {
    let mut store = Store::new();
    let (read, write) = (Command::Range(range("k", "")), Command::Txn(vec![put("k", 50_000, 0)]));
    let mut count = |kind, commands: &[Command]| {
        let command = bundle(kind, commands).encode();
        let reply = store.execute(command.clone());
        let asked = [HostCommand { caller: ClientId(PublicKey([7; 32])), command }];
        assert!(kind == Bundle::Writes || store.host.read().at_rest(store.slot, &asked) == [reply.clone()]);
        let result = borsh::from_slice::<Reply>(&reply).unwrap().result.unwrap();
        borsh::from_slice::<Vec<Vec<u8>>>(&result).unwrap().len()
    };
    assert_eq!(count(Bundle::Lookups, &[read.clone(), write.clone(), read.clone()]), 1);
    assert_eq!(count(Bundle::Writes, &[write.clone(), read.clone(), write]), 1);
    assert_eq!(count(Bundle::Lookups, &vec![read; 9]), 3);
}
