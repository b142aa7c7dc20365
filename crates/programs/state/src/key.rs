//! Encodings of table keys whose byte order is the order of the keys. So a search in a page decodes nothing.

use std::borrow::Cow;

use smr_crypto::PublicKey;
use smr_wire::ClientId;

/// A key, or a borrowed form of one for lookups: `str` for `String`, `[u8]` for `Vec<u8>`.
pub trait KeyBytes {
    /// The type of the table's keys.
    type Of: Key;

    /// The encoding of the key. Encodings must be unique, and their byte order must be the order of the keys.
    fn key_bytes(&self) -> Cow<'_, [u8]>;

    /// Whether it is or contains `None`. Such fields are never duplicates in a unique index.
    fn has_none(&self) -> bool {
        false
    }
}

/// A type that can be the key of a [`super::Table`].
pub trait Key: KeyBytes<Of = Self> + Sized + Send + Sync + 'static {
    /// The least encoding of a key that does not begin with `None`.
    #[doc(hidden)]
    const AFTER_NONE: &'static [u8] = &[];

    /// Decodes a key. `None` if the bytes are not an encoding.
    fn from_key_bytes(bytes: &[u8]) -> Option<Self>;
}

impl KeyBytes for [u8] {
    type Of = Vec<u8>;

    fn key_bytes(&self) -> Cow<'_, [u8]> {
        Cow::Borrowed(self)
    }
}

impl<Q: KeyBytes + ?Sized> KeyBytes for &Q {
    type Of = Q::Of;

    fn key_bytes(&self) -> Cow<'_, [u8]> {
        Q::key_bytes(self)
    }
}

impl KeyBytes for Vec<u8> {
    type Of = Vec<u8>;

    fn key_bytes(&self) -> Cow<'_, [u8]> {
        Cow::Borrowed(self)
    }
}

impl Key for Vec<u8> {
    fn from_key_bytes(bytes: &[u8]) -> Option<Vec<u8>> {
        Some(bytes.to_vec())
    }
}

impl KeyBytes for str {
    type Of = String;

    fn key_bytes(&self) -> Cow<'_, [u8]> {
        Cow::Borrowed(self.as_bytes())
    }
}

impl KeyBytes for String {
    type Of = String;

    fn key_bytes(&self) -> Cow<'_, [u8]> {
        Cow::Borrowed(self.as_bytes())
    }
}

impl Key for String {
    fn from_key_bytes(bytes: &[u8]) -> Option<String> {
        std::str::from_utf8(bytes).ok().map(str::to_owned)
    }
}

impl<const N: usize> KeyBytes for [u8; N] {
    type Of = [u8; N];

    fn key_bytes(&self) -> Cow<'_, [u8]> {
        Cow::Borrowed(self)
    }
}

impl<const N: usize> Key for [u8; N] {
    fn from_key_bytes(bytes: &[u8]) -> Option<[u8; N]> {
        bytes.try_into().ok()
    }
}

impl KeyBytes for ClientId {
    type Of = ClientId;

    fn key_bytes(&self) -> Cow<'_, [u8]> {
        self.0.0.key_bytes()
    }
}

impl Key for ClientId {
    fn from_key_bytes(bytes: &[u8]) -> Option<ClientId> {
        <[u8; 32]>::from_key_bytes(bytes).map(|bytes| ClientId(PublicKey(bytes)))
    }
}

/// The key of the single entry of a [`super::Cell`].
impl KeyBytes for () {
    type Of = ();

    fn key_bytes(&self) -> Cow<'_, [u8]> {
        Cow::Borrowed(&[])
    }
}

impl Key for () {
    fn from_key_bytes(bytes: &[u8]) -> Option<()> {
        bytes.is_empty().then_some(())
    }
}

/// Begins the encoding of `Some`. That of `None` is empty, so it sorts first.
const SOME: &[u8] = &[1];

impl<Q: KeyBytes> KeyBytes for Option<Q> {
    type Of = Option<Q::Of>;

    fn key_bytes(&self) -> Cow<'_, [u8]> {
        self.as_ref().map(|key| [SOME, &key.key_bytes()].concat()).unwrap_or_default().into()
    }

    fn has_none(&self) -> bool {
        self.as_ref().is_none_or(Q::has_none)
    }
}

impl<K: Key> Key for Option<K> {
    const AFTER_NONE: &'static [u8] = SOME;

    fn from_key_bytes(bytes: &[u8]) -> Option<Option<K>> {
        if bytes.is_empty() { Some(None) } else { K::from_key_bytes(bytes.strip_prefix(SOME)?).map(Some) }
    }
}

macro_rules! whole_numbers {
    ($($number:ty, $lowest:expr;)*) => {$(
        impl KeyBytes for $number {
            type Of = $number;

            fn key_bytes(&self) -> Cow<'_, [u8]> {
                // Big endian and with the lowest number as zero, so that bytes sort like numbers.
                Cow::Owned((self ^ $lowest).to_be_bytes().to_vec())
            }
        }

        impl Key for $number {
            fn from_key_bytes(bytes: &[u8]) -> Option<$number> {
                Some(<$number>::from_be_bytes(bytes.try_into().ok()?) ^ $lowest)
            }
        }
    )*};
}

whole_numbers! {
    u8, 0; u16, 0; u32, 0; u64, 0; u128, 0;
    i8, i8::MIN; i16, i16::MIN; i32, i32::MIN; i64, i64::MIN; i128, i128::MIN;
}

/// Ends the first half of a pair. It sorts before an escaped zero, which sorts before every other byte.
const END: [u8; 2] = [0, 1];
/// An escaped zero in the first half of a pair.
const ZERO: [u8; 2] = [0, 255];

impl<A: KeyBytes, B: KeyBytes> KeyBytes for (A, B) {
    type Of = (A::Of, B::Of);

    fn key_bytes(&self) -> Cow<'_, [u8]> {
        Cow::Owned(pair(&self.0.key_bytes(), &self.1.key_bytes()))
    }

    fn has_none(&self) -> bool {
        self.0.has_none() || self.1.has_none()
    }
}

pub(super) fn pair(first: &[u8], second: &[u8]) -> Vec<u8> {
    let mut bytes = escaped(first, END.len() + second.len());
    bytes.extend(END);
    bytes.extend_from_slice(second);
    bytes
}

/// The first half of a pair without its end, with capacity for `more` bytes.
pub(super) fn escaped(first: &[u8], more: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(first.len() + more);
    for byte in first {
        if *byte == 0 { bytes.extend(ZERO) } else { bytes.push(*byte) }
    }
    bytes
}

impl<A: Key, B: Key> Key for (A, B) {
    const AFTER_NONE: &'static [u8] = A::AFTER_NONE;

    fn from_key_bytes(bytes: &[u8]) -> Option<(A, B)> {
        let (mut first, mut rest) = (Vec::new(), bytes);
        loop {
            match rest {
                [0, 1, second @ ..] => {
                    return Some((A::from_key_bytes(&first)?, B::from_key_bytes(second)?));
                }
                [0, 255, after @ ..] => {
                    first.push(0);
                    rest = after;
                }
                [0, ..] | [] => return None,
                [byte, after @ ..] => {
                    first.push(*byte);
                    rest = after;
                }
            }
        }
    }
}

/// The beginning of keys of type `K`, for [`super::Table::prefix`].
///
/// | keys | prefix | selects |
/// | --- | --- | --- |
/// | `String`, `Vec<u8>` | `"mon/"`, `b"mon/"` | keys that begin so |
/// | `(A, B)` | `&("Ann",)` | pairs with this first half |
/// | `(A, B)` | `&("Ann", "mon/")` | those of them whose second half begins so |
pub trait Prefix<K> {
    /// The bytes with which the encodings of exactly these keys begin.
    fn prefix_bytes(&self) -> Cow<'_, [u8]>;
}

macro_rules! own_prefixes {
    ($($prefix:ty, $key:ty;)*) => {$(
        impl Prefix<$key> for $prefix {
            fn prefix_bytes(&self) -> Cow<'_, [u8]> {
                self.key_bytes()
            }
        }
    )*};
}

own_prefixes! { str, String; String, String; [u8], Vec<u8>; Vec<u8>, Vec<u8>; }

impl<const N: usize> Prefix<Vec<u8>> for [u8; N] {
    fn prefix_bytes(&self) -> Cow<'_, [u8]> {
        Cow::Borrowed(self)
    }
}

impl<K, P: Prefix<K> + ?Sized> Prefix<K> for &P {
    fn prefix_bytes(&self) -> Cow<'_, [u8]> {
        P::prefix_bytes(self)
    }
}

impl<A, B, Q: KeyBytes<Of = A>> Prefix<(A, B)> for (Q,) {
    fn prefix_bytes(&self) -> Cow<'_, [u8]> {
        Cow::Owned(pair(&self.0.key_bytes(), &[]))
    }
}

impl<A, B, Q: KeyBytes<Of = A>, P: Prefix<B>> Prefix<(A, B)> for (Q, P) {
    fn prefix_bytes(&self) -> Cow<'_, [u8]> {
        Cow::Owned(pair(&self.0.key_bytes(), &self.1.prefix_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_order<K: Key + Ord + Clone + std::fmt::Debug>(mut keys: Vec<K>) {
        keys.sort();
        keys.dedup();
        for pair in keys.windows(2) {
            assert!(pair[0].key_bytes() < pair[1].key_bytes(), "{pair:?}");
        }
        for key in keys {
            assert_eq!(K::from_key_bytes(&key.key_bytes()), Some(key));
        }
    }

    #[test]
    fn encodings_are_in_the_order_of_the_keys_and_read_back() {
        let numbers = [i64::MIN, -256, -1, 0, 1, 255, 256, i64::MAX];
        in_order(numbers.to_vec());
        in_order(vec![0_u32, 1, 255, 256, u32::MAX]);
        let words = ["", "\0", "\0\0", "\0\u{1}", "\u{1}", "a", "a\0", "a\0b", "a\u{1}", "ab", "b", "\u{7f}"];
        in_order(words.map(str::to_owned).to_vec());
        let pairs = |first: &str| words.map(|second| (first.to_owned(), second.to_owned()));
        in_order(words.iter().flat_map(|first| pairs(first)).collect());
        let pairs = |first: i64| words.map(|second| (first, second.to_owned()));
        in_order(numbers.iter().flat_map(|first| pairs(*first)).collect());
        let optional = [None, Some(String::new()), Some("\0".to_owned()), Some("a".to_owned())];
        let pairs = |first: &Option<String>| [None, Some(-1), Some(0)].map(|second| (first.clone(), second));
        in_order(optional.iter().flat_map(pairs).collect());
    }

    #[test]
    fn a_prefix_of_pairs_names_the_whole_first_half() {
        let keys =
            [("an", "x"), ("ann", ""), ("ann", "mon"), ("ann", "tue"), ("ann\0", "mon"), ("anna", "m")];
        let selected = |prefix: &dyn Prefix<(String, String)>| -> Vec<usize> {
            (0..keys.len()).filter(|at| keys[*at].key_bytes().starts_with(&prefix.prefix_bytes())).collect()
        };
        assert_eq!((selected(&("ann",)), selected(&("ann", "m"))), (vec![1, 2, 3], vec![2]));
    }

    #[test]
    fn bytes_that_are_no_encoding_are_refused() {
        assert_eq!(u16::from_key_bytes(&[1]), None);
        assert_eq!(String::from_key_bytes(&[255]), None);
        for bad in [&[][..], &[1], &[0], &[0, 2], &[1, 0, 255]] {
            assert_eq!(<(Vec<u8>, Vec<u8>)>::from_key_bytes(bad), None, "{bad:?}");
        }
    }
}
