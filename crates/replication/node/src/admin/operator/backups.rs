//! The administrator's side of a backup. What a replica sends is checked by the caller.

use borsh::BorshDeserialize;
use smr_crypto::{Digest, merkle};
use smr_wire::Slot;

use super::{Client, OperatorError};
use crate::admin::backup::{Held, Part, Question};

impl Client {
    /// Asks for the certified snapshot after `slot`, or else the newest one. The replica keeps it for this
    /// connection.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn snapshot(&mut self, slot: Slot) -> Result<Held, OperatorError> {
        self.read(Question::Snapshot { slot }).await
    }

    /// Asks for a block of leaves of the kept snapshot.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn leaves(&mut self, block: u32) -> Result<(Vec<Digest>, merkle::Path), OperatorError> {
        self.read(Question::Leaves { block }).await
    }

    /// Asks for chunks of the kept snapshot, from this one on.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn chunks(&mut self, section: u32, chunk: u8) -> Result<Vec<Part>, OperatorError> {
        self.read(Question::Chunks { section, chunk }).await
    }

    /// Asks for the stored bytes of the genesis.
    ///
    /// # Errors
    /// The connection fails, or the replica refuses.
    pub async fn genesis(&mut self) -> Result<Vec<u8>, OperatorError> {
        self.data(Question::Genesis).await
    }

    async fn read<T: BorshDeserialize>(&mut self, question: Question) -> Result<T, OperatorError> {
        let data = self.data(question).await?;
        let read = smr_wire::decode(&data, data.len());
        read.map_err(|error| OperatorError::Unexpected(error.to_string()))
    }
}
