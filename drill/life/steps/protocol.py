"""Changes the protocol, and with it perhaps the fault model and the number of replicas."""

from random import Random

from ..model.service import REPLICAS
from ..service import Service

ADMINISTERS = True


def run(service: Service, random: Random) -> None:
    model = service.model
    protocol = random.choice([other for other in REPLICAS if other != model.protocol])
    service.note(f"{model.protocol} to {protocol}")
    model.protocol = protocol
    service.apply("--yes")
