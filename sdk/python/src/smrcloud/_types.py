"""JSON and JSON Schemas for annotated types, by pydantic. Only a program that uses types imports this.

It departs from pydantic where replicas need it. Bytes and decimals have the forms of `_forms.py`, and a set
is written in sorted order.
"""

import json
import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Any

from pydantic import PydanticUndefinedAnnotation, PydanticUserError, TypeAdapter, ValidationError
from pydantic.json_schema import GenerateJsonSchema, JsonSchemaMode, JsonSchemaValue
from pydantic_core import SchemaSerializer, core_schema, to_jsonable_python

from ._agreed import branch
from ._codec import float_holds, write_exactly
from ._digit_dates import QUOTED_NUMBER, REASON, digit_dates
from ._direct import DirectForm
from ._errors import Refusal
from ._forms import exact, has_own_form, serializer_of, validator_of
from ._shapes import DICTS, Schema, Shape

_STRING_OR_NUMBER = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*')
_AS_ZEROS = bytes.maketrans(b"123456789.E", b"0000000000e")


class JsonType:
    """An annotation whose values have a form in JSON. `place` names it in the error if they have none."""

    def __init__(self, annotation: Any, place: str) -> None:
        schemas = _Schemas()
        try:
            self.adapter: TypeAdapter[Any] = TypeAdapter(annotation)
            self.adapter.rebuild()
            schemas.generate(self.adapter.core_schema)
        except (PydanticUserError, PydanticUndefinedAnnotation, NameError, TypeError) as error:
            reason = re.split(r"\. Set |\n", str(error))[0]
            raise TypeError(f"{place}: the type {annotation!r} has no form in JSON: {reason}") from None
        self._has_decimal = schemas.has_decimal
        self._has_date = schemas.has_date
        self.place = place
        self.shape = Shape.of(self.adapter.core_schema)
        self.direct = DirectForm.of(self.adapter.core_schema)
        self.validator, self._serializer = self.adapter.validator, self.adapter.serializer
        if exact(whole := self.adapter.core_schema) != whole:
            config = _config_of(whole)
            self.validator, self._serializer = validator_of(whole, config), serializer_of(whole, config)

    def read(self, text: str) -> Any:
        # pydantic reads a fraction as a float first, unless it is in quotes.
        if self._has_decimal and may_have_long_number(text.encode(errors="replace")):
            text = _STRING_OR_NUMBER.sub(lambda token: _quote_if_inexact(token[0]), text)
        return self.validator.validate_json(text)

    def read_argument(self, name: str, value: object) -> Any:
        """Refuses a value that has not this type, in the words of the host."""
        text = write_exactly(value)
        try:
            read = self.read(text)
        except ValidationError as error:
            # Of the members of a union, the one that the value resembles most has the longest path.
            found = [
                (_path(value, each["loc"], is_missing=each["type"] == "missing"), each["msg"])
                for each in error.errors()
            ]
            steps, reason = max(found, key=lambda each: len(each[0]))
            path = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in steps)
            raise Refusal(f"argument `{name}{path}`: {reason}") from None
        for path in self.digit_dates(read, text):
            raise Refusal(f"argument `{name}{path}`: {REASON}")
        return read

    def digit_dates(self, value: object, text: str) -> Iterable[str]:
        """The paths of the dates in `value` for which `text` has only digits."""
        if not (self._has_date and QUOTED_NUMBER.search(text)):
            return ()
        # The search is slow, and finds nothing in a text that the type itself writes.
        if self.direct and self.direct.write(value) == text:
            return ()
        if paths := list(digit_dates(self.shape, value, json.loads(text))):
            # A type that writes seconds as text must be able to read its own rows and timers.
            with suppress(Exception), branch(b"check"):
                own = set(digit_dates(self.shape, value, self.stored_form(value)))
                return [path for path in paths if path not in own]
        return paths

    def write_result(self, value: object) -> str:
        valid = self.validator.validate_python(value)
        return (self.direct and self.direct.write(valid)) or write_exactly(_plain(self._serializer, valid))

    def row_schema(self) -> str | None:
        """For `smrcloud import`, which also works without it. Hooks of the type may raise anything."""
        with suppress(Exception):
            return json.dumps(_RowSchemas().generate(self.adapter.core_schema), allow_nan=False)
        return None

    def stored_form(self, value: object) -> Any:
        return plain_by(self._serializer, value)

    def read_exactly(self, text: str) -> Any:
        """Raises if that would round a number."""
        value = self.read(text)
        if not may_have_long_number(text.encode(errors="replace")):
            return value
        if inexact := [token for token in _STRING_OR_NUMBER.findall(text) if _is_inexact(token)]:
            changed = set(_floats_and_texts(self._serializer.to_python(value, warnings=False)))
            if any(float(token) in changed or ("." in token and token in changed) for token in inexact):
                raise ValueError("a stored number has more digits than a float holds; declare it as Decimal")
        return value


def may_have_long_number(data: bytes) -> bool:
    """A float holds each number that has fewer than 16 characters and no exponent."""
    zeros = data.translate(_AS_ZEROS)
    return b"0" * 16 in zeros or b"0e" in zeros


def plain(value: object) -> Any:
    """The value as lists, dictionaries with sorted keys, text, numbers, booleans and None."""
    return _plain(_ANY, value)


def plain_by(serializer: SchemaSerializer, value: object) -> Any:
    """The stored form of a type, or of a part of it."""
    return _plain(serializer, value, round_trip=True)


def written_schema(schema: core_schema.CoreSchema) -> JsonSchemaValue:
    return _Schemas().generate(schema, "serialization")


def key_text(key: object) -> str:
    """The key of a dictionary as JSON has it."""
    return key if type(key) is str else next(iter(to_jsonable_python({key: None}, fallback=str)))


def schemas_of(
    arguments: Sequence[JsonType], results: Sequence[JsonType]
) -> tuple[dict[JsonType, JsonSchemaValue], dict[str, JsonSchemaValue]]:
    """The schema of each type, and the named schemas to which they refer."""
    inputs: list[tuple[JsonType, JsonSchemaMode, TypeAdapter[Any]]] = []
    inputs += ((each, "validation", each.adapter) for each in arguments)
    inputs += ((each, "serialization", each.adapter) for each in results)
    schemas, shared = TypeAdapter.json_schemas(
        inputs, by_alias=True, ref_template="#/components/schemas/{model}", schema_generator=_Schemas
    )
    return {each: schema for (each, _), schema in schemas.items()}, shared.get("$defs", {})


_ANY = serializer_of(core_schema.any_schema())


class _Schemas(GenerateJsonSchema):
    has_decimal = False
    has_date = False

    def date_schema(self, schema: core_schema.DateSchema) -> JsonSchemaValue:
        self.has_date = True
        return super().date_schema(schema)

    def datetime_schema(self, schema: core_schema.DatetimeSchema) -> JsonSchemaValue:
        self.has_date = True
        local = {"format": "local-date-time"} if schema.get("tz_constraint") == "naive" else {}
        return super().datetime_schema(schema) | local

    def bytes_schema(self, schema: core_schema.BytesSchema) -> JsonSchemaValue:
        if has_own_form(schema):
            return {"type": "string"}
        properties = {"base64": {"type": "string", "contentEncoding": "base64"}}
        written = {"type": "object", "format": "binary", "properties": properties, "required": ["base64"]}
        return self._or_read(written | {"additionalProperties": False}, {"type": "string"})

    def decimal_schema(self, schema: core_schema.DecimalSchema) -> JsonSchemaValue:
        self.has_decimal = True
        given: dict[str, Any] = dict(schema)
        bounds = {key: float(given[key]) for key in ("ge", "gt", "le", "lt") if key in given}
        number = self.float_schema(core_schema.float_schema())
        self.update_with_validations(number, bounds, self.ValidationsMapping.numeric)  # type: ignore[arg-type]
        return self._or_read({"type": "string", "format": "decimal"}, number)

    def set_schema(self, schema: core_schema.SetSchema) -> JsonSchemaValue:
        return self._sortable(super().set_schema(schema))

    def frozenset_schema(self, schema: core_schema.FrozenSetSchema) -> JsonSchemaValue:
        return self._sortable(super().frozenset_schema(schema))

    def encode_default(self, dft: Any) -> Any:
        return json.loads(write_exactly(plain(dft)))

    def field_title_should_be_set(self, schema: object) -> bool:
        """A title would only repeat the name of its field."""
        return False

    def _or_read(self, written: JsonSchemaValue, other: JsonSchemaValue) -> JsonSchemaValue:
        return {"anyOf": [written, other]} if self.mode == "validation" else written

    def _sortable(self, schema: JsonSchemaValue) -> JsonSchemaValue:
        if self.resolve_ref_schema(schema.get("items", {})).get("type") == "object":
            raise TypeError("a set of objects has no fixed order; use a list or a tuple")
        return schema


class _RowSchemas(_Schemas):
    """An import writes each value in one form, which it knows by its `format`."""

    def generate_inner(self, schema: Any) -> JsonSchemaValue:
        found = super().generate_inner(schema)
        # As of pydantic's `Base64Bytes`.
        return {"type": "string", "format": "byte"} if found.get("format") == "base64" else found

    def _or_read(self, written: JsonSchemaValue, other: JsonSchemaValue) -> JsonSchemaValue:
        return written


def _config_of(schema: Schema) -> Any:
    """That of the outermost record, which has settings such as `hide_input_in_errors`."""
    return schema.get("config") or (_config_of(schema["schema"]) if "schema" in schema else None)


def _plain(serializer: SchemaSerializer, value: object, *, round_trip: bool = False) -> Any:
    options: dict[str, Any] = {"by_alias": True, "round_trip": round_trip, "warnings": False}
    return _merge(serializer.to_python(value, mode="json", **options), serializer.to_python(value, **options))


def _merge(converted: Any, original: Any) -> Any:
    """Takes from `original` all that pydantic's JSON has lost: NaN, and which lists were sets."""
    if converted is original and type(original) in (str, int, bool):
        return converted
    if isinstance(original, float) and converted is None:
        return original
    if isinstance(converted, list):
        if isinstance(original, set | frozenset):
            return sorted(map(plain, original), key=write_exactly)
        is_alike = isinstance(original, Sequence) and len(original) == len(converted)
        return list(map(_merge, converted, original if is_alike else converted, strict=True))
    if isinstance(converted, dict):
        is_alike = isinstance(original, DICTS) and len(original) == len(converted)
        values = map(_merge, converted.values(), (original if is_alike else converted).values(), strict=True)
        return dict(sorted(zip(converted, values, strict=True)))
    return converted


def _is_inexact(token: str) -> bool:
    return not token.startswith('"') and not float_holds(token)


def _quote_if_inexact(token: str) -> str:
    return f'"{token}"' if not token.lstrip("-").isdecimal() and _is_inexact(token) else token


def _floats_and_texts(value: object) -> Iterator[float | str]:
    if isinstance(value, float | str):
        yield value
    elif isinstance(value, Collection) and not isinstance(value, bytes):
        for item in value.values() if isinstance(value, DICTS) else value:
            yield from _floats_and_texts(item)


def _path(value: Any, location: Sequence[int | str], *, is_missing: bool) -> list[int | str]:
    """The fields and indexes of a location, without the names that pydantic adds for members of unions."""
    steps: list[int | str] = []
    for step in location[:-1] if is_missing else location:
        if step in (value if isinstance(value, dict) else range(len(value) if type(value) is list else 0)):
            steps.append(step)
            value = value[step]
    return [*steps, *location[-1:]] if is_missing else steps
