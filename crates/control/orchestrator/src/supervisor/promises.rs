//! Measures a service that has promises, stores the observations, and exports the verdicts.

use std::time::Duration;

use smr_node::clock;
use smr_node::monitoring::Exposition;
use smr_records::error::DeployError;
use smr_records::observations::Observations;
use smr_records::record::Record;
use smr_records::service::{ServiceDir, ServiceError};

use crate::inventory::archive::ArchiveStatus;
use crate::inventory::backups::BackupStatus;
use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::measuring::Measuring;
use crate::inventory::promises::{Evidence, Promise, Standing};

/// `status` lags by this time, and a supervisor that exits loses as much. An outage is stored at once.
const STORE_EVERY: Duration = Duration::from_secs(10);

pub(super) struct Promises {
    service: ServiceDir,
    measuring: Measuring,
    stored: Duration,
}

impl Promises {
    pub(super) fn new(service: &ServiceDir) -> Promises {
        let measuring = Measuring::new(Observations::read(service));
        Promises { service: service.clone(), measuring, stored: Duration::ZERO }
    }

    pub(super) fn tick(
        &mut self,
        record: &Record,
        diagnosis: &Diagnosis,
        elapsed: Duration,
    ) -> Result<(), DeployError> {
        if record.blueprint.wishes.is_empty() {
            self.measuring.pause();
            return Ok(());
        }
        self.measuring.step(diagnosis, elapsed.as_millis().try_into().unwrap_or(u64::MAX), clock());
        if self.measuring.has_outage() || elapsed >= self.stored + STORE_EVERY.min(unseen_max(record)) {
            self.measuring.observations.write(&self.service).map_err(ServiceError::from)?;
            self.stored = elapsed;
        }
        Ok(())
    }

    pub(super) fn verdicts(&self, record: &Record, diagnosis: &Diagnosis) -> Vec<Promise> {
        let (backups, observations) =
            (BackupStatus::read(&self.service, record), &self.measuring.observations);
        let archive = ArchiveStatus::read(&self.service, record);
        Evidence { record, diagnosis, backups: backups.as_ref(), archive, observations, now: clock() }
            .promises()
    }
}

/// The longest time between two looks, or two writes of the notes. More could hide a broken `back_within`.
pub(super) fn unseen_max(record: &Record) -> Duration {
    record.blueprint.wishes.back_within_ms.map_or(Duration::MAX, |ms| Duration::from_millis(ms / 3))
}

type Figure = fn(&Promise) -> Option<f64>;

/// A promise that is not measured has only its promised value.
pub(super) fn add_promises(page: &mut Exposition, promises: &[Promise]) {
    let figures: [(_, _, Figure); 3] = [
        (
            "smrcloud_service_promised",
            "The wish, as a ratio, or in seconds, bytes or commands a second.",
            |it| Some(it.promised.into()),
        ),
        ("smrcloud_service_promise_measured", "The measurement, in the unit of the promise.", |it| {
            it.measured.map(f64::from)
        }),
        ("smrcloud_service_promise_kept", "1 if the promise is kept, 0 if it is broken.", |it| {
            (it.verdict != Standing::Unmeasured).then(|| (it.verdict == Standing::Kept).into())
        }),
    ];
    for (name, help, figure) in figures {
        let mut gauge = page.gauge(name, help);
        for promise in promises {
            figure(promise).into_iter().for_each(|value| gauge.value(&[("promise", &promise.name)], value));
        }
    }
    let mut gauge = page.gauge("smrcloud_service_promise_remedy", "1 for the remedy of a broken promise.");
    for Promise { name, remedy, .. } in promises {
        remedy.iter().for_each(|remedy| gauge.value(&[("promise", name), ("remedy", remedy)], 1));
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_records::service::Home;

    use super::*;
    use crate::inventory::diagnosis::tests::{gone, up};
    use crate::inventory::problem::Watch;

    #[test]
    fn the_next_supervisor_exports_the_outage_that_an_earlier_one_saw() {
        let (dir, mut record) = (tempfile::tempdir().unwrap(), Record::new(blueprint("kv", 1)));
        let service = Home::at(dir.path().join("home")).service(&record.blueprint.name);
        service.create().unwrap();
        let stopped = Diagnosis::of(&record, Watch::Kept, vec![up(0), up(1), gone(2), gone(3)]);
        let supervise = |record: &Record| {
            let mut promises = Promises::new(&service);
            for ms in [0, 12_500] {
                promises.tick(record, &stopped, Duration::from_millis(ms)).unwrap();
            }
        };
        supervise(&record);
        assert_eq!(Observations::read(&service), Observations::default(), "it has no wishes");
        (record.blueprint.wishes.back_within_ms, record.blueprint.wishes.data_bytes) =
            (Some(10_000), Some(9));
        supervise(&record);
        let mut page = Exposition::default();
        add_promises(&mut page, &Promises::new(&service).verdicts(&record, &stopped));
        let page = format!("{page:?}").replace("\\\"", "'");
        assert_eq!(
            page.split("\\n").filter_map(|line| line.strip_prefix("smrcloud_service_")).collect::<Vec<_>>(),
            [
                "promised{promise='back_within'} 10",
                "promised{promise='data'} 9",
                "promise_measured{promise='back_within'} 12.5",
                "promise_kept{promise='back_within'} 0",
                "promise_remedy{promise='back_within',remedy='restore_replicas'} 1",
            ]
        );
    }
}
