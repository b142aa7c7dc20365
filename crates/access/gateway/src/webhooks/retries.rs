//! The pauses between the attempts at a webhook. It is pure.
//!
//! Standard Webhooks 1.0.0 ("Deliverability and reliability") recommends an exponential backoff with jitter
//! that spans days. Its example pauses for 5 s and then 5 min. These schedules begin with less, because all
//! later events wait.

use std::time::{Duration, SystemTime};

use smr_transport::outbound::http::{HeaderMap, StatusCode};
use smr_wire::delivery::PAUSE_MS_MAX;

const PAUSE_FIRST: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_millis(PAUSE_MS_MAX);

/// For a receiver that is overloaded, and names no time.
const THROTTLE: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
pub(super) enum Schedule<'a> {
    /// No event is given up, so the pauses stay short.
    Endless,
    /// Ten attempts span two days.
    Limited,
    /// The last one repeats.
    Listed(&'a [Duration]),
}

impl Schedule<'_> {
    /// The pause after so many `failures`. A random `jitter` adds up to a tenth.
    pub(super) fn pause(self, failures: u32, asked: Duration, jitter: u8) -> Duration {
        let grown =
            |factor: u32| PAUSE_FIRST.saturating_mul(factor.saturating_pow(failures.saturating_sub(1)));
        let own = match self {
            Schedule::Endless => grown(2).min(Duration::from_mins(5)),
            Schedule::Limited => grown(8).min(Duration::from_hours(22)),
            Schedule::Listed(pauses) => {
                pauses.iter().take(failures as usize).next_back().map_or(PAUSE_FIRST, |it| *it)
            }
        };
        let pause = own.max(asked);
        PAUSE_MAX.min(pause + pause * u32::from(jitter) / 2550)
    }
}

/// The least pause that a failure asks for.
pub(super) fn asked_by(status: StatusCode, headers: &HeaderMap, now: SystemTime) -> Duration {
    let is_overloaded = matches!(status.as_u16(), 429 | 502 | 504);
    retry_after(headers, now).or(is_overloaded.then_some(THROTTLE)).unwrap_or_default().min(PAUSE_MAX)
}

/// By RFC 9110, section 10.2.3. A date counts from `Date`, since the receiver's clock may differ.
fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let text = |name: &str| Some(headers.get(name)?.to_str().ok()?.trim()).filter(|text| !text.is_empty());
    let date = |text| httpdate::parse_http_date(text).ok();
    let value = text("retry-after")?;
    if value.bytes().all(|byte| byte.is_ascii_digit()) {
        return Some(value.parse().map_or(Duration::MAX, Duration::from_secs));
    }
    Some(date(value)?.duration_since(text("date").and_then(date).unwrap_or(now)).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_attempts_span_two_days_and_jitter_never_shortens_a_pause() {
        let (none, hour) = (Duration::ZERO, Duration::from_hours(1));
        let span: Duration = (1..10).map(|failures| Schedule::Limited.pause(failures, none, 0)).sum();
        assert_eq!(span.as_secs() / 3600, 48);
        assert_eq!(Schedule::Limited.pause(u32::MAX, none, 255), PAUSE_MAX);
        assert_eq!(Schedule::Endless.pause(u32::MAX, none, 0).as_secs(), 300);
        assert_eq!([0, 255].map(|jitter| Schedule::Endless.pause(1, hour, jitter).as_secs()), [3600, 3960]);
        assert_eq!(
            [1, 2, 3].map(|it| Schedule::Listed(&[none, hour]).pause(it, none, 0)),
            [none, hour, hour]
        );
    }

    #[test]
    fn retry_after_is_read_as_seconds_and_in_all_three_forms_of_a_date() {
        let now = httpdate::parse_http_date("Sun, 06 Nov 1994 07:49:37 GMT").unwrap();
        for (status, retry_after, date, seconds) in [
            (503, "120", "", 120),
            (503, "Sun, 06 Nov 1994 08:49:37 GMT", "", 3600),
            (307, "Sunday, 06-Nov-94 08:49:37 GMT", "", 3600),
            (429, "Sun Nov  6 08:49:37 1994", "Sun, 06 Nov 1994 08:49:00 GMT", 37),
            (503, "Sat, 05 Nov 1994 08:49:37 GMT", "", 0),
            (503, "99999999999999999999999", "", 86_400),
            (503, "-1", "", 0),
            (429, "1", "", 1),
            (429, "soon", "", 5),
            (502, "", "", 5),
            (500, "", "", 0),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert("retry-after", retry_after.parse().unwrap());
            headers.insert("date", date.parse().unwrap());
            let asked = asked_by(StatusCode::from_u16(status).unwrap(), &headers, now);
            assert_eq!(asked.as_secs(), seconds, "{status} with {retry_after}");
        }
    }
}
