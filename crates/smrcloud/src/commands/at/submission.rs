//! `plan`, `up` and `apply` at an offer.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use serde_json::json;
use smr_admin::operations::withdraw::Withdraw;
use smr_admin::{Answer, Mode};
use smr_offer::documents::{Plan, Submission, Uploaded};
use smr_offer_state::{Operation, Sha256};
use smr_pack::upload::export;
use smr_plan::description::{DESCRIPTION_BYTES_MAX, application_in, lacks_cost, name_in, with_name};
use smr_plan::{Application, Blueprint, Description, ProgramCost};
use smr_text::layout::fitted;
use ureq::http::Method;

use super::super::cost::{self, CostFlags};
use super::super::rehearsal::ConsentFlags;
use super::super::scratch_service::{alone, kv_blueprint};
use super::super::self_test::SelfTest;
use super::super::size::{Size, bytes_in_words, cores_in_words};
use super::super::{apply, plan, up};
use super::{At, path, refuse_flags};
use crate::administration::{Administration, show, with_fields};
use crate::callee::Callee;
use crate::offer::{Payload, public_client_key};
use crate::output::Trouble;
use crate::{calibration_file, input, services};

/// Cores come in powers of two, so a short measurement suffices.
const COST_TIME: Duration = Duration::from_millis(500);

impl At<'_> {
    pub(super) fn plan(&self, arguments: &plan::Plan) -> Result<ExitCode, Trouble> {
        self.show_plan(
            &self.submission(&arguments.description, &arguments.size, &arguments.cost)?,
            arguments.why,
        )
    }

    pub(super) fn up(&self, up: &up::Up) -> Result<ExitCode, Trouble> {
        refuse_flags([
            ("--no-supervisor", up.no_supervisor),
            ("--rescue", up.rescue),
            ("--trust-copies", up.trust_copies),
            ("--replace-program", up.replace_program),
            ("--accept-replay", up.accept_replay),
            ("--tpm", up.tpm.is_some()),
        ])?;
        let only_starts = !up.size.is_stated() && !up.dry_run && up.note.is_none();
        if let Some(name) = name_of_service(&up.description).filter(|_| only_starts) {
            up.cost.check_unused()?;
            return self.ready(self.operate(&Method::POST, &path(name, "/start")?, &Payload::Nothing)?);
        }
        let submission = self.submission(&up.description, &up.size, &up.cost)?;
        self.submit(
            &up.description,
            Submission {
                allow_less: up.yes,
                reverse_migrations: up.reverse_migrations,
                dry_run: up.dry_run,
                note: up.note.clone(),
                ..with_consent(submission, up.consent)
            },
        )
    }

    pub(super) fn apply(&self, apply: &apply::Apply) -> Result<ExitCode, Trouble> {
        if apply.withdraw {
            let answer = self.offer.submit(&named_by(&apply.description)?, &Withdraw {}, self.output)?;
            return show(&answer, Mode::Change, self.output);
        }
        let submission = self.submission(&apply.description, &apply.size, &apply.cost)?;
        if apply.dry_run {
            return self.show_plan(&submission, false);
        }
        let (allow_less, reverse_migrations) = (apply.yes, apply.reverse_migrations);
        self.submit(
            &apply.description,
            Submission { allow_less, reverse_migrations, ..with_consent(submission, apply.consent) },
        )
    }

    /// That of a description without its upload, or the last one of the service with this name.
    fn submission(&self, argument: &Path, size: &Size, flags: &CostFlags) -> Result<Submission, Trouble> {
        let submission = match name_of_service(argument) {
            Some(name) => {
                let last: Submission = self.offer.get(&path(name, "/submission")?)?;
                // The stored submission of a restored copy may name the original.
                Submission { description: with_name(&last.description, name), ..last }
            }
            None => {
                let description = input::text(argument, DESCRIPTION_BYTES_MAX).map_err(Trouble::new)?;
                // The server reports a wrong name.
                let route = name_in(&description).and_then(|name| path(&name, "/submission").ok());
                let last =
                    route.map(|route| self.offer.find(&route)).transpose()?.flatten().unwrap_or_default();
                Submission {
                    description,
                    file_name: Some(argument.display().to_string()),
                    upload: None,
                    ..last
                }
            }
        };
        let millicores = size.cores.or(submission.millicores);
        let cost = match measurable(argument, &submission) {
            Some(program) => {
                match flags
                    .measure(&program, argument, self.output)?
                    .or_else(|| calibrated(argument, &submission))
                {
                    // The server fuzzes the program only after it has reserved the cores.
                    None if millicores.is_none() && lacks_cost(&submission.description) => cost::or_warning(
                        cost::fuzzed(&program, argument, COST_TIME).map_err(|why| briefly(&why)),
                        self.output,
                    ),
                    known => known,
                }
            }
            None => flags.check_unused().map(|()| None)?,
        };
        Ok(Submission {
            cost,
            millicores,
            memory_bytes: size.memory.or(submission.memory_bytes),
            client_key: Some(public_client_key()?.to_string()),
            ..submission
        })
    }

    pub(super) fn planned(&self, submission: &Submission) -> Result<Plan, Trouble> {
        self.offer.post_harmless("plans", &Payload::of(submission))
    }

    fn show_plan(&self, submission: &Submission, shows_reasons: bool) -> Result<ExitCode, Trouble> {
        let plan = self.planned(submission)?;
        self.output
            .result(&plan, |plan| words(if shows_reasons { &plan.details } else { &plan.summary }, plan))?;
        Ok(ExitCode::SUCCESS)
    }

    fn submit(&self, argument: &Path, mut submission: Submission) -> Result<ExitCode, Trouble> {
        let plan = self.planned(&submission)?;
        self.output.progress(&format!("{}\n", words(&plan.summary, &plan)))?;
        if let Some(application) =
            name_of_service(argument).map_or_else(|| application_in(&submission.description), |_| None)
        {
            submission.upload = self.upload(&application, input::directory_of(argument))?;
        }
        let operation = self.operate(&Method::PUT, &path(&plan.name, "")?, &Payload::of(&submission))?;
        if submission.dry_run { self.done(operation) } else { self.ready(operation) }
    }

    pub(super) fn upload(&self, application: &Application, base: &Path) -> Result<Option<Sha256>, Trouble> {
        let exported = services::runtime()?.block_on(export(application, base, services::home()?.path()));
        let Some((file, warnings)) = exported.map_err(Trouble::new)? else { return Ok(None) };
        warnings.iter().for_each(|warning| self.output.warning(warning));
        self.send(&file).map(Some)
    }

    pub(super) fn send(&self, file: &std::fs::File) -> Result<Sha256, Trouble> {
        let uploaded: Uploaded = self.offer.post_harmless("uploads", &Payload::File(file, self.output))?;
        self.output.progress(&format!("uploaded {}", bytes_in_words(uploaded.bytes)))?;
        Ok(uploaded.sha256)
    }

    pub(super) fn ready(&self, (operation, answer): (Operation, Answer)) -> Result<ExitCode, Trouble> {
        let name = operation.service.to_string();
        // The operation has succeeded, whatever becomes of this request.
        let callee = self.offer.get::<Callee>(&path(&name, "/descriptor")?).ok();
        let (descriptor, application) = callee.map(|it| (it.descriptor, it.application)).unzip();
        let url = descriptor.iter().flat_map(|it| &it.endpoints).find(|endpoint| endpoint.contains("://"));
        let text = format!(
            "{}\nself-test    {}{}\n\nTry, each with --at {}:\n{}",
            answer.text,
            SelfTest::Unlisted,
            url.map(|url| format!("\nurl          {url}")).unwrap_or_default(),
            self.offer.url(),
            up::first_commands(&name, application.flatten().as_ref()).join("\n")
        );
        let mut further = json!({ "operation": operation, "descriptor": descriptor, "verified": false });
        if let Some(url) = url {
            further["url"] = json!(url);
        }
        show(&with_fields(Answer { text, ..answer }, &further), Mode::Change, self.output)
    }
}

/// The program of a description on this machine. Its wishes may name places that only the server knows.
fn measurable(argument: &Path, submission: &Submission) -> Option<Blueprint> {
    let application = application_in(&submission.description).filter(|_| name_of_service(argument).is_none());
    let description = Description::parse(&submission.description, "", &[]);
    let mut blueprint = description.map_or_else(|_| kv_blueprint("solo"), |it| alone(&it));
    blueprint.is_confined = false;
    blueprint.application = application.filter(cost::is_measurable)?;
    Some(blueprint)
}

/// This machine may lack packages that the offer installs. The offer reports any other failure in full.
fn briefly(why: &Trouble) -> Trouble {
    let cause = why.what().lines().next().unwrap_or_default().to_owned();
    Trouble::new(format!("{cause}. The offer does without that; --cores skips the measurement"))
}

fn calibrated(file: &Path, submission: &Submission) -> Option<ProgramCost> {
    let description = Description::parse(&submission.description, "", &[]).ok()?;
    calibration_file::read(file, &description).ok()?.application?.cost
}

fn with_consent(submission: Submission, flags: ConsentFlags) -> Submission {
    let ConsentFlags { accept_unknown_collections, park_timers, accept_data_loss } = flags;
    Submission { accept_unknown_collections, park_timers, accept_data_loss, ..submission }
}

fn name_of_service(argument: &Path) -> Option<&str> {
    argument.to_str().filter(|text| !services::is_file(text) && !argument.is_file())
}

/// The name of a service, or that in a description.
fn named_by(argument: &Path) -> Result<String, Trouble> {
    if let Some(name) = name_of_service(argument) {
        return Ok(name.to_owned());
    }
    let description = input::text(argument, DESCRIPTION_BYTES_MAX).map_err(Trouble::new)?;
    name_in(&description).ok_or_else(|| Trouble::new(format!("{} has no `name`", argument.display())))
}

pub(super) fn words(text: &str, plan: &Plan) -> String {
    let (cores, memory) = (cores_in_words(plan.each.millicores), bytes_in_words(plan.each.memory_bytes));
    let limits = format!(
        "Each replica gets {cores} cores and {memory}, for a state of up to {}.",
        bytes_in_words(plan.state_bytes_max)
    );
    let price = plan.price.iter().map(|it| format!("It costs {:.2} {} a month.", it.monthly, it.currency));
    let stages = plan.stages.iter().map(|stage| format!("The change {stage}."));
    let weaker = plan.weaker.iter().map(|why| format!("It survives less afterwards: {why}."));
    format!(
        "{text}\n\n{}",
        fitted(&[limits].into_iter().chain(price).chain(stages).chain(weaker).collect::<Vec<_>>().join("\n"))
    )
}
