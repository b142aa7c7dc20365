//! A program that drives a host builds these types of 0.2.0 with literals. A further field would break it, so
//! the patterns below never change.

use smr_app::{Correction, HostCommand, HostConfig, Rulings, SlotWork};
use smr_uds::Config;

/// Takes each struct apart, without a pattern for further fields.
macro_rules! released {
    ($($name:ident { $($field:ident),* })*) => {
        $(const _: fn($name) = |$name { $($field: _),* }| {};)*
    };
}

released! {
    Config { primaries, steps, order, start, blocked, tasks_max, waiting_max, spawned_max, backlog_max }
    Correction { block, place, table, key, value }
    HostCommand { caller, command }
    HostConfig { scheduler, commands_max, queue_slots_max, reply_bytes_max, slot_reply_bytes_max }
    Rulings { stops, corrections, deadlines, readers }
    SlotWork { slot, time, seed, commands, timers, fill, rulings }
}
