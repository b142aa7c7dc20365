//! Decides whether a release continues although its rehearsal has failed.

use smr_exec::host::release::Report;
use smr_machines::rehearsal::Rehearsal;
use smr_records::options::{Consent, DeployOptions};
use smr_text::untrusted::one_line;

/// The result under the flags of the operator, and the failure that `--replace-program` has overruled.
pub(super) fn of(rehearsal: Rehearsal, options: &DeployOptions) -> (Rehearsal, Option<String>) {
    let Rehearsal::Failed { why, started, needs_consent } = rehearsal else { return (rehearsal, None) };
    let is_forced = options.consent.replaces_program;
    let Some(found) = started.filter(|_| needs_consent || is_forced) else {
        return (Rehearsal::failed(why), None);
    };
    let consent = Consent { parks_timers: options.consent.parks_timers || is_forced, ..options.consent };
    match found.report.as_deref().and_then(|report| objection(report, consent)) {
        Some(why) => (Rehearsal::failed(why), None),
        None => (Rehearsal::PassedWith(found), (!needs_consent).then_some(why)),
    }
}

fn objection(report: &Report, consent: Consent) -> Option<String> {
    match (report.check_collections(), report.check_timers()) {
        (Err(why), _) if !consent.accepts_unknown_collections => {
            Some(format!("{}, or add `--accept-unknown-collections`", one_line(&why)))
        }
        (_, Err(why)) if !consent.parks_timers => {
            let verbs = report.stranded_timers.iter().map(|it| format!("{} of `{}`", it.timers, it.verb));
            let (why, verbs) = (one_line(&why), one_line(&Vec::from_iter(verbs).join(", ")));
            Some(format!(
                "{why}. Such timers: {verbs}. `--park-timers` parks all timers with these verbs, and continues"
            ))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use smr_machines::rehearsal::Found;

    use super::*;

    fn passes(rehearsal: &Rehearsal, flag: fn(&mut DeployOptions)) -> bool {
        let mut options = DeployOptions::new("".into(), "".into());
        flag(&mut options);
        matches!(of(rehearsal.clone(), &options).0, Rehearsal::PassedWith(_))
    }

    fn stranding(needs_consent: bool) -> Rehearsal {
        let mut report = Box::<Report>::default();
        report.strand(b"remind 7", "unknown command").unwrap();
        let started = Some(Found { report: Some(report), ..Found::default() });
        Rehearsal::Failed { why: String::new(), started, needs_consent }
    }

    #[test]
    fn a_flag_accepts_only_its_own_finding() {
        assert!(passes(&stranding(true), |options| options.consent.parks_timers = true));
        assert!(!passes(&stranding(true), |options| options.consent.accepts_unknown_collections = true));
        assert!(!passes(&stranding(false), |options| options.consent.parks_timers = true));
    }

    #[test]
    fn only_a_program_that_starts_can_be_forced() {
        let forced = |rehearsal| passes(&rehearsal, |options| options.consent.replaces_program = true);
        assert!(forced(stranding(false)));
        assert!(!forced(Rehearsal::failed("it cannot read the state after slot 8".to_owned())));
    }
}
