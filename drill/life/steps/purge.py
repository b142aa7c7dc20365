"""Overwrites a value, and purges. No replica's store and no new backup may have it then."""

import os
from contextlib import suppress
from pathlib import Path
from random import Random

from ..model.facts import require
from ..project import NAME
from ..service import Service

ADMINISTERS = True
_BACKUP = "purged.backup"


def run(service: Service, random: Random) -> None:
    secret = f"diagnosis-{random.randbytes(8).hex()}"
    service.clients.call_once("confide", secret)
    require(service.clients.call_once("confide", "none") == [secret], "the secret was not stored")
    require(_copies(service, secret), "the search finds no copy before the purge")
    service.administer("purge", NAME)
    # Their replies are gone.
    service.clients.repeat_no_earlier_write()
    service.command.run("backup", NAME, _BACKUP)
    left = _copies(service, secret)
    require(not left, f"the purged value is still in {left}")


def _copies(service: Service, secret: str) -> list[Path]:
    found = []
    for folder, _, names in os.walk(service.folder):
        for path in (Path(folder, name) for name in names):
            # Replicas delete files meanwhile.
            with suppress(FileNotFoundError):
                if {"store", _BACKUP}.intersection(path.parts) and secret.encode() in path.read_bytes():
                    found.append(path)
    return found
