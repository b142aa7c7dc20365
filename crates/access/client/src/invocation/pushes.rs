//! Verifies the events that contacts push; see [`smr_wire::stream`].

use smr_wire::Outcome;
use smr_wire::stream::Push;

use super::Invocation;
use super::event::{ContactId, Effect, Report};
use crate::outcome::Lie;

impl Invocation {
    /// The certified pushes of the last step.
    pub fn take_pushes(&mut self) -> Vec<Push> {
        std::mem::take(&mut self.pushes)
    }

    /// A wrong signature may be the fault of another replica, so the contact keeps its channel. But its
    /// pushes cost no further verification until it has given a right reply.
    pub(super) fn pushed(
        &mut self,
        contact: ContactId,
        outcome: &Outcome,
        verify: impl FnOnce(&mut Invocation) -> Result<(), Lie>,
    ) {
        let is_certified = !self.doubted_pushers.contains(&contact) && verify(self).is_ok();
        match outcome {
            Outcome::Answer(push) if is_certified => self.pushes.extend(borsh::from_slice(push).ok()),
            _ => {
                self.doubted_pushers.insert(contact);
                self.effects.push(Effect::Report(Report::Surplus(contact)));
            }
        }
    }
}
