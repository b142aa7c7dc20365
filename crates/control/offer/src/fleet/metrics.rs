//! The fleet for Prometheus.

use smr_node::monitoring::Exposition;
use smr_offer_state::commands::FleetService;
use smr_offer_state::{Health, State};

use super::Fleet;
use crate::documents::PlaceRoom;

impl Fleet {
    pub(crate) fn metrics(&self) -> Exposition {
        let mut page = Exposition::default();
        let seconds_since = |time_ms| self.age_ms(time_ms) / 1000;
        page.gauge("smrcloud_offer_servers", "Servers that run.").is(self.servers);
        if let Some(time_ms) = self.backed_up_ms {
            page.gauge("smrcloud_offer_backup_age_seconds", "Age of the last backup of the ledger.")
                .is(seconds_since(time_ms));
        }
        let mut alerts = page.gauge("smrcloud_offer_alert", "1 for each alert of `smrcloud fleet`.");
        for it in &self.alerts {
            alerts.value(&[("kind", &it.kind), ("severity", &it.severity), ("subject", &it.subject)], 1);
        }
        self.add_places(&mut page);
        let mut counts = page.gauge("smrcloud_offer_services", "Services of all customers, by their state.");
        for (state, word) in
            [(State::Creating, "creating"), (State::Running, "running"), (State::Stopped, "stopped")]
        {
            counts.value(&[("state", &word)], self.services.iter().filter(|it| it.state == state).count());
        }
        let mut for_each = |name, help, value: &dyn Fn(&FleetService) -> Option<u64>| {
            let mut metric = page.gauge(name, help);
            for (it, value) in self.services.iter().filter_map(|it| Some((it, value(it)?))) {
                metric.value(&[("customer", &it.customer), ("service", &it.name)], value);
            }
        };
        for_each("smrcloud_offer_service_healthy", "Whether a running service is healthy.", &|it| {
            (it.state == State::Running).then(|| it.is_healthy().into())
        });
        for_each(
            "smrcloud_offer_service_tolerates",
            "Replicas of a running service that may still fail.",
            &|it| Some(it.tolerates.filter(|_| it.state == State::Running)? as u64),
        );
        for_each("smrcloud_offer_operation_age_seconds", "Age of the open operation of a service.", &|it| {
            Some(seconds_since(it.operation.as_ref()?.began_ms))
        });
        for_each(
            "smrcloud_offer_archive_lag_seconds",
            "Time that the archive of a service may lack.",
            &|it| Some(it.archive_lag_ms? / 1000),
        );
        page
    }

    fn add_places(&self, page: &mut Exposition) {
        let mut healths = page.gauge("smrcloud_offer_place_health", "1 for the health that a place has.");
        for place in &self.places {
            for (health, word) in
                [(Health::Healthy, "healthy"), (Health::Sick, "sick"), (Health::Dead, "dead")]
            {
                healths.value(
                    &[("place", &place.name), ("zone", &place.zone), ("health", &word)],
                    u8::from(place.health == health),
                );
            }
        }
        let mut room = |name, unit: f64, figures: fn(&PlaceRoom) -> (u64, Option<u64>)| {
            let mut metric =
                page.gauge(name, "What services reserve at a place, and its capacity if it has one.");
            for place in &self.places {
                let (reserved, capacity) = figures(place);
                for (part, value) in
                    [("reserved", reserved)].into_iter().chain(capacity.map(|it| ("capacity", it)))
                {
                    metric.value(
                        &[("place", &place.name), ("zone", &place.zone), ("part", &part)],
                        value as f64 / unit,
                    );
                }
            }
        };
        room("smrcloud_offer_place_replicas", 1.0, |it| (it.reserved.replicas, it.capacity.replicas));
        room("smrcloud_offer_place_cores", 1000.0, |it| (it.reserved.millicores, it.capacity.millicores));
        room("smrcloud_offer_place_memory_bytes", 1.0, |it| {
            (it.reserved.memory_bytes, it.capacity.memory_bytes)
        });
    }
}
