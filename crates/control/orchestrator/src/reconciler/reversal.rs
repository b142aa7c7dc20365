//! Lets the replicas finish with the state before a migration, so that an earlier program can take over.

use std::time::Duration;

use smr_machines::Provider;
use smr_node::operator::Client;
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_replica::Reversal;
use smr_wire::Slot;

use super::finish::finish_with;
use crate::inventory::collection::{ASK_TIMEOUT, ask_all};
use crate::inventory::reports::reached;

/// A late command or a checkpoint makes the order obsolete. Both are rare while replicas finish.
const ATTEMPTS: usize = 4;

/// Returns whether the last checkpoint has the state before `migration`.
pub(crate) async fn reverse(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    migration: &str,
    time_limit: Duration,
) -> bool {
    let Ok((key, id)) = service.signer(record) else { return false };
    let Some(mut last) = finish_with(service, record, provider, None, time_limit).await else { return false };
    let first = last;
    for _ in 0..ATTEMPTS {
        let reversal = Reversal::sign(&key, id, last, migration.to_owned());
        match finish_with(service, record, provider, Some(reversal), time_limit).await {
            Some(slot) if is_reversed(service, record).await == Some(false) => last = slot,
            finished => return finished.is_some(),
        }
        // It would differ again, and clients wait meanwhile.
        if last_fault(service, record).await > Some(first) {
            break;
        }
    }
    false
}

/// Whether checkpoints have a reversed state now.
pub(crate) async fn is_reversed(service: &ServiceDir, record: &Record) -> Option<bool> {
    let question = |mut client: Client| async move { client.status().await.map(|it| it.vitals.is_reversed) };
    let answers = ask_all(service, record, ASK_TIMEOUT, |_| true, question).await.ok()?;
    reached(answers.into_iter().filter_map(|(_, answer)| answer.ok()?), record.blueprint.faults.into())
}

/// The slot of the program's last mistake.
async fn last_fault(service: &ServiceDir, record: &Record) -> Option<Slot> {
    let question = |mut client: Client| async move {
        client.status().await.map(|status| status.program_faults.iter().map(|fault| fault.slot).max())
    };
    let answers = ask_all(service, record, ASK_TIMEOUT, |_| true, question).await.ok()?;
    reached(answers.into_iter().filter_map(|(_, answer)| answer.ok()?), record.blueprint.faults.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_liar_neither_confirms_nor_denies_a_reversal() {
        let reports = [vec![true, false, false], vec![true, false, true], vec![false]];
        assert_eq!(reports.map(|reports| reached(reports, 1)), [Some(false), Some(true), None]);
    }
}
