//! The replica's side of a restart after all trusted cores are gone; see [`crate::restart`] for the
//! administrator's side.
//!
//! ```text
//!   Seal(g, s):     seals g: no further vote, no decision above s; on disk before the position is reported
//!   Restart(g, s):  learns missing decisions up to s; then the restart certificate takes slot s+1
//!                   state of s+1 -> votes under identity keys -> n-f of them -> configuration g+1
//! ```
//!
//! Each acknowledged command was decided by a correct replica, and is on its disk. Once all replicas have
//! sealed the configuration, no command above their highest decided slot is acknowledged. So the
//! configuration ends there.

use smr_consensus::{EngineEvent, Protocol, record};
use smr_genesis::membership::restart_certificate::RestartCertificate;

use super::context::Context;
use super::ordering::Ordering;
use super::view::View;
use crate::interface::effect::Observation;
use crate::interface::status::NotRestarted;

/// The orders of the administrator to end this configuration.
#[derive(Clone, Debug, Default)]
pub(crate) struct Restarting {
    /// Takes the slot after the last one of this configuration, once this replica is there.
    certificate: Option<RestartCertificate>,
    /// Reason why the last restart certificate was refused.
    refused: Option<NotRestarted>,
}

impl Restarting {
    /// Handles a restart certificate. Those of other configurations are ignored: a lagging replica receives
    /// the state with which the next configuration began.
    pub(crate) fn on_restart(&mut self, certificate: RestartCertificate, view: &View, cx: &mut Context) {
        let group = &cx.local.group;
        if certificate.configuration != group.configuration || group.is_bound_by_disk() {
            return;
        }
        match may_restart(&certificate, view.ordering, cx) {
            Ok(order) => {
                let RestartCertificate { configuration, slot, .. } = certificate;
                *self = Restarting { certificate: Some(certificate), refused: None };
                seal(record::Seal { configuration, slot, order: Some(order) }, cx);
            }
            Err(why) => {
                self.refused = Some(why);
                cx.report(Observation::NotRestarted(why));
            }
        }
    }

    pub(crate) fn refusal(&self) -> Option<NotRestarted> {
        self.refused
    }

    pub(crate) fn forget_restart(&mut self) {
        *self = Restarting::default();
    }

    pub(crate) fn restart_certificate(&self) -> Option<&RestartCertificate> {
        self.certificate.as_ref()
    }
}

pub(crate) fn seal(seal: record::Seal, cx: &mut Context) {
    cx.local.votes = false;
    cx.inbox.push_back(EngineEvent::Seal(seal));
}

/// The digest of the certificate, if this replica may follow it.
fn may_restart(
    certificate: &RestartCertificate,
    ordering: &Ordering,
    cx: &Context,
) -> Result<smr_crypto::Digest, NotRestarted> {
    if !cx.system.configurations.current().may_restart(certificate, cx.service) {
        return Err(NotRestarted::Unsigned);
    }
    let (order, status) = (certificate.digest(cx.service), ordering.engine().status());
    if status.sealed.and_then(|sealed| sealed.order).is_some_and(|first| first != order) {
        return Err(NotRestarted::Another(certificate.configuration));
    }
    let (slot, decided) = (certificate.slot, status.decided);
    if decided > slot {
        return Err(NotRestarted::DecidedMore { slot, decided });
    }
    Ok(order)
}
