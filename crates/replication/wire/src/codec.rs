//! The one encoding of all messages and stored values: borsh, with a limit on the size.
//!
//! - Borsh is canonical, so a decoded value has the same digest as at its sender. Signatures cover such
//!   digests.
//! - Borsh refuses trailing bytes, and allocates no more for a list than the bytes that carry it. So a limit
//!   on the frame also limits the memory for decoding.

use borsh::{BorshDeserialize, BorshSerialize};

/// Encodes `value`.
///
/// # Panics
/// Never, as writing to memory cannot fail.
#[must_use]
pub fn encode<T: BorshSerialize + ?Sized>(value: &T) -> Vec<u8> {
    // Without the capacity, a value of megabytes is copied several times while the vector grows.
    let mut bytes = Vec::with_capacity(encoded_len(value));
    encode_onto(&mut bytes, value);
    bytes
}

/// Appends the encoding of `value` to `bytes`.
///
/// # Panics
/// Never, as [`encode`].
pub fn encode_onto<T: BorshSerialize + ?Sized>(bytes: &mut Vec<u8>, value: &T) {
    value.serialize(bytes).expect("writing to memory cannot fail");
}

/// Length of the encoding of `value`, in bytes.
///
/// # Panics
/// Never, as [`encode`].
#[must_use]
pub fn encoded_len<T: BorshSerialize + ?Sized>(value: &T) -> usize {
    borsh::object_length(value).expect("counting cannot fail")
}

/// Decodes `bytes`, which must hold exactly one value.
///
/// # Errors
/// [`CodecError::TooLong`] above `bytes_max`, [`CodecError::Malformed`] for anything but exactly one value.
pub fn decode<T: BorshDeserialize>(bytes: &[u8], bytes_max: usize) -> Result<T, CodecError> {
    if bytes.len() > bytes_max {
        return Err(CodecError::TooLong { bytes: bytes.len(), bytes_max });
    }
    T::try_from_slice(bytes).map_err(|error| CodecError::Malformed(error.to_string()))
}

/// Reason why bytes could not be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// There are more bytes than the limit allows.
    #[error("{bytes} bytes, but at most {bytes_max} are accepted here")]
    TooLong {
        /// Number of bytes received.
        bytes: usize,
        /// Largest number of bytes that the caller accepts.
        bytes_max: usize,
    },
    /// The bytes are not the encoding of such a value.
    #[error("not a valid encoding: {0}")]
    Malformed(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trailing_missing_and_surplus_bytes_are_refused() {
        let bytes = encode(&(1u64, vec![1u8, 2]));
        assert_eq!(decode::<(u64, Vec<u8>)>(&bytes, 100), Ok((1, vec![1, 2])));
        assert!(decode::<(u64, Vec<u8>)>(&bytes[1..], 100).is_err());
        assert!(decode::<(u64, Vec<u8>)>(&[&bytes[..], &[0]].concat(), 100).is_err());
        assert!(matches!(decode::<(u64, Vec<u8>)>(&bytes, 5), Err(CodecError::TooLong { .. })));
    }

    #[test]
    fn a_wrong_length_costs_no_memory() {
        let bytes = u32::MAX.to_le_bytes();
        assert!(decode::<Vec<u64>>(&bytes, 100).is_err());
    }
}
