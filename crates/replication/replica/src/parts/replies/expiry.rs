//! Drops blocks of replies by their age. By `blocks_bytes_max` alone, a busy replica would keep hundreds of
//! megabytes that no client asks for, also after the load has ended.

use super::Replies;
use crate::parts::context::Context;
use crate::replies::Member;

/// Time for which a block stays in any case, in ms. Replicas sign it meanwhile.
const BLOCK_MS_MIN: u64 = 3000;

impl Replies {
    /// Ends a period. A block that has the only copy of a reply stays for as long as clients repeat commands.
    pub(crate) fn tick_blocks(&mut self, cx: &Context) {
        let (sessions, config) = (&cx.system.sessions, &cx.config);
        let lost = self.blocks.expire(|members, periods| {
            let age_ms = periods * config.repeat_ms;
            let is_only_copy = |member: &Member| sessions.lacks_outcome(member.about);
            age_ms > BLOCK_MS_MIN && (age_ms > config.session_owed_ms() || !members.iter().any(is_only_copy))
        });
        self.forget(&lost);
    }
}
