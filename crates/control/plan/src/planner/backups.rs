//! The schedule of backups: what `lose_at_most` makes of it, and its words.

use smr_text::units::Kind;

use super::{Facts, Refusal, choice};
use crate::blueprint::Choice;
use crate::description::{ArchivePolicy, BackupSchedule, BackupTarget, Backups, Description, KEEP_MAX};

/// A new replica fetches so much under load; see `cargo bench -p smr-node --bench states -- transfer`.
const BYTES_PER_MS: u64 = 50_000;

/// With `lose_at_most` and without `[backups]`, an existing schedule keeps its target and a shorter period.
pub(super) fn planned(description: &Description, facts: &Facts) -> Result<Option<Backups>, Refusal> {
    let Description { wishes, spans, backups, .. } = description;
    let (Some(loss_ms), Some(every_ms)) = (wishes.lose_at_most_ms, wishes.backup_every_ms()) else {
        return Ok(backups.clone());
    };
    let existing = facts.existing.as_ref().map(|existing| &existing.blueprint);
    // An archive meets the smallest loss that a description may ask for.
    if let Some(archived @ Backups::Archived(_)) = backups.as_ref().or_else(|| existing?.backups.as_ref()) {
        return Ok(Some(archived.clone()));
    }
    let mut schedule = match (backups, existing.and_then(|it| Some((it.backup_schedule()?, &it.wishes)))) {
        (Some(Backups::Scheduled(stated)), _) => (**stated).clone(),
        (_, Some((kept, wishes))) if wishes.backup_every_ms() == Some(kept.every_ms) => {
            with_period(kept, every_ms)
        }
        (_, Some((kept, _))) => with_period(kept, every_ms.min(kept.every_ms)),
        (_, None) => BackupSchedule::beside_description(every_ms),
    };
    let takes_ms = wishes.data_bytes.unwrap_or(0) / BYTES_PER_MS;
    if schedule.every_ms.max(takes_ms) + takes_ms > loss_ms {
        let [takes, least] = [takes_ms, (schedule.every_ms.max(takes_ms) + takes_ms).max(2 * takes_ms)]
            .map(|ms| ms.next_multiple_of(1000));
        let message = format!(
            "`lose_at_most` cannot be met: a backup of `data` takes about {}",
            Kind::Duration.show(takes)
        );
        let span = spans.wishes.get("lose_at_most").unwrap_or(&spans.wish);
        return Err(Refusal::new(
            span,
            message,
            format!("say lose_at_most = {:?}", Kind::Duration.show(least)),
        ));
    }
    schedule.timeout_ms = schedule.timeout_ms.max(2 * takes_ms);
    Ok(Some(Backups::Scheduled(Box::new(schedule))))
}

/// With a shorter period, more backups are kept, so that they reach as far back as before.
fn with_period(schedule: &BackupSchedule, every_ms: u64) -> BackupSchedule {
    let scaled = |keep: u16| {
        let needed = (u64::from(keep) * schedule.every_ms).div_ceil(every_ms);
        u16::try_from(needed).unwrap_or(u16::MAX).clamp(keep, KEEP_MAX.max(keep))
    };
    BackupSchedule { every_ms, keep: schedule.keep.map(scaled), ..schedule.clone() }
}

pub(super) fn archive(policy: &ArchivePolicy) -> Choice {
    let [every, keep_for] = [policy.every_ms, policy.keep_for_ms].map(|ms| Kind::Duration.show(ms));
    let because = format!(
        "encrypted, in {}: the supervisor uploads the log every few seconds, and the changed pages at least \
         every {every}",
        policy.to
    );
    choice("backups", format!("archive of {keep_for}"), because)
}

pub(super) fn backups(schedule: &BackupSchedule) -> Choice {
    let keep = schedule.keep.map(|keep| format!(", keep {keep}")).unwrap_or_default();
    let to = match &schedule.to {
        BackupTarget::Folder(folder) => format!("into {}", folder.display()),
        BackupTarget::Command { words, .. } => format!("to `{}`", words[0]),
    };
    let (keys, restored) = match schedule.passphrase_file {
        Some(_) => ("with", "keeps its service key"),
        None => ("without", "gets a new service key"),
    };
    let because = format!(
        "{to}, {keys} keys: a restored service {restored}; the supervisor takes each backup, and reads it back \
         before it counts"
    );
    choice("backups", format!("every {}{keep}", Kind::Duration.show(schedule.every_ms)), because)
}
