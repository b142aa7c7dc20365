//! Sessions that release 0.1.0 has opened. They may be in a state of any format, and differ from today's only
//! in how they record their use.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_replica::Config;
use smr_replica::sessions::Sessions;
use smr_state::Chunk;
use smr_wire::{ClientId, SessionId, Timestamp, encode};

/// The fields of a session before its use: id, client, nonce and window.
type Head = (SessionId, ClientId, u64, u16);

/// The last two variants are today's.
#[derive(BorshSerialize, BorshDeserialize)]
enum Use {
    /// No command was executed in it.
    Opened,
    /// The last command was executed at this agreed time.
    Executed(Timestamp),
    /// A later release has executed a command in it.
    Active {
        until: Timestamp,
        owed: Timestamp,
    },
    Retired {
        owed: Timestamp,
    },
    Timed {
        until: Timestamp,
        owed: Timestamp,
        opened: Timestamp,
    },
}

/// As [`Sessions::read`].
pub(super) fn read<'a>(chunks: &'a [Chunk], config: &Config) -> Result<(Sessions, &'a [Chunk]), String> {
    let (count, mut others) = Chunk::split_others(chunks).ok_or("it ends too soon")?;
    let mut converted = Chunk::before_others(&count);
    for _ in 0..u64::try_from_slice(&count).map_err(|why| why.to_string())? {
        let (session, later) = Chunk::split_others(others).ok_or("it ends too soon")?;
        let mut rest = &session[..];
        let (head, last_use) = <(Head, Use)>::deserialize(&mut rest).map_err(|why| why.to_string())?;
        converted
            .extend(Chunk::before_others(&[&encode(&(head, last_use.converted(config))), rest].concat()));
        others = later;
    }
    Ok((Sessions::read(&converted)?.0, others))
}

impl Use {
    /// Such a session has no time of opening. So its deadlines have passed, and a client that sends one opens
    /// another session.
    fn converted(self, config: &Config) -> Use {
        let (until, owed) = match self {
            Use::Opened => (Timestamp(0), Timestamp(0)),
            Use::Executed(at) => (at.plus_ms(config.session_idle_ms), at.plus_ms(config.session_owed_ms())),
            Use::Active { until, owed } => (until, owed),
            Use::Retired { .. } | Use::Timed { .. } => return self,
        };
        Use::Timed { until, owed, opened: Timestamp(0) }
    }
}
