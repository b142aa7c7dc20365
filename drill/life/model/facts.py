"""The values that the drill observes, and the model's verdict on them."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple


class Violation(Exception):
    """The service has broken a promise."""


def require(condition: object, otherwise: str) -> None:
    if not condition:
        raise Violation(otherwise)


class Version(NamedTuple):
    build: int
    migrations: int
    # The fields that its type of patients has. With 0, the table has no type.
    fields: int = 0

    def __str__(self) -> str:
        return f"build {self.build} at migration {self.migrations}"


class Write(NamedTuple):
    """The arguments of a deposit. The name is also its idempotency key, and the name of its timer."""

    name: str
    account: str
    amount: int
    # 0 sets no timer.
    delay_ms: int


class Receipt(NamedTuple):
    """The reply to a deposit. Positions in the journal count from 1."""

    position: int
    balance: int


class Entry(NamedTuple):
    """A command that has run: `deposit`, or `remind` for its timer."""

    verb: str
    name: str
    time_ms: int


class Event(NamedTuple):
    number: int
    key: str
    entry: Entry


class Audit(NamedTuple):
    """The state of the application at one moment."""

    version: Version
    journal: Sequence[Entry]
    # As stored: each migration has doubled them.
    balances: Mapping[str, int]
    # The due time of each pending timer.
    timers: Mapping[str, int]
    now_ms: int
