//! The socket between a process and a child that helps it. The child has its end as standard input.

use std::io::{self, BufWriter, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::process::{Child, Command};

use borsh::BorshSerialize;

/// Returns the child, and the parent's end. It takes the command, whose copy of the other end would hide
/// the exit of the child.
pub(crate) fn spawn(mut command: Command) -> io::Result<(Child, UnixStream)> {
    let (socket, other_end) = UnixStream::pair()?;
    Ok((command.stdin(OwnedFd::from(other_end)).spawn()?, socket))
}

/// The child's end.
pub(crate) fn to_parent() -> io::Result<UnixStream> {
    io::stdin().as_fd().try_clone_to_owned().map(UnixStream::from)
}

pub(crate) fn send(socket: &UnixStream, message: &impl BorshSerialize) -> io::Result<()> {
    let mut socket = BufWriter::with_capacity(1 << 16, socket);
    message.serialize(&mut socket)?;
    socket.flush()
}
