//! The endpoint certificate, with which clients trust the channels of the contacts. All replicas sign it, and
//! renew it in time.
//!
//! A service may be idle or stopped for months, and its log does not show the time that passes. So each
//! replica watches its own clock, and has [`SystemCommand::Renew`] ordered. The agreed time of the log then
//! decides whether the renewal is due.

use smr_wire::{Epoch, Timestamp};

use super::Replies;
use crate::interface::message::PeerMessage;
use crate::parts::context::Context;
use crate::parts::view::View;
use crate::replies::Statement;
use crate::state::system::SystemCommand;

/// Pause between two requests for a renewal, in ms of the replica's clock. A replica with a wrong clock asks
/// in vain, and each request costs a slot.
const ASK_AGAIN_MS: u64 = 10_000;

impl Replies {
    /// Asks for a renewal if half of the validity has passed by this replica's clock.
    pub(crate) fn tick_endpoints(&mut self, clock: Timestamp, view: &View, cx: &mut Context) {
        // The absolute difference, since a clock can be set back.
        let asked_lately = clock.0.abs_diff(self.renewal_asked.0) < ASK_AGAIN_MS;
        if !asked_lately
            && cx.system.is_renewal_due(clock, cx.config.endpoints_valid_ms)
            && let Some(endpoints) = &cx.system.endpoints
        {
            self.renewal_asked = clock;
            view.slots.offer_system(&SystemCommand::Renew { issued: endpoints.issued }, cx);
        }
    }

    pub(crate) fn certify_endpoints(&mut self, view: &View, cx: &mut Context) {
        if let Some(statement) = endpoints_statement(cx) {
            self.shares.prune_certificates(Statement::Endpoints(Epoch(0), Timestamp(0))..statement);
            self.sign(statement, view, cx);
            self.await_endpoints(cx);
        }
    }

    /// Exchanges shares on the contacts' certificate, unless this replica has it.
    pub(crate) fn ask_for_endpoints(&mut self, view: &View, cx: &mut Context) {
        let certified = self.endpoints.as_ref().map(|certificate| certificate.endpoints.issued);
        if let Some(statement @ Statement::Endpoints(_, issued)) = endpoints_statement(cx)
            && certified != Some(issued)
        {
            self.exchange_shares(statement, view, cx);
        }
    }

    /// Sends this replica's share on a certificate, and asks for those of the others.
    pub(super) fn exchange_shares(&mut self, statement: Statement, view: &View, cx: &mut Context) {
        let digest = self.statement_digest(statement, cx);
        let share = |digest| Some((digest, self.shares.of(statement, cx.local.me, digest)?));
        match digest.and_then(share) {
            Some((digest, share)) => cx.broadcast(PeerMessage::ShareOn { statement, digest, share }),
            None => self.sign(statement, view, cx),
        }
        cx.broadcast(PeerMessage::ShareQuery { statement });
    }
}

/// The statement about the current contacts, once there is a service key.
pub(super) fn endpoints_statement(cx: &Context) -> Option<Statement> {
    cx.system.endpoints.as_ref().map(|current| Statement::Endpoints(current.epoch, current.issued))
}
