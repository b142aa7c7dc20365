//! The files of a release without a stop.

use std::path::{Path, PathBuf};

use smr_machines::machine::Request;
use smr_os::files::FileError;
use smr_pack::{Pack, Scratch};
use smr_records::builds::{Builds, Program};
use smr_records::error::DeployError;
use smr_records::programs::Programs;
use smr_records::record::Record;
use smr_state::MigrationKind;
use smr_wire::ReplicaId;

use super::administrator::Administrator;
use super::described::is_script;
use crate::planner::method::Fitness;

impl Administrator<'_> {
    /// After the rehearsal of the `next` builds.
    pub(super) fn fitness(&self, next: &Builds, current: &Builds) -> Result<Fitness, DeployError> {
        let programs = Programs::of(self.service);
        if current.is_outdated() {
            let lacks_current = !current.all().all(|build| programs.file(build).is_ok_and(|it| it.exists()));
            return Ok(Fitness { lacks_current, ..Fitness::default() });
        }
        let file = programs.file(next.of_replica(0))?;
        // A script starts another file than the log would name.
        let Some(report) = self.report.as_ref().filter(|_| !is_script(&file).unwrap_or(true)) else {
            return Ok(Fitness::default());
        };
        let conversions = report.migrations.iter().filter(|it| it.kind == MigrationKind::Convert);
        let rows = conversions.map(|conversion| conversion.rows).sum();
        Ok(Fitness {
            pause_ms: report.pause_ms,
            rows,
            repacked: self.repacked(current, &file)?,
            lacks_current: false,
        })
    }

    /// Gives the machine of a replica the programs between which that follows the log.
    pub(super) async fn deliver_programs(
        &self,
        record: &Record,
        replica: ReplicaId,
    ) -> Result<(), DeployError> {
        let programs = Programs::of(self.service);
        let Some(runs) = programs.runs()? else { return Ok(()) };
        let files: Vec<PathBuf> = runs.followed(replica.index()).map(|it| programs.path(it.digest)).collect();
        Ok(self.provider.request(&record.replicas[replica.index()].handle, Request::Deliver(files)).await?)
    }

    /// See [`Fitness::repacked`].
    fn repacked(&self, current: &Builds, next: &Path) -> Result<Option<Builds>, FileError> {
        let programs = Programs::of(self.service);
        let open = |build: &Program| Pack::open(&programs.path(build.digest)).ok();
        let (Ok(runtime), Some(packs)) =
            (Pack::open(next), current.all().map(open).collect::<Option<Vec<_>>>())
        else {
            return Ok(None);
        };
        if packs[0].has_runtime_of(&runtime).map_err(|error| FileError::io(next, error))? {
            return Ok(None);
        }
        let (dir, mut builds) = (Scratch::create(self.service.packing())?, Vec::new());
        for pack in packs {
            let file = dir.path().join(builds.len().to_string());
            pack.write_with_runtime_of(&runtime, &file).map_err(|error| FileError::io(&file, error))?;
            builds.push(programs.add(&file)?);
        }
        Ok(Some(Builds::new(builds.remove(0), builds)))
    }
}
