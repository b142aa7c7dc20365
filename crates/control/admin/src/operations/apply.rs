//! Brings a service to a blueprint, or only lets its program try a copy of the state.

use smr_offer_state::Answer;
use smr_orchestrator::Deployed;
use smr_orchestrator::apply::apply;
use smr_orchestrator::problem::rescued_without;
use smr_orchestrator::releases::{DryRun, annotate, rehearse};
use smr_plan::Blueprint;
use smr_text::layout::fitted;

use crate::error::Error;
use crate::operation::Operation;
use crate::service::Service;

/// Creates, continues or changes the service. Its options say where the program is.
pub struct Apply<'a> {
    pub blueprint: &'a Blueprint,
    /// Whether the service may survive less afterwards.
    pub allows_less: bool,
}

/// An error is the reason for which the release would be refused.
pub struct Rehearse<'a>(pub &'a Blueprint);

impl Operation for Apply<'_> {
    type Report = Deployed;

    async fn perform(&self, service: &Service<'_>) -> Result<Deployed, Error> {
        let (&Service { home, provider, options, follower, .. }, asked) = (service, self.blueprint);
        service.check_trust(asked)?;
        let (on_progress, cancelled) = (|progress| follower.progress(progress), follower.cancelled());
        let mut deployed =
            Box::pin(apply(home, asked, options, provider, self.allows_less, on_progress, cancelled)).await?;
        if let Some(note) = options.note.as_ref().filter(|_| deployed.shortfalls().is_empty())
            && let Err(error) = annotate(service.dir, note).await
        {
            deployed.program_warnings.push(format!("The note of the release is not stored: {error}."));
        }
        Ok(deployed)
    }

    fn answer(&self, service: &Service<'_>, deployed: &Deployed) -> Answer {
        answer(service, deployed)
    }
}

impl Operation for Rehearse<'_> {
    type Report = DryRun;

    async fn perform(&self, service: &Service<'_>) -> Result<DryRun, Error> {
        let &Service { dir, provider, options, follower, .. } = service;
        service.check_trust(self.0)?;
        Ok(Box::pin(rehearse(dir, self.0, options, provider, &|progress| follower.progress(progress)))
            .await?)
    }

    fn answer(&self, service: &Service<'_>, run: &DryRun) -> Answer {
        let name = service.name();
        let text = match run {
            DryRun { tried: true, .. } => format!("{name} can change to this program"),
            DryRun { rehearsal: Some(_), .. } => format!("the program takes the last checkpoint of {name}"),
            _ => format!("nothing was tried: {name} has this program already, or no state on disk"),
        };
        service.answer(run, &fitted(&text))
    }
}

/// The answer of each operation that ends with a deployment.
#[must_use]
pub fn answer(service: &Service<'_>, deployed: &Deployed) -> Answer {
    let shortfall = Some(deployed.shortfalls().join("\n")).filter(|shortfalls| !shortfalls.is_empty());
    Answer { warnings: deployed.warnings(), shortfall, ..service.answer(deployed, &words(deployed)) }
}

/// Whether the service is ready, and how clients find it.
#[must_use]
pub fn words(Deployed { name, descriptor, unchanged, left_out, took_ms, .. }: &Deployed) -> String {
    #[expect(clippy::cast_precision_loss, reason = "seconds for people")]
    let headline = match unchanged {
        Some(_) => format!("{name} runs its old program."),
        None => format!("{name} is ready after {:.1} s.", *took_ms as f64 / 1000.0),
    };
    let loss = rescued_without(left_out).map(|loss| format!("\n\n{loss}")).unwrap_or_default();
    let endpoints = fitted(&format!("endpoints    {}", descriptor.endpoints.join("  ")));
    format!("\n{headline}{loss}\n\nservice key  {}\n{endpoints}", descriptor.service_key)
}
