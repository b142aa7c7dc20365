use super::*;

fn renew(store: &mut Store, ids: &[i64]) -> Result<Vec<i64>, Refusal> {
    store.call(Command::RenewAll { ids: ids.to_vec(), margin_ms: 0 })
}

#[test]
fn one_command_renews_the_leases_that_exist_within_the_room_of_a_write() {
    let mut store = Store::leased(0);
    store.pass(6000);
    assert_eq!(renew(&mut store, &[8, 7]), Ok(vec![0, 10]));
    assert_eq!(renew(&mut store, &[7; RENEWED_MAX + 1]), Err(Refusal::TooLarge));
    let largest = Command::RenewAll { ids: vec![7; RENEWED_MAX], margin_ms: 0 };
    assert!(store.execute(largest.encode()).len() <= WRITE_BYTES);
    store.lasts(10_000);
}

#[test]
fn live_leases_cost_no_commands_and_expire_together() {
    let polls = |leases: i64| {
        let (mut store, ids, mut polls) = (Store::new(), Vec::from_iter(1..=leases), 0);
        for &id in &ids {
            store.call::<Terms>(Command::Grant(Terms { id, ttl_s: 2, margin_ms: 0 })).unwrap();
        }
        for _ in 0..10 {
            store.jump(500);
            polls = polls.max(store.polls.get());
            assert!(ids.chunks(RENEWED_MAX).all(|ids| !renew(&mut store, ids).unwrap().contains(&0)));
        }
        store.pass(5000);
        assert_eq!(store.call(Command::Leases { from: 0 }), Ok(Page::<i64>::default()));
        assert_eq!(store.host.observe().due(), None);
        polls
    };
    assert_eq!(polls(5), polls(600));
}

#[test]
fn a_stored_lease_that_has_only_a_timer_lasts_from_its_renewal() {
    let mut store = Store::leased(0);
    for table in ["deadlines", "lease_deadlines"] {
        store.host.observe().containers().unwrap().clear_at_rest(table);
    }
    store.pass(6250);
    renew(&mut store, &[7]).unwrap();
    store.pass(3750);
    store.call::<()>(Command::Expire(7)).unwrap();
    store.lasts(6250);
}
