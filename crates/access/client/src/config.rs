//! Limits and timeouts of a client. [`Config::validate`] checks them.

use smr_wire::client::SESSION_WINDOW_MAX;

/// Longest time from a call to its end, in ms.
pub(crate) const DEADLINE_MS_MAX: u64 = 86_400_000;

/// Limits and timeouts of one client of a service.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// Largest number of commands in flight, 1..=[`SESSION_WINDOW_MAX`]. A larger window hides longer delays,
    /// and costs the service memory.
    pub window: u16,
    /// Largest number of commands that wait for room in the window or for a contact. Further calls fail at
    /// once.
    pub calls_waiting_max: u32,
    /// Largest total size of the waiting commands, in bytes. Further calls fail at once.
    pub waiting_bytes_max: u32,
    /// Largest request, in bytes, 1 KiB..=16 MiB. It must not exceed the limit of the service. A command that
    /// does not fit into a request of its own fails at once.
    pub request_bytes_max: u32,
    /// First wait for a silent contact, in ms, before the request goes to another one. The client waits three
    /// times the usual reply time if that is longer, and a quarter of `retry_ms` for a new connection. Each
    /// repetition doubles the wait.
    ///
    /// A smaller value finds a dead contact sooner, and repeats more requests to a slow service.
    pub retry_ms: u64,
    /// Upper limit of that wait and of `reconnect_ms` after doubling, in ms.
    pub retry_max_ms: u64,
    /// Time from a call to its end, in ms. Afterwards the outcome is unknown, unless the command was never
    /// sent.
    pub deadline_ms: u64,
    /// First pause after a hint, in ms, before another contact is asked. Each hint doubles it.
    pub hint_ms: u64,
    /// Pause after a connection to a contact broke, in ms. After eight failures in a row, each further one
    /// doubles it.
    pub reconnect_ms: u64,
    /// First pause after a contact sent a wrong reply, in ms. Each wrong reply doubles it.
    pub avoid_ms: u64,
    /// Upper limit of `avoid_ms` after doubling, in ms.
    pub avoid_max_ms: u64,
    /// Silence of a contact, in ms, after which the client replaces the connection to it.
    pub silence_ms: u64,
    /// Largest number of contacts that the client remembers, 1..=1024.
    pub contacts_max: u16,
    /// Time limit for connection, handshake and certificate of a contact together, in ms.
    pub connect_ms: u64,
    /// Largest frame from a contact, in bytes, 1 KiB..=32 MiB. The largest reply of the service must fit,
    /// with its Merkle path.
    pub frame_bytes_max: u32,
}

impl Default for Config {
    /// Values for a service in the same region.
    fn default() -> Config {
        Config {
            window: 64,
            calls_waiting_max: 4096,
            waiting_bytes_max: 64 << 20,
            request_bytes_max: 512 << 10,
            retry_ms: 400,
            retry_max_ms: 5000,
            deadline_ms: 30_000,
            hint_ms: 20,
            reconnect_ms: 50,
            avoid_ms: 5000,
            avoid_max_ms: 60_000,
            silence_ms: 10_000,
            contacts_max: 64,
            connect_ms: 5000,
            frame_bytes_max: 1 << 20,
        }
    }
}

impl Config {
    /// Checks that all values are within their limits and fit together.
    ///
    /// # Errors
    /// The first setting that does not, and its limits.
    pub fn validate(&self) -> Result<(), BadConfig> {
        let within = |field, value: u64, low: u64, high: u64| {
            if (low..=high).contains(&value) { Ok(()) } else { Err(BadConfig { field, value, low, high }) }
        };
        within("window", self.window.into(), 1, SESSION_WINDOW_MAX.into())?;
        within("calls_waiting_max", self.calls_waiting_max.into(), 1, 1 << 20)?;
        within("request_bytes_max", self.request_bytes_max.into(), 1 << 10, 16 << 20)?;
        within("waiting_bytes_max", self.waiting_bytes_max.into(), self.request_bytes_max.into(), 1 << 31)?;
        within("retry_ms", self.retry_ms, 1, 3_600_000)?;
        within("retry_max_ms", self.retry_max_ms, self.retry_ms, 3_600_000)?;
        within("deadline_ms", self.deadline_ms, 1, DEADLINE_MS_MAX)?;
        within("hint_ms", self.hint_ms, 1, self.retry_max_ms)?;
        within("avoid_max_ms", self.avoid_max_ms, 1, 86_400_000)?;
        within("avoid_ms", self.avoid_ms, 1, self.avoid_max_ms)?;
        within("reconnect_ms", self.reconnect_ms, 1, self.avoid_max_ms)?;
        within("silence_ms", self.silence_ms, self.retry_ms, 86_400_000)?;
        within("contacts_max", self.contacts_max.into(), 1, 1024)?;
        within("connect_ms", self.connect_ms, 1, 3_600_000)?;
        within("frame_bytes_max", self.frame_bytes_max.into(), 1 << 10, 32 << 20)
    }
}

/// A setting outside its limits.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("`{field}` of the client is {value}, but must be {low} to {high}")]
pub struct BadConfig {
    /// Name of the setting.
    pub field: &'static str,
    /// Its value.
    pub value: u64,
    /// Smallest valid value.
    pub low: u64,
    /// Largest valid value.
    pub high: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_is_valid_and_a_bad_setting_is_named() {
        assert_eq!(Config::default().validate(), Ok(()));
        let config = Config { retry_ms: 100, retry_max_ms: 50, hint_ms: 1, ..Config::default() };
        assert_eq!(
            config.validate().unwrap_err().to_string(),
            "`retry_max_ms` of the client is 50, but must be 100 to 3600000"
        );
        let wide = Config { window: SESSION_WINDOW_MAX + 1, ..Config::default() };
        assert_eq!(wide.validate().unwrap_err().field, "window");
    }
}
