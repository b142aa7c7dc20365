//! Host names, sites, and the gateways that fetch them.

use super::*;

impl World {
    fn suffix(&mut self, customer: &str, salt: u32) -> String {
        self.call(TakeSuffix { customer: name(customer), salt }).unwrap()
    }

    fn publish(&mut self, customer: &str, site: &str) -> u64 {
        let id = self.find(customer, "shop").unwrap().id;
        self.call(Fenced { epoch: 1, write: Publish(id, Some(Sealed(site.to_owned()))) }).unwrap();
        id
    }

    fn revisions(&mut self, zone: &str) -> Vec<u64> {
        self.call(NoteGateway(zone.to_owned())).unwrap()
    }
}

#[test]
fn a_suffix_stays_with_its_customer_and_passes_to_no_successor() {
    let mut world = World::new();
    let first = world.suffix("ann", 7);
    assert_eq!(world.suffix("ann", 8), first);
    assert_ne!(world.suffix("bob", 7), first);
    world.act("provider", RemoveCustomer(name("ann"))).unwrap();
    world.act("provider", SetCustomer(name("ann"), terms(1))).unwrap();
    assert_ne!(world.suffix("ann", 7), first);
}

#[test]
fn gateways_see_a_site_from_the_end_of_its_creation_until_its_removal() {
    let mut world = World::new();
    world.ask_for("ann", "shop", &[("a", 1)]).unwrap();
    world.publish("ann", "first");
    assert!(world.revisions("a").is_empty());
    world.finish("ann", "shop", false);
    let before = world.revisions("a");
    let id = world.publish("ann", "second");
    assert_ne!(world.revisions("a"), before);
    assert_eq!(world.call(ListSites(0)), Ok(vec![(id, Sealed("second".to_owned()))]));
    world.submit("ann", "shop", Work::Remove { abandons: false }, None).unwrap();
    world.finish("ann", "shop", true);
    assert!(world.revisions("a").is_empty());
}

#[test]
fn large_sites_come_in_pages() {
    let mut world = World::new();
    let [ann, bob] = ["ann", "bob"].map(|customer| {
        world.apply(customer, "shop", &[("a", 1)]).unwrap();
        world.publish(customer, &"x".repeat(200 << 10))
    });
    assert_eq!([0, ann, bob].map(|after| world.call(ListSites(after)).unwrap().len()), [1, 1, 0]);
}

#[test]
fn a_zone_counts_while_its_gateway_asks() {
    let mut world = World::new();
    for zone in ["a", "b"] {
        world.revisions(zone);
        world.now_ms += GATEWAY_MS / 2;
    }
    assert_eq!(world.call(ListGatewayZones).unwrap(), ["b"]);
}

#[test]
fn only_the_provider_makes_a_token_for_gateways_and_only_for_itself() {
    let mut world = World::new();
    let action = token("provider", Role::Gateway, 1);
    let by_owner = Acting { caller: caller("provider", Role::Own), repeatable: None, action };
    assert_eq!(world.call(by_owner), Err(Reason::Forbidden));
    assert_eq!(world.act("ann", token("ann", Role::Gateway, 1)), Err(Reason::Forbidden));
    assert_eq!(world.act("provider", token("ann", Role::Gateway, 1)), Err(Reason::Conflict));
    world.act("provider", token("provider", Role::Gateway, 1)).unwrap();
}
