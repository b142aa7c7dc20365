//! The supervisor of a zone. It runs the loop of every supervisor, with the few steps that a grant allows.

use std::fs::File;

use smr_node::{clock, running};
use smr_records::record::Record;
use smr_records::service::Home;
use smr_wire::Timestamp;

use super::channels::Channels;
use super::file::ZoneFile;
use super::known::ZoneRecord;
use super::{DIR, ZoneError, ZoneKey};
use crate::inventory::Inventory;
use crate::planner::news::News;
use crate::planner::{Goal, Planner};
use crate::reconciler::{Observer, Reconciler};
use crate::supervisor::{Event, Events};

pub struct ZoneSupervision {
    /// Shows that the supervisor runs.
    _lock: File,
    record: ZoneRecord,
    channels: Channels,
}

impl ZoneSupervision {
    /// # Errors
    /// The file is for another key, or another supervisor of the zone runs.
    pub fn begin(home: &Home, file: ZoneFile) -> Result<ZoneSupervision, ZoneError> {
        let key = ZoneKey::of(home)?;
        if file.grant.key != key.public() {
            return Err(ZoneError::OtherKey { granted: file.grant.key, own: key.public() });
        }
        let dir = home.path().join(DIR).join(format!("{}-{}", file.service, file.zone));
        let lock = running::begin(&dir)?.ok_or_else(|| ZoneError::Runs { dir: dir.clone() })?;
        let granted = file.replicas.iter().map(|(id, replica)| (*id, replica.known.clone())).collect();
        let record = ZoneRecord::open(dir.join("known.json"), file.service, file.blueprint.clone(), granted)?;
        Ok(ZoneSupervision { _lock: lock, record, channels: Channels::new(key, file) })
    }

    /// Restarts replicas and readmits them, until the grant expires.
    pub async fn run(&mut self, mut on_event: impl FnMut(Event)) {
        let mut grant = Grant { until: self.channels.file.grant.until, events: Events::new(&mut on_event) };
        // The loop of a supervisor returns no error.
        let _ = Reconciler::new(&mut Planner::new(Goal::Zone), &self.record, &mut self.channels, &mut grant)
            .run()
            .await;
    }
}

struct Grant<'a> {
    until: Timestamp,
    events: Events<'a>,
}

impl Observer for Grant<'_> {
    fn report(&mut self, news: News) {
        self.events.report(news);
    }

    fn continues(&mut self, _: &Record) -> bool {
        clock() <= self.until
    }

    fn observed(&mut self, _: &Record, inventory: &Inventory) {
        inventory.errors.iter().for_each(|error| self.report(News::Failed(error.clone())));
    }

    fn round_ended(&mut self) {
        self.events.round_ended();
    }
}
