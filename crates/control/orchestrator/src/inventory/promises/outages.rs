//! The promises about outages: `availability` and `back_within`.

use smr_plan::Hazard;
use smr_plan::wishes::BILLION;
use smr_records::observations::{Day, PERIOD_DAYS};
use smr_text::time::span;
use smr_text::units::{DAY_MS, Kind, SECOND_MS};
use smr_text::words::percent;

use super::{APPLY, Amount, Evidence, Finding, Remedy, with_room};

const PERIOD_MS: u64 = PERIOD_DAYS as u64 * DAY_MS;

/// An outage asks for a change today and tomorrow. Later it only waits to leave the period.
const RECENT_DAYS: u16 = 2;

/// The looks of the supervisor can miss a shorter outage.
const VISIBLE_MS: u64 = 2 * SECOND_MS;

const UNOBSERVED: &str = "no supervisor has observed the service yet";

impl Evidence<'_> {
    /// The limit is the outage that a whole period allows, so a young service survives its first failover.
    pub(super) fn availability(&self, promised_ppb: u32) -> Finding {
        let Some(Day { observed_ms, outage_ms, .. }) = self.period() else {
            return Finding::unmeasured(UNOBSERVED);
        };
        let allowed_ms = u64::from(BILLION.saturating_sub(promised_ppb)) * PERIOD_MS / u64::from(BILLION);
        let (outage, allowed) = (Amount::Ms(outage_ms), Amount::Ms(allowed_ms));
        let note = format!("down for {outage} of {allowed} allowed; {}", self.coverage(observed_ms));
        let unobserved_ms = self.observations.unobserved_ms(self.now);
        if outage_ms <= allowed_ms && outage_ms + unobserved_ms > allowed_ms {
            return Finding::unmeasured(format!("{note}, which may hide an outage"));
        }
        let finding = Finding::measured(Amount::Ppb(served_ppb(outage_ms, observed_ms)), note);
        finding.broken_if(outage_ms > allowed_ms, || {
            self.past_or_current(self.recent().outage_ms > 0).unwrap_or_else(|| self.fewer_outages(outage_ms))
        })
    }

    pub(super) fn back_within(&self, promised_ms: u64) -> Finding {
        let Some(Day { observed_ms, longest_outage_ms: ms, .. }) = self.period() else {
            return Finding::unmeasured(UNOBSERVED);
        };
        if ms <= promised_ms && self.diagnosis.is_blind() {
            return Finding::unmeasured("the service is out of reach from here");
        }
        if ms <= promised_ms && promised_ms < VISIBLE_MS {
            return Finding::unmeasured(format!(
                "an outage below {} can escape the supervisor",
                span(VISIBLE_MS)
            ));
        }
        let gap_ms = self.observations.longest_gap_ms(self.now);
        if ms <= promised_ms && gap_ms > promised_ms {
            return Finding::unmeasured(format!(
                "an unobserved outage in the last {PERIOD_DAYS} days may have lasted {}",
                Amount::Ms(gap_ms)
            ));
        }
        let note = format!("longest outage; {}", self.coverage(observed_ms));
        Finding::measured(Amount::Ms(ms), note).broken_if(ms > promised_ms, || {
            self.past_or_current(self.recent().longest_outage_ms > promised_ms).unwrap_or_else(|| {
                let advice = format!(
                    "An outage was longer than promised; `smrcloud logs {}` shows why. If it was a failover, \
                     lower `patience_ms` in [settings], or set `back_within = \"{}\"`, and run {APPLY}.",
                    self.diagnosis.name,
                    Kind::Duration.show(with_room(ms))
                );
                (Remedy::ChangeWish, advice)
            })
        })
    }

    /// The remedy if the outage is old, or if replicas are still missing after it.
    fn past_or_current(&self, is_recent: bool) -> Option<(Remedy, String)> {
        if is_recent {
            return self.restore_replicas();
        }
        let advice = format!("An outage before yesterday broke a promise. It counts for {PERIOD_DAYS} days.");
        Some((Remedy::Wait, advice))
    }

    fn fewer_outages(&self, outage_ms: u64) -> (Remedy, String) {
        let lost = [Hazard::Machine, Hazard::Zone, Hazard::Region].into_iter();
        let mut unsurvived = lost.filter(|hazard| !self.record.blueprint.survives(*hazard, &[].into()));
        let stronger = match unsurvived.next() {
            Some(hazard) => format!("Add \"{}\" to `survives`, with places for it", hazard.name()),
            None => format!("Set `faults = {}`", self.diagnosis.f + 1),
        };
        let lost_ppb = with_room((BILLION - served_ppb(outage_ms, PERIOD_MS)).into());
        let advice = format!(
            "Outages exceed what `availability` allows; `smrcloud logs {}` shows their causes. {stronger}, or \
             set `availability = \"{}\"`, and run {APPLY}.",
            self.diagnosis.name,
            percent(BILLION.saturating_sub(lost_ppb.try_into().unwrap_or(BILLION)))
        );
        (Remedy::ChangeWish, advice)
    }

    /// `None` if no time of it was observed.
    fn period(&self) -> Option<Day> {
        Some(self.observations.last_days(PERIOD_DAYS, self.now)).filter(|period| period.observed_ms > 0)
    }

    fn recent(&self) -> Day {
        self.observations.last_days(RECENT_DAYS, self.now)
    }

    fn coverage(&self, observed_ms: u64) -> String {
        let unobserved = Some(self.observations.unobserved_ms(self.now)).filter(|ms| *ms >= VISIBLE_MS);
        let unobserved = unobserved.map(|ms| format!(", {} unobserved", span(ms))).unwrap_or_default();
        format!("{} observed in {PERIOD_DAYS} days{unobserved}", span(observed_ms))
    }
}

fn served_ppb(outage_ms: u64, whole_ms: u64) -> u32 {
    let served = u128::from(whole_ms.saturating_sub(outage_ms)) * u128::from(BILLION) / u128::from(whole_ms);
    served.try_into().expect("at most a billion")
}
