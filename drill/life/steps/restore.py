"""Erases the service, and restores any earlier backup with its keys. The gateways keep running."""

from random import Random

from ..model.service import Model
from ..project import NAME, PASSPHRASE
from ..service import Service


def needs(model: Model) -> str | None:
    return None if model.backups else "backup"


def run(service: Service, random: Random) -> None:
    backup = random.choice(service.model.backups)
    service.note(f"{backup.file} of {backup.protocol}")
    # So that the restore loses writes which the gateways remember.
    service.clients.wait_until_served()
    before = service.model.history
    service.command.run("down", NAME, "--erase")
    with service.clients.lock:
        service.model.restore(backup)
    service.command.run("restore", backup.file, "--passphrase-file", PASSPHRASE)
    service.clients.repeat_lost_writes(before)
