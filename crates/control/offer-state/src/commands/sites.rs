//! The services that the public gateways of an offer serve, and the zones of those gateways.

use serde::{Deserialize, Serialize};

use super::{Command, Write};
use crate::refusal::{Reason, Refusal};
use crate::service::Site;
use crate::state::Ledger;
use crate::values::{Name, Sealed};

/// How long a zone counts after the last request of its gateway.
pub const GATEWAY_MS: u64 = 30_000;

const ZONES_MAX: usize = 64;

/// A reply has at most 512 KiB, and the command for one more site at most half of that.
const PAGE_BYTES: usize = 128 << 10;

/// The end of all host names of a customer. The first such command chooses it.
///
/// It contains an id, so no other customer ever gets it, not even one of the same name. It has no `-`, so
/// `NAME-SUFFIX` determines both parts.
#[derive(Serialize, Deserialize)]
pub struct TakeSuffix {
    pub customer: Name,
    /// Random, so that a new offer on the same domain has other names.
    pub salt: u32,
}

/// Sets or removes the site of a service.
#[derive(Serialize, Deserialize)]
pub struct Publish(pub u64, pub Option<Sealed>);

/// Notes that a gateway serves in this zone. The reply has the revisions of all sites.
#[derive(Serialize, Deserialize)]
pub struct NoteGateway(pub String);

/// The sites of the next services after this id, each with the id of its service.
#[derive(Serialize, Deserialize)]
pub struct ListSites(pub u64);

#[derive(Serialize, Deserialize)]
pub struct ListGatewayZones;

impl Command for TakeSuffix {
    type Reply = String;

    fn apply(self, ledger: &mut Ledger) -> Result<String, Refusal> {
        if let Some(suffix) = &ledger.customer(&self.customer)?.suffix {
            return Ok(suffix.clone());
        }
        let suffix = format!("{:08x}{:x}", self.salt, ledger.next_id());
        Ok(ledger.customer(&self.customer)?.suffix.insert(suffix).clone())
    }
}

impl Write for Publish {
    fn write(self, ledger: &mut Ledger) -> Result<(), Refusal> {
        let site = self.1.map(|sealed| Site { revision: ledger.next_id(), sealed });
        ledger.services.entry(self.0).and_modify(|service| service.site = site);
        Ok(())
    }
}

impl Command for NoteGateway {
    type Reply = Vec<u64>;

    fn apply(self, ledger: &mut Ledger) -> Result<Vec<u64>, Refusal> {
        let (NoteGateway(zone), now_ms, zones) = (self, ledger.now_ms, &mut ledger.gateway_zones);
        zones.retain(|_, until_ms| *until_ms > now_ms);
        if zones.len() >= ZONES_MAX && !zones.contains_key(&zone) {
            return Err(Reason::Conflict.because(format!("gateways run in at most {ZONES_MAX} zones")));
        }
        zones.insert(zone, now_ms + GATEWAY_MS);
        Ok(sites(ledger).map(|(_, site)| site.revision).collect())
    }
}

impl Command for ListSites {
    type Reply = Vec<(u64, Sealed)>;

    fn apply(self, ledger: &mut Ledger) -> Result<Self::Reply, Refusal> {
        let (mut page, mut bytes) = (Vec::new(), 0);
        for (id, site) in sites(ledger).filter(|(id, _)| *id > self.0) {
            page.push((id, site.sealed.clone()));
            bytes += site.sealed.0.len();
            if bytes >= PAGE_BYTES {
                break;
            }
        }
        Ok(page)
    }
}

impl Command for ListGatewayZones {
    type Reply = Vec<String>;

    fn apply(self, ledger: &mut Ledger) -> Result<Vec<String>, Refusal> {
        let serving = ledger.gateway_zones.iter().filter(|(_, until_ms)| **until_ms > ledger.now_ms);
        Ok(serving.map(|(zone, _)| zone.clone()).collect())
    }
}

/// An unfinished service may still be erased, so no caller may reach it.
fn sites(ledger: &Ledger) -> impl Iterator<Item = (u64, &Site)> {
    let created = ledger.services.values().filter(|service| service.is_created);
    created.filter_map(|service| Some((service.id, service.site.as_ref()?)))
}
