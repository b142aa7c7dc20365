"""Two commands never end."""

from random import Random

from .. import culprits
from ..service import Service


def run(service: Service, random: Random) -> None:
    culprits.give(service, random.sample(["sleep", "spin", "poll"], 2), "without end")
