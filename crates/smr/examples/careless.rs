//! A clinic's appointments, with mistakes that authors make. It shows what a mistake costs: the command that
//! makes it, and nothing else.
//!
//! | command | |
//! | --- | --- |
//! | `book SLOT PATIENT`, `who SLOT` | work as they should |
//! | `pid` | the reply differs between replicas |
//! | `poison SLOT` | each replica writes another value |
//! | `scatter` | each replica writes under another key; as an exception, this ends all checkpoints |
//! | `panic` | panics |
//! | `spin` | never ends |

use std::process::ExitCode;

use smr::{Application, Context, State, Table};

fn main() -> ExitCode {
    smr::main("careless", Clinic::new)
}

struct Clinic {
    state: State,
    slots: Table<String, String>,
}

impl Clinic {
    fn new() -> Clinic {
        let mut state = State::new();
        Clinic { slots: state.table("slots"), state }
    }
}

impl Application for Clinic {
    async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
        let process = std::process::id().to_string();
        let text = String::from_utf8_lossy(command);
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            ["book", slot, patient] => {
                let mut entry = self.slots.lock(slot).await;
                if entry.is_some() {
                    return b"taken".to_vec();
                }
                *entry = Some(patient.to_owned());
            }
            ["who", slot] => return self.slots.get(slot).await.unwrap_or("free".into()).into_bytes(),
            ["pid"] => return process.into_bytes(),
            ["poison", slot] => self.slots.insert(slot, &process).await,
            ["scatter"] => self.slots.insert(process.as_str(), &process).await,
            ["panic"] => panic!("no doctor is in"),
            ["spin"] => loop {
                std::hint::spin_loop();
            },
            _ => return b"error: book SLOT PATIENT, who SLOT".to_vec(),
        }
        b"ok".to_vec()
    }

    fn atomic(&self) -> bool {
        true
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}
