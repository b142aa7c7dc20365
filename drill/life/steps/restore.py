"""Erases the service, and restores any earlier backup.

With its keys, the gateways keep running, unless the administrator's key was rotated since. An offer restores
under a new key, so there they start again.
"""

from random import Random

from ..model.service import Backup, Model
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
    if service.command.is_offered:
        with service.clients.losing_idempotency_keys():
            service.command.stop_started()
            if random.random() < 0.5:
                service.note("which the offer has forgotten")
                for kept in service.command.run("backups"):
                    service.command.run("backups", "--remove", str(kept["id"]))
            _restore(service, backup, "--name", NAME, "--take-over")
            service.start_gateways()
            # After an erasure, an offer cannot know which API keys were revoked, so it restores none.
            service.clients.replace_teller(service.visitors.issue_keys())
    else:
        with service.following_the_administrator():
            _restore(service, backup)
    service.clients.repeat_lost_writes(before)


def _restore(service: Service, backup: Backup, *flags: str) -> None:
    service.command.run("down", NAME, "--erase")
    with service.clients.lock:
        service.model.restore(backup)
    service.command.run("restore", backup.file, "--passphrase-file", PASSPHRASE, *flags)
