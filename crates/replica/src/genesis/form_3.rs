//! The genesis of a service that begins at a later version than that of release 0.1.0.
//!
//! ```text
//!   0xfe 0xff 0xff 0xff | version | digest of the initial state, if any | the first configuration, in form 1
//! ```
//!
//! From release 0.4.0 on, the setting `confirm` follows if it is set.
//!
//! Releases 0.1.0 and 0.2.0 take the mark for the length of a name, and refuse it.

use borsh::BorshDeserialize;
use smr_crypto::Digest;

use super::{FirstConfiguration, UnreadableGenesis};
use crate::parameters::version::Version;

const MARK: [u8; 4] = [0xfe, 0xff, 0xff, 0xff];

type Fields = (Version, Option<Digest>, FirstConfiguration);

pub(super) fn write(first: &FirstConfiguration, version: Version, initial: Option<Digest>) -> Vec<u8> {
    let mut bytes = smr_wire::encode(&(MARK, version, initial, first));
    if first.config.confirm > 0 {
        smr_wire::encode_onto(&mut bytes, &first.config.confirm);
    }
    bytes
}

/// `None` if the bytes have another form.
pub(super) fn read(bytes: &[u8]) -> Result<Option<Fields>, UnreadableGenesis> {
    let Some(rest) = bytes.strip_prefix(&MARK) else { return Ok(None) };
    // The version stands first, so that it is found whatever else a later one has changed.
    if let Ok(version) = Version::deserialize(&mut &rest[..]) {
        version.followed()?;
    }
    if let Ok(((version, initial, mut first), confirm)) = smr_wire::decode::<(Fields, u32)>(rest, rest.len())
    {
        first.config.confirm = confirm;
        return Ok(Some((version, initial, first)));
    }
    Ok(Some(smr_wire::decode(rest, rest.len())?))
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;

    use super::*;
    use crate::Genesis;
    use crate::common::genesis;
    use crate::genesis::form_2;
    use crate::parameters::version::Outdated;

    fn first() -> FirstConfiguration {
        FirstConfiguration::clone(&genesis(ProtocolName::Pbft, 1))
    }

    #[test]
    fn the_first_version_is_part_of_the_identity_of_the_service() {
        let mut services = std::collections::BTreeSet::new();
        for version in [Version::V0_1_0, Version::V0_2_0, Version::V0_3_0] {
            for written in
                [Genesis::new(first(), version), Genesis::with_state(first(), version, Digest([7; 32]))]
            {
                let read = Genesis::read(written.bytes().to_vec()).expect("just written");
                assert_eq!((&read, read.version()), (&written, version));
                assert!(services.insert(read.service()), "{version}");
            }
        }
    }

    #[test]
    fn the_readers_of_earlier_releases_refuse_it() {
        let bytes = write(&first(), Version::V0_3_0, None);
        assert_eq!(form_2::read(&bytes), Ok(None));
        assert!(smr_wire::decode::<FirstConfiguration>(&bytes, bytes.len()).is_err());
    }

    #[test]
    fn a_version_that_this_program_does_not_follow_is_refused_before_the_rest_is_read() {
        for version in [Version(5), Version(Version::LATEST.0 + 1)] {
            let bytes = smr_wire::encode(&(MARK, version));
            assert_eq!(Genesis::read(bytes), Err(UnreadableGenesis::Outdated(Outdated(version))));
        }
    }
}
