use std::sync::Arc;

use smr_consensus::{ProtocolName, Record, Written, record};
use smr_crypto::Verifier;
use smr_genesis::membership::restart_certificate::RestartCertificate;
use smr_wire::{ConfigurationNumber, ReplicaId, Slot, Timestamp};

use crate::common::{genesis, key, secrets};
use crate::interface::effect::{Effect, Event, Input};
use crate::interface::status::NotRestarted;
use crate::replica::Replica;
use crate::replica::resuming::Found;

/// Replica 2 after a restart of its core, with these records on its disk.
fn follower(records: Vec<Written>) -> Replica {
    let genesis = Arc::new(genesis(ProtocolName::Ebawa, 1));
    let (incarnation, verifier) = (key(50).public(), Arc::new(Verifier::new(8)));
    let found = Found { records, ..Found::default() };
    let me = ReplicaId(2);
    let mut replica =
        Replica::resume(genesis, me, secrets(2), incarnation, verifier, found).expect("in order");
    step(&mut replica, Event::Start);
    replica
}

fn step(replica: &mut Replica, event: Event) -> Vec<Effect> {
    let mut effects = Vec::new();
    replica.step(Input { clock: Timestamp(1), event }, &mut effects);
    effects
}

fn restart_certificate(replica: &Replica, by: u8, slot: u64, last: u8) -> RestartCertificate {
    let cores = [20, 21, last].map(|seed| key(seed).public()).to_vec();
    RestartCertificate::sign(&key(by), replica.cx.service, ConfigurationNumber(0), Slot(slot), cores)
}

fn written(effects: &[Effect]) -> Vec<Written> {
    let record = |effect: &Effect| match effect {
        Effect::Persist(record) => Some(record.clone()),
        _ => None,
    };
    effects.iter().filter_map(record).collect()
}

fn executed(effects: &[Effect]) -> Vec<Slot> {
    let slot = |effect: &Effect| match effect {
        Effect::Execute(work) => Some(work.slot),
        _ => None,
    };
    effects.iter().filter_map(slot).collect()
}

#[test]
fn a_sealed_configuration_stays_sealed_after_a_restart() {
    let mut replica = follower(Vec::new());
    let configuration = ConfigurationNumber(0);
    assert!(
        step(&mut replica, Event::Seal { configuration: ConfigurationNumber(1), slot: Slot(4) }).is_empty()
    );
    let sealed = record::Seal { configuration, slot: Slot(4), order: None };
    let seal = || Event::Seal { configuration, slot: Slot(4) };
    let record = |configuration| Written { configuration, record: Record::Sealed(sealed) };
    assert_eq!(written(&step(&mut replica, seal())), [record(configuration)]);
    assert!(written(&step(&mut replica, seal())).is_empty(), "it is written down");
    assert_eq!(follower(vec![record(configuration)]).status().sealed, Some(Slot(4)));
    assert_eq!(
        follower(vec![record(ConfigurationNumber(7))]).status().sealed,
        None,
        "of another configuration"
    );
}

#[test]
fn a_restart_certificate_takes_the_slot_after_the_last_one_and_is_on_disk_first() {
    let mut replica = follower(Vec::new());
    let order = restart_certificate(&replica, 99, 0, 50);
    let effects = step(&mut replica, Event::Restart(order.clone()));
    let persists = effects.iter().position(|effect| matches!(effect, Effect::Persist(_)));
    let executes = effects.iter().position(|effect| matches!(effect, Effect::Execute(..)));
    assert!(persists < executes, "{effects:?}");
    assert_eq!(executed(&effects), [Slot(1)]);
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Checkpoint { slot: Slot(1), .. })));
    let configurations = &replica.cx.system.configurations;
    assert_eq!((configurations.number(), configurations.barrier()), (ConfigurationNumber(1), None));
    let group = configurations.current().group(replica.cx.service);
    assert_eq!(group.incarnations, order.cores);
    assert!(step(&mut replica, Event::Restart(order)).is_empty(), "it was taken up");
}

#[test]
fn a_restart_certificate_for_a_later_slot_waits_and_no_other_one_replaces_it() {
    let mut replica = follower(Vec::new());
    let (order, other) = (restart_certificate(&replica, 99, 3, 50), restart_certificate(&replica, 99, 3, 51));
    let effects = step(&mut replica, Event::Restart(order.clone()));
    assert_eq!((executed(&effects), replica.status().sealed), (vec![], Some(Slot(3))));
    let mut back = follower(written(&effects));
    for replica in [&mut replica, &mut back] {
        step(replica, Event::Restart(other.clone()));
        let another = Some(NotRestarted::Another(ConfigurationNumber(0)));
        assert_eq!((replica.status().not_restarted, replica.status().sealed), (another, Some(Slot(3))));
        step(replica, Event::Seal { configuration: ConfigurationNumber(0), slot: Slot(9) });
        assert_eq!(replica.status().sealed, Some(Slot(3)), "the order says where");
        assert!(step(replica, Event::Restart(order.clone())).is_empty());
        assert_eq!(replica.status().not_restarted, None);
    }
}

#[test]
fn a_restart_certificate_without_a_valid_signature_ends_nothing() {
    let mut replica = follower(Vec::new());
    let forged = restart_certificate(&replica, 1, 0, 50);
    step(&mut replica, Event::Restart(forged));
    assert_eq!(replica.status().not_restarted, Some(NotRestarted::Unsigned));
    let later =
        RestartCertificate::sign(&key(99), replica.cx.service, ConfigurationNumber(1), Slot(0), vec![]);
    assert!(step(&mut replica, Event::Restart(later)).is_empty());
    assert_eq!((replica.cx.system.slot, replica.status().sealed), (Slot(0), None));
}
