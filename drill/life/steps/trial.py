"""Restores a backup beside the running service. The copy must stay as it is, and both refuse a stranger."""

from random import Random

from ..model.facts import require
from ..model.service import Model
from ..project import NAME, PASSPHRASE
from ..service import Service

_COPY = "trial"
_STRANGER = "stranger.key"


def needs(model: Model) -> str | None:
    return None if model.backups else "backup"


def run(service: Service, random: Random) -> None:
    command, file = service.command, random.choice(service.model.backups).file
    service.note(file)
    passphrase = ("--passphrase-file", PASSPHRASE)
    restore = ("restore", file, *passphrase, "--name", _COPY)
    # The backups of an offer have no keys.
    if not command.is_offered:
        command.require_refusal("--take-over", *restore)
    command.run(*restore, "--new-key")
    keys = {command.run("descriptor", name)["service_key"] for name in (NAME, _COPY)}
    require(len(keys) == 2, "the copy has the service key of the original")
    command.new_key(_STRANGER)
    for name in (NAME, _COPY):
        command.require_refusal("refuses this client", "call", name, "tail", "--key", _STRANGER)
    service.clients.wait_until_served()
    stored = command.run("inspect", f"./{file}", "journal", "--limit", "1", *passphrase)["entries"]["total"]
    found = command.run("inspect", _COPY, "journal", "--limit", "1")["entries"]["total"]
    require(found == stored, f"the copy has {found} entries, and its backup {stored}")
    command.run("down", _COPY, "--erase")
