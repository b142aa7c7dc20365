//! Scripts as histories of the fuzzer: its examples, and its findings.

use std::path::Path;

use smr_app_fuzz::{Call, HEADER, History, Step, Subject};
use smr_text::layout::fitted;
use smr_trial::Caller;

use super::script::Action;
use super::{Case, Failed, Verdict, scripts_in};
use crate::output::{Output, Trouble};

/// The examples in a script or a folder, without their expectations and the directives of other tests.
pub(crate) fn histories_in(path: &Path) -> Result<Vec<History>, Trouble> {
    Ok(scripts_in(path)?.iter().map(|script| history_of(script)).collect())
}

/// Runs scripts that begin with [`HEADER`], each on a new service of each build.
pub(super) fn check(builds: &[Subject], scripts: &[Vec<Case>], output: Output) -> Result<Verdict, Trouble> {
    let is_foreign = |case: &&Case| {
        !case.expected.is_empty()
            || matches!(
                case.action,
                Action::Full(_) | Action::Release(_) | Action::Digest | Action::Interleave
            )
    };
    if let Some(Case { at, .. }) = scripts.iter().flatten().find(is_foreign) {
        return Err(Trouble::new(format!(
            "{at}: `=`, !full, !interleave, !release and !digest cannot follow {HEADER}"
        ))
        .help("put them into another file"));
    }
    let mut verdict = Verdict::default();
    for script in scripts {
        let found =
            builds.iter().find_map(|build| smr_app_fuzz::repeat(build, &history_of(script)).transpose());
        let Some(finding) = found.transpose().map_err(Trouble::new)? else {
            verdict.passed += 1;
            continue;
        };
        let at = script[0].at.clone();
        output.progress(&format!("{at}\n{}", fitted(&finding.to_string())))?;
        verdict.failed.push(Failed { at, expected: Vec::new(), printed: vec![finding.message.clone()] });
        verdict.findings.push(finding);
    }
    Ok(verdict)
}

fn history_of(cases: &[Case]) -> History {
    let (mut history, mut slot, mut caller) = (Vec::new(), Vec::new(), Caller::Client(0));
    for case in cases {
        match &case.action {
            Action::Beside { command, times } => {
                slot.extend((0..*times).map(|_| Call::new(caller.clone(), command.clone())));
            }
            Action::Command(command) => {
                slot.push(Call::new(caller.clone(), command.clone()));
                history.push(Step::Slot(std::mem::take(&mut slot)));
            }
            Action::Together(commands) => {
                slot.extend(commands.iter().map(|command| Call::new(caller.clone(), command.clone())));
                history.extend((!slot.is_empty()).then(|| Step::Slot(std::mem::take(&mut slot))));
            }
            Action::As(next) => caller = next.clone(),
            Action::PassMs(time_ms) => history.push(Step::PassMs(*time_ms)),
            Action::KillAfter(steps) => history.push(Step::KillAfter(*steps)),
            Action::Restart | Action::Restore => history.push(Step::Restart),
            Action::Reload => history.push(Step::Reload),
            Action::Fuzz
            | Action::Flush
            | Action::Full(_)
            | Action::Release(_)
            | Action::Digest
            | Action::Interleave => {}
        }
    }
    history.extend((!slot.is_empty()).then_some(Step::Slot(slot)));
    history
}
