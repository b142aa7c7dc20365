//! Reads at a replica that lags.

use super::*;

#[test]
fn a_page_is_refused_until_the_store_has_reached_its_point() {
    let (mut store, at) = (Store::new(), Point::before(3));
    let refusals = |store: &mut Store| {
        let range = range("", "\0");
        [Command::List { range: range.clone(), at }, Command::Count { range, at: Some(at) }]
            .map(|page| store.call::<Option<Scanned>>(page).err())
    };
    assert_eq!(refusals(&mut store), [Some(Refusal::FutureRevision), Some(Refusal::FutureRevision)]);
    store.write(put("k", 1, 0));
    assert_eq!(refusals(&mut store), [None, None]);
}
