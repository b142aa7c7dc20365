//! Reads that one replica answers alone. Their client shares no window with commands that wait for a quorum.

use std::time::Duration;

use crate::error::Error;
use crate::gateway::Gateway;

impl Gateway {
    /// The reply to a read at rest, from a decided state of any age.
    ///
    /// # Errors
    /// No replica has answered within `limit`; see [`smr_client::Client::connect_for_stale_reads`].
    pub async fn read_stale(&self, command: Vec<u8>, limit: Duration) -> Result<Vec<u8>, Error> {
        let answer = self.sessions.for_stale_reads().call_within(command, limit).await;
        answer.map(|proven| proven.outcome).map_err(|failure| Error::from(&failure))
    }
}
