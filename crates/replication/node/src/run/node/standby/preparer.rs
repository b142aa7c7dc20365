//! The replica's side of a [preparer](crate::process::preparer).

use std::io::{self, BufReader, Read};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Stdio};
use std::thread::{self, JoinHandle};

use borsh::BorshDeserialize;
use smr_crypto::Digest;
use smr_replica::swap::Standby;
use smr_state::Chunk;
use smr_state::hosting::{Needs, Stored};

use crate::dir::{delivered, program};
use crate::run::parent_link;
use crate::run::preparer_messages::{Hello, Pass, Reply, Turn, VERB};

/// Most bytes of its standard error that explain an exit.
const ERROR_BYTES_MAX: u64 = 4096;

/// Dropping it kills the process.
pub(super) struct Preparer {
    child: Child,
    socket: BufReader<UnixStream>,
    errors: Option<JoinHandle<String>>,
    /// Those of the last pass. They keep their addresses in use.
    chunks: Vec<Chunk>,
}

/// Dropping it ends each wait for the preparer.
pub(super) struct Hangup(UnixStream);

impl Preparer {
    pub(super) fn start(program: Digest) -> io::Result<(Preparer, Hangup)> {
        let mut command = program::command(&delivered::file(program));
        command.arg(VERB).stdout(Stdio::null()).stderr(Stdio::piped());
        let (mut child, socket) = parent_link::spawn(command)?;
        let errors = child.stderr.take().map(|pipe| thread::spawn(|| beginning(pipe)));
        let preparer = Preparer { child, socket: BufReader::new(socket), errors, chunks: Vec::new() };
        let hangup = Hangup(preparer.socket.get_ref().try_clone()?);
        Ok((preparer, hangup))
    }

    /// An answer shows that this machine can run the program.
    pub(super) fn greet(&mut self, dir: &Path, standby: Standby) -> Result<Needs, String> {
        let hello = Hello { dir: dir.as_os_str().as_encoded_bytes().to_vec(), standby };
        parent_link::send(self.socket.get_ref(), &hello).map_err(|_| self.exit())?;
        self.receive()
    }

    /// `on_rows` gets the number of rows that were converted since its last call.
    pub(super) fn pass(&mut self, rows: &Stored, turn: Turn, on_rows: &dyn Fn(u64)) -> Result<(), String> {
        let previous = std::mem::replace(&mut self.chunks, rows.chunks());
        let pass = Pass::of(&self.chunks, &previous, turn);
        parent_link::send(self.socket.get_ref(), &pass).map_err(|_| self.exit())?;
        loop {
            match self.receive()? {
                Reply::Rows(rows) => on_rows(rows),
                Reply::Done(done) => return done,
            }
        }
    }

    fn receive<T: BorshDeserialize>(&mut self) -> Result<T, String> {
        T::deserialize_reader(&mut self.socket).map_err(|_| self.exit())
    }

    /// Why the socket has failed. The kill changes the status only after a [`Hangup`].
    fn exit(&mut self) -> String {
        let _ = self.child.kill();
        let status = self.child.wait().map_or_else(|error| error.to_string(), |status| status.to_string());
        let errors = self.errors.take().and_then(|reader| reader.join().ok()).unwrap_or_default();
        format!("it ends with {status}: {errors}")
    }
}

impl Drop for Preparer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Hangup {
    fn drop(&mut self) {
        let _ = self.0.shutdown(std::net::Shutdown::Both);
    }
}

/// Reads all, so that the writer never blocks.
fn beginning(mut pipe: impl Read) -> String {
    let mut bytes = Vec::new();
    let _ = pipe.by_ref().take(ERROR_BYTES_MAX).read_to_end(&mut bytes);
    let _ = io::copy(&mut pipe, &mut io::sink());
    String::from_utf8_lossy(&bytes).into_owned()
}
