"""Turns ganger's own values into bytes, and back.

The bytes come from a store, which someone else may have written. So they can name only ganger's immutable
value classes, and never a function or a class that does something.
"""

import enum
import io
import pickle
from dataclasses import is_dataclass
from typing import Any, Final

import msgspec
import zstandard

_PACKAGES: Final = (
    "ganger.audit.",
    "ganger.changes.",
    "ganger.domain.",
    "ganger.history.",
    "ganger.interpreting.",
)

_NAMES_OF_MSGSPEC: Final = ("rebuild", "UNSET", "Raw")
"""`rebuild` calls the class of a Struct with keywords."""


def pack(value: object) -> bytes:
    return zstandard.compress(pickle.dumps(value))


def unpack(packed: bytes) -> Any:
    """Return the value that was packed. Raises UnpicklingError if it has anything but values."""
    return _ValueUnpickler(io.BytesIO(zstandard.decompress(packed))).load()


class _ValueUnpickler(pickle.Unpickler):
    def find_class(self, module: str, name: str, /) -> Any:
        if module.partition(".")[0] == "msgspec" and name in _NAMES_OF_MSGSPEC:
            return super().find_class(module, name)
        if module.startswith(_PACKAGES) and "." not in name:
            found = super().find_class(module, name)
            if isinstance(found, type) and found.__module__ == module and _is_value_class(found):
                return found
        raise pickle.UnpicklingError(f"{module}.{name} is not one of ganger's values")


def _is_value_class(found: type) -> bool:
    if is_dataclass(found):
        return bool(vars(found)["__dataclass_params__"].frozen)
    return issubclass(found, msgspec.Struct | enum.Enum | tuple)
