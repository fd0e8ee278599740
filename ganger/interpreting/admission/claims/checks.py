"""Checks of single fields, of lists, and of the names of pools and attributes, which many kinds share."""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence, Sized

from ganger.domain.errors import FieldError
from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.api_types.structs import Struct, json_field_name, plain_value_for_error

Faults = Iterable[FieldError]
type NameForm = Callable[[str], Iterable[str]]
"""A validator from `names`: it returns the error messages for a name."""

_LONGEST_DRIVER = 63

_IDENTIFIER = re.compile("[A-Za-z_][A-Za-z0-9_]*")
_NOT_AN_IDENTIFIER = (
    "a valid C identifier must start with alphabetic character or '_', followed by a string of alphanumeric "
    "characters or '_' (e.g. 'my_name',  or 'MY_NAME',  or 'MyName', regex used for validation is "
    f"'{_IDENTIFIER.pattern}')"
)
_LONGEST_IDENTIFIER = 32
_LONGEST_POOL = 253


def items_with_paths[Item](path: str, items: Sequence[Item] | None) -> Iterator[tuple[str, Item]]:
    return ((f"{path}[{index}]", item) for index, item in enumerate(items or ()))


def optional_name_faults(path: str, name: str | None, form: NameForm) -> Faults:
    return () if name is None else [faults.invalid(path, name, text) for text in form(name)]


def required_name_faults(path: str, name: str | None, form: NameForm) -> Faults:
    return optional_name_faults(path, name, form) if name else [faults.required(path)]


def missing_field_faults(path: str, struct: Struct, *fields: str) -> Faults:
    return [
        faults.required(f"{path}.{json_field_name(field)}") for field in fields if not getattr(struct, field)
    ]


def driver_name_faults(path: str, name: str | None) -> Faults:
    """Validate the name of a volume or device driver, which may have capitals."""
    if len(name or "") > _LONGEST_DRIVER:
        yield faults.too_long(path, _LONGEST_DRIVER)
    yield from required_name_faults(path, name, lambda text: names.subdomain_errors(text.lower()))


def enum_faults(path: str, value: str | None, supported: Sequence[str]) -> Faults:
    return () if value is None or value in supported else [faults.not_supported(path, value, supported)]


def max_items_faults(path: str, items: Sized | None, limit: int) -> Faults:
    return [faults.too_many(path, len(items), limit)] if items and len(items) > limit else ()


def duplicate_faults(path: str, keys: Sequence[str | None] | None, field: str = "") -> Faults:
    """Yield an error for each duplicate in a list of keys. `field` is a suffix for the error's path."""
    seen: set[str | None] = set()
    for at, key in items_with_paths(path, keys):
        if key and key in seen:
            yield faults.duplicate(at + field, key)
        seen.add(key)


def immutable_faults(path: str, new: object, old: object) -> Faults:
    if (shown := plain_value_for_error(new)) != plain_value_for_error(old):
        yield faults.invalid(path, shown, faults.MUST_BE_IMMUTABLE)


# Validates the names of pools, and of attributes and capacities of devices.
#
# Source: Kubernetes 1.37, pkg/apis/resource/validation.


def pool_name_faults(path: str, name: str | None) -> Faults:
    """Validate the name of a pool: DNS subdomains with slashes between them."""
    if not name:
        yield faults.required(path)
        return
    if len(name) > _LONGEST_POOL:
        yield faults.too_long(path, _LONGEST_POOL)
    for part in name.split("/"):
        yield from optional_name_faults(path, part, names.subdomain_errors)


def attribute_name_faults(path: str, name: str) -> Faults:
    """Validate an attribute name: an identifier, optionally after a domain and a slash."""
    domain, slash, identifier = name.rpartition("/")
    if slash:
        yield from driver_name_faults(path, domain)
    if len(identifier) > _LONGEST_IDENTIFIER:
        yield faults.too_long(path, _LONGEST_IDENTIFIER)
    if not _IDENTIFIER.fullmatch(identifier):
        yield faults.invalid(path, identifier, _NOT_AN_IDENTIFIER)


def qualified_attribute_name_faults(path: str, name: str) -> Faults:
    yield from attribute_name_faults(path, name)
    if "/" not in name:
        yield faults.invalid(
            path, name, "a fully qualified name must be a domain and a name separated by a slash"
        )
