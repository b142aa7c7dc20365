//! The genesis that new services write.
//!
//! ```text
//!   0xfe 0xff 0xff 0xff | format | digest of the initial state, if any | the first configuration, in form 1
//! ```
//!
//! The setting `confirm` follows if it is set. The format only keeps out programs that are too old.

use borsh::BorshDeserialize;
use smr_crypto::Digest;

use super::{FirstConfiguration, UnreadableGenesis};
use crate::parameters::FORMAT;

const MARK: [u8; 4] = [0xfe, 0xff, 0xff, 0xff];

type Fields = (Option<Digest>, FirstConfiguration);

pub(super) fn write(first: &FirstConfiguration, initial: Option<Digest>) -> Vec<u8> {
    let mut bytes = smr_wire::encode(&(MARK, FORMAT, initial, first));
    if first.config.confirm > 0 {
        smr_wire::encode_onto(&mut bytes, &first.config.confirm);
    }
    bytes
}

/// `None` if the bytes have another form.
pub(super) fn read(bytes: &[u8]) -> Result<Option<Fields>, UnreadableGenesis> {
    let Some(mut rest) = bytes.strip_prefix(&MARK) else { return Ok(None) };
    // The format stands first, so that it is found whatever else a later one has changed.
    if let Ok(format) = u16::deserialize(&mut rest)
        && format > FORMAT
    {
        return Err(UnreadableGenesis::Later(format));
    }
    if let Ok(((initial, mut first), confirm)) = smr_wire::decode::<(Fields, u32)>(rest, rest.len()) {
        first.config.confirm = confirm;
        return Ok(Some((initial, first)));
    }
    Ok(Some(smr_wire::decode(rest, rest.len())?))
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;

    use super::*;
    use crate::common::genesis;
    use crate::genesis::Genesis;
    use crate::parameters::config::Config;

    fn first(confirm: u32) -> FirstConfiguration {
        let config = Config { confirm, ..Config::default() };
        FirstConfiguration { config, ..FirstConfiguration::clone(&genesis(ProtocolName::Pbft, 1)) }
    }

    #[test]
    fn the_initial_state_and_confirmation_are_part_of_the_identity_of_the_service() {
        let mut services = std::collections::BTreeSet::new();
        for confirm in [0, 1] {
            let with_state = |seed| Genesis::with_state(first(confirm), Digest([seed; 32]));
            for written in [Genesis::new(first(confirm)), with_state(1), with_state(2)] {
                assert_eq!(Genesis::read(written.bytes().to_vec()).as_ref(), Ok(&written));
                assert!(services.insert(written.service()));
            }
        }
    }

    #[test]
    fn a_lower_format_is_ignored_and_a_higher_one_is_refused_before_the_rest_is_read() {
        let lower = smr_wire::encode(&(MARK, FORMAT - 1, None::<Digest>, first(0)));
        let read = Genesis::read(lower.clone()).expect("a genesis");
        assert_eq!((&*read, read.bytes()), (&first(0), &lower[..]));
        let higher = smr_wire::encode(&(MARK, FORMAT + 1));
        assert_eq!(Genesis::read(higher), Err(UnreadableGenesis::Later(FORMAT + 1)));
    }
}
