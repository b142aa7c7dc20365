//! Plans a submission, and opens the operation that applies it.

use smr_crypto::{Digest, PublicKey};
use smr_offer_state::commands::{CheckQuota, Find, ListAccounts, ListPlaces};
use smr_offer_state::{Name, Reason, Refusal, ReleaseChoices, Role, Service, Spec, Work};
use smr_orchestrator::apply::change_plan;
use smr_orchestrator::releases::checked_note;
use smr_plan::description::{name_in, with_name};
use smr_plan::{Application, Blueprint, ProgramCost};
use smr_records::record::Record;

use super::call::Call;
use super::input::{malformed, unfit, within};
use super::reply::{Accepted, Json, Versioned};
use crate::documents::{Error, MEMORY_BYTES, MILLICORES, Plan, Price, Submission};
use crate::planning::{self, Planned, Wanted};
use crate::server::builtins;
use crate::{machine, sites, web};

const FILE_NAME_CHARS_MAX: usize = 200;

pub(super) async fn plan(call: Call, Json(submission): Json<Submission>) -> Result<Json<Plan>, Error> {
    let service = match name_in(&submission.description).and_then(|name| name.parse::<Name>().ok()) {
        Some(name) => {
            call.check_reach(&name)?;
            call.ask(Find { customer: call.customer(), name }).await?
        }
        None => None,
    };
    let (blueprint, plan) = planned(&call, &submission, service.as_ref()).await?;
    let name = plan.name.parse().map_err(|rule| malformed("body", rule))?;
    let footprint = planning::footprint(&blueprint);
    let price = call.prices().await?.map(|prices| Price::of(&footprint, prices));
    call.ask(CheckQuota(call.customer(), name, footprint)).await?;
    Ok(Json(Plan { price, ..plan }))
}

pub(super) async fn apply(call: Call, Json(submission): Json<Submission>) -> Result<Accepted, Error> {
    let (call, submission) = (&call, &submission);
    if submission.backup.is_some() && call.token.role < Role::Own {
        return Err(Reason::Forbidden.because("a restore needs the role `own`").into());
    }
    let note =
        submission.note.as_deref().map(checked_note).transpose().map_err(|why| malformed("body", why))?;
    call.submit(|service| async move {
        let (blueprint, plan) = planned(call, submission, service.as_ref()).await?;
        let conflict = |message: String| Err(Reason::Conflict.because(message).into());
        let is_builtin = matches!(blueprint.application, Application::Builtin(_));
        match (plan.weaker, &submission.upload) {
            _ if plan.name != call.subject => {
                return conflict(format!("the description is of {}, not of {}", plan.name, call.subject));
            }
            (Some(why), _) if !submission.allow_less => {
                return conflict(format!(
                    "{} would survive less: {why}. `allow_less` or --yes allows that",
                    plan.name
                ));
            }
            _ if submission.backup.is_some() && submission.dry_run => {
                return conflict("a restore has no dry run".to_owned());
            }
            (_, None) if !is_builtin => {
                return conflict("the application needs an `upload`, also after a rollback; on the command line, name its description".to_owned());
            }
            _ => {}
        }
        let spec = Spec {
            description: call.server.key.seal(&submission.description),
            upload: submission.upload.clone().filter(|_| !is_builtin),
            millicores: submission.millicores,
            memory_bytes: submission.memory_bytes,
        };
        let work = Work::Apply {
            allows_less: submission.allow_less,
            reverses_migrations: submission.reverse_migrations,
        };
        let choices = ReleaseChoices {
            accepts_unknown_collections: submission.accept_unknown_collections,
            parks_timers: submission.park_timers,
            accepts_data_loss: submission.accept_data_loss,
            is_dry_run: submission.dry_run,
        };
        let work = submission.backup.clone().map_or(work.with(choices), Work::RestoreUpload);
        let plan = smr_offer_state::Plan { note, ..call.server.sealed_plan(spec, &blueprint) };
        Ok((work, Some(plan)))
    })
    .await
}

pub(super) async fn get_submission(call: Call, (): ()) -> Result<Versioned<Submission>, Error> {
    let Service { version, spec: Spec { description, upload, millicores, memory_bytes }, .. } =
        call.service().await?;
    let description = with_name(&call.server.key.open::<String>(&description)?, &call.subject);
    Ok(Versioned(
        version,
        Submission { description, upload, millicores, memory_bytes, ..Submission::default() },
    ))
}

/// Cores that follow from `load` are halved until they fit the quota, if the wishes allow that.
async fn planned(
    call: &Call,
    submission: &Submission,
    service: Option<&Service>,
) -> Result<(Blueprint, Plan), Error> {
    let (mut blueprint, mut plan) = planned_within(call, submission, service, u64::MAX).await?;
    sites::admit(&call.server, &blueprint).await?;
    while submission.millicores.is_none()
        && plan.each.millicores > planning::MILLICORES
        && let Ok(name) = plan.name.parse()
    {
        match call.ask(CheckQuota(call.customer(), name, planning::footprint(&blueprint))).await {
            Err(error) if error.reason == Reason::OverQuota => {}
            checked => return checked.map(|()| (blueprint, plan)),
        }
        let Ok(smaller) = planned_within(call, submission, service, plan.each.millicores / 2).await else {
            break;
        };
        (blueprint, plan) = smaller;
    }
    Ok((blueprint, plan))
}

async fn planned_within(
    call: &Call,
    submission: &Submission,
    service: Option<&Service>,
    millicores_max: u64,
) -> Result<(Blueprint, Plan), Error> {
    within("millicores", submission.millicores, &MILLICORES)?;
    within("memory_bytes", submission.memory_bytes, &MEMORY_BYTES)?;
    submission.cost.iter().try_for_each(ProgramCost::check).map_err(unfit)?;
    let client = submission.client_key.as_deref().map(str::parse::<Digest>).transpose();
    let client = client
        .map_err(|_| malformed("body", "`client_key` has 64 hexadecimal digits"))?
        .map(|key| PublicKey(key.0));
    let owner = Some(call.server.key.owner_client(&call.customer()).public());
    let accounts = call.ask(ListAccounts { customer: Some(call.customer()) }).await?;
    let places = call.ask(ListPlaces { except: service.map(|service| service.id) }).await?;
    let created = service.filter(|service| service.is_created);
    let record =
        created.map(|service| call.server.files_of(service)).transpose()?.flatten().map(|files| files.record);
    let (submission, has_domain) = (submission.clone(), call.server.domain.is_some());
    let plan = move || {
        let (builtins, file_name) = (
            builtins(),
            submission.file_name.map(|name| name.chars().take(FILE_NAME_CHARS_MAX).collect::<String>()),
        );
        let mut wanted = Wanted {
            is_trusted: accounts.iter().any(|account| account.trusted),
            millicores: submission.millicores,
            memory_bytes: submission.memory_bytes,
            millicores_max,
            cores: machine::cores(),
            cost: submission.cost,
            fuzzed_cost: record.as_ref().and_then(|record| record.fuzzed_cost.clone()),
            client,
            owner,
            ..Wanted::of(&submission.description, &builtins)
        };
        wanted.file_name = file_name.as_deref().unwrap_or(wanted.file_name);
        let planned = planning::plan(&wanted, record.as_ref().map(Record::wanted_blueprint), &places)?;
        let mut plan = shown(&planned, record)?;
        let no_url = (planned.blueprint.web.is_some() && !has_domain).then(|| web::NO_DOMAIN.to_owned());
        for warning in machine::admit(&planned.blueprint)?.into_iter().chain(no_url) {
            // The command line and the console show these two texts.
            let lines = smr_text::words::wrap(&warning, smr_text::words::WIDTH).join("\n");
            for text in [&mut plan.summary, &mut plan.details] {
                *text = format!("{}\n\n{lines}", text.trim_end());
            }
            plan.warnings.push(warning);
        }
        Ok((planned.blueprint, plan))
    };
    call.server.in_turn(plan).await?
}

fn shown(Planned { blueprint, prediction }: &Planned, record: Option<Record>) -> Result<Plan, Refusal> {
    let change = record.map(|mut record| {
        record.blueprint.name.clone_from(&blueprint.name);
        change_plan(&record, blueprint).map_err(|error| Reason::Conflict.because(error.to_string()))
    });
    let (change, mut warnings) = (change.transpose()?, blueprint.warnings.clone());
    if blueprint.rights().is_some_and(|rights| rights.is_empty()) {
        warnings.push("No client is let in: list keys in [access].".to_owned());
    }
    Ok(Plan {
        name: blueprint.name.to_string(),
        protocol: blueprint.protocol.clone(),
        faults: blueprint.faults,
        places: blueprint.spread.iter().map(ToString::to_string).collect(),
        each: planning::size(blueprint),
        state_bytes_max: planning::footprint(blueprint).state_bytes,
        price: None,
        prediction: serde_json::json!(prediction).as_object().cloned(),
        stages: change.iter().flat_map(|change| &change.stages).map(smr_orchestrator::Stage::words).collect(),
        weaker: change.and_then(|change| change.weaker),
        warnings,
        summary: prediction.as_ref().map_or_else(|| blueprint.render_short(), |it| it.summary(blueprint)),
        details: [blueprint.render()]
            .into_iter()
            .chain(prediction.iter().map(|it| it.details()))
            .collect::<Vec<_>>()
            .join("\n\n"),
    })
}
