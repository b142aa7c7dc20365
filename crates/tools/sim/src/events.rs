//! An atomic application with a stream, to which each client also subscribes.
//!
//! | command | appends |
//! | --- | --- |
//! | `emit WORD` | the word, twice if it ends with 0 |
//! | `emit WORD refuse` | the same, and is refused then |
//! | `differ` | the number of its machine, which is a mistake |

use smr_exec::{AnyHost, Application, Context, EventSink, Host, HostConfig};
use smr_state::{State, Stream, StreamOptions};

use crate::rng::Rng;

/// The name of this application in a setting, and of its stream.
pub const EVENTS: &str = "events";

pub(crate) struct Events {
    state: State,
    events: Stream<str>,
    machine: usize,
}

impl Events {
    /// A host with a new instance.
    pub(crate) fn start(machine: usize, config: HostConfig, sink: EventSink) -> Box<dyn AnyHost> {
        let mut state = State::new();
        let application =
            Events { events: state.stream(EVENTS, StreamOptions::new().readable()), state, machine };
        Box::new(Host::new(application, config, sink).expect("the default settings are valid"))
    }
}

impl Application for Events {
    async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
        let text = String::from_utf8_lossy(command);
        match text.split(' ').collect::<Vec<_>>()[..] {
            ["emit", word, ..] => (0..times(word)).for_each(|_| self.events.append(word)),
            _ => self.events.append(&"x".repeat(self.machine)),
        }
        if text.ends_with("refuse") { b"error: refused".to_vec() } else { b"ok".to_vec() }
    }

    fn atomic(&self) -> bool {
        true
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}

/// The number of events of `emit`.
pub fn times(word: &str) -> usize {
    1 + usize::from(word.ends_with('0'))
}

/// A random command with a word that no other one has.
pub(crate) fn draw(rng: &mut Rng, client: usize, number: u64) -> String {
    format!("emit c{client}n{number}{}", if rng.chance(200) { " refuse" } else { "" })
}
