//! The administrator's leave to write a table directly. It travels in each request of an import, so it needs
//! no order and no state.

use smr_exec::HostCommand;
use smr_genesis::signed;
use smr_state::import::{GRANTED, HEAD, Request};
use smr_wire::{ClientId, ServiceId, Timestamp, encode};

use crate::state::system::SystemState;

/// The time for which a new grant is valid. It cannot be revoked, except with the key of the administrator.
pub const GRANT_MS: u64 = 3_600_000;

signed! {
    tag = "SMRCLOUD-IMPORT-GRANT-V1";
    pub struct Grant {
        pub client: ClientId,
        /// Without a table, the client may list imports, and cancel those through a verb.
        pub table: Option<String>,
        /// In agreed time.
        pub not_after: Timestamp,
    }
}

impl Grant {
    /// For [`Request::after`].
    pub fn head(&self) -> Vec<u8> {
        [HEAD, &encode(self)].concat()
    }
}

/// The host's command for a request with a valid grant. The number of the release replaces the grant.
pub(crate) fn granted(
    state: &SystemState,
    service: ServiceId,
    client: ClientId,
    command: &[u8],
) -> Option<HostCommand> {
    if !command.starts_with(HEAD) {
        return None;
    }
    let (head, request) = Request::of(command)?;
    let grant: Grant = borsh::from_slice(head.strip_prefix(HEAD)?).ok()?;
    let is_valid = request.needs_grant()
        && (grant.client, grant.table.as_deref()) == (client, request.table())
        && state.time <= grant.not_after
        && grant.verify(service, &state.configurations.current().administrator);
    let head = [HEAD, &encode(&state.programs.next_number())].concat();
    is_valid.then(|| HostCommand { caller: GRANTED, command: request.after(&head) })
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;

    use super::*;
    use crate::common::{ADMINISTRATOR, genesis, key};

    #[test]
    fn a_grant_counts_only_from_the_administrator_for_its_client_table_and_time() {
        let genesis = genesis(ProtocolName::Pbft, 1);
        let (service, client) = (genesis.service(), |seed| ClientId(key(seed).public()));
        let counts = |signer, holder, table: Option<&str>, not_after| {
            let state = SystemState { time: Timestamp(7), ..SystemState::new(&genesis) };
            let table = table.map(String::from);
            let grant = Grant::sign(&key(signer), service, client(holder), table, Timestamp(not_after));
            let command = Request::Describe("beds".into()).after(&grant.head());
            granted(&state, service, client(50), &command).is_some()
        };
        assert!(counts(ADMINISTRATOR, 50, Some("beds"), 7));
        assert!(!counts(50, 50, Some("beds"), 7));
        assert!(!counts(ADMINISTRATOR, 51, Some("beds"), 7));
        assert!(!counts(ADMINISTRATOR, 50, Some("wards"), 7));
        assert!(!counts(ADMINISTRATOR, 50, None, 7));
        assert!(!counts(ADMINISTRATOR, 50, Some("beds"), 6));
    }
}
