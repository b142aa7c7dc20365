"""Writes a row with a new field, rolls back, and changes the row with the type that lacks the field."""

from random import Random

from ..project import NAME
from ..service import Service
from . import rollback


def run(service: Service, random: Random) -> None:
    model = service.model
    for fields in (1, 2):
        if model.version.fields != fields:
            model.release(new_migrations=0, fields=fields)
            service.apply()
    name, allergy = f"p{len(model.ward.patients)}", random.choice(["nuts", "penicillin"])
    service.command.run("call", NAME, "admit", name, "1", allergy, *service.as_client)
    model.ward = model.ward.with_fields(name, bed="1", allergy=allergy)
    rollback.run(service, random)
    for patient in model.ward.patients:
        bed = str(random.randint(2, 999))
        service.command.run("call", NAME, "move", patient, bed, *service.as_client)
        model.ward = model.ward.with_fields(patient, bed=bed)
