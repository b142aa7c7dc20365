//! The commands of the ledger. Each is a type with the type of its reply, and has a line in the list.

mod access;
mod acting;
mod archiving;
mod fleet;
mod last_backup;
mod leading;
mod places;
mod pricing;
mod queries;
mod recovery;
mod sites;
mod submit;
mod sweeping;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use access::{
    AddLimitedToken, AddToken, Authenticate, AuthenticateLimited, Found, RemoveCustomer, RevokeToken,
    SetCustomer,
};
pub use acting::{Acting, Action, Note, NoteOrder, Recall, Repeatable};
pub use archiving::{
    FindArchive, GetArchiveStore, IdleArchive, ListArchives, ListIdleArchives, NoteArchive, PruneArchive,
    SetArchiveStore,
};
pub use fleet::{FleetPage, FleetService, ListFleet, UnderWay};
pub use last_backup::KeepBackup;
pub use leading::{
    Advance, Duty, Fenced, Finish, Heartbeat, LEASE_MS, Report, Resign, Standing, Store, Write,
};
pub use places::{Drain, ListPlaces, PlaceUse, SetCondition, SetPlaces, are_moves_held};
pub use pricing::{GetPrices, SetPrices};
pub use queries::{
    Account, Blobs, Find, FindBackup, FindOperation, ListAccounts, ListAudit, ListBackups, ListOperations,
    ListServices, ListTokens, ListUsage, Load, Summary,
};
pub use recovery::{GetMark, Mark, NoteBackup, Resume, Resumed};
pub use sites::{GATEWAY_MS, ListGatewayZones, ListSites, NoteGateway, Publish, TakeSuffix};
pub use submit::{AddUpload, Cancel, CheckQuota, RemoveBackup, Submit};
pub use sweeping::{AddLeftover, AddTraces, ListErased, ListLeftovers, Swept};

use crate::refusal::{Reason, Refusal};
use crate::state::Ledger;

pub trait Command {
    type Reply: Serialize + DeserializeOwned;

    /// # Errors
    /// Why the ledger stays as it is.
    fn apply(self, ledger: &mut Ledger) -> Result<Self::Reply, Refusal>;
}

macro_rules! commands {
    ($($name:ident: $command:ty),+ $(,)?) => {
        /// The encoding of a command, as JSON. Logs store it, so a name keeps its meaning.
        #[derive(Serialize, Deserialize)]
        pub enum Any {
            $($name(Box<$command>)),+
        }

        $(impl From<$command> for Any {
            fn from(command: $command) -> Any {
                Any::$name(Box::new(command))
            }
        })+

        fn dispatch(command: Any, ledger: &mut Ledger) -> Vec<u8> {
            match command {
                $(Any::$name(command) => encoded(&command.apply(ledger))),+
            }
        }
    };
}

commands! {
    Found: Found,
    Authenticate: Authenticate,
    AuthenticateLimited: AuthenticateLimited,
    Recall: Recall,
    Note: Acting<Note>,
    NoteOrder: Acting<NoteOrder>,
    SetCustomer: Acting<SetCustomer>,
    SetPrices: Acting<SetPrices>,
    GetPrices: GetPrices,
    RemoveCustomer: Acting<RemoveCustomer>,
    AddToken: Acting<AddToken>,
    AddLimitedToken: Acting<AddLimitedToken>,
    RevokeToken: Acting<RevokeToken>,
    SetPlaces: Acting<SetPlaces>,
    Drain: Acting<Drain>,
    AddUpload: Acting<AddUpload>,
    Submit: Acting<Submit>,
    Cancel: Acting<Cancel>,
    RemoveBackup: Acting<RemoveBackup>,
    Heartbeat: Heartbeat,
    KeepBackup: Fenced<KeepBackup>,
    Resign: Fenced<Resign>,
    Advance: Fenced<Advance>,
    Store: Fenced<Store>,
    SetCondition: Fenced<SetCondition>,
    AddTraces: Fenced<AddTraces>,
    AddLeftover: Fenced<AddLeftover>,
    Swept: Fenced<Swept>,
    Report: Fenced<Report>,
    Finish: Fenced<Finish>,
    Publish: Fenced<Publish>,
    TakeSuffix: TakeSuffix,
    NoteGateway: NoteGateway,
    ListGatewayZones: ListGatewayZones,
    ListSites: ListSites,
    SetArchiveStore: Acting<SetArchiveStore>,
    GetArchiveStore: GetArchiveStore,
    NoteArchive: Fenced<NoteArchive>,
    FindArchive: FindArchive,
    ListArchives: ListArchives,
    ListIdleArchives: ListIdleArchives,
    PruneArchive: PruneArchive,
    CheckQuota: CheckQuota,
    GetMark: GetMark,
    NoteBackup: NoteBackup,
    Resume: Resume,
    Blobs: Blobs,
    Load: Load,
    Find: Find,
    FindBackup: FindBackup,
    FindOperation: FindOperation,
    ListAccounts: ListAccounts,
    ListAudit: ListAudit,
    ListBackups: ListBackups,
    ListErased: ListErased,
    ListLeftovers: ListLeftovers,
    ListFleet: ListFleet,
    ListOperations: ListOperations,
    ListPlaces: ListPlaces,
    ListServices: ListServices,
    ListTokens: ListTokens,
    ListUsage: ListUsage,
}

/// Executes an encoded command. The reply is a `Result` with a [`Refusal`], as JSON.
pub fn step(ledger: &mut Ledger, now_ms: u64, command: &[u8]) -> Vec<u8> {
    ledger.now_ms = now_ms;
    match serde_json::from_slice(command) {
        Ok(command) => dispatch(command, ledger),
        Err(_) => encoded(&Err::<(), _>(Reason::Unavailable.because(
            "the ledger runs an earlier smrcloud than this server; the provider has to upgrade it",
        ))),
    }
}

fn encoded<T: Serialize>(reply: &Result<T, Refusal>) -> Vec<u8> {
    serde_json::to_vec(reply).expect("plain data")
}
