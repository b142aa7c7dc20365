"""Finds an indexed field in the type of a row, and encodes the values of a query as that field is stored."""

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import timedelta
from decimal import Decimal
from typing import Any

from pydantic_core import SchemaValidator, ValidationError, core_schema

from ._agreed import branch
from ._codec import write_exactly
from ._defaults import VARIES, Step, default_at
from ._digit_dates import QUOTED_NUMBER, REASON
from ._forms import serializer_of, validator_of
from ._generated import application_pb2 as pb
from ._indexes import IndexedField
from ._shapes import DICT_SCHEMAS, Field, Record, Schema, Shape, without_root
from ._types import JsonType, plain_by, written_schema

_NUMBERS = ("int", "decimal", "float")
_SCALARS = (*_NUMBERS, "str", "bytes", "bool", "date", "time", "datetime", "uuid")
_SAMPLE_TIME = re.compile(r'"2027-02-\d\d[T ][\d:.]+(Z|[+-]\d\d:\d\d)?"')
_SAMPLE_NUMBER = re.compile(r'"1234(\.0+)?"')


def find_field(row: JsonType, path: str) -> IndexedField:
    """Each step of the path is the name of a field, its alias, or a key of a dictionary."""
    place, shape = f"{row.place}, field `{path}`", row.shape
    steps: list[Step] = []
    config: Schema = {}
    for name in path.split("."):
        found = _fields_named(name, shape, place)
        steps.append(Step(name, shape, [field for _, field in found]))
        if found:
            config, schemas = found[0][0].config, [field.schema for _, field in found]
        elif shape.declares(*DICT_SCHEMAS, "any"):
            schemas = [each["values_schema"] for each in shape.schemas if "values_schema" in each]
            schemas = schemas or [core_schema.any_schema()]
        else:
            names = dict.fromkeys(f"`{name}`" for record in shape.records for name in record.fields)
            raise TypeError(f"{place}: the type has no field `{name}`; it has {', '.join(names) or 'none'}")
        shape = shape.of_parts(schemas)
    holder = _holder(name, schemas, config, row)
    _check_sortable(written_schema(holder), name, place)
    encoder = _Encoder(name, holder, shape, config, place)
    if shape.declares("timedelta") and encoder.bound(timedelta()).startswith('"P'):
        raise TypeError(f"{place}: a timedelta is stored as text, where PT10S precedes PT9S; store a number")
    keys = [step.fields[0].key if step.fields else step.name for step in steps]
    is_validated = config.get("validate_default") or any(each.get("validate_default") for each in schemas)
    defaults = _defaults(steps, encoder.value if is_validated else encoder.bound)
    return IndexedField(keys, _order(shape, encoder), encoder.value, encoder.bound, defaults)


def _defaults(steps: list[Step], encode: Callable[[object], str]) -> dict[int, str | None]:
    defaults: dict[int, str | None] = {}
    for depth in range(len(steps)):
        if (value := default_at(steps[depth:])) is not None:
            defaults[depth] = None
            # pydantic does not check that a default has the type of its field.
            with suppress(TypeError):
                defaults[depth] = None if value is VARIES else encode(value)
    return defaults


class _Encoder:
    def __init__(self, name: str, holder: Any, shape: Shape, config: Any, place: str) -> None:
        self._name = name
        self._place = place
        self._validator = validator_of(holder, config)
        self._serializer = serializer_of(holder, config)
        self._converter = _converter(shape)
        self._has_decimals = shape.declares("decimal")
        self._is_date = set(_kinds(shape)) <= {"date", "datetime"}

    def value(self, given: object) -> str:
        """The validators of the field apply, so an address that is stored in lower case is found."""
        self._refuse_digits(given)
        # A validator may need other fields. A value that breaks a constraint is in no row, but no error.
        with suppress(Exception), branch(b"check"):
            return self._write(self._validator.validate_python({self._name: given})[self._name])
        return self.bound(given)

    def bound(self, given: object) -> str:
        """A bound need not be a valid value, and a validator that rounds must not move it."""
        self._refuse_digits(given)
        if given is None or self._converter is None:
            return self._write(given)
        try:
            return self._write(self._converter.validate_python(without_root(given)))
        except ValidationError as error:
            reason = error.errors()[0]["msg"]
            raise TypeError(f"{self._place} cannot hold this {type(given).__name__}: {reason}") from None

    def _refuse_digits(self, given: object) -> None:
        if self._is_date and isinstance(given, str | int | float) and QUOTED_NUMBER.fullmatch(f'"{given}"'):
            raise TypeError(f"{self._place}: {REASON}")

    def _write(self, value: object) -> str:
        # Only a field of decimals has them as text.
        if value is None or (isinstance(value, Decimal) and not self._has_decimals):
            return write_exactly(value)
        return write_exactly(plain_by(self._serializer, {self._name: value})[self._name])


def _fields_named(name: str, shape: Shape, place: str) -> list[tuple[Record, Field]]:
    """Several members of a union may have the field."""
    fields = [(record, field) for record in shape.records for field in record.fields.values()]
    found = [each for each in fields if each[1].name == name] or [
        each for each in fields if each[1].key == name
    ]
    if len({field.key for _, field in found}) > 1:
        raise TypeError(f"{place}: the members of the union have different aliases for `{name}`")
    if found and not any(field.is_stored for _, field in found):
        raise TypeError(f"{place}: `{name}` is excluded, so no stored row has it")
    return found


def _holder(name: str, schemas: list[Any], config: Any, row: JsonType) -> Any:
    """A record with only this field. pydantic calls a `field_serializer` only within a record."""
    schema = schemas[0] if len(schemas) == 1 else core_schema.union_schema(schemas)
    record = core_schema.typed_dict_schema(
        {name: core_schema.typed_dict_field(schema)}, total=False, config=config
    )
    whole: Schema = row.adapter.core_schema
    return core_schema.definitions_schema(record, whole.get("definitions", []))


def _converter(shape: Shape) -> SchemaValidator | None:
    """Takes all values of the field's type, without its constraints. Only for the built-in scalars."""
    kinds = _kinds(shape)
    if not kinds or not set(kinds).issubset(_SCALARS):
        return None
    choices: list[Any] = [{"type": kind} for kind in kinds]
    if shape.declares(*_NUMBERS):
        choices.append({"type": "decimal"})
    return SchemaValidator(core_schema.union_schema(choices))


def _order(shape: Shape, encoder: _Encoder) -> pb.Index.Order:
    """A serializer may write any text, so a sample shows whether the host can read it."""
    kinds = set(_kinds(shape))
    with suppress(Exception):
        if kinds - {"date"} == {"datetime"} and _SAMPLE_TIME.fullmatch(encoder.bound("2027-02-20T09:30:00Z")):
            return pb.Index.TIME
        number = Decimal(1234) if "decimal" in kinds else 1234
        if kinds.issubset(_NUMBERS) and _SAMPLE_NUMBER.fullmatch(encoder.bound(number)):
            return pb.Index.NUMBER
    return pb.Index.BYTES


def _kinds(shape: Shape) -> list[str]:
    return [each["type"] for each in shape.schemas if each.get("expected") != [None]]


def _check_sortable(holder: Schema, name: str, place: str) -> None:
    forms = _forms(holder["properties"].get(name, {}), holder.get("$defs", {}))
    if all(form.get("type") in ("array", "object", "null") and "format" not in form for form in forms):
        raise TypeError(f"{place} is not stored as text, a number or a boolean")


def _forms(schema: Schema, definitions: Schema) -> Iterator[Schema]:
    if "$ref" in schema:
        yield from _forms(definitions.get(schema["$ref"].rpartition("/")[2], {}), definitions)
    elif choices := schema.get("anyOf") or schema.get("oneOf"):
        for choice in choices:
            yield from _forms(choice, definitions)
    else:
        yield schema
