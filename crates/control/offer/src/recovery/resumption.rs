//! Brings a restored or rescued ledger up to date with the places, before any server leads. It erases
//! nothing.
//!
//! The ledger gets its own new record last. Until then, each start of this server repeats all steps.

use std::collections::BTreeMap;
use std::fs;

use futures_util::{StreamExt, TryStreamExt, stream};
use smr_machines::Places;
use smr_offer_state::commands::{
    Drain, Fenced, ListArchives, ListPlaces, Load, NoteOrder, PlaceUse, Resume, Resumed, SetPlaces, Store,
    Submit,
};
use smr_offer_state::{Name, Reason, Service, Work};
use smr_orchestrator::adopt::adopt;
use smr_plan::Place;
use smr_records::record::Record;

use super::census::Census;
use crate::files::{Files, id_in};
use crate::founding::{self, ledger_dir};
use crate::planning;
use crate::server::{Failure, Server, runs_here};
use crate::upkeep::itself;

/// Each search for agents opens some hundred connections.
const SERVICES_AT_A_TIME: usize = 8;

/// A rescue under the same key sets the revision to the time. Any other change adds one.
const REVISION_JUMP_MIN: u64 = 1000;

const TOO_OLD: &str =
    "the rescued ledger runs an earlier smrcloud: it repeats its open operations, and may use ids again";

/// What becomes of a service that has no replica left.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lost {
    /// The ledger may be much older than its erasure.
    Stays,
    ReturnsFromArchive,
}

struct Resumption<'a> {
    server: &'a Server,
    epoch: u64,
    places: Vec<PlaceUse>,
    census: Census,
}

/// Does nothing unless the ledger has the record of its predecessor. Returns warnings.
pub(crate) async fn resume(
    server: &Server,
    stated: Option<&[Place]>,
    lost: Lost,
) -> Result<Vec<String>, Failure> {
    let ledger = itself(server).await?;
    let both = Files::read(&ledger_dir(&server.home))?.zip(server.files_of(&ledger)?);
    let Some((own, _)) = both.filter(|(own, stored)| succeeds(&own.record, &stored.record)) else {
        return Ok(Vec::new());
    };
    let Resumed { epoch, services } = match server.ledger.call(Resume).await {
        Err(refusal) if refusal.reason == Reason::Conflict => return Ok(vec![TOO_OLD.to_owned()]),
        resumed => resumed?,
    };
    let places = merge_places(server, &own.record.blueprint.places, stated).await?;
    let resumption = Resumption { server, epoch, census: Census::take(&places).await, places };
    let (mut searches, mut warnings) = (Vec::new(), Vec::new());
    for &id in services.iter().filter(|id| **id != ledger.id) {
        // One at a time, because each plan takes room.
        match if lost == Lost::ReturnsFromArchive { resumption.recover(id).await? } else { None } {
            Some(warning) => warnings.push(warning),
            None => searches.push(resumption.find(id)),
        }
    }
    let found: Vec<Option<String>> =
        stream::iter(searches).buffered(SERVICES_AT_A_TIME).try_collect().await?;
    warnings.extend(found.into_iter().flatten().chain(resumption.strays(&services)));
    for words in warnings.iter().cloned().chain(["continue the offer from an earlier state".to_owned()]) {
        server.ledger.act(Name::provider(), NoteOrder(words)).await?;
    }
    resumption.store(&ledger, &own).await?;
    Ok(warnings)
}

impl Resumption<'_> {
    /// Opens the restore of a service that has lost all replicas. Returns a warning for such a service.
    async fn recover(&self, id: u64) -> Result<Option<String>, Failure> {
        let Resumption { server, census, places, .. } = self;
        let Some(service) = server.ledger.call(Load { service: id }).await? else { return Ok(None) };
        let (customer, name, dir) = (&service.customer, &service.name, server.dir_of(&service));
        let Some(mut files) = server.files_of(&service)?.filter(|it| census.finds_lost(&dir, it, places))
        else {
            return Ok(None);
        };
        let stays_stopped = std::mem::replace(&mut files.record.stopped, true);
        self.store(&service, &files).await?;
        let submit = async {
            let archives = server.ledger.call(ListArchives(customer.clone())).await?;
            let archive = archives.iter().find(|it| it.service == *name && it.expires_ms.is_none());
            let archive = archive.ok_or_else(|| Reason::NotFound.because("it has no archive"))?.id;
            let (old, places) =
                (files.record.blueprint, server.ledger.call(ListPlaces { except: Some(id) }).await?);
            let plan =
                Some(server.plan_again(&service.spec, move |it| planning::copied(it, &old, &places)).await?);
            let (version, work) = (Some(service.version), Work::Recover { archive, stays_stopped });
            server.ledger.act(customer.clone(), Submit { service: name.clone(), version, work, plan }).await
        };
        let is_open = service.open.as_ref().is_some_and(|open| matches!(open.work, Work::Recover { .. }));
        Ok(Some(match if is_open { Ok(()) } else { submit.await.map(drop) } {
            Ok(()) => format!("{customer}/{name} has lost all replicas, and returns from its archive"),
            Err(why) => format!("{customer}/{name} has lost all replicas, and is not restored: {why}"),
        }))
    }

    /// Takes the current record of a service from its agents. Returns a warning if that fails.
    async fn find(&self, id: u64) -> Result<Option<String>, Failure> {
        let Resumption { server, census, .. } = self;
        let Some(service) = server.ledger.call(Load { service: id }).await? else { return Ok(None) };
        let Some(mut files) = server.files_of(&service)?.filter(|files| !runs_here(files)) else {
            return Ok(None);
        };
        server.restore(&service).await?;
        let dir = server.dir_of(&service);
        let found_at = census.places_of(dir.name());
        let trouble = if found_at.is_empty()
            && files.record.blueprint.spread.iter().all(|it| census.has_answered(it.as_str()))
        {
            files.record.stopped = true;
            self.store(&service, &files).await?;
            Some(
                "has no files at any place, and counts as stopped. If it was erased, erase it again"
                    .to_owned(),
            )
        } else {
            // The agents of a stopped service do not run.
            let failure =
                self.adopt(&service, &files, &found_at).await.err().filter(|_| !files.record.stopped);
            failure.map(|error| {
                tracing::warn!(%error, service = id, "cannot fetch the record from the agents");
                "does not answer, so the offer tries to start it. If it was stopped, stop it again".to_owned()
            })
        };
        let (customer, name) = (&service.customer, &service.name);
        let words = format!(
            "after a loss of the offer's last changes: {name} {}",
            trouble.as_deref().unwrap_or("is found")
        );
        server.ledger.act(customer.clone(), NoteOrder(words)).await?;
        Ok(trouble.map(|trouble| format!("{customer}/{name} {trouble}")))
    }

    async fn adopt(&self, service: &Service, files: &Files, found_at: &[&str]) -> Result<(), Failure> {
        let (home, dir, mut lead) = (&self.server.home, self.server.dir_of(service), files.record.clone());
        let places = self.places.iter().filter(|place| found_at.contains(&place.name.as_str()));
        lead.blueprint.places = places.filter_map(planning::definition).collect();
        if lead.service.is_none() {
            // A record from the beginning of the creation would count as that of another service.
            fs::remove_dir_all(dir.path()).map_err(Failure::of)?;
        }
        let (key, provider) = (files.administrator().map(Into::into), Places::new(home.clone()));
        Box::pin(adopt(home, &lead, key, false, &provider)).await.map_err(Failure::of)?;
        self.store(service, Files::read(&dir)?.as_ref().unwrap_or(files)).await
    }

    /// A warning for each service at the places that is not among the `known` ones.
    fn strays(&self, known: &[u64]) -> Vec<String> {
        let unknown = self
            .census
            .services()
            .into_iter()
            .filter(|name| id_in(name).is_some_and(|id| !known.contains(&id)));
        Vec::from_iter(unknown.map(|name| {
            let places = self.census.places_of(name).join(", ");
            format!("{name} at {places} is not in the ledger. It is left as it is, without supervision")
        }))
    }

    async fn store(&self, service: &Service, files: &Files) -> Result<(), Failure> {
        let stored = files.stored(&self.server.dir_of(service), &service.name, &self.server.key)?;
        Ok(self.server.ledger.call(Fenced { epoch: self.epoch, write: Store(service.id, stored) }).await?)
    }
}

/// Adds the `stated` places and the ledger's `own` to the known ones. Those that are not stated are drained.
async fn merge_places(
    server: &Server,
    own: &[Place],
    stated: Option<&[Place]>,
) -> Result<Vec<PlaceUse>, Failure> {
    // In a blueprint, these are the limits of one replica.
    let own =
        own.iter().map(|place| founding::empty(&Place { cores: None, memory_bytes: None, ..place.clone() }));
    let known = server.ledger.call(ListPlaces { except: None }).await?;
    let mut all = BTreeMap::new();
    all.extend(
        own.chain(known).chain(stated.into_iter().flatten().map(founding::empty)).map(founding::entry),
    );
    server.ledger.act(Name::provider(), SetPlaces(all.clone())).await?;
    let is_given_up =
        |name: &String| stated.is_some_and(|stated| stated.iter().all(|it| it.name.as_str() != name));
    for place in all.into_keys().filter(is_given_up) {
        server.ledger.act(Name::provider(), Drain { place, is_drained: true }).await?;
    }
    Ok(server.ledger.call(ListPlaces { except: None }).await?)
}

fn succeeds(own: &Record, stored: &Record) -> bool {
    let number = |record: &Record| record.revision.as_ref().map_or(0, |revision| revision.number);
    own.service != stored.service || number(own) > number(stored) + REVISION_JUMP_MIN
}
