//! The waits of visitors.

use smr_wire::web::{Identity, Visitor};

use super::tentative::under;
use super::*;
use crate::declared::{Declared, Executing, MARK, Origin};
use crate::host::tentative::SlotMode;

/// Gives a long reply to any command.
struct Talker(State);

impl Application for Talker {
    fn commands(&self) -> Option<&dyn Declared<Talker>> {
        Some(self)
    }

    fn state(&self) -> Option<&State> {
        Some(&self.0)
    }
}

impl Declared<Talker> for Talker {
    fn execute<'a>(&'a self, _: &'a Talker, _: &'a Context, _: &'a [u8]) -> Executing<'a> {
        Box::pin(async { vec![b'x'; 5000] })
    }

    fn only_reads(&self, _: &Context, _: &[u8]) -> bool {
        false
    }

    fn enforces_allow(&self) -> bool {
        true
    }

    fn frees_space(&self, _: &Context, _: &[u8]) -> bool {
        false
    }

    fn check(&self, _: &[u8], _: Origin) -> Result<(), String> {
        Ok(())
    }
}

#[test]
fn more_commands_of_a_user_wait_for_room_than_its_quota_allows() {
    let config = HostConfig { slot_reply_bytes_max: 8192, ..HostConfig::new(preset::auto()) };
    let mut bench = Bench::of(Talker(State::new()), config);
    let user = Visitor { identity: Identity::ApiKey("ann".into()), roles: [].into(), claims: "{}".into() };
    let command = |_| HostCommand { caller: user.identity.id(), command: user.before(MARK) };
    let (commands, rules) = ((0..32).map(command).collect(), under(SlotMode::Tentative));
    bench.host.execute(SlotWork { commands, rules, fill: true, ..work(1, &[]) }).unwrap();
    let [HostEvent::Executed(SlotResult { outcomes, .. })] = &bench.run()[..] else { panic!("not executed") };
    assert_eq!(outcomes.iter().filter(|outcome| outcome.is_none()).count(), 30, "{outcomes:?}");
}
