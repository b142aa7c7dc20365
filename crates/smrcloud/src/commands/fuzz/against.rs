//! `smrcloud fuzz --against`: lists the replies to a service's recent commands that a new program changes.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use smr_machines::comparison::{NotCompared, Side};
use smr_node::comparison::{Change, Comparison, ShownReply, VerbCount};
use smr_orchestrator::compare::{CompareError, Compared, compare};
use smr_text::layout::fitted;
use smr_text::untrusted::one_line;
use smr_text::words::{WIDTH, counted};

use crate::commands::plan;
use crate::input::directory_of;
use crate::output::{Code, Output, Trouble};
use crate::stop::Stop;
use crate::{environment, services};

const TICK: Duration = Duration::from_millis(200);

/// Columns before a command or a reply.
const INDENT: usize = 11;

pub(super) fn run(description: &Path, name: &str, output: Output) -> Result<ExitCode, Trouble> {
    let (service, record) = services::service(name)?;
    let blueprint = plan::blueprint(description)?;
    environment::enter_changing(&blueprint, &record.environment, Some(description))?;
    let (options, places) = (services::options(directory_of(description))?, services::places()?);
    let bar = output.bar(None, "{spinner} {elapsed}");
    bar.enable_steady_tick(TICK);
    let on_replica = |replica| {
        bar.suspend(|| output.note(&format!("running the commands of replica {replica} with both programs")));
    };
    let compared = services::runtime()?.block_on(async {
        let stop = Stop::listen_also_for_hangup();
        compare(&service, &blueprint, &options, &places, &on_replica, async || stop.asked().await).await
    });
    bar.finish_and_clear();
    let compared = compared.map_err(|error| trouble(name, &error))?;
    if let Some(why) = &compared.comparison.skipped {
        output.warning(&format!("commands are left out, because the new program fails {}", one_line(why)));
    }
    let (builds, is_changed) = (blueprint.builds(), compared.comparison.changed > 0);
    output.result(&compared, |Compared { build, comparison, .. }| {
        let build = builds.get(*build).filter(|_| is_changed && builds.len() > 1);
        build.map(|build| fitted(&format!("With the build {build}:")) + "\n").unwrap_or_default()
            + &text(comparison)
    })?;
    Ok(if is_changed { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn trouble(name: &str, error: &CompareError) -> Trouble {
    let trouble = Trouble::new(format!("cannot compare with {name}: {error}")).code(Code::Unknown);
    match error {
        CompareError::NotCompared(NotCompared::Fails { side: Side::Next, .. }) => {
            Trouble::new(error).reason("program_fails")
        }
        CompareError::NotCompared(NotCompared::Outdated(Side::Next)) => {
            trouble.reason("outdated").help("build it with this release")
        }
        CompareError::NotCompared(NotCompared::Outdated(Side::Current)) => trouble
            .reason("outdated")
            .help("first release the unchanged application, built with this release, by `smrcloud up`"),
        CompareError::InMemory => trouble.reason("in_memory").help("`smrcloud fuzz` without --against needs no service"),
        CompareError::NoCommands => trouble.reason("no_commands").help(
            "the log reaches back to the checkpoint before the last one. Try again after clients have sent commands",
        ),
        _ => trouble,
    }
}

fn text(comparison: &Comparison) -> String {
    let Comparison { compared, changed, first_slot, last_slot, verbs, changes, .. } = comparison;
    let verdict = match changed {
        0 => "no reply changes".to_owned(),
        1 => "1 reply changes".to_owned(),
        _ if *changed > changes.len() => format!("{changed} replies change, and {} are shown", changes.len()),
        _ => format!("{changed} replies change"),
    };
    let commands = counted(*compared, "command");
    let summary = fitted(&format!("Compared {commands} of slots {first_slot} to {last_slot}: {verdict}."));
    Vec::from_iter(changes.iter().map(change).chain([table(verbs), summary])).join("\n\n")
}

fn table(verbs: &[VerbCount]) -> String {
    let row = |it: &VerbCount| format!("\n{:>8}  {:>7}  {}", it.compared, it.changed, one_line(&it.verb));
    "compared  changed  verb".to_owned() + &verbs.iter().map(row).collect::<String>()
}

fn change(Change { slot, command, old, new, .. }: &Change) -> String {
    let [old, new] = [old, new].map(|reply| match reply {
        ShownReply::Answer(text) if text.is_empty() => "(empty)".to_owned(),
        ShownReply::Answer(text) => text.clone(),
        ShownReply::Fault(text) => format!("(fault) {text}"),
        _ => "(still waits)".to_owned(),
    });
    format!(
        "slot {slot}\n  command  {}\n  old      {}\n  new      {}",
        folded(command),
        folded(&old),
        folded(&new)
    )
}

/// Breaks at the last column and keeps all spaces, because they may be the difference.
fn folded(text: &str) -> String {
    let characters: Vec<char> = text.chars().collect();
    let lines: Vec<String> = characters.chunks(WIDTH - INDENT).map(String::from_iter).collect();
    lines.join(&format!("\n{:INDENT$}", ""))
}
