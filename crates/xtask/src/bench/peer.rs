//! Another system that does the same work: a known one that is started here, or one behind a program.

mod cluster;
mod etcd;
mod zookeeper;

use std::path::PathBuf;
use std::process::Command;

use super::Options;
use super::figures::Figures;
use super::service::Load;
use crate::process::{Trouble, json};
use cluster::{Cluster, System};

pub(super) const SYSTEMS: &[System] = &[etcd::SYSTEM, zookeeper::SYSTEM];

pub(super) enum Peer {
    Cluster(Box<Cluster>),
    /// Runs once a round as `PROGRAM CLIENTS SECONDS`, and prints [`Figures`].
    Program(PathBuf),
}

impl Peer {
    pub(super) fn start(name: &str, options: &Options) -> Result<Peer, Trouble> {
        let Some(system) = known(name) else { return Ok(Peer::Program(name.into())) };
        eprintln!("starting and warming {name}");
        let mut cluster = Cluster::start(system)?;
        for load in [Load::FULL, Load::BUSY, Load::LONE] {
            cluster.round(load, system.warm_rounds * options.seconds)?;
        }
        Ok(Peer::Cluster(Box::new(cluster)))
    }

    pub(super) fn name(&self) -> String {
        match self {
            Peer::Cluster(cluster) => cluster.release.clone(),
            Peer::Program(path) => path.file_name().unwrap_or_default().display().to_string(),
        }
    }

    pub(super) fn round(&mut self, load: Load, seconds: u32) -> Result<Figures, Trouble> {
        match self {
            Peer::Cluster(cluster) => cluster.round(load, seconds),
            Peer::Program(path) => {
                json(Command::new(path).args([load.clients, seconds].map(|n| n.to_string())))
            }
        }
    }
}

pub(super) fn known(name: &str) -> Option<&'static System> {
    SYSTEMS.iter().find(|system| system.name == name)
}
