//! Prices, limited tokens, and the list of all services.

use super::*;

/// A core costs this much an hour.
fn prices(currency: &str, hourly_micros: u64) -> SetPrices {
    let (currency, core_micros) = (currency.to_owned(), hourly_micros * 730);
    SetPrices(Prices { currency, core_micros, memory_gib_micros: 0, state_gib_micros: 0 })
}

#[test]
fn each_period_has_its_own_price_and_a_currency_stays_after_its_first_day() {
    let mut world = World::new();
    world.apply("ann", "kv", &[("a", 2000)]).unwrap();
    for (currency, hourly_micros, so_far) in
        [("EUE", 10, None), ("EUR", 100, Some(20)), ("EUR", 0, Some(220))]
    {
        world.now_ms += 3_600_000;
        world.act("provider", prices(currency, hourly_micros)).unwrap();
        let rows = world.call(ListUsage { customer: Some(name("ann")), days: 0..=9, after: None }).unwrap();
        assert_eq!(rows[0].2.price_micros, so_far);
    }
    world.now_ms += DAY_MS;
    assert_eq!(world.act("provider", prices("USD", 1)), Err(Reason::Conflict));
}

#[test]
fn a_server_that_knows_no_limited_tokens_accepts_none() {
    let mut world = World::new();
    let limited = |customer, role| AddLimitedToken(token(customer, role, 1), [name("kv")].into());
    assert_eq!(world.act("provider", limited("provider", Role::Provider)), Err(Reason::Conflict));
    world.act("ann", limited("ann", Role::Own)).unwrap();
    assert_eq!(world.call(Authenticate(digest(1))), Err(Reason::Forbidden));
    let token = world.call(AuthenticateLimited(digest(1))).unwrap();
    assert!(token.reaches(&name("kv")) && !token.reaches(&name("other")));
}

#[test]
fn the_pages_of_the_fleet_have_each_service_once() {
    let mut world = World::new();
    let first = world.find("provider", NAME).unwrap();
    world.ledger.services = (1..=400).map(|id| (id, Service { id, ..first.clone() })).collect();
    let (mut counts, mut next) = (Vec::new(), Some(0));
    while let Some(page) = next.map(|from| world.call(ListFleet(from)).unwrap()) {
        counts.push(page.services.len());
        next = page.next;
    }
    assert_eq!(counts, [100; 4]);
}
