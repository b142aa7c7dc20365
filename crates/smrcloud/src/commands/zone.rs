//! `smrcloud zone`: gives the replicas of a zone a supervisor of their own, which needs no key of the
//! administrator.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Subcommand};
use serde::Serialize;
use smr_crypto::PublicKey;
use smr_node::clock;
use smr_orchestrator::zone::{self, ZoneError, ZoneFile, ZoneKey, ZoneSupervision};
use smr_os::files::Secrecy;
use smr_plan::ZoneName;
use smr_text::units::{DAY_MS, HOUR_MS, Kind, Quantity};
use smr_wire::{ReplicaId, Timestamp};

use super::deployment_words;
use crate::destination::{Destination, Target};
use crate::input;
use crate::output::{Log, Output, Trouble};
use crate::services;
use crate::stop::Stop;

/// At least an hour, so that `6m` for six months is an error.
const GRANT: Quantity =
    Quantity { kind: Kind::Duration, bare: Some(DAY_MS), range: HOUR_MS..=65_535 * DAY_MS, example: "90d" };

#[derive(Args)]
pub(crate) struct Zone {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// On the machine of the zone: print the public key of its supervisor. The key is made at the first time.
    Key,
    /// On the administrator's machine: write the file that the supervisor of a zone needs. It has no secret.
    Grant {
        /// The service's name.
        service: String,
        /// The zone, as the description names it.
        zone: String,
        /// What `smrcloud zone key` printed there.
        key: PublicKey,
        /// The file to write; `-` is standard output. An earlier file of this kind is replaced.
        file: PathBuf,
        /// How long the supervisor may act, from 1h to 65535d. A number alone is days. It needs another file
        /// then.
        #[arg(long = "days", value_name = "TIME", default_value = "365")]
        #[arg(value_parser = |text: &str| GRANT.read(text), allow_hyphen_values = true)]
        valid_ms: u64,
    },
    /// On the machine of the zone: start its replicas again when they end, and readmit them.
    Supervise {
        /// What `smrcloud zone grant` has written.
        file: PathBuf,
    },
}

#[derive(Serialize)]
struct Key {
    /// The key of this machine's supervisor, for `zone grant`.
    public_key: PublicKey,
}

#[derive(Serialize)]
struct Granted {
    /// The file that was written.
    file: PathBuf,
    /// The replicas of the zone.
    replicas: Vec<ReplicaId>,
    /// The end of the grant.
    until: Timestamp,
}

impl Zone {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        match self.verb {
            Verb::Key => {
                let key = ZoneKey::of(&services::home()?).map_err(Trouble::new)?;
                output.result(&Key { public_key: key.public() }, |key| key.public_key.to_string())?;
            }
            Verb::Grant { service, zone, key, file, valid_ms } => {
                let zone = ZoneName::new(&zone).map_err(Trouble::new)?;
                grant(&service, &zone, key, &file, valid_ms, output)?;
            }
            Verb::Supervise { file } => supervise(&file, output)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn grant(
    service: &str,
    zone: &ZoneName,
    key: PublicKey,
    file: &Path,
    valid_ms: u64,
    output: Output,
) -> Result<(), Trouble> {
    let target = Target::of(file)?;
    if target.replaces().is_some_and(|earlier| read(earlier).is_err()) {
        return Err(Trouble::new(format!("{} is another file; name a new one", file.display())));
    }
    let (dir, record) = services::service(service)?;
    let (places, until) = (services::places()?, clock().plus_ms(valid_ms));
    let granted = services::runtime()?.block_on(zone::grant(&dir, &record, &places, zone, key, until));
    let granted = granted.map_err(Trouble::new)?;
    Destination::open(file, &target, Secrecy::Public)?.fill(|to| to.write_all(&granted.json()))?;
    let shown = Granted { file: file.to_owned(), replicas: granted.replicas(), until };
    let valid = match valid_ms % DAY_MS {
        0 => format!("{} days", valid_ms / DAY_MS),
        _ => Kind::Duration.show(valid_ms),
    };
    let words = |shown: &Granted| {
        let (file, replicas) = (shown.file.display(), smr_text::replicas::listed(&shown.replicas));
        format!(
            "{file} lets the supervisor of {zone} start and readmit replicas {replicas} for {valid}.\n\
             On its machine: smrcloud zone supervise {file}"
        )
    };
    output
        .result_on(target.channel(), &shown, words)
        .map_err(|lost| lost.but(format!("{} is written", file.display())))
}

fn read(path: &Path) -> Result<ZoneFile, Trouble> {
    let json = input::text(path, ZoneFile::BYTES_MAX).map_err(Trouble::new)?;
    ZoneFile::parse(json.as_bytes()).map_err(|error| Trouble::new(format!("{}: {error}", path.display())))
}

fn supervise(path: &Path, output: Output) -> Result<(), Trouble> {
    let mut supervision = ZoneSupervision::begin(&services::home()?, read(path)?).map_err(Trouble::new)?;
    let mut log = Log::new(output);
    let has_ended = services::runtime()?.block_on(async {
        let stop = Stop::listen();
        log.progress("supervising; Ctrl-C stops the supervisor, and the replicas continue");
        stop.unless_asked(supervision.run(|event| log.event(&event, deployment_words::of_event)))
            .await
            .is_some()
    });
    log.finish()?;
    if has_ended { Err(Trouble::new(ZoneError::Ended)) } else { Ok(()) }
}
