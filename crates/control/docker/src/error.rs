//! What can go wrong with an engine, and what to do about it.

use std::path::PathBuf;

use crate::address::BadAddress;

#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    #[error(transparent)]
    Address(#[from] BadAddress),
    #[error("there is no Docker context `{name}`; `docker context ls` lists those that exist")]
    NoContext { name: String },
    #[error("cannot read Docker's configuration {file}: {why}; repair it, or name an engine in DOCKER_HOST")]
    Configuration { file: PathBuf, why: String },
    #[error("no Docker engine answers at {address}: {why}; start it there, or name one that runs")]
    NoEngine { address: String, why: String },
    #[error(
        "this user may not use the Docker engine at {address}: {why}; add the user to the group `docker` and \
         log in again, or run this as root"
    )]
    NoRights { address: String, why: String },
    #[error(
        "the Docker engine at {address} does not answer, when asked to {what}; look at the network and the \
         load of that machine, then try again"
    )]
    Silent { address: String, what: String },
    #[error("the connection to the Docker engine at {address} broke, when asked to {what}: {why}; try again")]
    Broken { address: String, what: String, why: String },
    #[error(
        "{address} is only spoken to over TLS, and {file} cannot be used for that: {why}; put ca.pem, \
         cert.pem and key.pem for this engine into ~/.docker, or name their directory in DOCKER_CERT_PATH"
    )]
    Certificates { address: String, file: PathBuf, why: String },
    #[error(
        "the Docker engine at {address} and this client do not accept each other: {why}; look at ca.pem, \
         cert.pem and key.pem in ~/.docker, or in the directory that DOCKER_CERT_PATH names"
    )]
    Distrust { address: String, why: String },
    #[error(
        "the Docker engine at {address} speaks version {found} of its interface, and {needed} is needed; \
         update it to Docker 20.10 or later"
    )]
    Old { address: String, found: String, needed: String },
    #[error("{program} is made for {made_for}, and the machine of {address} is {machine}; build it for that")]
    Machine { program: PathBuf, made_for: &'static str, address: String, machine: String },
    /// Another program or container has it. The container is not there, and may be run with another port.
    #[error("port {port} of the machine of {address} is taken; choose another one")]
    PortTaken { address: String, port: u16 },
    #[error("{address} has a container {name} already; remove it, or choose another name")]
    NameTaken { address: String, name: String },
    #[error("{address} has no container {name}")]
    Missing { address: String, name: String },
    #[error("`{name}` is no name for a container or volume: {NAMES}")]
    Name { name: String },
    /// Without the labels of ours.
    #[error("{name} at {address} was not made by SMRCloud, and is left as it is; remove it with `docker`")]
    Foreign { address: String, name: String },
    #[error("the Docker engine at {address} refuses to {what}: {why}")]
    Refused {
        address: String,
        what: String,
        why: String,
        /// Status code of its answer, or 0.
        code: u16,
    },
}

const NAMES: &str = "write letters, digits, `-`, `_` and `.`, and begin with a letter or digit";
