//! What the router and the routes that ask replicas need from a server of an offer, or from a local console.

use std::sync::Arc;
use std::time::Duration;

use smr_admin::{Customer, Unfollowed};
use smr_crypto::IdentityKey;
use smr_machines::Places;
use smr_offer_state::commands::{Acting, Authenticate, AuthenticateLimited, LEASE_MS, Note, NoteOrder};
use smr_offer_state::{Reason, Role, Service, Sha256, Token};
use smr_records::options::DeployOptions;
use smr_records::record::Record;
use smr_records::service::{Home, ServiceDir};
use tempfile::TempDir;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use super::call::Call;
use super::reply::internal;
use crate::documents::{Error, Health};
use crate::files::internal_name;
use crate::server::{Server, runs_here};
use crate::web::Domain;

static HEAVY_TURNS: Semaphore = Semaphore::const_new(2);

pub(super) trait Backend: Send + Sync + Sized + 'static {
    fn authenticate(&self, secret: Sha256) -> impl Future<Output = Result<Token, Error>> + Send;

    fn health(&self) -> Result<Health, Error>;

    /// That of the services.
    fn domain(&self) -> Option<&Domain> {
        None
    }

    /// The service of the path. An audit log gets the `purpose`, followed by the name of the service.
    fn open(call: &Call<Self>, purpose: &str) -> impl Future<Output = Result<Opened, Error>> + Send;

    /// The client that calls this service for the token of the request.
    fn trial_client(call: &Call<Self>, record: &Record) -> IdentityKey;
}

/// The administrator's files of a service.
pub(super) struct Opened {
    pub(super) home: Home,
    pub(super) dir: ServiceDir,
    pub(super) record: Record,
    pub(super) provider: Places,
    /// Removes from a text what the caller may not see.
    pub(super) shown: Box<dyn Fn(&str) -> String + Send + Sync>,
    pub(super) options: DeployOptions,
    /// Whether the caller is a customer, and does not own the machines.
    pub(super) is_offered: bool,
    pub(super) _copy: Option<TempDir>,
}

impl Backend for Server {
    async fn authenticate(&self, secret: Sha256) -> Result<Token, Error> {
        Ok(match self.ledger.call(Authenticate(secret.clone())).await {
            Err(it) if it.reason == Reason::Forbidden => {
                self.ledger.call(AuthenticateLimited(secret)).await?
            }
            token => token?,
        })
    }

    fn health(&self) -> Result<Health, Error> {
        let contact = self.contact();
        let silent = || Reason::Unavailable.because("the ledger of the offer does not answer").into();
        contact
            .is_within(Duration::from_millis(LEASE_MS))
            .then_some(Health { leads: contact.leads })
            .ok_or_else(silent)
    }

    fn domain(&self) -> Option<&Domain> {
        self.domain.as_ref()
    }

    async fn open(call: &Call, purpose: &str) -> Result<Opened, Error> {
        let service = call.service().await?;
        let action = Note(format!("{purpose} {}", service.name));
        call.ask(Acting { caller: call.caller(), repeatable: None, action }).await?;
        Opened::with_replicas(call, service)
    }

    fn trial_client(call: &Call, record: &Record) -> IdentityKey {
        let (key, Token { customer, role, .. }) = (&call.server.key, &call.token);
        let owner = key.owner_client(customer);
        let is_listed = record.blueprint.rights().is_some_and(|rights| rights.contains_key(&owner.public()));
        if is_listed && *role >= Role::Own { owner } else { key.trial_client(customer) }
    }
}

impl Opened {
    /// Lets `work` perform an operation of `admin`. One that `is_heavy` transfers a whole state.
    pub(super) async fn administer<T: Send + 'static>(
        self,
        is_heavy: bool,
        work: impl AsyncFnOnce(&smr_admin::Service<'_>) -> Result<T, smr_admin::Error> + Send + 'static,
    ) -> Result<T, Error> {
        let turn = if is_heavy { Some(HEAVY_TURNS.acquire().await) } else { None };
        // Operations read and hash files without yielding.
        let performing = spawn_blocking(move || {
            let (_turn, Opened { home, dir, provider, shown, options, is_offered, .. }) = (turn, &self);
            // Only a change starts a program.
            let customer = is_offered.then_some(Customer { is_trusted: false, shown });
            let service =
                smr_admin::Service { home, dir, provider, options, customer, follower: &Unfollowed };
            let done = Handle::current().block_on(work(&service));
            done.map_err(|error| Reason::Conflict.because(shown(&error.cause())))
        });
        Ok(performing.await.map_err(internal)??)
    }

    /// As [`Backend::open`], but the audit log keeps the entry among the changes.
    pub(super) async fn for_order(call: &Call, purpose: &str) -> Result<Opened, Error> {
        let service = call.service().await?;
        if service.is_ledger() {
            // After a pause, no server could check the token of a request that resumes it.
            return Err(Reason::Conflict.because("the ledger takes no orders").into());
        }
        let action = NoteOrder(format!("{purpose} {}", service.name));
        call.ask(Acting { caller: call.caller(), repeatable: None, action }).await?;
        Opened::with_replicas(call, service)
    }

    fn with_replicas(call: &Call, service: Service) -> Result<Opened, Error> {
        let early = || Reason::Conflict.because(format!("{} has no replicas yet", call.subject)).into();
        Opened::of(&call.server, service)?.ok_or_else(early)
    }

    /// Any server can ask the agents, with a temporary copy of the files. `None` while there are no files.
    pub(super) fn of(server: &Arc<Server>, service: Service) -> Result<Option<Opened>, Error> {
        let Some(files) = server.files_of(&service)? else { return Ok(None) };
        let copy = (!runs_here(&files)).then(|| server.scratch()).transpose().map_err(internal)?;
        let home = copy.as_ref().map_or(server.home.clone(), |copy| Home::at(copy.path().to_owned()));
        let (dir, server) = (home.service(&internal_name(&service)), server.clone());
        let record = match copy {
            Some(_) => files.write(&dir).map(|()| Some(files.record)).map_err(internal)?,
            None => smr_records::record_store::RecordStore::record(&dir).map_err(internal)?,
        };
        let options = server.options(dir.path());
        let shown = Box::new(move |text: &str| server.for_customer(&service, text));
        Ok(record.map(|record| Opened {
            dir,
            record,
            provider: Places::new(home.clone()),
            home,
            shown,
            options,
            is_offered: true,
            _copy: copy,
        }))
    }
}
