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
    /// Runs once a round as `PROGRAM CLIENTS SECONDS`, with `CONNECTIONS` in its environment, and prints
    /// [`Figures`].
    Program(PathBuf),
}

impl Peer {
    pub(super) fn start(name: &str, options: &Options) -> Result<Peer, Trouble> {
        let Some(system) = known(name) else { return Ok(Peer::Program(name.into())) };
        eprintln!("starting and warming {name}");
        let mut peer = Peer::Cluster(Box::new(Cluster::start(system)?));
        [Load::FULL, Load::LONE].into_iter().try_for_each(|load| peer.warm(load, options))?;
        Ok(peer)
    }

    /// Runs unmeasured rounds, in which connections are opened and code is compiled. A program keeps its
    /// system warm itself.
    pub(super) fn warm(&mut self, load: Load, options: &Options) -> Result<(), Trouble> {
        match self {
            Peer::Cluster(cluster) => cluster.round(load, cluster.warm_rounds * options.seconds).map(drop),
            Peer::Program(_) => Ok(()),
        }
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
                let arguments = [load.clients, seconds].map(|n| n.to_string());
                json(Command::new(path).args(arguments).env("CONNECTIONS", load.connections.to_string()))
            }
        }
    }
}

pub(super) fn known(name: &str) -> Option<&'static System> {
    SYSTEMS.iter().find(|system| system.name == name)
}
