"""The events that the subscriber and the consumer have received, through all histories."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from .facts import Entry, Event, require


def verify_stream(stream: Sequence[Event], journal: Sequence[Entry]) -> None:
    require(len(stream) == len(journal), f"the stream has {len(stream)} of {len(journal)} events")
    for number, (event, entry) in enumerate(zip(stream, journal, strict=True), 1):
        require((event.number, event.entry) == (number, entry), f"entry {number} is {entry}, but has {event}")


@dataclass
class Subscriber:
    """Gets each event once and in order. After `diverged`, it begins again with the oldest one."""

    _events: list[Event] = field(default_factory=list)
    _may_diverge: bool = False

    def receive(self, event: Event) -> None:
        last = len(self._events)
        require(event.number == last + 1, f"the subscriber got event {event.number} after event {last}")
        self._events.append(event)

    def restore(self) -> None:
        self._may_diverge = True

    def diverge(self) -> None:
        require(self._may_diverge, "the subscriber got `diverged`, although no restore has lost its events")
        self._events, self._may_diverge = [], False

    def lacks(self, stream: Sequence[Event]) -> str | None:
        """The reason why the subscriber is not up to date yet."""
        for got, event in zip(self._events, stream, strict=False):
            if got != event:
                require(self._may_diverge, f"the subscriber got {got} in place of {event}")
                return "the subscriber has events that a restore has lost, and did not get `diverged`"
        if len(self._events) < len(stream):
            return f"the subscriber has {len(self._events)} of {len(stream)} events"
        self._may_diverge = False
        return None


@dataclass
class Consumer:
    """Gets each event at least once and in order, under a key that no other event has."""

    _by_key: dict[str, Event] = field(default_factory=dict)
    # First deliveries that were not compared with the stream yet.
    _new: list[Event] = field(default_factory=list)
    _may_have_lost_events: bool = False

    def receive(self, event: Event) -> None:
        if event.key not in self._by_key:
            self._new.append(event)
        first = self._by_key.setdefault(event.key, event)
        require(event == first, f"the consumer got one key for {first} and {event}")

    def restore(self) -> None:
        self._may_have_lost_events = True

    def lacks(self, stream: Sequence[Event]) -> str | None:
        """The reason why the consumer is not up to date yet."""
        known = set(stream)
        numbers = [event.number for event in self._by_key.values() if event in known]
        for expected, number in enumerate(numbers, 1):
            require(number == expected, f"the consumer got event {number} before event {expected}")
        if len(numbers) < len(stream):
            return f"the consumer has {len(numbers)} of {len(stream)} events"
        while any(event in known for event in self._new):
            event = self._new.pop(0)
            require(event in known or self._may_have_lost_events, f"the stream lacks the consumer's {event}")
        self._may_have_lost_events = False
        return None
