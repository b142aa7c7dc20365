"""The expected state of the whole service."""

from dataclasses import dataclass, field

from .facts import Version
from .history import History, Prefix
from .readers import Consumer, Subscriber
from .ward import Ward

# The number of replicas that survive one fault.
REPLICAS = {"paxos": 3, "mencius": 3, "minbft": 3, "ebawa": 3, "pbft": 4}


@dataclass(frozen=True)
class Backup:
    file: str
    contents: Prefix
    version: Version
    protocol: str
    ward: Ward


@dataclass
class Model:
    protocol: str
    # Release 1 is the first, and the last one runs.
    releases: list[Version] = field(default_factory=lambda: [Version(1, 0)])
    backups: list[Backup] = field(default_factory=list)
    history: History = field(default_factory=History)
    subscriber: Subscriber = field(default_factory=Subscriber)
    consumer: Consumer = field(default_factory=Consumer)
    ward: Ward = field(default_factory=Ward)
    # The verbs of the commands that made a mistake on purpose.
    culprits: list[str] = field(default_factory=list)
    # The digests of the administrator's keys that were rotated.
    retired_keys: set[str] = field(default_factory=set)
    # The number of releases at the agreed time of each audit of this history.
    audited: dict[int, int] = field(default_factory=dict)

    @property
    def version(self) -> Version:
        return self.releases[-1]

    @property
    def replicas(self) -> int:
        return REPLICAS[self.protocol]

    @property
    def is_byzantine(self) -> bool:
        return self.protocol not in ("paxos", "mencius")

    def versions_at(self, time_ms: int) -> list[Version]:
        """Those that may have run at a time between two audits."""
        first = max(count for at_ms, count in self.audited.items() if at_ms <= time_ms)
        last = min(count for at_ms, count in self.audited.items() if at_ms > time_ms)
        return self.releases[first - 1 : last]

    def release(self, *, new_migrations: int, fields: int = 0) -> None:
        build = max(version.build for version in self.releases) + 1
        self.releases.append(Version(build, self.version.migrations + new_migrations, fields))

    def restore(self, backup: Backup) -> None:
        """For a time at which neither the old nor the restored service runs."""
        self.protocol, self.releases = backup.protocol, [backup.version]
        self.history = self.history.restored(backup.contents)
        self.ward, self.audited = backup.ward, {}
        self.subscriber.restore()
        self.consumer.restore()
