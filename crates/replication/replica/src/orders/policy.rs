//! The order for another [policy of the web](crate::web). It applies from its place in the log on.

use smr_genesis::signed;

use super::{Applied, Genesis, Kind, SystemState};
use crate::state::web::Policy;

signed! {
    tag = "SMRCLOUD-WEB-POLICY-V1";
    pub struct NewPolicy {
        /// A later order has a higher number.
        pub order: u32,
        /// Without one, the service denies all signed envelopes.
        pub policy: Option<Policy>,
    }
}

impl Kind for NewPolicy {
    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.order <= state.web.order
    }

    fn apply(&self, state: &mut SystemState, _: &Genesis) -> Option<Applied> {
        state.web.set_policy(self.order, self.policy.clone());
        Some(Applied::Rights)
    }

    fn is_valid(&self, _: &Genesis) -> bool {
        self.policy.as_ref().is_none_or(|policy| policy.check().is_ok())
    }

    fn number(&self) -> u32 {
        self.order
    }
}
