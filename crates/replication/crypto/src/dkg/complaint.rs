//! The confirmation of a participant, with proofs of the bad shares that it found.

use borsh::{BorshDeserialize, BorshSerialize};

use super::dealing::Dealing;
use super::encryption::{DecryptionKey, PointBytes, Route};
use super::proof::{Pair, Proof};
use super::setup::Setup;
use crate::Digest;
use crate::curve::Point;

/// A participant has decrypted its share of every dealing. All are good, except those of its complaints.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Confirm {
    /// Ascending by dealer, at most as many as there are participants.
    pub complaints: Vec<Complaint>,
}

/// The claim that one share is bad. It lets all participants decrypt this share, and no other.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Complaint {
    pub dealer: u16,
    /// S = e*R, which decrypts the share.
    pub shared: PointBytes,
    /// Proves that S is to R as the participant's encryption key is to the generator.
    pub proof: Proof,
}

impl Complaint {
    /// The complaint about the share on `route`. `None` if the ephemeral key of the dealing is invalid.
    pub(super) fn make(route: Route, dealing: &Dealing, key: &DecryptionKey) -> Option<Complaint> {
        let ephemeral = Point::decode_key(&dealing.ephemeral.0)?;
        let shared = ephemeral.times(key.scalar());
        let own = Point::generator().times(key.scalar());
        let pairs = [Pair { base: Point::generator(), image: own }, Pair { base: ephemeral, image: shared }];
        let proof = Proof::make(key.scalar(), &statement(route), &pairs);
        Some(Complaint { dealer: route.dealer, shared: PointBytes(shared.encode()), proof })
    }

    /// Whether the complaint proves that `dealing` has a bad share for `accuser`. The proof of the shared
    /// point must hold, and the decrypted share must not fit the polynomial.
    pub(super) fn is_proven(&self, setup: &Setup, accuser: u16, dealing: &Dealing) -> bool {
        let route = Route { setup: setup.digest(), dealer: self.dealer, participant: accuser };
        let key = setup.encryption_keys.get(usize::from(accuser)).and_then(|key| key.point());
        let points = (key, Point::decode_key(&dealing.ephemeral.0), Point::decode_key(&self.shared.0));
        let (Some(key), Some(ephemeral), Some(shared)) = points else {
            return false;
        };
        let pairs = [Pair { base: Point::generator(), image: key }, Pair { base: ephemeral, image: shared }];
        self.proof.verify(&statement(route), &pairs) && dealing.open(route, &shared).is_none()
    }
}

fn statement(route: Route) -> Digest {
    Digest::of_value("SMRCLOUD-DKG-COMPLAINT-V1", &(route.setup, route.dealer, route.participant))
}
