"""A command has another key, value, delay or reply on each replica."""

from random import Random

from .. import culprits
from ..service import Service


def run(service: Service, random: Random) -> None:
    culprits.give(service, [random.choice(["key", "value", "delay", "reply"])], "between replicas")
