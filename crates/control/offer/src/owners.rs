//! Removes the key of an owner's machine from a service when the token that has added it ends. It is pure.

use std::collections::BTreeSet;

use smr_crypto::PublicKey;
use smr_plan::Clients;
use smr_records::record::Record;
use smr_wire::Timestamp;

/// `owners` is the key by which a list accepts its owners, and `tokens` has the ids of the valid ones.
pub(crate) fn follow_tokens(record: &mut Record, owners: PublicKey, tokens: &BTreeSet<u64>, now: Timestamp) {
    let (bound, mut unlisted) = (&mut record.users.of_tokens, BTreeSet::new());
    // Any other list is stated in full.
    let keys = match &mut record.blueprint.clients {
        Some(Clients::Listed(keys)) if keys.contains(&owners) => keys,
        _ => &mut unlisted,
    };
    // A removed key stays bound for one more call, because an operation may have been planned with it.
    bound.retain(|key, _| keys.contains(key));
    let count = keys.len();
    keys.retain(|key| bound.get(key).is_none_or(|token| tokens.contains(token)));
    if keys.len() < count {
        record.note_other_clients(now);
    }
}

#[cfg(test)]
mod tests {
    use smr_plan::description::parse_places;

    use super::*;
    use crate::founding::empty;
    use crate::planning::{Wanted, plan};

    #[test]
    fn only_a_key_that_a_token_has_added_ends_with_it() {
        let places = parse_places("[[place]]\nname = 'a'\nssh = 'a'", "").unwrap();
        let wanted = Wanted::of("name = 's'\n[application]\nbuiltin = 'kv'\n[wish]\nfaults = 0", &["kv"]);
        let mut record = Record::new(plan(&wanted, None, &[empty(&places[0])]).unwrap().blueprint);
        let key = |number| PublicKey([number; 32]);
        let listed = |keys: &[u8]| Some(Clients::Listed(keys.iter().copied().map(key).collect()));
        // The key 0 stands for the owners. The token 2 is valid, and 3 has ended.
        for (before, after) in [(&[0, 1, 2, 3][..], &[0, 1, 2][..]), (&[1, 2, 3], &[1, 2, 3])] {
            record.blueprint.clients = listed(before);
            record.users.of_tokens = [(key(2), 2), (key(3), 3)].into();
            for _ in 0..2 {
                follow_tokens(&mut record, key(0), &[2].into(), Timestamp(0));
                assert_eq!(record.blueprint.clients, listed(after));
            }
            assert!(!record.users.of_tokens.contains_key(&key(3)), "a description can list it again");
        }
    }
}
