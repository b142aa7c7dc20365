//! Small commands of many callers as one. They share its locks, its signatures and its place in a session.
//! Each keeps its own caller, revision and reply.
//!
//! The stream gets only the last revision of a bundle, without its changes. The events of a crowd would
//! overflow their push anyway, so a gateway with watchers reads them from the history.

use crate::command::{Bundle, Command};
use crate::head::Head;
use crate::reply::{Changes, Point};
use crate::{Caller, Etcd, INLINE_BYTES_MAX, Step, WRITE_BYTES, encoded};

impl Bundle {
    /// Most commands.
    pub const COMMANDS_MAX: usize = 96;

    fn members(self, commands: &[Vec<u8>]) -> impl Iterator<Item = (Caller, Command)> {
        commands.iter().take(Bundle::COMMANDS_MAX).map_while(move |bytes| {
            Some((Command::caller(bytes), Command::decode(bytes).filter(|it| it.bundle() == Some(self))?))
        })
    }

    /// No further command runs once the replies have so many bytes.
    fn room(self) -> usize {
        match self {
            Bundle::Lookups => INLINE_BYTES_MAX,
            Bundle::Writes => WRITE_BYTES - (1 << 10),
        }
    }
}

impl Step<'_> {
    pub(crate) async fn run_bundle(&mut self, kind: Bundle, commands: &[Vec<u8>]) -> Vec<u8> {
        let (mut replies, mut bytes, before) = (Vec::new(), 0, self.head.revision);
        // With both tables locked, no key needs a lock of its own.
        self.history().await;
        self.is_bundled = true;
        for (caller, command) in Vec::from_iter(kind.members(commands)) {
            let reply = self.run(&caller, command).await;
            bytes += reply.len();
            replies.push(reply);
            if bytes >= kind.room() {
                break;
            }
        }
        if self.head.revision > before {
            let from = Point::before(self.head.revision);
            self.announce(&Changes { from, next: from, events: Vec::new() });
        }
        self.head.reply(encoded(Ok(replies)), false)
    }
}

impl Etcd {
    pub(crate) fn lookups_at_rest(&self, head: &Head, commands: &[Vec<u8>]) -> Vec<u8> {
        let (history, mut bytes) = (self.history_at_rest(head), 0);
        let replies = Bundle::Lookups.members(commands).map_while(|(caller, command)| {
            let answer = || head.reply(self.answer_at_rest(head, &history, &caller, &command), false);
            (bytes < Bundle::Lookups.room()).then(answer).inspect(|reply| bytes += reply.len())
        });
        head.reply(encoded(Ok(Vec::from_iter(replies))), false)
    }
}
