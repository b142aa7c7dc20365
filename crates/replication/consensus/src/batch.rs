//! The objects that are ordered: batches of entries. An entry is a client's request or a system command of a
//! replica. The engines do not interpret its content.

use std::io::{self, Read, Write};
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::{Claim, Digest, Signature, Verifier};
use smr_wire::client::{BadRequest, FaultModel};
use smr_wire::{ReplicaId, Request, Timestamp};

use crate::group::{Group, LocalReplica};
use crate::refused::Refused;

/// Most entries in a batch, for every configuration. A session id contains the index of its entry in 16 bits;
/// see [`smr_wire::SessionId::opened`].
pub const BATCH_ENTRIES_MAX: usize = 1 << 14;

const _: () = assert!(BATCH_ENTRIES_MAX < 1 << 16, "a place in a batch has 16 bits");

/// Most bytes of a system command, with its signature. Fits into every batch.
pub const SYSTEM_ENTRY_BYTES_MAX: usize = 64 << 10;

/// A request or system command to be ordered. Cheap to clone; its digest is computed once.
#[derive(Clone, Debug)]
pub struct Entry(Arc<EntryInner>);

#[derive(Debug)]
struct EntryInner {
    body: EntryBody,
    digest: Digest,
    bytes: usize,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum EntryBody {
    Client(Request),
    System(SystemEntry),
}

/// A replica's command to the replicated system, such as a dealing of key shares.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct SystemEntry {
    pub author: ReplicaId,
    /// Encoded by the `replica` crate.
    pub payload: Vec<u8>,
    /// The author's signature over the payload.
    pub signature: Signature,
}

impl SystemEntry {
    pub fn sign(local: &LocalReplica, payload: Vec<u8>) -> SystemEntry {
        let signature = local.sign(&local.group.lasting_statement("SMRCLOUD-SYSTEM-V1", &payload));
        SystemEntry { author: local.me, payload, signature }
    }
}

impl Entry {
    pub fn new(body: EntryBody) -> Entry {
        let encoded = smr_wire::encode(&body);
        let digest = Digest::of("SMRCLOUD-ENTRY-V1", &[&encoded]);
        Entry(Arc::new(EntryInner { body, digest, bytes: encoded.len() }))
    }

    pub fn body(&self) -> &EntryBody {
        &self.0.body
    }

    /// Digest of the whole entry with its signature. So two replicas with the same digest judge the signature
    /// alike.
    pub fn digest(&self) -> Digest {
        self.0.digest
    }

    pub fn bytes(&self) -> usize {
        self.0.bytes
    }

    /// Number of commands of a client in it.
    pub fn commands(&self) -> u64 {
        match self.body() {
            EntryBody::Client(request) => request.call.commands().count() as u64,
            EntryBody::System(_) => 0,
        }
    }

    /// Checks the size limit for this kind of entry.
    pub fn check_size(&self, limits: BatchLimits) -> Result<(), Refused> {
        let bytes_max = match self.body() {
            EntryBody::Client(_) => limits.bytes_max,
            EntryBody::System(_) => SYSTEM_ENTRY_BYTES_MAX,
        };
        if self.bytes() <= bytes_max { Ok(()) } else { Err(Refused::BatchLimit) }
    }

    /// Checks entries that a member of `group` passes on. If members do not lie, the one that took a request
    /// knows the client.
    pub fn check_passed_on(entries: &[Entry], group: &Group, verifier: &Verifier) -> Result<(), Refused> {
        let believes = group.model == FaultModel::Crash;
        let mut claims = Vec::with_capacity(entries.len());
        for entry in entries {
            match entry.body() {
                EntryBody::Client(_) if believes => entry.check_form(group)?,
                _ => claims.push(entry.claim(group)?),
            }
        }
        if verifier.verify_all(&claims) { Ok(()) } else { Err(Refused::Signature) }
    }

    /// Checks that the named author signed the entry for this service.
    pub fn check(&self, group: &Group, verifier: &Verifier) -> Result<(), Refused> {
        if verifier.verify_all(&[self.claim(group)?]) { Ok(()) } else { Err(self.unsigned()) }
    }

    /// All checks of a request except that of its signature, for which it would be hashed again.
    pub fn check_form(&self, group: &Group) -> Result<(), Refused> {
        match self.body() {
            EntryBody::Client(request) => request.check_form(group.service).map_err(Refused::Request),
            EntryBody::System(_) => Ok(()),
        }
    }

    /// The signature of the entry, after all other checks.
    pub fn claim(&self, group: &Group) -> Result<Claim, Refused> {
        self.check_form(group)?;
        match self.body() {
            EntryBody::Client(request) => Ok(request.claim()),
            EntryBody::System(SystemEntry { author, payload, signature }) => {
                let key = *group.keys.get(author.index()).ok_or(Refused::Signature)?;
                let statement = group.lasting_statement("SMRCLOUD-SYSTEM-V1", payload);
                Ok(Claim { key, statement, signature: *signature })
            }
        }
    }

    /// Why an entry with a wrong signature is refused.
    pub fn unsigned(&self) -> Refused {
        match self.body() {
            EntryBody::Client(_) => Refused::Request(BadRequest::Signature),
            EntryBody::System(_) => Refused::Signature,
        }
    }
}

impl PartialEq for Entry {
    fn eq(&self, other: &Entry) -> bool {
        self.0.digest == other.0.digest
    }
}

impl Eq for Entry {}

impl BorshSerialize for Entry {
    fn serialize<W: Write>(&self, writer: &mut W) -> io::Result<()> {
        self.0.body.serialize(writer)
    }
}

impl BorshDeserialize for Entry {
    fn deserialize_reader<R: Read>(reader: &mut R) -> io::Result<Entry> {
        EntryBody::deserialize_reader(reader).map(Entry::new)
    }
}

/// The content of a slot: entries, and the proposer's time. Cheap to clone; its digest is computed once.
#[derive(Clone, Debug)]
pub struct Batch(Arc<BatchInner>);

#[derive(Debug)]
struct BatchInner {
    time: Timestamp,
    entries: Vec<Entry>,
    digest: Digest,
}

impl Batch {
    pub fn new(time: Timestamp, entries: Vec<Entry>) -> Batch {
        let digests: Vec<Digest> = entries.iter().map(Entry::digest).collect();
        let digest = Digest::of_value("SMRCLOUD-BATCH-V1", &(time, digests));
        Batch(Arc::new(BatchInner { time, entries, digest }))
    }

    /// The empty batch. It fills a slot in which no batch can have been decided before its view failed, or
    /// whose proposer has no entries.
    pub fn nil() -> Batch {
        Batch::new(Timestamp(0), Vec::new())
    }

    /// The proposer's clock. The time of the service is derived from it and never runs backwards.
    pub fn time(&self) -> Timestamp {
        self.0.time
    }

    pub fn entries(&self) -> &[Entry] {
        &self.0.entries
    }

    /// Digest of time and entries. Votes add the slot and the view.
    pub fn digest(&self) -> Digest {
        self.0.digest
    }

    /// Sum of the lengths of the entries' encodings.
    pub fn bytes(&self) -> usize {
        self.entries().iter().map(Entry::bytes).sum()
    }

    /// Checks a batch of a member of `group`: its limits, and every entry.
    pub fn check(&self, group: &Group, limits: BatchLimits, verifier: &Verifier) -> Result<(), Refused> {
        if self.entries().len() > limits.entries_max || self.bytes() > limits.bytes_max {
            return Err(Refused::BatchLimit);
        }
        self.entries().iter().try_for_each(|entry| entry.check_size(limits))?;
        Entry::check_passed_on(self.entries(), group, verifier)?;
        self.prepare_envelopes(verifier);
        Ok(())
    }

    /// Admission judges each envelope in the event loop, and then finds its signature in the cache.
    fn prepare_envelopes(&self, verifier: &Verifier) {
        let mut claims = Vec::new();
        for entry in self.entries() {
            if let EntryBody::Client(request) = entry.body() {
                claims.extend(request.call.envelope_claims());
            }
        }
        if !claims.is_empty() && !verifier.verify_all(&claims) {
            claims.chunks(1).for_each(|claim| _ = verifier.verify_all(claim));
        }
    }
}

impl PartialEq for Batch {
    fn eq(&self, other: &Batch) -> bool {
        self.0.digest == other.0.digest
    }
}

impl Eq for Batch {}

impl BorshSerialize for Batch {
    fn serialize<W: Write>(&self, writer: &mut W) -> io::Result<()> {
        self.0.time.serialize(writer)?;
        self.0.entries.serialize(writer)
    }
}

impl BorshDeserialize for Batch {
    fn deserialize_reader<R: Read>(reader: &mut R) -> io::Result<Batch> {
        let time = Timestamp::deserialize_reader(reader)?;
        // The format of a borsh list. The count is checked before any entry is read.
        let count = u32::deserialize_reader(reader)? as usize;
        if count > BATCH_ENTRIES_MAX {
            let error = format!("a batch of {count} entries, but at most {BATCH_ENTRIES_MAX} are allowed");
            return Err(io::Error::new(io::ErrorKind::InvalidData, error));
        }
        let entries = (0..count).map(|_| Entry::deserialize_reader(reader)).collect::<io::Result<_>>()?;
        Ok(Batch::new(time, entries))
    }
}

/// See [`crate::Config`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchLimits {
    pub entries_max: usize,
    /// Bytes of the entries' encodings.
    pub bytes_max: usize,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pool::tests::entry;

    #[test]
    fn the_digest_covers_time_order_and_content() {
        let (a, b) = (entry(1, 1), entry(1, 2));
        let digest = |time, entries: &[&Entry]| {
            Batch::new(Timestamp(time), entries.iter().map(|e| (*e).clone()).collect()).digest()
        };
        assert_eq!(digest(5, &[&a, &b]), digest(5, &[&a, &b]));
        assert_ne!(digest(5, &[&a, &b]), digest(5, &[&b, &a]));
        assert_ne!(digest(5, &[&a, &b]), digest(6, &[&a, &b]));
        assert_ne!(digest(5, &[&a]), digest(5, &[&a, &b]));
    }

    #[test]
    fn a_batch_of_more_entries_than_there_are_places_is_not_read() {
        let read = |count: usize| {
            let batch = Batch::new(Timestamp(1), vec![entry(1, 1); count]);
            smr_wire::decode::<Batch>(&smr_wire::encode(&batch), usize::MAX)
        };
        assert!(read(BATCH_ENTRIES_MAX).is_ok());
        assert!(read(BATCH_ENTRIES_MAX + 1).is_err());
    }

    #[test]
    fn a_command_to_the_system_is_refused_at_the_door_if_it_is_too_large_for_any() {
        let (group, keys) = crate::pbft::tests::group_of_four();
        let local =
            LocalReplica::new(group.clone(), ReplicaId(0), keys[0].clone(), Arc::new(Verifier::new(0)));
        let batch = |bytes| {
            let body = EntryBody::System(SystemEntry::sign(&local, vec![0; bytes]));
            Batch::new(Timestamp(1), vec![Entry::new(body)])
        };
        let limits = BatchLimits { entries_max: 9, bytes_max: 1 << 20 };
        let check = |batch: Batch| batch.check(&group, limits, &Verifier::new(16));
        assert_eq!(check(batch(1000)), Ok(()));
        assert_eq!(check(batch(SYSTEM_ENTRY_BYTES_MAX)), Err(Refused::BatchLimit));
    }

    #[test]
    fn a_batch_reads_back_with_its_digest() {
        let batch = Batch::new(Timestamp(9), vec![entry(1, 1), entry(2, 1)]);
        let bytes = smr_wire::encode(&batch);
        assert_eq!(smr_wire::decode::<Batch>(&bytes, 1 << 20), Ok(batch));
    }
}
