//! A wish for other members or new shares, as an operation.

use smr_offer_state::Answer;
use smr_orchestrator::apply::fulfil;
use smr_orchestrator::{Deployed, Wish};

use crate::error::Error;
use crate::operation::Operation;
use crate::service::Service;

impl Operation for Wish {
    type Report = Deployed;

    async fn perform(&self, service: &Service<'_>) -> Result<Deployed, Error> {
        let &Service { dir, provider, options, follower, .. } = service;
        let on_progress = |progress| follower.progress(progress);
        Ok(Box::pin(fulfil(dir, self.clone(), options, provider, on_progress, follower.cancelled())).await?)
    }

    fn answer(&self, service: &Service<'_>, deployed: &Deployed) -> Answer {
        let has = match self {
            Wish::Replicas(_) => "new replicas, and the same service key".to_owned(),
            Wish::Group(_) | Wish::Withdrawal => "no change under way".to_owned(),
            Wish::Shares => "new shares of the same service key".to_owned(),
            Wish::Drain(place) => format!("no replica at {place}"),
            Wish::Undrain(place) => format!("the place {place} in use again"),
        };
        let answer = service.answer(deployed, &format!("{} has {has}", deployed.name));
        Answer { warnings: deployed.warnings(), ..answer }
    }
}
