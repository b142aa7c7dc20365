"""Gives commands that must end with a fault. The model does not know their writes, and rejects any trace."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

from smrcloud.client import CallError, Client, Fault

from .model.facts import Violation, require
from .service import Service

# As in the application. Each culprit takes the next verb, so that none gets into quarantine.
_VERBS = 32


def give(service: Service, mistakes: list[str], fault: str) -> None:
    """Gives all at once. Each one's fault must contain this text."""
    client, culprits = (
        Client(service.clients.urls[0], deadline=timedelta(seconds=180)),
        service.model.culprits,
    )
    verbs = [f"err{(len(culprits) + index) % _VERBS}" for index in range(len(mistakes))]
    culprits.extend(verbs)
    service.note(", ".join(mistakes))

    def call(verb: str, mistake: str) -> None:
        try:
            reply = client.call(verb, f"{mistake}/{mistake}")
        except CallError as error:
            require(isinstance(error, Fault) and fault in str(error), f"`{verb} {mistake}` got {error!r}")
        else:
            raise Violation(f"`{verb} {mistake}` got the reply `{reply}`")

    with ThreadPoolExecutor() as pool:
        list(pool.map(call, verbs, mistakes))
