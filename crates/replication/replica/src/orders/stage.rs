//! The order for a release without a stop; see [`crate::staging`].

use smr_genesis::signed;
use smr_state::MIGRATION_NAME_BYTES_MAX;

use super::{Applied, Genesis, Kind, SystemState};
use crate::state::programs::BUILDS_MAX;
use crate::state::staging::StagePlan;

signed! {
    tag = "SMRCLOUD-STAGE-V1";
    /// The replicas change to another program, which their machines have.
    pub struct Stage {
        /// Higher than those of earlier orders of this kind.
        pub number: u32,
        /// `None` only withdraws the earlier orders.
        pub plan: Option<StagePlan>,
    }
}

impl Kind for Stage {
    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.number <= state.staging.order
    }

    fn apply(&self, state: &mut SystemState, _: &Genesis) -> Option<Applied> {
        state.staging.stage(self.number, self.plan.clone(), state.time, state.steady_time());
        Some(Applied::Fill)
    }

    fn is_valid(&self, _: &Genesis) -> bool {
        self.plan.as_ref().is_none_or(|plan| {
            (1..=BUILDS_MAX).contains(&plan.builds.len())
                && plan.migrating.reverses.as_ref().is_none_or(|name| name.len() <= MIGRATION_NAME_BYTES_MAX)
        })
    }

    fn number(&self) -> u32 {
        self.number
    }
}
