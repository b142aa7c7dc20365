//! The findings of the fuzzer that refuse a new program: replicas differ, or lose state at a restart.

use std::path::Path;

use smr_app_fuzz::{Finding, Kind, Report, Warning, WarningKind};
use smr_crypto::Digest;
use smr_node::program::digest;
use smr_pack::Pack;
use smr_records::error::DeployError;
use smr_records::options::Consent;
use smr_records::programs::Programs;
use smr_records::record_store::RecordStore;
use smr_records::service::ServiceDir;

/// Whether it is a loss of data that its script has shown again.
pub(super) fn is_reproduced(finding: &Finding) -> bool {
    loses_data(finding) && finding.repeats
}

/// Whether the time was up before a loss of data was reproduced, or before the first history had its restart.
/// More time does not help a command that hangs.
pub(super) fn needs_more_time(report: &Report) -> bool {
    let hangs = |warning: &Warning| warning.kind == WarningKind::Incomplete && !warning.verb.is_empty();
    report.is_cut_short
        && match &report.findings[..] {
            [] => report.histories <= 1 && !report.warnings.iter().any(hangs),
            findings => findings.iter().any(loses_data) && !findings.iter().any(is_reproduced),
        }
}

/// Refuses the `program` with these `losses`, unless the service has run it. That would block a restart, an
/// upgrade, or the way back to an earlier release.
pub(crate) fn check(
    service: &ServiceDir,
    program: &Path,
    losses: &[String],
    consent: Consent,
) -> Result<(), DeployError> {
    match losses.is_empty() || consent.accepts_data_loss || has_run(service, program) {
        true => Ok(()),
        false => Err(DeployError::LosesData { findings: losses.join("\n") }),
    }
}

fn loses_data(finding: &Finding) -> bool {
    matches!(finding.kind, Kind::Differs | Kind::Restore)
}

fn has_run(service: &ServiceDir, program: &Path) -> bool {
    let programs = Programs::of(service);
    let releases = service.record().ok().flatten().and_then(|it| programs.releases(&it.blueprint).ok());
    let (Some(releases), Some(wanted)) = (releases, code(program)) else { return false };
    let mut builds = releases.kept.iter().rev().flat_map(|release| release.code.builds.all());
    builds.any(|build| code(&programs.path(build.digest)) == Some(wanted))
}

/// Identifies an application, whichever `smrcloud` its pack has.
fn code(program: &Path) -> Option<Digest> {
    let Ok(pack) = Pack::open(program) else { return digest(program).ok() };
    pack.contents().ok()
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_records::builds::{Builds, Runs};
    use smr_records::record::Record;
    use smr_records::service::Home;

    use super::*;

    fn finding(kind: Kind, repeats: bool) -> Finding {
        let text = String::new;
        Finding {
            kind,
            verb: text(),
            message: text(),
            cause: text(),
            script: text(),
            commands: 1,
            repeats,
            file: None,
        }
    }

    #[test]
    fn only_a_reproduced_difference_or_failed_restore_refuses() {
        let refuses = |kind, repeats| is_reproduced(&finding(kind, repeats));
        assert!(refuses(Kind::Differs, true) && refuses(Kind::Restore, true));
        assert!(!refuses(Kind::Differs, false) && !refuses(Kind::Invariant, true));
    }

    #[test]
    fn a_run_gets_more_time_to_reach_a_restart_or_to_reproduce_a_loss() {
        let after =
            |histories| needs_more_time(&Report { histories, is_cut_short: true, ..Report::default() });
        assert!(after(1) && !after(2));
        let needs = |finding, is_cut_short| {
            needs_more_time(&Report { findings: vec![finding], is_cut_short, ..Report::default() })
        };
        assert!(needs(finding(Kind::Differs, false), true));
        assert!(!needs(finding(Kind::Differs, false), false) && !needs(finding(Kind::Stall, false), true));
    }

    #[test]
    fn a_program_that_the_service_has_run_is_never_refused() {
        let (dir, blueprint) = (tempfile::tempdir().unwrap(), blueprint("kv", 1));
        let service = Home::at(dir.path().join("home")).service(&blueprint.name);
        let [old, new] = ["old", "new"].map(|name| dir.path().join(name));
        std::fs::write(&old, "1").and_then(|()| std::fs::write(&new, "2")).unwrap();
        let passes =
            |program| check(&service, program, &["it differs".to_owned()], Consent::default()).is_ok();
        assert!(!passes(&old));
        service.create().unwrap();
        service.keep(&Record::new(blueprint)).unwrap();
        let programs = Programs::of(&service);
        programs.select(&Runs::only(Builds::new(programs.add(&old).unwrap(), Vec::new()))).unwrap();
        assert!(passes(&old) && !passes(&new));
    }
}
