//! Visitors from the web in a test.

use smr_exec::HostCommand;
use smr_trial::{Caller, User};
use smr_wire::ClientId;

use super::Service;

impl<A> Service<A> {
    /// Returns the id of `user`. With it, [`Service::call_as`] reaches only what
    /// [`allow`](crate::Command::allow) permits, and handlers get [`Context::user`](crate::Context::user).
    /// A further sign-in with the same name replaces roles and claims.
    pub fn sign_in(&mut self, user: User) -> ClientId {
        self.add_visitor(Caller::User(user))
    }

    /// As [`Service::sign_in`], for the browser with this number, whose user has not signed in.
    pub fn anonymous(&mut self, number: u8) -> ClientId {
        self.add_visitor(Caller::Anonymous(number))
    }

    pub(super) fn command_of(&self, caller: ClientId, command: &[u8]) -> HostCommand {
        let of_client = || HostCommand { caller, command: command.to_vec() };
        self.visitors.get(&caller).map_or_else(of_client, |visitor| visitor.command(command))
    }

    fn add_visitor(&mut self, visitor: Caller) -> ClientId {
        let id = visitor.id();
        self.visitors.insert(id, visitor);
        id
    }
}
