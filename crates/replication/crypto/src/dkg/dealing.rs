//! A participant's contribution to the key: a public polynomial, and an encrypted share for each participant.

use borsh::{BorshDeserialize, BorshSerialize};
use zeroize::Zeroize;

use super::encryption::{PointBytes, Route};
use super::proof::{Pair, Proof};
use super::setup::{PARTICIPANTS_MAX, Setup};
use crate::Digest;
use crate::curve::{self, Point, Polynomial, Scalar};
use crate::threshold::KeyShare;

/// A dealing. The caller authenticates its dealer. Each participant checks its own share after decryption.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Dealing {
    /// The coefficients of the polynomial times the generator, lowest first. There are exactly `threshold`.
    pub commitment: Vec<PointBytes>,
    /// R = r*G, the dealer's half of the key exchange that encrypts the shares.
    pub ephemeral: PointBytes,
    /// The share of each participant: 32 bytes big endian, encrypted with the key stream of r*E.
    pub shares: Vec<[u8; 32]>,
    /// Proves that the dealer knows the constant term, so it cannot cancel the dealings of others.
    pub constant_proof: Proof,
    /// Proves that the dealer knows r. Otherwise R could be derived from that of another dealer, and a
    /// complaint would decrypt the shares of that one.
    pub ephemeral_proof: Proof,
}

/// The secret from which dealings are made: 32 bytes from a secure random source, kept until the ceremony
/// ends. Wiped when dropped, and never printed.
#[derive(Clone)]
pub struct DealingSeed(pub [u8; 32]);

impl DealingSeed {
    /// The seed from which the holder of `share` deals it again. It is erased with the share. A seed that
    /// outlived the share would reveal it, together with one share of the dealing.
    #[must_use]
    pub fn of(share: &KeyShare) -> DealingSeed {
        DealingSeed(Digest::of("SMRCLOUD-DKG-SHARE-SEED-V1", &[&*share.to_secret_bytes()]).0)
    }

    /// The next seed, which does not reveal this one.
    #[must_use]
    pub fn next(&self) -> DealingSeed {
        DealingSeed(Digest::of("SMRCLOUD-DKG-NEXT-SEED-V1", &[&self.0]).0)
    }
}

impl Drop for DealingSeed {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

impl std::fmt::Debug for DealingSeed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DealingSeed(..)")
    }
}

impl Dealing {
    /// Makes the dealing of participant `dealer`. It follows from the arguments, so a dealer that restarts
    /// repeats itself instead of equivocating. The seed must therefore be kept until the ceremony ends. A
    /// seed may serve several ceremonies, since the secrets also depend on `setup`.
    #[must_use]
    pub fn make(setup: &Setup, dealer: u16, secret_seed: &[u8; 32]) -> Dealing {
        Dealing::with_constant(setup, dealer, secret_seed, None)
    }

    /// Makes the dealing of the participant with this share of a key, which shares the same key again; see
    /// [`super::Resharing`].
    #[must_use]
    pub fn of_share(setup: &Setup, share: &KeyShare, secret_seed: &[u8; 32]) -> Dealing {
        Dealing::with_constant(setup, share.index(), secret_seed, Some(share.secret()))
    }

    fn with_constant(
        setup: &Setup,
        dealer: u16,
        secret_seed: &[u8; 32],
        constant: Option<Scalar>,
    ) -> Dealing {
        let ceremony = setup.digest();
        let secret = |purpose: &[u8], place: u16| {
            let parts: [&[u8]; 5] =
                [secret_seed, &ceremony.0, &dealer.to_le_bytes(), purpose, &place.to_le_bytes()];
            Scalar::derive("SMRCLOUD-DKG-DEALING-SECRET-V1", &parts)
        };
        let first = constant.unwrap_or_else(|| secret(b"coefficient", 0));
        let others = (1..setup.threshold).map(|power| secret(b"coefficient", power));
        let polynomial = Polynomial(std::iter::once(first).chain(others).collect());
        let ephemeral = secret(b"ephemeral", 0);
        let commitment: Vec<Point> = polynomial.0.iter().map(|c| Point::generator().times(c)).collect();
        let commitment: Vec<PointBytes> = commitment.iter().map(|point| PointBytes(point.encode())).collect();
        let public = Point::generator().times(&ephemeral);
        let statement = statement(&ceremony, dealer, &commitment, &PointBytes(public.encode()));
        let prove = |secret: &Scalar, purpose: Purpose| {
            let pair = Pair { base: Point::generator(), image: Point::generator().times(secret) };
            Proof::make(secret, &purpose.of(&statement), &[pair])
        };
        let keys = setup.encryption_keys.iter().take(PARTICIPANTS_MAX);
        let shares = (0..).zip(keys).map(|(participant, key)| {
            let route = Route { setup: ceremony, dealer, participant };
            let share = polynomial.share_of(participant);
            // This participant could decrypt nothing, and a setup with such a key is refused.
            key.point().map_or([0; 32], |key| *route.apply_stream(&key.times(&ephemeral), &share.to_bytes()))
        });
        Dealing {
            shares: shares.collect(),
            constant_proof: prove(&polynomial.0[0], Purpose::Constant),
            ephemeral_proof: prove(&ephemeral, Purpose::Ephemeral),
            commitment,
            ephemeral: PointBytes(public.encode()),
        }
    }

    /// Checks the public part of a dealing of `dealer`. Takes 0.5 ms, and 70 us per coefficient.
    ///
    /// # Errors
    /// The first fault.
    pub(super) fn check(&self, setup: &Setup, dealer: u16) -> Result<(), BadDealing> {
        let (coefficients, threshold) = (self.commitment.len(), usize::from(setup.threshold));
        if coefficients != threshold {
            return Err(BadDealing::Degree { coefficients, threshold });
        }
        let (shares, participants) = (self.shares.len(), setup.participants());
        if shares != participants {
            return Err(BadDealing::Shares { shares, participants });
        }
        let points = self.points().ok_or(BadDealing::Point)?;
        let ephemeral = Point::decode_key(&self.ephemeral.0).ok_or(BadDealing::Ephemeral)?;
        let constant = points.first().filter(|point| !point.is_identity()).ok_or(BadDealing::Constant)?;
        if points.last().is_none_or(Point::is_identity) {
            return Err(BadDealing::Degree { coefficients: coefficients - 1, threshold });
        }
        let statement = statement(&setup.digest(), dealer, &self.commitment, &self.ephemeral);
        let verify = |proof: &Proof, purpose: Purpose, image: Point| {
            proof.verify(&purpose.of(&statement), &[Pair { base: Point::generator(), image }])
        };
        if !verify(&self.constant_proof, Purpose::Constant, *constant) {
            return Err(BadDealing::ConstantProof);
        }
        if !verify(&self.ephemeral_proof, Purpose::Ephemeral, ephemeral) {
            return Err(BadDealing::EphemeralProof);
        }
        Ok(())
    }

    /// The decoded coefficients. `None` if one is invalid.
    pub(super) fn points(&self) -> Option<Vec<Point>> {
        self.commitment.iter().map(|bytes| Point::decode(&bytes.0)).collect()
    }

    /// Decrypts the share on `route` with the shared point. `None` if it does not fit the polynomial.
    pub(super) fn open(&self, route: Route, shared: &Point) -> Option<Scalar> {
        let sealed = self.shares.get(usize::from(route.participant))?;
        let share = Scalar::from_bytes(&route.apply_stream(shared, sealed))?;
        let expected = curve::public_share_of(&self.points()?, route.participant);
        (Point::generator().times(&share) == expected).then_some(share)
    }
}

/// The statement that both proofs cover. It leaves out the shares, which are
/// checked one by one after decryption.
fn statement(ceremony: &Digest, dealer: u16, commitment: &[PointBytes], ephemeral: &PointBytes) -> Digest {
    Digest::of_value("SMRCLOUD-DKG-DEALING-V1", &(ceremony, dealer, commitment, ephemeral))
}

#[derive(Clone, Copy)]
enum Purpose {
    Constant,
    Ephemeral,
}

impl Purpose {
    fn of(self, statement: &Digest) -> Digest {
        let tag = match self {
            Purpose::Constant => "SMRCLOUD-DKG-CONSTANT-V1",
            Purpose::Ephemeral => "SMRCLOUD-DKG-EPHEMERAL-V1",
        };
        Digest::of(tag, &[&statement.0])
    }
}

/// A fault in the public part of a dealing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadDealing {
    /// A polynomial of another degree would change the number of signers needed.
    #[error("a polynomial of {coefficients} coefficients, but {threshold} are asked for")]
    Degree {
        /// Number of coefficients, without a leading zero.
        coefficients: usize,
        threshold: usize,
    },
    #[error("{shares} shares for {participants} participants")]
    Shares { shares: usize, participants: usize },
    #[error("a coefficient is no point of the group")]
    Point,
    /// The ephemeral key is the identity or no point of the group.
    #[error("the ephemeral key is no key")]
    Ephemeral,
    /// The constant term is zero, so the dealing would add nothing to the key.
    #[error("the constant term is the identity")]
    Constant,
    #[error("the proof of the constant term does not hold")]
    ConstantProof,
    #[error("the proof of the ephemeral key does not hold")]
    EphemeralProof,
    /// The dealer has to deal its share of the present key.
    #[error("the constant term is not the dealer's share of the present key")]
    OtherShare,
}
