//! The state of a host and its application.
//!
//! Release 0.1.0 began the host's header with a digest of the order of its locks, and so did later releases
//! until a service was upgraded. Format 12 has zeros there. Up to 0.4.0, an index left out the rows with a
//! null. Such an index is dropped, so the host builds it again. All else is a valid state of format 12:
//!
//! | stored by | what | in format 12 |
//! | --- | --- | --- |
//! | 0.1.0 | a waiting command without times | waits without a deadline |
//! | 0.1.0, 0.2.0 | all timers in the list | they start from there, before paged ones of the same time |
//! | up to 0.3.0 | no time of the last command | it is unknown until the next one |
//! | 0.3.0 | timers without the time at which they were set | `set-time` does not move them |
//! | 0.3.0 | a consumer without attempts, a lease of etcd without a deadline | the next use adds them |
//!
//! A log of format 11 has digests of whole states, which a replay on the converted state must reach. So a
//! state that begins with zeros must keep each byte, unless its indexes would give wrong answers.

use smr_exec::host::HostState;
use smr_state::hosting::Stored;
use smr_state::{Chunk, RestoreError};

/// The chunks of a host and its application in format 12. Those behind the header are shared, and a state of
/// format 12 stays as it is.
///
/// # Errors
/// The chunks do not begin with the state of a host.
pub fn host(chunks: &[Chunk]) -> Result<Vec<Chunk>, RestoreError> {
    let no_header = || RestoreError::new("it does not begin with the header of a host");
    let (mut header, rest) = Chunk::split_others(chunks).ok_or_else(no_header)?;
    let trace = header.first_chunk_mut::<8>().ok_or_else(no_header)?;
    let converted = if std::mem::take(trace) == [0; 8] {
        chunks.to_vec()
    } else {
        [&Chunk::before_others(&header), rest].concat()
    };
    let (_, application) = HostState::read(&converted)?;
    Ok(match Stored::without_partial_indexes(application) {
        Some(stored) => [&converted[..converted.len() - application.len()], &stored.chunks()].concat(),
        None => converted,
    })
}

#[cfg(test)]
mod tests {
    use smr_crypto::{Digest, PublicKey};
    use smr_wire::{ClientId, Slot, Timestamp, encode};

    use super::*;

    const CALLER: ClientId = ClientId(PublicKey([7; 32]));

    /// A header of release 0.1.0, with one waiting command and three timers.
    fn first_header(trace: u64, waiting: &[u8]) -> Vec<u8> {
        let place = |position: u32, path: Vec<u32>| (Slot(3), position, path, Digest::default());
        let timer = |due, position, command: &str| {
            ((Timestamp(due), place(position, vec![0])), (CALLER, command.as_bytes().to_vec()))
        };
        let timers = vec![timer(5, 2, "first"), timer(9, 0, "second"), timer(9, 1, "third")];
        encode(&(trace, vec![(place(4, Vec::new()), CALLER, waiting)], timers))
    }

    fn state(header: &[u8]) -> Vec<Chunk> {
        [Chunk::before_others(header), vec![Chunk::new(b"rows".to_vec())]].concat()
    }

    #[test]
    fn a_state_of_the_first_release_keeps_its_timers_waiting_commands_and_rows() {
        for command in [b"pay ann 5".to_vec(), vec![b'x'; 3 << 20]] {
            let old = state(&first_header(0xfeed, &command));
            assert!(HostState::read(&old).is_err());
            let new = host(&old).unwrap();
            assert!(new == state(&first_header(0, &command)));
            let (kept, application) = HostState::read(&new).unwrap();
            assert!(matches!(application, [rows] if rows.is(old.last().unwrap())));
            let timers = Vec::from_iter(kept.timers().map(|it| (it.due.0, it.command)));
            assert_eq!(timers, [(5, b"first".to_vec()), (9, b"second".to_vec()), (9, b"third".to_vec())]);
            let waiting = kept.waiting().map(|it| (it.slot, it.caller, it.command, it.deadline));
            assert!(waiting.eq([(Slot(3), CALLER, &command[..], None)]));
        }
    }

    #[test]
    fn the_headers_of_later_releases_keep_their_bytes() {
        let (mut header, no_pages) = (first_header(0, b"pay ann 5"), Vec::<u32>::new());
        let times = encode(&vec![Some((Timestamp(1), Some(Timestamp(8))))]);
        for part in [times, encode(&(&no_pages, &no_pages)), encode(&(Timestamp(2), &no_pages))] {
            header.extend(part);
            let old = state(&header);
            let new = host(&old).unwrap();
            assert!(new.len() == old.len() && new.iter().zip(&old).all(|(new, old)| new.is(old)));
            let (kept, _) = HostState::read(&new).unwrap();
            assert!(kept.waiting().map(|it| it.deadline).eq([Some(Timestamp(8))]));
        }
    }

    #[test]
    fn an_incomplete_header_is_refused() {
        let header = first_header(0xfeed, b"pay ann 5");
        assert!((0..header.len()).all(|bytes| host(&state(&header[..bytes])).is_err()));
        assert!(host(&[]).is_err());
    }
}
