//! The logs of all replicas of a service as one, in the order of time.

use std::collections::BTreeMap;

use smr_machines::machine::Position;
use smr_machines::{Provider, ProviderError};
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::{ServiceDir, ServiceError};
use smr_wire::ReplicaId;

/// Reads the logs of a service, and what is added to them.
#[derive(Debug)]
pub struct Logs {
    service: ServiceDir,
    /// `None` reads the logs of all replicas, also of those that are added later.
    only: Option<ReplicaId>,
    positions: BTreeMap<ReplicaId, Position>,
    /// The last record that could be read. It may be deleted with the service.
    record: Option<Record>,
    /// Replicas whose machines did not answer the last call.
    pub out_of_reach: Vec<ReplicaId>,
}

/// A complete line of a log. Its text may come from other programs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Line {
    pub replica: ReplicaId,
    /// In UTC, as in RFC 3339. A line without a time has that of the line before.
    pub time: String,
    pub text: String,
}

impl Logs {
    pub fn new(service: ServiceDir, only: Option<ReplicaId>) -> Logs {
        Logs { service, only, positions: BTreeMap::new(), record: None, out_of_reach: Vec::new() }
    }

    /// The last `lines_max` lines that were written since the last call.
    ///
    /// # Errors
    /// The record or a log cannot be read. One that is missing or out of reach is empty.
    pub async fn read(
        &mut self,
        provider: &dyn Provider,
        lines_max: usize,
    ) -> Result<Vec<Line>, ServiceError> {
        match self.service.record() {
            Err(error) if self.record.is_none() => return Err(error),
            Ok(Some(record)) => self.record = Some(record),
            _ => {}
        }
        self.out_of_reach.clear();
        let mut lines = Vec::new();
        for (index, kept) in self.record.iter().flat_map(|record| &record.replicas).enumerate() {
            let replica = ReplicaId::at(index);
            if self.only.is_some_and(|only| only != replica) {
                continue;
            }
            let after = self.positions.get(&replica).cloned().unwrap_or_default();
            let (entries, position) = match provider.log(&kept.handle, after, lines_max).await {
                Err(ProviderError::Agent { .. }) => {
                    self.out_of_reach.push(replica);
                    continue;
                }
                log => log?,
            };
            self.positions.insert(replica, position);
            lines.extend(entries.into_iter().map(|entry| Line {
                replica,
                time: entry.time,
                text: entry.text,
            }));
        }
        // Stable, so the lines of a replica stay in their order.
        lines.sort_by(|one, other| one.time.cmp(&other.time));
        lines.drain(..lines.len().saturating_sub(lines_max));
        Ok(lines)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write;

    use smr_fixtures::blueprint;
    use smr_machines::process::{Processes, this};
    use smr_node::log::LOG_FILE;
    use smr_os::files;
    use smr_records::record::ReplicaRecord;
    use smr_records::service::Home;

    use super::*;

    fn entry(second: u32, text: &str) -> String {
        format!("2026-01-01T00:00:{second:02}.000000Z  INFO {text}\n")
    }

    struct Written {
        _dir: tempfile::TempDir,
        service: ServiceDir,
    }

    impl Written {
        fn new() -> Written {
            let dir = tempfile::tempdir().unwrap();
            let service = Home::at(dir.path().join("home")).service(&blueprint("kv", 1).name);
            service.create().unwrap();
            let mut record = Record::new(blueprint("kv", 1));
            record.replicas = vec![ReplicaRecord::new(this()); 3];
            service.keep(&record).unwrap();
            (0..3).for_each(|index| files::private_dir(&service.replica(index)).unwrap());
            Written { _dir: dir, service }
        }

        fn add(&self, replica: usize, text: &str) {
            files::append(&self.service.replica(replica).join(LOG_FILE))
                .unwrap()
                .write_all(text.as_bytes())
                .unwrap();
        }
    }

    async fn read(logs: &mut Logs, lines_max: usize) -> Vec<Line> {
        logs.read(&Processes::default(), lines_max).await.unwrap()
    }

    fn shown(lines: &[Line]) -> Vec<String> {
        let last = |text: &str| text.rsplit(' ').next().unwrap_or_default().to_owned();
        lines.iter().map(|line| format!("{}{}", line.replica, last(&line.text))).collect()
    }

    #[tokio::test]
    async fn lines_of_all_replicas_are_merged_by_time_and_followed() {
        let written = Written::new();
        written.add(0, &(entry(1, "a") + "a panic\n" + &entry(4, "d")));
        written.add(1, &(entry(2, "b") + &format!("{{\"timestamp\":\"{} \"c\"}}\n", &entry(3, "")[..27])));
        let mut logs = Logs::new(written.service.clone(), None);
        let lines = read(&mut logs, usize::MAX).await;
        assert_eq!(shown(&lines), ["0a", "0panic", "1b", "1\"c\"}", "0d"]);
        assert_eq!(shown(&read(&mut Logs::new(written.service.clone(), None), 2).await), ["1\"c\"}", "0d"]);
        assert!(read(&mut logs, usize::MAX).await.is_empty());
        written.add(1, "half");
        written.add(2, &entry(5, "new"));
        assert_eq!(shown(&read(&mut logs, usize::MAX).await), ["2new"]);
        written.add(1, " done\n");
        assert_eq!(shown(&read(&mut logs, usize::MAX).await), ["1done"]);
        let mut one = Logs::new(written.service.clone(), Some(ReplicaId(2)));
        assert_eq!(shown(&read(&mut one, usize::MAX).await), ["2new"]);
    }

    #[tokio::test]
    async fn a_log_that_is_shortened_is_followed_without_a_gap_or_a_repetition() {
        let written = Written::new();
        let lines: Vec<String> = (0..50).map(|number| entry(number, &format!("{number}"))).collect();
        written.add(0, &lines[..40].concat());
        let mut logs = Logs::new(written.service.clone(), None);
        assert_eq!(read(&mut logs, usize::MAX).await.len(), 40);
        let path = written.service.replica(0).join(LOG_FILE);
        fs::write(&path, "").unwrap();
        assert!(
            read(&mut logs, usize::MAX).await.is_empty(),
            "the replica is about to write the newest lines"
        );
        written.add(0, &format!("(older lines were removed)\n{}", lines[0..].concat()));
        assert_eq!(shown(&read(&mut logs, usize::MAX).await)[0], "040");
        fs::write(&path, entry(51, "other")).unwrap();
        assert!(read(&mut logs, usize::MAX).await.is_empty());
        assert_eq!(shown(&read(&mut logs, usize::MAX).await), ["0other"], "another file took its place");
    }
}
