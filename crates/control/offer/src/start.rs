//! Starts a server: it creates an offer, joins or restores one, or continues.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::mem::discriminant;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use smr_offer_state::commands::{AddToken, Found, ListPlaces, SetPlaces};
use smr_offer_state::{DAY_MS, Name, Role};
use smr_os::files::{Secrecy, private_dir, write_atomically};
use smr_plan::{Place, PlaceKind, PlaceName};
use smr_records::service::Home;
use smr_transport::outbound::Guard;
use smr_wire::Descriptor;
use tokio::net::TcpListener;
use tokio::sync::{Notify, Semaphore};

use crate::api::listener::{Listener, Security};
use crate::api::tokens::new_token;
use crate::archive_keeper::Keeper;
use crate::archives::{Archiving, root};
use crate::blobs::Blobs;
use crate::files::Files;
use crate::founding::{self, ledger_dir};
use crate::key::{self, KeyFile};
use crate::leadership::Leadership;
use crate::ledger::Ledger;
use crate::machines::Machines;
use crate::packages::Packages;
use crate::peers::Peers;
use crate::recovery::resumption::{self, Lost};
use crate::recovery::source::Source;
use crate::recovery::{Backups, restore};
use crate::server::{Contact, Failure, SCRATCH_DIR, Server, StartError};
use crate::web::Domain;
use crate::web::own_network::OwnNetwork;
use crate::{api, machine, planning, tolerance, upkeep};

const TOKEN_VALID_MS: u64 = 365 * DAY_MS;

/// Plans that are computed at the same time.
const PLANNERS: usize = 2;

const ID_FILE: &str = "server.id";

pub struct Config {
    pub dir: PathBuf,
    pub listen: SocketAddr,
    pub security: Security,
    /// `None`: the offer keeps its places, and a new one has only this machine.
    pub places: Option<Vec<Place>>,
    /// How long a machine is silent before its replicas move. Its services tolerate less for as long.
    pub grace: Duration,
    /// A copy of `offer.key`, for the first start of a further server.
    pub join: Option<PathBuf>,
    pub backups: Option<Backups>,
    /// `None`: the offer keeps its store.
    pub archiving: Option<Archiving>,
    /// Whether the offer is lost. It returns from its store, or from its `backups` and the key to `join`.
    pub restores: bool,
    /// Where other servers reach this one. `None`: its address towards the ledger, with any port.
    pub peer_address: Option<SocketAddr>,
    pub interpreters: Vec<String>,
    pub packages: Packages,
    /// `None`: services get no URLs.
    pub domain: Option<Domain>,
    /// A higher one replaces the relay keys of all services.
    pub relay_generation: Option<u32>,
    /// The hosts and networks of its own network that the offer calls for customers.
    pub private_hosts: Vec<String>,
    /// Whether the provider needs another token.
    pub adds_token: bool,
}

/// A server that listens, and answers once it [runs](Started::run).
pub struct Started {
    pub url: String,
    /// A new token of the provider.
    pub token: Option<String>,
    /// What this machine lacks, and what a restore or a rescue has lost.
    pub warnings: Vec<String>,
    server: Arc<Server>,
    listener: Listener,
    leadership: Leadership,
    _lock: File,
}

impl Started {
    /// # Errors
    /// Why there is no server, with advice.
    pub async fn start(config: Config) -> Result<Started, StartError> {
        Ok(Box::pin(start(config)).await?)
    }

    /// Serves until `stop`. The services and the ledger run on without it.
    pub async fn run(self, stop: impl Future<Output = ()> + Send + 'static) {
        tokio::spawn(api::serve(self.listener, self.server.clone()));
        tokio::select! {
            _ = tokio::spawn(self.leadership.run(stop)) => {}
            () = upkeep::run(&self.server) => {}
        }
    }
}

async fn start(config: Config) -> Result<Started, Failure> {
    config.places.as_deref().map_or(Ok(()), check_places)?;
    if config.peer_address.is_some_and(|address| address.ip().is_unspecified()) {
        return Err(Failure::of(
            "other servers dial --peer-address, so it has to name one address of this machine",
        ));
    }
    Guard::public_and(&config.private_hosts).map_err(|why| Failure::of(format!("--private-hosts: {why}")))?;
    let listener = Listener::bind(config.listen, config.security).await?;
    let (home, lock) = open(&config.dir)?;
    let this_machine = vec![Place::here(PlaceName::new("this-machine").expect("it is a name"))];
    let places = config.places.as_ref().unwrap_or(&this_machine);
    let blobs = Arc::new(Blobs::open(home.path().join("blobs")).map_err(Failure::of)?);
    let (stated, mut warnings) = (config.places.as_deref(), Vec::new());
    let settings = config.archiving.as_ref().and_then(Archiving::settings);
    let lost = if config.restores && settings.is_some() { Lost::ReturnsFromArchive } else { Lost::Stays };
    if config.restores {
        let source = match (settings, config.backups.as_ref().map(|it| &*it.folder), &config.join) {
            (Some(settings), folder, _) => Source::Store(settings, folder),
            (None, Some(folder), Some(copy)) => Source::Folder(folder, read_copy(copy)?.secret),
            _ => return Err(Failure::of("--restore needs --archive, or both --backups and --join")),
        };
        warnings = restore::restore(&home, &blobs, &source, stated).await?;
    }
    let KeyFile { secret: key, ledger, .. } =
        match key_file(&home, config.join.as_deref().filter(|_| !config.restores))? {
            Some(file) if file.ledger.is_some() => file,
            begun => {
                // An offer that exists starts also while its store fails.
                settings.map_or(Ok(()), |settings| root::check(settings, None))?;
                founding::found(&home, begun.map(|file| file.secret), places).await?
            }
        };
    let descriptor = ledger.ok_or_else(|| Failure::of("the ledger has no key"))?;
    let peer_address = config.peer_address.unwrap_or((own_address(&descriptor), 0).into());
    let failed = |error| Failure::of(format!("cannot listen for other servers at {peer_address}: {error}"));
    let peer_listener = TcpListener::bind(peer_address).await.map_err(failed)?;
    let peer_address = peer_listener.local_addr().map_err(failed)?;
    let server = Arc::new(Server {
        ledger: Ledger::connect(descriptor, key.clone()).map_err(Failure::of)?,
        peers: Arc::new(Peers::new(key.channel(), blobs.clone())),
        interpreters: config.interpreters,
        packages: config.packages,
        domain: config.domain,
        relay_generation: config.relay_generation,
        own_network: OwnNetwork::new(config.private_hosts, &[config.listen.ip(), peer_address.ip()]),
        store: Mutex::default(),
        news: Notify::new(),
        machines: Machines::new(config.grace),
        planners: Arc::new(Semaphore::new(PLANNERS)),
        contact: Mutex::new(Contact { at: Instant::now(), leads: false, services: 0 }),
        home,
        key,
        blobs,
    });
    let token = register(&server, places, stated.is_some(), config.adds_token, lost, &mut warnings).await?;
    let mut archiving = config.archiving;
    if let Some(stated) = archiving.take_if(|_| lost == Lost::ReturnsFromArchive) {
        // A repeated restore has not read the store, which may be that of another offer.
        stated.settings().map_or(Ok(()), |settings| root::check(settings, Some(&server.key)))?;
        // The credentials in the ledger may have ended with the machines.
        server.machines.note_ledger_is_current();
        stated.apply(&server).await?;
    }
    let known = server.ledger.call(ListPlaces { except: None }).await?;
    warnings.extend(machine::warnings(&Vec::from_iter(known.iter().filter_map(planning::definition))));
    tokio::spawn(server.peers.clone().serve(peer_listener));
    let name = format!("{}:{}:{}", id(server.home.path())?, peer_address.ip(), server.home.path().display());
    let mut leadership = Leadership::new(server.clone(), name, peer_address.to_string());
    leadership.beat().await;
    Keeper::spawn(server.clone(), archiving, config.backups.as_ref()).map_err(Failure::of)?;
    config.backups.map_or(Ok(()), |backups| backups.spawn(server.clone())).map_err(Failure::of)?;
    Ok(Started { url: listener.url(), token, warnings, server, listener, leadership, _lock: lock })
}

/// Brings the provider and its places into the ledger. Returns a new token.
async fn register(
    server: &Server,
    places: &[Place],
    are_stated: bool,
    adds_token: bool,
    lost: Lost,
    warnings: &mut Vec<String>,
) -> Result<Option<String>, Failure> {
    let (dir, provider) = (ledger_dir(&server.home), Name::provider());
    // A rescue may have moved it.
    upkeep::follow(server)?;
    let has_ended = |files: &Files| files.record.stopped || crate::server::runs_here(files);
    if Files::read(&dir)?.as_ref().is_some_and(has_ended)
        || server.ledger.call(ListPlaces { except: None }).await.is_err()
    {
        upkeep::revive(server).await?;
    }
    let add_token = || -> (AddToken, String) {
        new_token(
            &server.key,
            "first".parse().expect("it is a name"),
            provider.clone(),
            Role::Provider,
            TOKEN_VALID_MS,
        )
    };
    let (known, files, mut secret) =
        (server.ledger.call(ListPlaces { except: None }).await?, Files::read(&dir)?, None);
    if let Some(files) = files.as_ref().filter(|_| known.is_empty()) {
        let stored =
            files.stored(&dir, &smr_offer_state::NAME.parse().expect("it is a name"), &server.key)?;
        let (spec, (token, text)) =
            (tolerance::spec(&server.key, files.record.blueprint.replicas), add_token());
        secret = server.ledger.call(Found { spec, stored, token }).await?.then_some(text);
    }
    let are_here = |places: &[Place]| places.iter().any(|place| place.kind == PlaceKind::Here);
    let before: Vec<Place> = known.iter().filter_map(planning::definition).collect();
    if are_here(&before) && files.is_none() {
        return Err(Failure::of(
            "that offer runs its replicas beside its only server, so no other one can join it",
        ));
    }
    let kind = |places: &[Place]| places.first().map(|place| discriminant(&place.kind));
    if !before.is_empty() && are_stated && kind(&before) != kind(places) {
        return Err(Failure::of(
            "an offer keeps its kind of places for good: `ssh`, `kubernetes`, or this machine",
        ));
    }
    warnings.extend(resumption::resume(server, are_stated.then_some(places), lost).await?);
    if are_stated || known.is_empty() {
        // A drained place stays until its replicas have left, so a file need not list a lost machine.
        let mut leaving = server.ledger.call(ListPlaces { except: None }).await?;
        leaving.retain(|it| it.place.is_drained && it.taken.replicas > 0);
        let mut all = BTreeMap::from_iter(leaving.into_iter().map(founding::entry));
        all.extend(places.iter().map(founding::empty).map(founding::entry));
        server.ledger.act(provider.clone(), SetPlaces(all)).await?;
    }
    if secret.is_none() && (adds_token || known.is_empty()) {
        let (token, text) = add_token();
        server.ledger.act(provider, token).await?;
        secret = Some(text);
    }
    Ok(secret)
}

fn check_places(places: &[Place]) -> Result<(), Failure> {
    let count = |is_it: fn(&PlaceKind) -> bool| places.iter().filter(|place| is_it(&place.kind)).count();
    let kinds = [
        count(|kind| matches!(kind, PlaceKind::Ssh(_))),
        count(|kind| matches!(kind, PlaceKind::Kubernetes(_))),
        count(|kind| *kind == PlaceKind::Here),
    ];
    match places.len() {
        0 => Err(Failure::of("the file has no section [[place]]")),
        all if kinds.contains(&all) => Ok(()),
        _ => Err(Failure::of(
            "all places have `ssh`, or all have `kubernetes`, or all are this machine. A Docker place cannot confine an application",
        )),
    }
}

/// Locks the directory of a server, and removes what an earlier process has left.
fn open(dir: &Path) -> Result<(Home, File), Failure> {
    private_dir(dir).map_err(Failure::of)?;
    let failed = |error: std::io::Error| Failure::of(format!("{}: {error}", dir.display()));
    let (dir, lock) = (dir.canonicalize().map_err(failed)?, File::open(dir).map_err(failed)?);
    lock.try_lock().map_err(|_| Failure::of(format!("another server uses {}", dir.display())))?;
    let _ = fs::remove_dir_all(dir.join(SCRATCH_DIR));
    private_dir(&dir.join(SCRATCH_DIR)).map_err(Failure::of)?;
    Ok((Home::at(dir), lock))
}

/// The key file of this server. That is a copy of the one to `join` at its first start, and after the ledger
/// was rescued or restored.
fn key_file(home: &Home, join: Option<&Path>) -> Result<Option<KeyFile>, Failure> {
    let dir = home.path();
    let own = KeyFile::read(&dir.join(key::FILE)).map_err(Failure::of)?;
    if own.as_ref().is_some_and(|own| own.is_being_restored) {
        return Err(Failure::of(format!(
            "the restore into {} is unfinished; repeat its command",
            dir.display()
        )));
    }
    let Some(path) = join else { return Ok(own) };
    let joined = read_copy(path)?;
    match own {
        Some(own) if own.secret.client().public() != joined.secret.client().public() => {
            Err(Failure::of(format!("{} belongs to another offer; name another --dir", dir.display())))
        }
        Some(own) if !is_replaced((&own, &dir.join(key::FILE)), (&joined, path)) => Ok(Some(own)),
        _ => {
            // They may be the last files with which the ledger can be started or rescued.
            let _ = fs::rename(
                ledger_dir(home).path(),
                dir.join(format!("ledger-until-{}", smr_node::clock().0)),
            );
            joined.write(dir).map(|()| Some(joined)).map_err(Failure::of)
        }
    }
}

fn read_copy(path: &Path) -> Result<KeyFile, Failure> {
    let copy = KeyFile::read(path).map_err(Failure::of)?.filter(|file| file.ledger.is_some());
    copy.ok_or_else(|| Failure::of(format!("{} is missing, or its offer has never run", path.display())))
}

/// A start script may still name the copy from before a rescue. A stored key file may have no time of
/// its own.
fn is_replaced((own, own_path): (&KeyFile, &Path), (copy, copy_path): (&KeyFile, &Path)) -> bool {
    let changed = |file: &Path| fs::metadata(file).and_then(|it| it.modified()).ok();
    let service = |file: &KeyFile| file.ledger.as_ref().map(|descriptor| descriptor.service);
    match (own.since_ms, copy.since_ms) {
        (0, 0) => service(own) != service(copy) && changed(copy_path) > changed(own_path),
        (own_ms, copy_ms) => own.ledger != copy.ledger && copy_ms > own_ms,
    }
}

/// It distinguishes servers whose addresses and directories look alike, as in containers.
fn id(dir: &Path) -> Result<String, Failure> {
    let path = dir.join(ID_FILE);
    fs::read_to_string(&path).or_else(|_| {
        let id = key::random().to_string();
        write_atomically(&path, id.as_bytes(), Secrecy::Secret).map(|()| id).map_err(Failure::of)
    })
}

/// The address from which this machine reaches the ledger. Connecting a UDP socket sends nothing.
fn own_address(ledger: &Descriptor) -> IpAddr {
    let towards = |endpoint: &String| {
        let connected =
            |any| UdpSocket::bind(any).and_then(|socket| socket.connect(endpoint).and(socket.local_addr()));
        connected("0.0.0.0:0").or_else(|_| connected("[::]:0")).ok()
    };
    ledger.endpoints.iter().find_map(towards).map_or(Ipv4Addr::LOCALHOST.into(), |address| address.ip())
}
