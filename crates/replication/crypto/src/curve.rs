//! BLS12-381. Only this module computes with scalars and points; the rest of the crate
//! sees bytes or the types below.
//!
//! Source of the curve and of the signature suite: draft-irtf-cfrg-bls-signature-05, minimal public keys (48
//! bytes in G1, signatures of 96 bytes in G2). The arithmetic is that of blst.
//!
//! Scalars are encoded as 32 bytes big endian and points compressed, as in the suite. Multiplications take
//! constant time, except where a comment restricts them to public values. A scalar is wiped when dropped. The
//! compiler may still leave copies in registers or on the stack.

use std::collections::BTreeSet;

use blst::blst_fp12;
use blst::min_pk::SecretKey;
use blstrs::{G1Affine, G1Projective, G2Affine, G2Projective};
use group::CurveAffine;
use group::Group;
use group::ff::Field;
use zeroize::Zeroizing;

use crate::digest::Hasher;

/// The name of the suite, which is mixed into every message. Ethereum and most libraries use this one.
const SUITE: &[u8] = b"BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_";

/// An element of the scalar field. Wiped when dropped, because most scalars are secret.
pub(crate) struct Scalar(blstrs::Scalar);

impl Scalar {
    pub(crate) fn zero() -> Scalar {
        Scalar(blstrs::Scalar::ZERO)
    }

    /// Decodes 32 bytes, big endian. `None` if they are not the canonical encoding of a scalar.
    pub(crate) fn from_bytes(bytes: &[u8; 32]) -> Option<Scalar> {
        Option::from(blstrs::Scalar::from_bytes_be(bytes)).map(Scalar)
    }

    /// The canonical encoding.
    pub(crate) fn to_bytes(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.0.to_bytes_be())
    }

    /// Derives a scalar that is pseudorandom unless all of `parts` are known. 512 bits of tagged SHA-256 are
    /// reduced, so its distance from uniform is below 2^-256.
    pub(crate) fn derive(tag: &str, parts: &[&[u8]]) -> Scalar {
        let mut wide = Zeroizing::new([0u8; 64]);
        for (half, bytes) in wide.chunks_mut(32).enumerate() {
            let mut hasher = Hasher::new(tag);
            parts.iter().for_each(|part| hasher.part(part));
            hasher.part(if half == 0 { b"high" } else { b"low" });
            bytes.copy_from_slice(&hasher.finish().0);
        }
        // Eight bytes at a time, most significant first. Each piece is a scalar without reduction.
        let base = blstrs::Scalar::from(1 << 32) * blstrs::Scalar::from(1 << 32);
        let pieces =
            wide.chunks(8).map(|piece| piece.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)));
        Scalar(pieces.fold(blstrs::Scalar::ZERO, |sum, piece| sum * base + blstrs::Scalar::from(piece)))
    }

    /// `self + other`.
    pub(crate) fn plus(&self, other: &Scalar) -> Scalar {
        Scalar(self.0 + other.0)
    }

    /// `self + factor * other`.
    pub(crate) fn plus_product(&self, factor: &Scalar, other: &Scalar) -> Scalar {
        Scalar(self.0 + factor.0 * other.0)
    }

    /// A BLS signature over `message`. `None` for the scalar zero, which is no valid key.
    pub(crate) fn sign(&self, message: &[u8]) -> Option<[u8; 96]> {
        let key = SecretKey::from_bytes(&*self.to_bytes()).ok()?;
        Some(key.sign(message, SUITE, &[]).to_bytes())
    }
}

impl Drop for Scalar {
    fn drop(&mut self) {
        self.0 = blstrs::Scalar::ZERO;
        zeroize::optimization_barrier(&self.0);
    }
}

/// A polynomial over the scalars, lowest coefficient first.
pub(crate) struct Polynomial(pub(crate) Vec<Scalar>);

impl Polynomial {
    /// The value of the polynomial at `participant + 1`. Its value at 0 is the secret.
    pub(crate) fn share_of(&self, participant: u16) -> Scalar {
        let x = Scalar(place_of(participant));
        self.0.iter().rev().fold(Scalar::zero(), |sum, coefficient| coefficient.plus_product(&sum, &x))
    }
}

/// A point of G1, the group of public keys. May be the identity.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Point(G1Projective);

impl Point {
    /// Decodes a point. `None` unless the bytes are canonical and the point is in
    /// the group of prime order. 70 us.
    pub(crate) fn decode(bytes: &[u8; 48]) -> Option<Point> {
        Option::from(G1Affine::from_compressed(bytes)).map(|point: G1Affine| Point(point.into()))
    }

    /// Like [`Point::decode`], but refuses the identity, under which every secret would be known.
    pub(crate) fn decode_key(bytes: &[u8; 48]) -> Option<Point> {
        Point::decode(bytes).filter(|point| !point.is_identity())
    }

    pub(crate) fn encode(&self) -> [u8; 48] {
        self.0.to_compressed()
    }

    pub(crate) fn identity() -> Point {
        Point(G1Projective::identity())
    }

    pub(crate) fn generator() -> Point {
        Point(G1Projective::generator())
    }

    pub(crate) fn is_identity(&self) -> bool {
        self.0.is_identity().into()
    }

    pub(crate) fn plus(&self, other: &Point) -> Point {
        Point(self.0 + other.0)
    }

    pub(crate) fn minus(&self, other: &Point) -> Point {
        Point(self.0 - other.0)
    }

    /// `scalar * self`, in constant time.
    pub(crate) fn times(&self, scalar: &Scalar) -> Point {
        Point(self.0 * scalar.0)
    }

    /// `factor * self` by double and add. Not constant in time, so only for public values.
    fn times_small(&self, factor: u32) -> Point {
        let bits = (0..32 - factor.leading_zeros()).rev();
        let product = bits.fold(G1Projective::identity(), |sum, bit| {
            let doubled = sum.double();
            if factor >> bit & 1 == 1 { doubled + self.0 } else { doubled }
        });
        Point(product)
    }
}

/// The public counterpart of [`Polynomial::share_of`]: the share of `participant` times the generator.
/// `coefficients` are those of the polynomial times the generator.
pub(crate) fn public_share_of(coefficients: &[Point], participant: u16) -> Point {
    let x = u32::from(participant) + 1;
    coefficients.iter().rev().fold(Point::identity(), |sum, coefficient| sum.times_small(x).plus(coefficient))
}

/// Whether `signature` is a signature of `key` over `message`. False for invalid
/// points and for the identity. This is `CoreVerify` of the suite, with one Miller loop for both pairings.
/// The verification of blst runs two.
pub(crate) fn verify(key: &[u8; 48], message: &[u8], signature: &[u8; 96]) -> bool {
    // Decoding checks that a point is in the group of prime order.
    let signature = Option::<G2Affine>::from(G2Affine::from_compressed(signature));
    let signature = signature.filter(|point| !bool::from(point.is_identity()));
    let (Some(key), Some(signature)) = (Point::decode_key(key), signature) else { return false };
    let hashed = G2Affine::from(G2Projective::hash_to_curve(message, SUITE, &[]));
    let (key, generator) = (G1Affine::from(key.0), -G1Affine::generator());
    let (in_g2, in_g1) = ([*hashed.as_ref(), *signature.as_ref()], [*key.as_ref(), *generator.as_ref()]);
    // The default is the neutral element.
    blst_fp12::miller_loop_n(&in_g2, &in_g1).final_exp() == blst_fp12::default()
}

/// A decoded signature share: a point of the curve of G2, not the identity. Its order is not checked: a point
/// of another order leads to a signature that [`verify`] refuses, like a wrong share.
#[derive(Clone, Copy)]
pub(crate) struct SharePoint(G2Projective);

impl SharePoint {
    /// Decodes a share. `None` if the bytes are no such point.
    pub(crate) fn decode(bytes: &[u8; 96]) -> Option<SharePoint> {
        let point: G2Projective =
            Option::<G2Affine>::from(G2Affine::from_compressed_unchecked(bytes))?.into();
        (!bool::from(point.is_identity())).then_some(SharePoint(point))
    }

    /// `factor * self`. Not constant in time, so only for public values. Factors close to zero on either side
    /// take the least time.
    fn times_public(&self, factor: blstrs::Scalar) -> G2Projective {
        let (positive, negative) = (factor.to_bytes_be(), (-factor).to_bytes_be());
        let (point, factor) = if negative < positive { (-self.0, negative) } else { (self.0, positive) };
        let bits = factor.iter().flat_map(|byte| (0..8).rev().map(move |bit| byte >> bit & 1 == 1));
        bits.skip_while(|bit| !bit).fold(G2Projective::identity(), |sum, bit| {
            let doubled = sum.double();
            if bit { doubled + point } else { doubled }
        })
    }
}

/// Lagrange interpolation of the signature at 0, for public values. `None` without shares,
/// or with two of one participant.
///
/// The factors of neighbours are small integers. Those of others are such integers over a common divisor, so
/// there is at most one multiplication by a large number.
pub(crate) fn interpolate(shares: &[(u16, SharePoint)]) -> Option<[u8; 96]> {
    let participants: Vec<u16> = shares.iter().map(|(index, _)| *index).collect();
    let weights = weights(&participants)?;
    let mut places = participants.clone();
    places.sort_unstable();
    let are_neighbours = places.windows(2).all(|pair| pair[0] + 1 == pair[1]);
    let mut divisor = blstrs::Scalar::ONE;
    if !are_neighbours {
        for (nth, one) in places.iter().enumerate() {
            places[nth + 1..].iter().for_each(|other| divisor *= place_of(*other) - place_of(*one));
        }
    }
    let products =
        shares.iter().zip(&weights).map(|((_, share), weight)| share.times_public(weight.0 * divisor));
    let sum = products.fold(G2Projective::identity(), |sum, product| sum + product);
    let inverse = Option::<blstrs::Scalar>::from(divisor.invert())?;
    Some(if are_neighbours { sum } else { sum * inverse }.to_compressed())
}

/// The factors by which the shares of `participants` add up to the value of their polynomial at 0. `None`
/// without participants, or if one is named twice.
pub(crate) fn weights(participants: &[u16]) -> Option<Vec<Scalar>> {
    let distinct: BTreeSet<&u16> = participants.iter().collect();
    if participants.is_empty() || distinct.len() != participants.len() {
        return None;
    }
    let weight = |own: &u16| {
        let (mut above, mut below) = (blstrs::Scalar::ONE, blstrs::Scalar::ONE);
        for other in participants.iter().filter(|other| *other != own) {
            above *= place_of(*other);
            below *= place_of(*other) - place_of(*own);
        }
        Some(Scalar(above * Option::<blstrs::Scalar>::from(below.invert())?))
    };
    participants.iter().map(weight).collect()
}

/// The x coordinate of the share of `participant`.
fn place_of(participant: u16) -> blstrs::Scalar {
    blstrs::Scalar::from(u64::from(participant) + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scalar(text: &str) -> Scalar {
        Scalar::from_bytes(&crate::hex::read(text).unwrap()).unwrap()
    }

    #[test]
    fn signatures_are_those_of_the_suite() {
        // From the test vectors of the Ethereum consensus layer, bls12-381-tests, sign.
        let key = scalar("328388aff0d4a5b7dc9205abd374e7e98f3cd9f3418edb4eafda5fb16473d216");
        let expected: [u8; 96] = crate::hex::read(concat!(
            "ae82747ddeefe4fd64cf9cedb9b04ae3e8a43420cd255e3c7cd06a8d88b7c7f8638543719981c5d16fa3527c468c25f0",
            "026704a6951bde891360c7e8d12ddee0559004ccdbe6046b55bae1b257ee97f7cdb955773d7cf29adf3ccbb9975e4eb9",
        ))
        .unwrap();
        assert_eq!(key.sign(&[0xab; 32]), Some(expected));
        let public = Point::generator().times(&key).encode();
        assert!(verify(&public, &[0xab; 32], &expected));
        assert!(!verify(&public, &[0xac; 32], &expected));
    }

    #[test]
    fn verification_agrees_with_that_of_blst() {
        let of_blst = |key: &[u8; 48], signature: &[u8; 96]| {
            let key = blst::min_pk::PublicKey::uncompress(key).ok()?;
            let signature = blst::min_pk::Signature::uncompress(signature).ok()?;
            Some(signature.verify(true, b"x", SUITE, &[], &key, true) == blst::BLST_ERROR::BLST_SUCCESS)
        };
        let secret = Scalar::derive("TEST", &[]);
        let (key, signature) = (Point::generator().times(&secret).encode(), secret.sign(b"x").unwrap());
        // The negated point, the identity, and other bytes, of which half are points of a wrong order.
        fn variants<const N: usize>(good: [u8; N]) -> Vec<[u8; N]> {
            let flip =
                |(at, bits): (usize, u8)| std::array::from_fn(|i| good[i] ^ if i == at { bits } else { 0 });
            let mut all: Vec<_> =
                (0..8).map(|bits| (N - 1, bits)).chain([(0, 0x20), (0, 0x80)]).map(flip).collect();
            all.push(std::array::from_fn(|i| if i == 0 { 0xc0 } else { 0 }));
            all
        }
        let mut valid = 0;
        for key in variants(key) {
            for signature in variants(signature) {
                assert_eq!(verify(&key, b"x", &signature), of_blst(&key, &signature) == Some(true));
                valid += u32::from(verify(&key, b"x", &signature));
            }
        }
        assert_eq!(valid, 2, "the good pair, and the pair of their negations");
    }

    #[test]
    fn scalars_have_one_encoding() {
        // The group order, big endian, would be a second encoding of zero.
        let order = "73eda753299d7d483339d80809a1d80553bda402fffe5bfeffffffff00000001";
        assert!(Scalar::from_bytes(&crate::hex::read(order).unwrap()).is_none());
        let derived = Scalar::derive("TEST", &[b"x"]);
        assert_eq!(Scalar::from_bytes(&derived.to_bytes()).map(|s| s.to_bytes()), Some(derived.to_bytes()));
        assert_ne!(derived.to_bytes(), Scalar::derive("TEST", &[b"y"]).to_bytes());
        assert!(Scalar::zero().sign(b"").is_none());
    }

    #[test]
    fn any_participants_interpolate_the_signature_at_zero() {
        let secret = Polynomial((0..3u8).map(|k| Scalar::derive("TEST", &[&[k]])).collect());
        let whole = secret.0[0].sign(b"x");
        let share = |participant: &u16| {
            let signed = secret.share_of(*participant).sign(b"x").expect("not zero");
            (*participant, SharePoint::decode(&signed).expect("a point"))
        };
        for participants in [[0, 1, 2], [2, 0, 1], [14, 15, 16], [0, 2, 15], [3, 0, 65_535]] {
            let shares: Vec<_> = participants.iter().map(share).collect();
            assert_eq!(interpolate(&shares), whole, "{participants:?}");
            assert_ne!(interpolate(&shares[..2]), whole);
        }
        assert!(interpolate(&[]).is_none() && interpolate(&[share(&1), share(&1)]).is_none());
    }

    #[test]
    fn public_shares_are_the_shares_in_public() {
        let secret = Polynomial((0..3u8).map(|k| Scalar::derive("TEST", &[&[k]])).collect());
        let public: Vec<Point> = secret.0.iter().map(|c| Point::generator().times(c)).collect();
        for participant in [0, 1, 6, 255, u16::MAX] {
            let expected = Point::generator().times(&secret.share_of(participant));
            assert!(public_share_of(&public, participant) == expected, "{participant}");
        }
    }

    #[test]
    fn points_outside_the_group_and_second_encodings_are_refused() {
        let identity = Point::identity().encode();
        assert!(Point::decode(&identity).is_some() && Point::decode_key(&identity).is_none());
        let mut stained = identity;
        stained[47] = 1;
        assert!(Point::decode(&stained).is_none());
        assert!(Point::decode(&[0xff; 48]).is_none());
        // A point on the curve, as decoding without the group check shows, but of another order.
        let mut outside = [0u8; 48];
        outside[0] = 0x80;
        outside[47] = 4;
        assert!(bool::from(blstrs::G1Affine::from_compressed_unchecked(&outside).is_some()));
        assert!(Point::decode(&outside).is_none());
    }
}
