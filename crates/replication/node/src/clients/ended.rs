//! The end of the connection of a client.

/// Why a connection ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Ended {
    Closed,
    /// Neither side sent anything for `client_idle`.
    Idle,
    /// A frame arrived below the minimum rate.
    Slow,
    /// A frame was too long.
    TooLong,
    /// Another connection replaced it.
    GaveWay,
    /// The client does not read.
    Lagging,
    /// The client violated the protocol, and got a hint that says how.
    Refused,
}
