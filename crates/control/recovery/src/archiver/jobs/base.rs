//! Takes a base: a backup that fetches only the changed sections, and uploads only their changed pages.

use smr_archive::{BaseWriter, Point};
use smr_crypto::Digest;
use smr_node::clock;
use smr_records::programs::Programs;
use smr_state::{Chunk, Section};
use smr_wire::Timestamp;

use super::{Jobs, Opened};
use crate::archiver::ArchiverError;
use crate::archiver::planner::job::{BaseJob, Outcome};
use crate::archiver::stored::Header;
use crate::backup::file::Contents;
use crate::backup::source::Sources;
use crate::backup::{Pinned, check_keys_help};

/// More sections than an answer of a replica usually has.
const ASKED_MAX: usize = 256;

pub(super) fn take(jobs: &Jobs, opened: &Opened, job: BaseJob) -> Result<Outcome, ArchiverError> {
    // A store that fails here costs the service no checkpoint.
    let mut writer = opened.archive.begin_base(job.reuse, clock())?;
    let (context, record) = (&jobs.context, jobs.record()?);
    let contents = Contents::new(clock(), &record);
    let passphrase = check_keys_help(&record).is_ok().then_some(opened.passphrase.as_str());
    context.runtime.block_on(async {
        let Pinned { mut sources, genesis, keys, offer, builds, .. } =
            Pinned::take(&context.service, &record, &*context.places, passphrase, || {}).await?;
        let slot = offer.certificate.checkpoint.slot;
        if slot < job.floor {
            return Err(ArchiverError::Behind { service: slot, archive: job.floor });
        }
        let digests = sources.digests(&offer).await?;
        let point = Point { slot, time: time(&mut sources, &digests).await? };
        copy(jobs, &mut sources, &digests, &mut writer).await?;
        drop(sources);
        // The job that uploads the program reports why it is missing.
        let builds = Vec::from_iter(builds.iter().flatten().map(|build| build.digest));
        let needed = Vec::from_iter(Programs::of(&context.service).with_engines(builds.clone()));
        let header = Header { contents, genesis, keys, certificate: offer.certificate, builds, era: job.era };
        let (_, bytes) = writer.finish(point, header.encode(), needed, clock())?;
        Ok(Outcome::Based { job, point, bytes })
    })
}

/// The agreed time, which is in the first sections.
async fn time(sources: &mut Sources, digests: &[Digest]) -> Result<Timestamp, ArchiverError> {
    let mut chunks = Vec::new();
    for (number, digest) in (0..).zip(digests) {
        chunks.extend(Section::flat(&sources.sections(number, &[*digest]).await?));
        if let Some(time) = Chunk::split_others(&chunks).and_then(|(bytes, _)| smr_migrate::time_of(&bytes)) {
            return Ok(time);
        }
    }
    Err(ArchiverError::Unreadable("it ends too soon".to_owned()))
}

async fn copy(
    jobs: &Jobs,
    sources: &mut Sources,
    digests: &[Digest],
    writer: &mut BaseWriter,
) -> Result<(), ArchiverError> {
    let mut next = 0_u32;
    while let rest @ [first, ..] = &digests[next as usize..] {
        jobs.check_wanted()?;
        if writer.reuse_section(first) {
            next += 1;
            continue;
        }
        let changed = rest.iter().take(ASKED_MAX).take_while(|digest| !writer.has_section(digest)).count();
        for section in sources.sections(next, &rest[..changed]).await? {
            writer.add_section(section.digest(), section.chunks().iter().map(Chunk::bytes))?;
            next += 1;
        }
    }
    Ok(())
}
