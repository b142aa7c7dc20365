//! The usual commands with `--at`: an offer administers the service, and this machine only asks for it.

mod changes;
mod recovery;
mod submission;
mod views;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use smr_ledger::Operation;
use tempfile::NamedTempFile;
use ureq::http::Method;

use super::{Verb, operations};
use crate::offer::{Offer, Payload, client_key_file};
use crate::output::{Code, Output, Trouble};
use crate::services;

pub(crate) fn run(verb: Verb, url: &str, output: Output) -> Result<ExitCode, Trouble> {
    let offer = Offer::at(Some(url))?;
    let at = At { offer: &offer, output };
    match verb {
        Verb::Plan(plan) => at.plan(&plan),
        Verb::Up(up) => at.up(&up),
        Verb::Apply(apply) => at.apply(&apply),
        Verb::Status(status) => at.status(&status),
        Verb::Logs(logs) => at.logs(&logs),
        Verb::Timers(timers) => timers.run_with(output, |service, request| {
            offer.ask(&Method::POST, &path(service, "/timers")?, &Payload::of(request))
        }),
        Verb::Releases(releases) => at.releases(&releases),
        Verb::Descriptor(descriptor) => at.descriptor(&descriptor),
        Verb::Rollback(rollback) => at.roll_back(&rollback),
        Verb::Replace(replace) => at.replace(replace),
        Verb::Rejuvenate(rejuvenate) => at.rejuvenate(&rejuvenate),
        Verb::Down(down) => at.down(&down),
        Verb::Backup(backup) => at.back_up(&backup),
        Verb::Restore(restore) => at.restore(&restore),
        Verb::Rescue(rescue) => at.rescue(rescue),
        Verb::Call(mut call) => {
            at.as_client(&mut call.service, &mut call.key).and_then(|_file| call.run(output))
        }
        Verb::Bench(mut bench) => {
            at.as_client(&mut bench.service, &mut bench.key).and_then(|_file| bench.run(output))
        }
        Verb::Gateway(mut it) => at.as_client(&mut it.service, &mut it.key).and_then(|_file| it.run(output)),
        Verb::Operations(verb) => verb.run_at(&offer, output),
        Verb::Backups(verb) => verb.run_at(&offer, output),
        Verb::Tokens(verb) => verb.run_at(&offer, output),
        Verb::Usage(verb) => verb.run_at(&offer, output),
        Verb::Audit(verb) => verb.run_at(&offer, output),
        Verb::Customers(verb) => verb.run_at(&offer, output),
        Verb::Places(verb) => verb.run_at(&offer, output),
        Verb::Drain(_) => {
            Err(not_offered("this command").help("the provider types `smrcloud places --drain PLACE`"))
        }
        _ => Err(not_offered("this command")),
    }
}

struct At<'a> {
    offer: &'a Offer,
    output: Output,
}

impl At<'_> {
    /// Opens an operation, and follows it to its success.
    fn operate(&self, method: &Method, path: &str, payload: &Payload<'_>) -> Result<Operation, Trouble> {
        operations::follow(self.offer, self.offer.ask(method, path, payload)?, self.output)
    }

    fn done(&self, operation: &Operation, words: &str) -> Result<ExitCode, Trouble> {
        let words = format!("{} {words}", operation.service);
        self.output.result(operation, |_| crate::output::fitted(&words)).map_err(|lost| lost.but(words))?;
        Ok(ExitCode::SUCCESS)
    }

    /// Turns the arguments of a client into the descriptor of the service and the key of the login. The
    /// client calls the replicas itself, and verifies their answers.
    fn as_client(&self, service: &mut String, key: &mut Option<PathBuf>) -> Result<NamedTempFile, Trouble> {
        let descriptor: serde_json::Value = self.offer.get(&path(service, "/descriptor?full=true")?)?;
        let mut file = NamedTempFile::with_suffix(".json").map_err(Trouble::new)?;
        file.write_all(descriptor.to_string().as_bytes()).map_err(Trouble::new)?;
        *service = file.path().display().to_string();
        key.get_or_insert(client_key_file()?);
        Ok(file)
    }
}

/// The route of a service, with the `rest`.
fn path(service: &str, rest: &str) -> Result<String, Trouble> {
    services::no_description(service)?;
    Ok(format!("services/{}{rest}", services::name(service)?))
}

/// Refuses the first flag that is set.
fn refuse_flags<const N: usize>(flags: [(&str, bool); N]) -> Result<(), Trouble> {
    flags.into_iter().find(|(_, is_set)| *is_set).map_or(Ok(()), |(flag, _)| Err(not_offered(flag)))
}

fn not_offered(what: &str) -> Trouble {
    Trouble::new(format!("{what} does not work with --at")).code(Code::Arguments)
}
