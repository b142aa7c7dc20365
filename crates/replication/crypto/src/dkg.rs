//! Distributed key generation: every participant deals, and the agreed order of their commands decides the
//! outcome. No machine ever knows the key. Replicas that apply the same commands get the same outcome, and a
//! late one gets its share by replaying them.
//!
//! ```text
//!            Deal, Deal, ...      Confirm, Confirm, ...   Close
//!   Dealing -----------------> Confirming -------------------> Closed: a GroupKey, and a KeyShare for each
//!            enough valid         enough                 \---> Failed: begin again with another context
//!            dealings             confirmations
//!
//!            Deal, Deal, ...
//!   Dealing -----------------> Closed      attested dealings need no confirmation
//! ```
//!
//! 1. A *dealing* is a random polynomial of degree threshold - 1. The dealer publishes its coefficients times
//!    the generator (Feldman), and a share for each participant, encrypted to that participant's key. It
//!    proves that it knows the constant term and the ephemeral key. The first dealing of a dealer counts. A
//!    dealer with two different valid dealings is excluded.
//! 2. Upon enough dealings, each participant decrypts its shares and *confirms*. If a share does not fit its
//!    polynomial, it adds a *complaint*: the shared Diffie-Hellman point, with a proof that the point is
//!    right. So all participants can decrypt the share and check it. A complaint that reveals a bad share
//!    excludes the dealer. Other complaints are counted and ignored.
//! 3. *Close* sums the remaining dealings. The shares of the sum are the sums of the shares.
//!
//! If dealings are *attested* ([`Assurance::Attested`]), the last one needed closes the ceremony. A later
//! complaint is checked in the same way, but only marks the dealer as broken.
//!
//! # Security
//! Of n = 3f+1 participants, f are faulty. The threshold is f+1, with n-f
//! dealings and n-f confirmations. Then:
//! - *No signature without a correct participant.* The faulty ones know at most f shares of each polynomial
//!   of degree f, which reveals nothing about it. At least f+1 of the n-f dealings come from correct dealers.
//!   These are never excluded, since they deal once, and a complaint must prove its shared point. So the key
//!   contains a secret that no faulty participant knows.
//! - *The key is usable.* Of n-f participants that confirm, f+1 are correct. Each of them has good shares of
//!   all remaining dealers, because it excluded the others. A participant that was too slow to complain may
//!   have no share ([`NoShare::BadShares`]), and knows it.
//! - *Slow participants cost no secrecy.* Shares are encrypted within the agreed order. So none is published
//!   because of a missing answer, which would be fatal with threshold f+1. A complaint publishes one share:
//!   that of an excluded dealer, or one that the complainer could have published anyway.
//! - *A complaint reveals no other share.* The shared point e*R would open every dealing with a related R.
//!   The proof of knowledge of r, bound to ceremony and dealer, keeps a dealer from reusing or shifting the R
//!   of another one. The key stream depends on dealer and participant, so a copied encryption key is useless
//!   too. Encryption keys therefore need no proof of possession: a participant that does not know its
//!   decryption key only harms itself.
//! - *No replay.* Every hash includes the digest of the [`Setup`] with the caller's context.
//!
//! # Attested dealings
//! Of n = 2f+1 participants, f are faulty. The threshold is f+1, with f+1 dealings. [`Dealing::make`] runs in
//! a trusted component that its participant cannot read or change. The component makes one dealing per
//! ceremony and never reveals the seed. The caller accepts only dealings from such components. Then:
//! - *Every participant has a share.* A trusted component makes only good shares, also for absent
//!   participants. So no confirmation is needed, and the n-f = f+1 correct participants can sign. A dealing
//!   under other rules is bound to those, and invalid here.
//! - *Key generation ends.* The f+1 correct participants deal, however slow they are. This
//!   needs no assumption about time.
//! - *No signature without a correct participant*, for the same reason as above, and even if the trusted
//!   components of all faulty participants are compromised. One of the f+1 dealings comes from a correct
//!   participant, and the faulty ones know only f of its shares.
//! - *No choice among dealings.* There is one per ceremony. The last dealer can withhold its
//!   dealing, but not try another.
//! - *A broken component is detected.* A participant with a bad share notices it ([`NoShare::BadShares`]) and
//!   can prove it to all, as above ([`Ceremony::broken`]). The key stays, since it may be in use by then. The
//!   others sign with it as long as f+1 of them have shares.
//!
//! # The same key in new shares
//! [`Resharing`] gives other participants shares of the same key. Each dealer shares its own share, instead
//! of a random number, and proves it: the constant term of its dealing is its present public share. Any
//! `threshold` of the present shares make up the key, so as many dealings do. Then:
//! - *Old and new shares do not mix.* The new polynomials are random except for their constant terms, and one
//!   of the dealers is correct. So f new shares add nothing to what earlier shares reveal.
//! - *Earlier shares stay valid.* Any `threshold` of them sign for ever, because the key is the same. So each
//!   participant erases its earlier share. It can be computed again from the transcript with the decryption
//!   key of the participant, so that key is erased as well.
//! - *It ends.* A dealer that is proven faulty is barred from the next attempt, so there are at most f
//!   failures.
//!
//! Source: Desmedt and Jajodia, "Redistributing secret shares to new access structures", 1997.
//!
//! # Limits
//! - The key is not uniformly random. The last dealer can bias it by withholding its dealing. A participant
//!   that influences the order can bias it by choosing the dealings that count. BLS signatures are
//!   unforgeable in spite of such a bias (Gennaro et al., J. Cryptology 2007, on this way of generating keys;
//!   Gurkan et al., Eurocrypt 2021, for BLS). It would not suffice for the first value of a random beacon.
//! - With 2f+1 participants, n-f confirmations guarantee only one correct participant with a share. So
//!   Byzantine faults need attested dealings there. If participants only crash, no dealing is bad, and f+1
//!   dealings and confirmations suffice.
//! - The argument is for a static adversary. It assumes that SHA-256 is a random oracle and that the (gap)
//!   Diffie-Hellman problem in G1 is hard.
//! - A decryption key that leaks later reveals its participant's shares to everyone with the transcript. So
//!   these keys are fresh for each epoch and erased after it.
//! - The caller must authenticate the sender of each command.
//!
//! Sources: the key generation of Sui (fastcrypto-tbls) and Groth, ePrint 2021/339, for the order of steps;
//! Schnorr, and Chaum and Pedersen, for the proofs, made non-interactive by hashing.

mod ceremony;
mod complaint;
mod dealing;
mod encryption;
mod origin;
mod proof;
mod resharing;
mod setup;

#[cfg(test)]
mod tests;

pub use ceremony::{Ceremony, Command, Failure, NoShare, Outcome, Phase, Progress, Reason, Refused};
pub use complaint::{Complaint, Confirm};
pub use dealing::{BadDealing, Dealing, DealingSeed};
pub use encryption::{DecryptionKey, EncryptionKey, PointBytes};
pub use proof::Proof;
pub use resharing::Resharing;
pub use setup::{Assurance, BadSetup, PARTICIPANTS_MAX, Setup};
