//! What an agent answers to the questions about files.

use std::path::Path;

use smr_node::serve::GENESIS_FILE;
use smr_node::store::newest_slot;
use smr_transport::tls::ServerStream;
use tokio::net::TcpStream;

use super::{Failure, send};
use crate::agent::programs::Programs;
use crate::agent::protocol::Answer;
use crate::agent::transfer::{AboutFiles, Incoming, Outgoing, STORES, list};

/// Answers a question for the replica in `dir`.
pub(super) async fn answer(
    ask: AboutFiles,
    dir: &Path,
    programs: &Programs,
    stream: &mut ServerStream<TcpStream>,
) -> Result<Answer, Failure> {
    let path = match ask {
        AboutFiles::ListStores => {
            let mut files = list(dir, &STORES)?;
            if newest_slot(dir).is_none() {
                files.extend(list(dir, &[""])?.into_iter().filter(|(name, _)| name.is_in_store()));
            }
            return Ok(Answer::Files(files));
        }
        AboutFiles::Put(..) if dir.join(GENESIS_FILE).exists() => {
            return Err("its replica is a member of a service already".into());
        }
        AboutFiles::Put(name, bytes) => {
            let file = Incoming::create(name.within(dir), 0o600).await?;
            send(stream, &Answer::Done).await?;
            file.receive(bytes, stream, &mut |_| ()).await?;
            return Ok(Answer::Done);
        }
        AboutFiles::FetchProgram(program) => programs.path(program),
        AboutFiles::Fetch(name) if name.is_in_store() => name.within(dir),
        AboutFiles::Fetch(_) => return Err("only the files of a store can be fetched".into()),
    };
    let file = Outgoing::open(path).await?;
    send(stream, &Answer::Bytes(file.bytes)).await?;
    file.send(stream, &mut |_| ()).await?;
    Ok(Answer::Done)
}
