//! A command that is too large comes in pieces. It is executed as a whole, so it stays atomic.

use crate::Step;
use crate::command::Command;
use crate::reply::Refusal;

/// Most bytes of a command in pieces. Its encoding can be longer than that of etcd's request.
const BYTES_MAX: usize = 8 << 20;

/// Time after its last piece for which an upload is kept, in ms.
const KEPT_MS: u64 = 60_000;

impl Step<'_> {
    pub(crate) async fn upload(&self, id: u128, index: u16, bytes: Vec<u8>) -> Result<(), Refusal> {
        if (usize::from(index) + 1) * bytes.len() > BYTES_MAX {
            return Err(Refusal::TooLarge);
        }
        self.etcd.uploads.insert(&(id, index), &bytes).await;
        self.after(&format!("upload/{id:x}"), KEPT_MS, &Command::Abandon { id }).await;
        Ok(())
    }

    pub(crate) async fn join(&self, id: u128) -> Result<Command, Refusal> {
        let bytes = self.take_upload(id).await;
        if bytes.len() > BYTES_MAX {
            return Err(Refusal::TooLarge);
        }
        Command::decode(&bytes).ok_or(Refusal::Malformed)
    }

    pub(crate) async fn take_upload(&self, id: u128) -> Vec<u8> {
        let (pieces, mut bytes) = (Vec::from_iter(self.etcd.uploads.prefix(&(id,)).await.iter()), Vec::new());
        for (key, piece) in pieces {
            self.etcd.uploads.remove(&key).await;
            bytes.extend(piece);
        }
        bytes
    }
}
