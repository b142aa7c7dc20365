//! The flags of the rehearsal, for `up`, `apply` and `rollback`.

use clap::Args;
use smr_records::options::Consent;

#[derive(Args, Clone, Copy)]
pub(super) struct ConsentFlags {
    /// Accept a new migration that converts a collection whose name neither the state, the program nor an
    /// earlier migration has.
    #[arg(long)]
    pub(super) accept_unknown_collections: bool,
    /// If the next program does not take a timer, park all timers with its verb. `timers` retries them later.
    #[arg(long)]
    pub(super) park_timers: bool,
    /// Continue though the program loses data: a field or collection seems renamed without a migration, a
    /// field would be dropped, a reverse migration loses values, or fuzzing finds replicas that differ or
    /// lose state.
    #[arg(long)]
    pub(super) accept_data_loss: bool,
}

impl From<ConsentFlags> for Consent {
    fn from(flags: ConsentFlags) -> Consent {
        Consent {
            accepts_unknown_collections: flags.accept_unknown_collections,
            parks_timers: flags.park_timers,
            accepts_data_loss: flags.accept_data_loss,
            ..Consent::default()
        }
    }
}
