"""A consumer whose workers die at one event."""

from collections.abc import Sequence
from dataclasses import dataclass

from .facts import Event, require


@dataclass(frozen=True)
class FatalEvent:
    stream: Sequence[Event]
    event: Event
    attempts: int

    def verify_set_aside(self, received: Sequence[Event], aside: Sequence[str]) -> None:
        """`received` are the events of all workers, and `aside` the keys that the service lists."""
        deaths, numbers = received.count(self.event), [event.number for event in received]
        require(deaths == self.attempts, f"{self.event} killed {deaths} workers, not {self.attempts}")
        require(list(dict.fromkeys(received)) == list(self.stream), f"the workers got the events {numbers}")
        require(list(aside) == [self.event.key], f"the keys {aside} are set aside for {self.event}")

    def verify_redelivered(self, received: Sequence[Event], aside: Sequence[str]) -> None:
        # The last acknowledgement of a worker that stops may be lost.
        again = {event for event in received if event.number < len(self.stream)}
        require(again == {self.event}, f"the redelivery of {self.event} gave {again}")
        require(not aside, f"the keys {aside} are still set aside after the redelivery")
