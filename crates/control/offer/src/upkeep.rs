//! What every server does by itself: it keeps all blobs, and what it takes to start the ledger again.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use smr_admin::operations::start::Start;
use smr_machines::Places;
use smr_offer_state::commands::{Blobs, Find};
use smr_offer_state::{Name, Sealed, Service, Sha256};
use smr_orchestrator::adopt::adopt;
use smr_orchestrator::health;
use smr_records::options::{DeployOptions, ProgramSource};
use smr_records::record_store::RecordStore;
use tokio::time::sleep;
use tracing::warn;

use crate::archives;
use crate::founding::{ledger, ledger_dir};
use crate::growth;
use crate::key::KeyFile;
use crate::server::{Failure, Server};
use crate::sweep;

const EVERY: Duration = Duration::from_secs(5);

const SWEEP_EVERY: Duration = Duration::from_secs(600);

/// By then no server leads, so the ledger has no supervisor.
const REVIVE_AFTER: Duration = Duration::from_secs(20);

const ASK_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) async fn run(server: &Server) {
    let (mut copied, mut grown, mut swept) = (None, None, None::<Instant>);
    loop {
        if swept.is_none_or(|swept| swept.elapsed() > SWEEP_EVERY) {
            swept = Some(Instant::now());
            smr_orchestrator::forget_verdicts(&server.home);
        }
        let done = match server.contact().is_within(REVIVE_AFTER) {
            true => keep_up(server, &mut copied, &mut grown).await,
            false => revive(server).await,
        };
        done.unwrap_or_else(|error| warn!(%error, "the upkeep fails"));
        sleep(EVERY).await;
    }
}

/// Starts the replicas of the ledger that have ended, as `smrcloud up` does, if this server has its files.
pub(crate) async fn revive(server: &Server) -> Result<(), Failure> {
    let (dir, provider) = (ledger_dir(&server.home), Places::new(server.home.clone()));
    let record = || dir.record().map_err(Failure::of);
    let Some(known) = record()? else { return Ok(()) };
    if health(&dir, &known, &provider, ASK_TIMEOUT).await.map_err(Failure::of)?.is_behind {
        adopt(&server.home, &known, None, false, &provider).await.map_err(Failure::of)?;
    }
    let (options, blueprint) = (
        DeployOptions { program: ProgramSource::Current, ..server.options(dir.path()) },
        record()?.unwrap_or(known).blueprint,
    );
    Start(&blueprint).unless_running(&ledger(&server.home, &dir, &provider, &options)).await?;
    follow(server)
}

/// `copied` has the files of the ledger that this server has written last.
async fn keep_up(
    server: &Server,
    copied: &mut Option<Sealed>,
    grown: &mut Option<Instant>,
) -> Result<(), Failure> {
    if let Err(error) = archives::refresh(server).await {
        warn!(%error, "cannot read the settings of the archives");
    }
    let ledger = itself(server).await?;
    let files = ledger.stored.as_ref().map(|stored| stored.files.clone());
    if !server.contact().leads && files != *copied && server.restore(&ledger).await? {
        *copied = files;
    }
    follow(server)?;
    if server.contact().leads {
        growth::tick(server, &ledger, grown)
            .await
            .unwrap_or_else(|error| warn!(%error, "the ledger cannot grow"));
    }
    let named = named_blobs(server).await?;
    for name in &named {
        server.peers.fetch(name).await;
    }
    server.blobs.collect(&named, Instant::now()).map_err(Failure::of)?;
    sweep::home(server).await
}

/// The ledger as one of its services.
pub(crate) async fn itself(server: &Server) -> Result<Service, Failure> {
    let find =
        Find { customer: Name::provider(), name: smr_offer_state::NAME.parse().expect("it is a name") };
    server.ledger.call(find).await?.ok_or_else(|| Failure::of("the ledger does not list itself"))
}

pub(crate) async fn named_blobs(server: &Server) -> Result<BTreeSet<Sha256>, Failure> {
    let mut named = BTreeSet::new();
    while let page @ [_, ..] = &server.ledger.call(Blobs { after: named.last().cloned() }).await?[..] {
        named.extend(page.iter().cloned());
    }
    Ok(named)
}

/// Follows the ledger to other endpoints, also in the file with which servers join.
pub(crate) fn follow(server: &Server) -> Result<(), Failure> {
    let ledger = ledger_dir(&server.home).record().map_err(Failure::of)?.and_then(|record| record.descriptor);
    if ledger
        .as_ref()
        .map_or(Ok(false), |descriptor| server.ledger.follow(descriptor))
        .map_err(Failure::of)?
    {
        KeyFile::new(server.key.clone(), ledger).write(server.home.path()).map_err(Failure::of)?;
    }
    Ok(())
}
