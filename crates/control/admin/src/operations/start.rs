//! Creates a service, or starts its replicas that have ended. Unlike an [`Apply`](super::apply::Apply), it
//! changes no members.

use smr_offer_state::Answer;
use smr_orchestrator::{Deployed, deploy};
use smr_plan::Blueprint;
use smr_records::error::DeployError;

use super::apply;
use crate::error::Error;
use crate::operation::Operation;
use crate::service::Service;

pub struct Start<'a>(pub &'a Blueprint);

impl Start<'_> {
    /// `None` if the service runs already.
    ///
    /// # Errors
    /// It does not start.
    pub async fn unless_running(&self, service: &Service<'_>) -> Result<Option<Deployed>, Error> {
        match self.perform(service).await {
            Err(Error::Deploy(DeployError::Running { .. })) => Ok(None),
            started => started.map(Some),
        }
    }
}

impl Operation for Start<'_> {
    type Report = Deployed;

    async fn perform(&self, service: &Service<'_>) -> Result<Deployed, Error> {
        let &Service { home, provider, options, follower, .. } = service;
        let (on_progress, cancelled) = (|progress| follower.progress(progress), follower.cancelled());
        Ok(Box::pin(deploy(home, self.0, options, provider, on_progress, cancelled)).await?)
    }

    fn answer(&self, service: &Service<'_>, deployed: &Deployed) -> Answer {
        apply::answer(service, deployed)
    }
}
