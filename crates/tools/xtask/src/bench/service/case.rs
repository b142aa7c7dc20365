//! The parameters of a measurement: the service, its records and its clients.

/// A `kv` service that tolerates one fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Case {
    pub(crate) protocol: &'static str,
    /// The lines of `[wish]` that the protocol needs.
    wish: &'static str,
    pub(crate) durability: Durability,
}

const CRASH: &str = "wish.against = 'crash'";
const BYZANTINE: &str = "wish.against = 'byzantine'";
const HYBRID: &str = "wish.against = 'byzantine'\nwish.trusted_hardware = 'software'";

const PROTOCOLS: [(&str, &str); 5] =
    [("paxos", CRASH), ("mencius", CRASH), ("pbft", BYZANTINE), ("minbft", HYBRID), ("ebawa", HYBRID)];

impl Case {
    pub(crate) const PAXOS_DISK: Case = Case { protocol: "paxos", wish: CRASH, durability: Durability::Disk };
    pub(crate) const PBFT_MEMORY: Case =
        Case { protocol: "pbft", wish: BYZANTINE, durability: Durability::Memory };

    pub(crate) fn all() -> impl Iterator<Item = Case> {
        PROTOCOLS.into_iter().flat_map(|(protocol, wish)| {
            [Durability::Disk, Durability::Memory].map(|durability| Case { protocol, wish, durability })
        })
    }

    pub(crate) fn name(self) -> String {
        format!("{}-{}", self.protocol, self.durability.name())
    }

    /// The description without a name. Its keys are dotted, so that more lines can follow.
    pub(super) fn description(self) -> String {
        let (Case { protocol, wish, .. }, durability) = (self, self.durability.name());
        format!(
            "application.builtin = 'kv'\nprotocol.name = '{protocol}'\n\
             wish.faults = 1\nwish.durability = '{durability}'\n{wish}\n"
        )
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Durability {
    Disk,
    Memory,
}

impl Durability {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Durability::Disk => "disk",
            Durability::Memory => "memory",
        }
    }
}

/// Records that are written or read at random.
#[derive(Clone, Copy)]
pub(crate) struct Records {
    pub(crate) count: u32,
    pub(crate) bytes: u32,
    /// The share of operations that read, in %.
    pub(crate) reads: u32,
}

impl Records {
    pub(crate) const USUAL: Records = Records { count: 1000, bytes: 100, reads: 0 };

    pub(crate) fn megabytes(self) -> f64 {
        f64::from(self.count) * f64::from(self.bytes) / 1e6
    }

    pub(super) fn workload(self) -> String {
        let Records { count, bytes, reads } = self;
        let (reads, writes) = (f64::from(reads) / 100.0, f64::from(100 - reads) / 100.0);
        format!(
            "recordcount={count}\nfieldcount=1\nfieldlength={bytes}\nwriteallfields=true\n\
             operationcount=1\nreadproportion={reads}\nupdateproportion={writes}\nrequestdistribution=uniform\n"
        )
    }
}

/// Writes in a closed loop.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Load {
    /// Writes that are outstanding at any time.
    pub(crate) clients: u32,
    /// Connections that the clients use in turn.
    pub(crate) connections: u32,
}

impl Load {
    pub(crate) const LONE: Load = Load { clients: 1, connections: 1 };
    /// Clients that share connections, as the users of a few busy programs do.
    pub(crate) const FULL: Load = Load { clients: 256, connections: 16 };
    /// Clients with a connection each, as separate programs have.
    pub(crate) const SEPARATE: Load = Load { clients: 256, connections: 256 };

    /// The heads of [`Load::cells`].
    pub(crate) const HEADS: [&str; 2] = ["clients", "connections"];

    pub(crate) fn cells(self) -> [String; 2] {
        [self.clients, self.connections].map(|count| count.to_string())
    }
}
