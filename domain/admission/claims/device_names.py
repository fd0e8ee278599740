"""Validates the names of pools, and of attributes and capacities of devices.

Source: Kubernetes 1.37, pkg/apis/resource/validation.
"""

import re

from ganger.domain.admission import faults, names
from ganger.domain.admission.claims.checks import Faults, driver_name, optional_name

_IDENTIFIER = re.compile("[A-Za-z_][A-Za-z0-9_]*")
_NOT_AN_IDENTIFIER = (
    "a valid C identifier must start with alphabetic character or '_', followed by a string of alphanumeric "
    "characters or '_' (e.g. 'my_name',  or 'MY_NAME',  or 'MyName', regex used for validation is "
    f"'{_IDENTIFIER.pattern}')"
)
_LONGEST_IDENTIFIER = 32
_LONGEST_POOL = 253


def pool_name(path: str, name: str | None) -> Faults:
    """Subdomains with slashes between them."""
    if not name:
        yield faults.required(path)
        return
    if len(name) > _LONGEST_POOL:
        yield faults.too_long(path, _LONGEST_POOL)
    for part in name.split("/"):
        yield from optional_name(path, part, names.subdomain)


def attribute_name(path: str, name: str) -> Faults:
    """An identifier, optionally after a domain and a slash."""
    domain, slash, identifier = name.rpartition("/")
    if slash:
        yield from driver_name(path, domain)
    if len(identifier) > _LONGEST_IDENTIFIER:
        yield faults.too_long(path, _LONGEST_IDENTIFIER)
    if not _IDENTIFIER.fullmatch(identifier):
        yield faults.invalid(path, identifier, _NOT_AN_IDENTIFIER)


def full_attribute_name(path: str, name: str) -> Faults:
    yield from attribute_name(path, name)
    if "/" not in name:
        yield faults.invalid(
            path, name, "a fully qualified name must be a domain and a name separated by a slash"
        )
