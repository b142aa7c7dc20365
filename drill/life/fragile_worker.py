"""A worker that prints its events, and dies at one: `fragile_worker URL FATAL_NUMBER`."""

import json
import os
import signal
import sys
import threading
from typing import Any

from smrcloud import client as sdk

STREAM, CONSUMER = "entries", "fragile"
ATTEMPTS = 2
# The worker stops after this event, or a later one.
LAST = 4


def main(url: str, fatal: int) -> None:
    stop = threading.Event()

    def handle(event: sdk.Event[Any]) -> None:
        print(json.dumps([event.number, event.key, event.value]), flush=True)
        if event.number == fatal:
            os.kill(os.getpid(), signal.SIGKILL)
        if event.number >= LAST:
            stop.set()

    sdk.Client(url).consume(STREAM, CONSUMER, handle, attempts=ATTEMPTS, stop=stop)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
