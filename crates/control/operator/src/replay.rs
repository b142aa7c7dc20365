//! Reads a point of an archive. That executes the program, so a short-lived pod of the spec's image does it.
//!
//! ```text
//!   operator --request--> `smrcloud pod replay` --state and program--> operator
//! ```

use std::io::{Read, Seek, Write};
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smr_archive::{Access, Archive, Location, Store, Until};
use smr_machines::kubernetes::{PodVerb, run_once};
use smr_plan::{Application, ArchivePolicy, Place};
use smr_records::options::DeployOptions;
use smr_records::record::Record;
use smr_records::service::Home;
use smr_recovery::point_in_time::{Recovered, parse_until, recover};
use smr_recovery::restore::{Backup, forget_machines};
use smr_text::units::DAY_MS;

use crate::archive::Bucket;
use crate::resource::{Key, Restore};
use crate::status::{Stage, refused, words};
use crate::uploads::{Uploaded, intend};

/// For the download, and the replay of the log between two bases.
const TIMEOUT: Duration = Duration::from_secs(12 * 3600);

#[derive(Serialize, Deserialize)]
pub(crate) struct Request {
    archive: Location,
    until: Option<String>,
    bucket: Bucket,
}

impl Request {
    /// `None` for a restore from an upload.
    pub(crate) fn of(restore: &Restore, bucket: Option<Bucket>) -> Result<Option<Request>, String> {
        let Some(archive) = &restore.archive else {
            return restore.until.as_ref().map_or(Ok(None), |_| Err("`until` needs `archive`".to_owned()));
        };
        let archive = archive.parse::<Location>().ok().filter(|location| location.folder().is_none());
        let request = Request {
            archive: archive
                .ok_or("`archive` has to be in a bucket, as in s3://bucket/prefix/kv-1a2b3c4d")?,
            until: restore.until.clone(),
            bucket: bucket
                .ok_or("a restore from an `archive` needs `backups`, for the server and the Secret")?,
        };
        request.until().map(|_| Some(request))
    }

    /// Returns also the notes for the status.
    pub(crate) async fn send(
        self,
        key: Key,
        place: &Place,
        home: &Home,
    ) -> Result<(Uploaded, Vec<String>), Stage> {
        let unnamed = || tempfile::tempfile_in(home.path()).map_err(words);
        let (mut request, mut state) = (unnamed()?, unnamed()?);
        serde_json::to_writer(&request, &self).map_err(words)?;
        let to = request.rewind().and_then(|()| state.try_clone()).map_err(words)?;
        let output = run_once(place, PodVerb::Replay { request, to }, TIMEOUT).await.map_err(words)?;
        let said = String::from_utf8_lossy(&output.stderr);
        let last = said.lines().last().filter(|_| output.code == 0);
        let Some(notes) = last.and_then(|line| serde_json::from_str(line).ok()) else {
            let why = said.trim().trim_start_matches("error: ");
            return Err(format!("the replay of the archive ends with code {}: {why}", output.code).into());
        };
        state.rewind().map_err(words)?;
        let (mut backup, builds) =
            Backup::read_replayed(Path::new("the replayed state"), state, home).map_err(words)?;
        check_replayed(backup.record(), builds.len()).map_err(refused)?;
        forget_machines(&mut backup);
        let name = backup.record().blueprint.name.clone();
        intend(&mut backup, key, home, &name);
        if key == Key::Same && !backup.has_keys() {
            return Err(refused("the archive has no keys: restore it with `key: new`"));
        }
        Ok((
            Uploaded { backup, builds, passphrase: (key == Key::Same).then_some(self.bucket.passphrase) },
            notes,
        ))
    }

    fn until(&self) -> Result<Until, String> {
        let (Some(text), now) = (&self.until, smr_node::clock()) else { return Ok(Until::End) };
        let until = parse_until(text, now).map_err(|why| format!("`until`: {why}"))?;
        // Each attempt reads it again, so "10 min ago" would move past the command that it is to exclude.
        if parse_until(text, now.plus_ms(2 * DAY_MS)) != Ok(until) {
            return Err("`until` needs a slot, or a date with a time, as in 2027-03-02T14:30:00Z".to_owned());
        }
        Ok(until)
    }

    /// After the loss of a cluster, only the prefix may be known. The error then lists the archives below it.
    fn open(&self) -> Result<Archive, String> {
        let ArchivePolicy { endpoint, region, credentials_file, .. } = self.bucket.policy.clone();
        let store =
            Store::open(&self.archive, &Access { endpoint, region, credentials_file }).map_err(words)?;
        let found = store.archives().map_err(words)?;
        if !found.is_empty() && !found.contains(&self.archive) {
            let found = Vec::from_iter(found.iter().map(Location::to_string));
            return Err(format!("`archive` has to be one of these: {}", found.join(", ")));
        }
        Archive::open(store, &self.bucket.passphrase).map_err(words)
    }
}

/// The spec chooses the image, which may write any record. No archiver stores one with an open change, whose
/// places and commands would evade the checks of a spec.
fn check_replayed(record: &Record, builds: usize) -> Result<(), &'static str> {
    if record.change.is_some() {
        return Err("the replayed state has an unfinished change of its members");
    }
    let is_one_command = record.blueprint.programs.is_empty()
        && matches!(&record.blueprint.application, Application::Command(it) if it.builds.len() == 1);
    // A build that no replica runs has no image, so the operator itself would start it.
    if builds > usize::from(is_one_command) {
        return Err("the replayed state has a program that no resource can run");
    }
    Ok(())
}

/// The work of the pod. Returns the notes for the status.
///
/// # Errors
/// The archive does not open, or does not reach the point.
pub fn replay(
    request: impl Read,
    options: &DeployOptions,
    to: &mut dyn Write,
) -> Result<Vec<String>, String> {
    // The error of the parser may quote a secret.
    let mut request: Request =
        serde_json::from_reader(request).map_err(|_| "this image has another smrcloud than the operator")?;
    let scratch = smr_records::privacy::private_temporary().tempdir().map_err(words)?;
    request.bucket.write_files(scratch.path())?;
    let home = Home::at(scratch.path().join("home"));
    let Recovered { backup, builds, reached, mut warnings, .. } =
        recover(&request.open()?, request.until()?, &home, options, drop).map_err(words)?;
    backup.write_replayed(builds, to).map_err(words)?;
    warnings.push(format!("the service has begun with the state of {reached}"));
    Ok(warnings)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::description::tests::planned;

    #[test]
    fn a_pod_brings_no_change_and_no_program_for_a_builtin() {
        let spec = json!({ "application": { "builtin": "kv" }, "wish": { "survives": ["machine"] } });
        let mut record = Record::new(planned(&[], spec).unwrap());
        assert_eq!([0, 1].map(|builds| check_replayed(&record, builds).is_ok()), [true, false]);
        // The blueprint, and the replicas to replace.
        record.change = serde_json::from_value(json!([record.blueprint, []])).unwrap();
        assert!(check_replayed(&record, 0).is_err());
    }

    #[test]
    fn a_pod_brings_at_most_one_build() {
        let application = json!({ "command": ["python3", "app.py"] });
        let spec = json!({ "application": application, "wish": { "survives": ["machine"] } });
        let record = Record::new(planned(&[], spec).unwrap());
        assert_eq!([1, 2].map(|builds| check_replayed(&record, builds).is_ok()), [true, false]);
    }

    #[test]
    fn a_mistake_in_a_restore_shows_before_a_pod_starts() {
        let policy = ArchivePolicy::new("s3://bucket".to_owned(), "passphrase".into());
        let bucket = json!({ "policy": policy, "passphrase": "", "credentials": "" });
        for (archive, until, bucket, why) in [
            (None, Some("7"), &bucket, "needs `archive`"),
            (Some("/data/home"), None, &bucket, "in a bucket"),
            (Some("s3://bucket/kv-1"), None, &json!(null), "needs `backups`"),
            (Some("s3://bucket/kv-1"), Some("soon"), &bucket, "`until`: "),
            (Some("s3://bucket/kv-1"), Some("10 min ago"), &bucket, "a date with a time"),
        ] {
            let restore =
                Restore { key: Key::New, archive: archive.map(Into::into), until: until.map(Into::into) };
            let refusal = Request::of(&restore, Deserialize::deserialize(bucket).unwrap()).err().unwrap();
            assert!(refusal.contains(why), "{refusal}");
        }
    }
}
