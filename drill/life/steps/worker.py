"""Lets one event kill the workers of a new consumer, and delivers it again to a worker that survives it."""

import json
import signal
import subprocess
import sys
from random import Random

from .. import fragile_worker
from ..fragile_worker import ATTEMPTS, CONSUMER, LAST, STREAM
from ..model.facts import Entry, Event, require
from ..model.fatal_event import FatalEvent
from ..project import NAME
from ..service import Service

_CONSUMERS = ("consumers", NAME, STREAM)


def run(service: Service, random: Random) -> None:
    stream = service.clients.read_stream(LAST)
    model = FatalEvent(stream, random.choice(stream[:-1]), ATTEMPTS)
    service.note(f"dies at event {model.event.number}")
    received = [event for _ in range(ATTEMPTS + 1) for event in _work(service, fatal=model.event.number)]
    model.verify_set_aside(received, _aside(service))
    service.command.run(*_CONSUMERS, *service.as_client, "--redeliver", CONSUMER)
    model.verify_redelivered(_work(service, fatal=0), _aside(service))
    service.command.run(*_CONSUMERS, *service.as_client, "--forget", CONSUMER)


def _work(service: Service, *, fatal: int) -> list[Event]:
    words = [sys.executable, "-m", fragile_worker.__name__, service.clients.urls[0], str(fatal)]
    worker = subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    service.clients.wait(lambda: "the worker has not finished" if worker.poll() is None else None)
    output, errors = worker.communicate()
    require(worker.returncode in (0, -signal.SIGKILL), f"the worker failed: {errors}")
    return [Event(number, key, Entry(*value)) for number, key, value in map(json.loads, output.splitlines())]


def _aside(service: Service) -> list[str]:
    code, output, errors = service.command.attempt(*_CONSUMERS, *service.as_client, "--aside", CONSUMER)
    require(code == 0, f"`consumers --aside` exited with {code}: {errors}")
    return [json.loads(line)["event"]["key"] for line in output.splitlines()]
