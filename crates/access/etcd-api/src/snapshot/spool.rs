//! The changes of a snapshot, in a temporary file without a name. Only their positions are in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Seek, Write};

use prost::Message;
use smr_crypto::Digest;
use smr_etcd_store::{Point, Terms};
use smr_proto::etcd::KeyValue;

use crate::bolt::reader::Extent;
use crate::bolt::writer::Buckets;
use crate::schema::{ChangeKey, Metadata};

pub(super) struct Spool {
    metadata: Metadata,
    file: File,
    changes: Vec<(ChangeKey, Extent)>,
    /// The live keys whose lease has ended before the leases were listed, with that lease.
    orphans: BTreeMap<Digest, i64>,
}

impl Spool {
    /// The leases are in the order of their ids.
    pub(super) fn new(metadata: Metadata) -> io::Result<Spool> {
        Ok(Spool { metadata, file: tempfile::tempfile()?, changes: Vec::new(), orphans: BTreeMap::new() })
    }

    /// The changes of one key come in their order.
    pub(super) fn add(&mut self, changes: impl IntoIterator<Item = (Point, KeyValue)>) -> io::Result<()> {
        let (start, mut bytes) = (self.file.stream_position()?, Vec::new());
        for (point, change) in changes {
            self.note_lease(&change);
            let is_deletion = change.version == 0;
            let change =
                if is_deletion { KeyValue { key: change.key, ..KeyValue::default() } } else { change };
            let extent = Extent { offset: start + bytes.len() as u64, bytes: change.encoded_len() };
            self.changes.push((ChangeKey { point, is_deletion }, extent));
            change.encode(&mut bytes)?;
        }
        self.file.write_all(&bytes)
    }

    pub(super) fn finish(&mut self) -> io::Result<()> {
        self.changes.sort_unstable();
        // An import or a restore skips to a revision without changes, but `etcdutl` takes that of the last
        // row. No client can see the deletion of the empty key.
        let compacted = Point::before(self.metadata.compacted);
        if self.changes.last().map_or(1, |(last, _)| last.point.revision) < compacted.revision {
            self.add([(compacted, KeyValue::default())])?;
        }
        // etcd would keep a key without its lease for ever.
        let ended = BTreeSet::from_iter(std::mem::take(&mut self.orphans).into_values());
        self.metadata.leases.extend(ended.into_iter().map(|id| Terms { id, ttl_s: 1, margin_ms: 0 }));
        Ok(())
    }

    pub(super) fn buckets(&self) -> Buckets<'_> {
        let rows = self.changes.iter().map(|(key, extent)| Ok((key.encode(), extent.read(&self.file)?)));
        self.metadata.buckets(Box::new(rows))
    }

    fn note_lease(&mut self, KeyValue { key, lease, .. }: &KeyValue) {
        if *lease != 0 && self.metadata.leases.binary_search_by_key(lease, |terms| terms.id).is_err() {
            self.orphans.insert(Digest::plain(&[key]), *lease);
        } else if !self.orphans.is_empty() {
            self.orphans.remove(&Digest::plain(&[key]));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_live_key_brings_an_ended_lease_back() {
        let leases = vec![Terms { id: 1, ttl_s: 60, margin_ms: 0 }];
        let mut spool = Spool::new(Metadata { leases, ..Metadata::default() }).unwrap();
        for (revision, (key, version, lease)) in
            (2..).zip([("a", 1, 1), ("b", 1, 2), ("c", 1, 3), ("b", 0, 0)])
        {
            let change = KeyValue { key: key.into(), version, lease, ..KeyValue::default() };
            spool.add([(Point::before(revision), change)]).unwrap();
        }
        spool.finish().unwrap();
        assert_eq!(
            Vec::from_iter(spool.metadata.leases.iter().map(|it| (it.id, it.ttl_s))),
            [(1, 60), (3, 1)]
        );
    }
}
