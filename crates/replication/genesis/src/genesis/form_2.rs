//! A stored genesis of a service whose application begins with the state of an earlier service.
//!
//! ```text
//!   4 bytes 0xff | digest of the state | the first configuration, in form 1
//! ```
//!
//! Form 1 begins with the length of a name, which is never that large.

use smr_crypto::Digest;
use smr_wire::codec::CodecError;

use super::FirstConfiguration;

const MARK: [u8; 4] = [0xff; 4];

/// `None` if the bytes have another form.
pub(super) fn read(bytes: &[u8]) -> Result<Option<(FirstConfiguration, Digest)>, CodecError> {
    let Some(rest) = bytes.strip_prefix(&MARK) else { return Ok(None) };
    let (initial, first) = smr_wire::decode(rest, rest.len())?;
    Ok(Some((first, initial)))
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;

    use super::*;
    use crate::common::genesis;
    use crate::genesis::Genesis;

    #[test]
    fn the_forms_without_a_format_are_read_and_keep_their_bytes() {
        let first = FirstConfiguration::clone(&genesis(ProtocolName::Pbft, 1));
        let with_state = smr_wire::encode(&(MARK, Digest([1; 32]), &first));
        for (bytes, initial) in [(smr_wire::encode(&first), None), (with_state, Some(&Digest([1; 32])))] {
            let read = Genesis::read(bytes.clone()).expect("a genesis");
            assert_eq!((&*read, read.initial_state(), read.bytes()), (&first, initial, &bytes[..]));
        }
    }
}
