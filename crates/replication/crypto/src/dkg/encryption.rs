//! Encryption of shares: a hashed Diffie-Hellman exchange between the dealer's ephemeral key and the
//! participant's key. The participant can later reveal the shared point, and prove that it is right.

use borsh::{BorshDeserialize, BorshSerialize};
use zeroize::Zeroizing;

use crate::Digest;
use crate::curve::{Point, Scalar};

/// Decrypts the shares of one participant. Wiped when dropped, and never printed. It must be fresh for each
/// epoch, because it reveals the participant's share to everyone with the transcript.
pub struct DecryptionKey {
    secret: Scalar,
    public: EncryptionKey,
}

impl DecryptionKey {
    /// Derives the key from `seed`, which must come from a secure random source and be kept secret.
    #[must_use]
    pub fn from_seed(seed: &[u8; 32]) -> DecryptionKey {
        let secret = Scalar::derive("SMRCLOUD-DKG-DECRYPTION-KEY-V1", &[seed]);
        DecryptionKey { public: EncryptionKey(Point::generator().times(&secret).encode()), secret }
    }

    #[must_use]
    pub fn public(&self) -> EncryptionKey {
        self.public
    }

    pub(super) fn scalar(&self) -> &Scalar {
        &self.secret
    }
}

impl std::fmt::Debug for DecryptionKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "DecryptionKey(of {:?})", self.public())
    }
}

/// The key to which dealers encrypt a participant's shares. The 48 bytes may be no valid point. A proof of
/// possession is not needed; [`crate::dkg`] explains why.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, BorshSerialize, BorshDeserialize)]
pub struct EncryptionKey(pub [u8; 48]);

crate::hex::hex_bytes!(EncryptionKey, 48);

impl EncryptionKey {
    /// Whether the bytes are a valid key: a point of prime order, and not the identity. 70 us.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        self.point().is_some()
    }

    pub(super) fn point(&self) -> Option<Point> {
        Point::decode_key(&self.0)
    }
}

/// An encoded point of G1. The 48 bytes may be no valid point.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct PointBytes(pub [u8; 48]);

crate::hex::hex_bytes!(PointBytes, 48);

/// The ceremony, dealer and receiver of a share.
#[derive(Clone, Copy)]
pub(super) struct Route {
    pub(super) setup: Digest,
    pub(super) dealer: u16,
    pub(super) participant: u16,
}

impl Route {
    /// Encrypts or decrypts a share, which is the same operation. The result is not authenticated; the
    /// dealer's commitment serves to check it.
    pub(super) fn apply_stream(&self, shared: &Point, share: &[u8; 32]) -> Zeroizing<[u8; 32]> {
        let parts: [&[u8]; 4] =
            [&self.setup.0, &self.dealer.to_le_bytes(), &self.participant.to_le_bytes(), &shared.encode()];
        let stream = Zeroizing::new(Digest::of("SMRCLOUD-DKG-SHARE-V1", &parts).0);
        let mut applied = Zeroizing::new(*share);
        applied.iter_mut().zip(stream.iter()).for_each(|(byte, mask)| *byte ^= mask);
        applied
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decryption_key_does_not_show_itself() {
        let key = DecryptionKey::from_seed(&[7; 32]);
        let secret = key.secret.to_bytes();
        let text = format!("{key:?}");
        assert!(
            !text.contains("07070707") && !text.contains(&format!("{:02x}{:02x}", secret[0], secret[1])),
            "{text}"
        );
    }

    #[test]
    fn a_share_opens_on_its_own_route_only() {
        let route = Route { setup: Digest::default(), dealer: 1, participant: 2 };
        let shared = Point::generator();
        let sealed = route.apply_stream(&shared, &[9; 32]);
        assert_eq!(*route.apply_stream(&shared, &sealed), [9; 32]);
        for other in [
            Route { dealer: 2, participant: 1, ..route },
            Route { participant: 3, ..route },
            Route { setup: Digest([1; 32]), ..route },
        ] {
            assert_ne!(*other.apply_stream(&shared, &sealed), [9; 32]);
        }
    }
}
