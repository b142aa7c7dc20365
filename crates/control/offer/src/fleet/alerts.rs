//! Decides what needs the provider's attention.

use smr_offer_state::commands::FleetService;
use smr_offer_state::{Health, State};
use smr_text::time::span;
use smr_text::units::{DAY_MS, HOUR_MS, MINUTE_MS};

use super::Severity::{Critical, Warning};
use super::{Alert, Fleet, Severity};
use crate::documents::PlaceRoom;

const STUCK_AFTER_MS: u64 = 15 * MINUTE_MS;

/// A controller reports every 10 s.
const UNWATCHED_AFTER_MS: u64 = 2 * MINUTE_MS;

/// The longest interval between backups of the ledger is a day.
const BACKUP_OLD_AFTER_MS: u64 = DAY_MS + HOUR_MS;

/// A backup follows each change.
const UNSAVED_MS_MAX: u64 = 5 * MINUTE_MS;

/// It covers the change of a leader, and the time between two of its reports.
const ARCHIVE_LAG_MS_MAX: u64 = 2 * MINUTE_MS;

/// An alert without its subject.
type Finding = (Severity, &'static str, String);

impl Fleet {
    pub(crate) fn with_alerts(self) -> Fleet {
        let mut alerts = Vec::new();
        let mut add = |subject: &str, findings: &[Option<Finding>]| {
            let alert = |(severity, kind, text): Finding| Alert {
                severity,
                kind: kind.into(),
                subject: subject.into(),
                text,
            };
            alerts.extend(findings.iter().flatten().cloned().map(alert));
        };
        add("offer", &[self.held(), self.backup(), self.gateways(), room(&self.places)]);
        self.places.iter().for_each(|place| add(&place.name, &[machine(place)]));
        for service in &self.services {
            let obstacle = service
                .obstacle
                .as_ref()
                .map(|why| (Warning, "move_blocked", format!("it cannot move: {why}")));
            add(
                &service.full_name(),
                &[self.health(service), self.stuck(service), obstacle, archive(service)],
            );
        }
        alerts.sort_by_key(|alert| alert.severity);
        Fleet { alerts, ..self }
    }

    pub(super) fn age_ms(&self, time_ms: u64) -> u64 {
        self.now_ms.saturating_sub(time_ms)
    }

    fn held(&self) -> Option<Finding> {
        let text = "many machines are silent at once, so no replicas move. Check the network of the leading \
                    server, and drain the machines that are lost";
        self.moves_held.then(|| (Critical, "moves_held", text.to_owned()))
    }

    fn backup(&self) -> Option<Finding> {
        let text = match self.backed_up_ms.map(|time_ms| self.age_ms(time_ms)) {
            None => "the ledger has no backup; start the servers with --archive or --backups".to_owned(),
            Some(..=BACKUP_OLD_AFTER_MS)
                if self.unsaved_since_ms.is_none_or(|it| self.age_ms(it) <= UNSAVED_MS_MAX) =>
            {
                return None;
            }
            Some(age_ms) => format!("the last backup of the ledger is {} old", span(age_ms)),
        };
        Some((Warning, "ledger_backup_old", text))
    }

    fn gateways(&self) -> Option<Finding> {
        let (severity, fact) = match self.gateway_zones.as_deref()? {
            [] => (Critical, "no zone has a public gateway".to_owned()),
            [zone] => (Warning, format!("only the zone {zone} has a public gateway")),
            _ => return None,
        };
        Some((severity, "gateways_few", format!("{fact}; run `smrcloud serve-web` in two zones")))
    }

    fn health(&self, service: &FleetService) -> Option<Finding> {
        let age_ms = self.age_ms(service.observed_ms.filter(|_| service.state == State::Running)?);
        let summary = service.summary.clone()?;
        match service.verdict.as_deref()? {
            "stopped" | "stalled" | "split" => Some((Critical, "service_down", summary)),
            _ if age_ms > UNWATCHED_AFTER_MS => {
                Some((Warning, "service_unwatched", format!("its last report is {} old", span(age_ms))))
            }
            "healthy" => None,
            _ => Some((Warning, "service_degraded", summary)),
        }
    }

    fn stuck(&self, service: &FleetService) -> Option<Finding> {
        let open = service.operation.as_ref().filter(|it| self.age_ms(it.began_ms) > STUCK_AFTER_MS)?;
        let age = span(self.age_ms(open.began_ms));
        Some((
            Warning,
            "operation_stuck",
            format!("its operation {} ({}) began {age} ago", open.id, open.kind),
        ))
    }
}

fn archive(service: &FleetService) -> Option<Finding> {
    let why = service.archive_trouble.as_ref().map(|why| format!(": {why}"));
    Some(match service.archive_lag_ms? {
        ..=ARCHIVE_LAG_MS_MAX => (Warning, "archive_fails", format!("its archive has a failure{}", why?)),
        ms => (
            Warning,
            "archive_lags",
            format!("its archive is {} behind{}", span(ms), why.unwrap_or_default()),
        ),
    })
}

/// A drained place without replicas may be switched off.
fn machine(place: &PlaceRoom) -> Option<Finding> {
    let (trouble, is_empty) = (place.trouble.as_deref().unwrap_or_default(), place.reserved.replicas == 0);
    match place.health {
        _ if place.drained && is_empty => None,
        Health::Healthy => None,
        Health::Sick => Some((Warning, "machine_sick", format!("it is sick: {trouble}"))),
        Health::Dead => Some((
            if is_empty { Warning } else { Critical },
            "machine_dead",
            format!("it is dead: {trouble}"),
        )),
    }
}

/// Whether all that is reserved would still fit after the loss of the largest place.
fn room(places: &[PlaceRoom]) -> Option<Finding> {
    let usable = places.iter().filter(|place| !place.drained && place.health == Health::Healthy);
    let is_short = |figures: fn(&PlaceRoom) -> (u64, Option<u64>)| {
        let wholes = usable.clone().map(|place| u128::from(figures(place).1.unwrap_or(u64::MAX)));
        let reserved: u128 = places.iter().map(|place| u128::from(figures(place).0)).sum();
        places.len() > 1 && reserved > wholes.clone().sum::<u128>() - wholes.max().unwrap_or(0)
    };
    let kinds = [
        ("replicas", is_short(|it| (it.reserved.replicas, it.capacity.replicas))),
        ("cores", is_short(|it| (it.reserved.millicores, it.capacity.millicores))),
        ("memory", is_short(|it| (it.reserved.memory_bytes, it.capacity.memory_bytes))),
    ];
    let (what, _) = kinds.into_iter().find(|(_, is_short)| *is_short)?;
    Some((
        Warning,
        "room_low",
        format!("after the loss of one more machine, the reserved {what} might not fit"),
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const NOW_MS: u64 = 10 * DAY_MS;

    /// The alerts of a healthy fleet after these changes.
    fn after(changes: &[(&str, Value)]) -> Vec<String> {
        let place = |name| {
            json!({
                "name": name, "zone": name, "drained": false, "obstacles": [], "health": "healthy",
                "capacity": { "millicores": 2000 },
                "reserved": { "replicas": 1, "millicores": 1000, "memory_bytes": 1 },
            })
        };
        let mut fleet = json!({
            "now_ms": NOW_MS, "servers": 1, "backed_up_ms": NOW_MS, "moves_held": false, "alerts": [],
            "unsaved_since_ms": NOW_MS - UNSAVED_MS_MAX, "gateway_zones": ["a", "b"],
            "places": (["a", "b", "c", "d"].map(place)),
            "services": [{
                "customer": "ann", "name": "kv", "state": "running", "verdict": "healthy", "summary": "",
                "observed_ms": NOW_MS, "obstacle": null, "missing": 0,
                "archive_lag_ms": ARCHIVE_LAG_MS_MAX, "archive_trouble": null,
                "operation": { "id": 1, "kind": "apply", "began_ms": NOW_MS - STUCK_AFTER_MS },
            }],
        });
        changes.iter().for_each(|(path, value)| *fleet.pointer_mut(path).unwrap() = value.clone());
        let alerts = serde_json::from_value::<Fleet>(fleet).unwrap().with_alerts().alerts;
        alerts.iter().map(|it| format!("{} {} {}", it.severity, it.kind, it.subject)).collect()
    }

    #[test]
    fn each_trouble_has_one_alert() {
        for (path, value, alert) in [
            ("/moves_held", json!(true), "critical moves_held offer"),
            ("/backed_up_ms", json!(null), "warning ledger_backup_old offer"),
            ("/backed_up_ms", json!(0), "warning ledger_backup_old offer"),
            ("/gateway_zones", json!([]), "critical gateways_few offer"),
            ("/gateway_zones", json!(["a"]), "warning gateways_few offer"),
            ("/unsaved_since_ms", json!(0), "warning ledger_backup_old offer"),
            ("/places/0/health", json!("sick"), "warning machine_sick a"),
            ("/places/0/health", json!("dead"), "critical machine_dead a"),
            ("/places/0/reserved/millicores", json!(3001), "warning room_low offer"),
            ("/services/0/verdict", json!("degraded"), "warning service_degraded ann/kv"),
            ("/services/0/verdict", json!("stalled"), "critical service_down ann/kv"),
            ("/services/0/observed_ms", json!(0), "warning service_unwatched ann/kv"),
            ("/services/0/archive_lag_ms", json!(HOUR_MS), "warning archive_lags ann/kv"),
            ("/services/0/archive_trouble", json!("damage"), "warning archive_fails ann/kv"),
            ("/services/0/obstacle", json!("no room"), "warning move_blocked ann/kv"),
            ("/services/0/operation/began_ms", json!(0), "warning operation_stuck ann/kv"),
        ] {
            assert_eq!(after(&[(path, value)]), [alert]);
        }
    }

    #[test]
    fn a_service_or_a_machine_that_is_off_on_purpose_has_none() {
        let alerts = after(&[
            ("/gateway_zones", json!(null)),
            ("/services/0/state", json!("stopped")),
            ("/services/0/verdict", json!("stopped")),
            ("/places/0/health", json!("dead")),
            ("/places/0/drained", json!(true)),
            ("/places/0/reserved/replicas", json!(0)),
        ]);
        assert!(alerts.is_empty(), "{alerts:?}");
    }
}
