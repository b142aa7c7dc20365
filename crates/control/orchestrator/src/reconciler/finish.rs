//! Lets the replicas of a service finish: they accept no more commands, and write a checkpoint that covers
//! all accepted ones. No command is then executed again at the next start, so another program may take over.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use smr_crypto::{IdentityKey, PublicKey};
use smr_machines::{Handle, Provider};
use smr_node::operator::{Client, OperatorError, Order};
use smr_node::{NodeStatus, Public};
use smr_records::blueprint::finished_needed;
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_replica::confirmation::Interrupted;
use smr_replica::{CheckpointOrder, Interruption, Reversal};
use smr_transport::tls::ChannelKey;
use smr_wire::{ServiceId, Slot};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::inventory::collection::ASK_TIMEOUT;
use crate::inventory::reports::Reports;

/// How long a service may take to finish before it is stopped.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);

/// How long unconfirmed commands may delay a checkpoint for a release. They are aborted then.
pub(super) const INTERRUPT_AFTER: Duration = Duration::from_secs(2);

/// Free disk space that is needed, because each replica writes a snapshot. A replica whose disk is full ends.
const ROOM_BYTES: u64 = 64 << 20;

/// Pause before each replica gets the order again, and is asked for its progress.
const LOOK: Duration = Duration::from_millis(20);

/// Once enough replicas have finished, how long clients wait for the others. Those fetch the state later.
const GRACE: Duration = Duration::from_secs(2);

/// The same if entries wait at the others. Those of clients would be ordered by then.
const SETTLING: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Finishing {
    /// The replica has not finished yet.
    Under,
    /// The replica has finished after this slot, but entries wait to be ordered. It may get another command.
    Waits(Slot),
    /// The replica has finished after this slot.
    Done(Slot),
    /// The replica has ended or halted, or its program does not know this order.
    Unable,
}

/// Orders all running replicas to finish, and waits for `time_limit`, and longer if an abort can help.
/// Returns whether enough have finished. Their directories show that once they have ended. The other replicas
/// have to fetch the state.
pub(crate) async fn finish(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    time_limit: Duration,
) -> bool {
    finish_with(service, record, provider, None, time_limit).await.is_some()
}

/// The slot after which enough replicas have finished.
pub(super) async fn finish_with(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    reversal: Option<Reversal>,
    time_limit: Duration,
) -> Option<Slot> {
    // Without the administrator's key no replica accepts the order, but replicas can still be stopped.
    let channel = service.administrator().ok()?;
    let (signer, faults) = (service.signer(record).ok(), record.blueprint.faults);
    // An abort needs a new process of the program, and a further checkpoint.
    let time_limit = time_limit + if record.blueprint.confirms() { TIMEOUT } else { Duration::ZERO };
    let interrupts_at = Instant::now() + INTERRUPT_AFTER;
    let finisher =
        Arc::new(Finisher { channel, signer, faults, reversal, interrupts_at, statuses: Mutex::default() });
    let mut running = Vec::new();
    for kept in &record.replicas {
        let Ok(seen) = provider.look(&kept.handle).await else { continue };
        if seen.free_bytes < ROOM_BYTES {
            return None;
        }
        let public = kept.public.clone().filter(|_| seen.location.runs());
        running.extend(public.map(|public| (&kept.handle, public)));
    }
    let (handles, members): (Vec<&Handle>, Vec<Public>) = running.into_iter().unzip();
    let needed = finished_needed(&record.blueprint);
    let (sender, mut receiver) = watch::channel(vec![Finishing::Under; members.len()]);
    let mut following = JoinSet::new();
    for (index, member) in members.into_iter().enumerate() {
        let (sender, finisher) = (sender.clone(), finisher.clone());
        following.spawn(async move {
            let report = |how| sender.send_modify(|states| states[index] = how);
            while follow(&member, &finisher, report).await.is_err_and(|error| !error.is_unknown()) {
                // A restarted process has forgotten the order.
                report(Finishing::Under);
                sleep(LOOK).await;
            }
            report(Finishing::Unable);
        });
    }
    let (began, mut enough_since) = (Instant::now(), None);
    loop {
        let mut states = receiver.borrow_and_update().clone();
        // A replica that ends meanwhile will not finish.
        for (how, handle) in states.iter_mut().zip(&handles) {
            if !provider.runs(handle).await {
                *how = Finishing::Unable;
            }
        }
        let finished = most_done(&states).filter(|(count, _)| *count >= needed).map(|(_, slot)| slot);
        let since = finished.map(|_| *enough_since.get_or_insert_with(Instant::now));
        let grace = if states.contains(&Finishing::Under) { GRACE } else { SETTLING };
        let is_late = began.elapsed() > time_limit || since.is_some_and(|since| since.elapsed() > grace);
        if is_over(&states, needed) || is_late {
            return finished;
        }
        let _ = timeout(LOOK, receiver.changed()).await;
    }
}

/// Whether waiting is pointless: all able replicas have finished, or too few are able.
fn is_over(states: &[Finishing], needed: usize) -> bool {
    let able = states.iter().filter(|how| **how != Finishing::Unable).count();
    able < needed || most_done(states).map_or(0, |(count, _)| count) == able
}

/// Shared by the connections to all replicas.
struct Finisher {
    channel: ChannelKey,
    /// Without a signature, finishing takes longer.
    signer: Option<Signer>,
    faults: u16,
    /// Replicas have finished only with a checkpoint after this order.
    reversal: Option<Reversal>,
    interrupts_at: Instant,
    /// The last report of each replica, by its identity key.
    statuses: Mutex<BTreeMap<PublicKey, NodeStatus>>,
}

impl Finisher {
    /// Notes a report, and returns the order for the next checkpoint.
    fn order(&self, member: &Public, status: NodeStatus) -> Option<Order> {
        let mut statuses = self.statuses.lock().expect("no holder panics");
        statuses.insert(member.identity, status);
        checkpoint_order(self.signer.as_ref()?, &Reports::new(statuses.values(), self.faults))
    }

    fn interruption(&self) -> Option<Interruption> {
        let signer = self.signer.as_ref().filter(|_| Instant::now() >= self.interrupts_at)?;
        let statuses = self.statuses.lock().expect("no holder panics");
        interruption(signer, &Reports::new(statuses.values(), self.faults), Interrupted::AreRefused)
    }
}

/// Repeats the order to one replica and reports its progress, until the connection fails.
async fn follow(
    member: &Public,
    finisher: &Finisher,
    report: impl Fn(Finishing),
) -> Result<!, OperatorError> {
    let mut client = Client::connect(&member.address, member.channel, &finisher.channel, ASK_TIMEOUT).await?;
    loop {
        client.order(Order::Finish).await?;
        let mut status = client.status().await?;
        if let Some(reversal) = &finisher.reversal
            && status.finished.take_if(|slot| *slot <= reversal.last).is_some()
        {
            client.submit(reversal.clone()).await?;
        }
        report(match status.finished {
            None if status.halted.is_some() => Finishing::Unable,
            None => Finishing::Under,
            Some(slot) if status.waiting > 0 => Finishing::Waits(slot),
            Some(slot) => Finishing::Done(slot),
        });
        let is_finished = status.finished.is_some();
        if let Some(order) = finisher.order(member, status).filter(|_| !is_finished) {
            client.order(order).await?;
            if let Some(interruption) = finisher.interruption() {
                interrupt(&mut client, interruption).await?;
            }
        }
        sleep(LOOK).await;
    }
}

/// A replica that waits for its upgrade may not know the order. It then has no command that could be aborted.
pub(super) async fn interrupt(client: &mut Client, order: Interruption) -> Result<(), OperatorError> {
    client.submit(order).await.or_else(|error| if error.is_unknown() { Ok(()) } else { Err(error) })
}

/// The administrator's key, and the service for which it signs.
pub type Signer = (IdentityKey, ServiceId);

/// Lets the service take a checkpoint at once. `None` if too few replicas report.
pub fn checkpoint_order((key, service): &Signer, reports: &Reports<'_>) -> Option<Order> {
    let last = reports.reached(|status| status.programs.last_checkpoint()).flatten()?;
    Some(Order::Signed(CheckpointOrder::sign(key, *service, last).into()))
}

/// Lets the service abort the commands that delay a checkpoint. `None` if too few replicas report.
pub(super) fn interruption(
    (key, service): &Signer,
    reports: &Reports<'_>,
    tasks: Interrupted,
) -> Option<Interruption> {
    let last = reports.reached(|status| status.programs.last_checkpoint()).flatten()?;
    Some(Interruption::sign(key, *service, last, tasks))
}

/// The largest number of replicas that have finished after the same slot, and that slot.
fn most_done(states: &[Finishing]) -> Option<(usize, Slot)> {
    let same = |how: &Finishing| states.iter().filter(|other| *other == how).count();
    states
        .iter()
        .filter_map(|how| if let Finishing::Done(slot) = how { Some((same(how), *slot)) } else { None })
        .max()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use smr_crypto::Digest;
    use smr_fixtures::blueprint;
    use smr_machines::process::Processes;
    use smr_records::service::Home;
    use smr_replica::programs::Released;
    use tokio::sync::Barrier;

    use super::*;
    use crate::inventory::collection::tests::replica;
    use crate::inventory::diagnosis::tests::{four_with, up};

    #[tokio::test]
    async fn replicas_finish_in_parallel_over_one_connection_each() {
        let dir = tempfile::tempdir().unwrap();
        let service = Home::at(dir.path().join("home")).service(&blueprint("kv", 1).name);
        service.create().unwrap();
        let (mut record, all) = (Record::new(blueprint("kv", 1)), Arc::new(Barrier::new(4)));
        for id in 0..4 {
            let status = move |asked| {
                let finished = (asked > 0).then_some(Slot(8));
                NodeStatus { finished, ..up(id).status().unwrap().clone() }
            };
            record.replicas.push(replica(&service, &all, status).await);
        }
        assert!(finish(&service, &record, &Processes::default(), Duration::from_secs(20)).await);
    }

    #[test]
    fn a_replica_that_is_late_is_waited_for_unless_it_cannot_finish() {
        const AT_8: Finishing = Finishing::Done(Slot(8));
        let is_over = |last| is_over(&[AT_8, AT_8, AT_8, last], 3);
        assert!(!is_over(Finishing::Under) && !is_over(Finishing::Done(Slot(4))));
        assert!(is_over(AT_8) && is_over(Finishing::Unable));
        assert!(super::is_over(&[Finishing::Unable, Finishing::Unable, AT_8, Finishing::Under], 3));
    }

    #[test]
    fn one_liar_chooses_no_slot_of_an_order_and_prevents_no_order() {
        let signer = (IdentityKey::from_seed(&[1; 32]), ServiceId(Digest::default()));
        let after_checkpoint = |slot: Slot| {
            let released = [Released { from: Slot(1), number: 1, builds: Vec::new() }];
            serde_json::from_value(json!({ "released": released, "checkpoint": slot, "command": slot }))
                .unwrap()
        };
        let ordered = |claimed| {
            let replicas = four_with(|status| {
                status.programs = after_checkpoint(Slot(if status.replica.0 == 0 { claimed } else { 8 }));
            });
            match checkpoint_order(&signer, &Reports::of(&replicas, 1)) {
                Some(Order::Signed(smr_replica::Order::Checkpoint(order))) => Some(order.last),
                _ => None,
            }
        };
        assert_eq!([1000, 0].map(ordered), [Some(Slot(8)); 2]);
    }
}
