//! All operations, and the list of those that are requests.

pub mod admit;
pub mod apply;
pub mod backup;
pub mod brake;
pub mod down;
pub mod import;
pub mod inspect;
mod purge;
mod refresh;
pub mod rejuvenation;
pub mod replace;
pub mod rescue;
pub mod restore;
pub mod rollback;
pub mod start;
pub mod status;
pub mod supervise;
mod timers;
pub mod up;
pub mod upgrade;
pub mod users;
mod wish;
pub mod withdraw;

use crate::operation::List;

const CHANGE: &str = "Change a running service";
const RECOVER: &str = "Back up and recover";

/// The routes of an offer, the commands, and the reader of stored requests follow from this list.
pub fn list(all: &mut impl List) {
    all.request::<status::Status>();
    all.request::<inspect::Inspect>();
    all.request::<smr_recovery::timers::TimerRequest>();
    all.request::<rollback::Rollback>();
    all.request::<replace::Rejuvenate>();
    all.request::<rejuvenation::Rejuvenation>();
    all.request::<withdraw::Withdraw>();
    all.request::<import::GrantImport>();
    all.request::<admit::Admit>();
    all.request::<upgrade::Upgrade>();
    all.request::<users::ListUsers>();
    all.request::<users::IssueKey>();
    all.request::<users::RevokeKey>();
    all.request::<users::RevokeUser>();
    all.request::<users::UnblockUser>();
    all.command::<replace::Replace>(CHANGE);
    all.command::<refresh::Refresh>(CHANGE);
    all.command::<purge::Purge>(CHANGE);
    all.command::<brake::Pause>(RECOVER);
    all.command::<brake::Resume>(RECOVER);
    all.command::<brake::SetTime>(RECOVER);
}
