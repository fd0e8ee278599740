"""The values that redaction preserves so that `interpreting.gpus` finds the same shares of cards.

A value remains only if all of it has a form that a vendor defines. So it cannot contain a name.

Two shares depend on the model's name, and so become guesses: the MIG profile `1g.24gb` and AMD's mode CPX.
"""

import re
from collections.abc import Callable
from typing import Final

from ganger.interpreting.gpus import fractions
from ganger.interpreting.gpus.cards import INTEL_COUNT_BY_ID, MODEL_LABELS, SHARING_LABELS

_PROFILE: Final = r"(?:[1-7]c\.)?[1-7]g\.[0-9]{1,3}gb(?:[.+](?:me|gfx|me\.all))?"
_MIG_LABEL: Final = re.compile(rf"nvidia\.com/mig-{_PROFILE}\.(?:count|replicas|product)")
_SHARING_KEYS: Final = frozenset({*SHARING_LABELS, *fractions.ANNOTATIONS})
_KEYS: Final = frozenset({*_SHARING_KEYS, *MODEL_LABELS, fractions.GROUP_LABEL, fractions.RESERVES_CARD})
_SHARE: Final = re.compile(rf"[0-9]+|[01]?\.[0-9]+|{_PROFILE}|[cdqst]px_nps[0-9]")
_PRODUCT: Final = re.compile(rf"(.*?)((?:-MIG-{_PROFILE})?(?:-SHARED)?)", re.DOTALL)
_ATTRIBUTES: Final = {"profile": re.compile(_PROFILE), "type": re.compile("gpu|mig")}


def is_gpu_label_key(key: str) -> bool:
    """Whether `key` is that of a label or an annotation which states a GPU model or a share."""
    return key in _KEYS or bool(_MIG_LABEL.fullmatch(key) or INTEL_COUNT_BY_ID.fullmatch(key))


def redact_gpu_value(key: str, value: str, pseudonym: Callable[[str], str]) -> str:
    """Redact a GPU label or annotation value. Share sizes and a model's MIG or SHARED suffix remain."""
    if key in MODEL_LABELS or key.endswith(".product"):
        found = _PRODUCT.fullmatch(value)
        return pseudonym(found[1]) + found[2] if found else pseudonym(value)
    return value if key != fractions.GROUP_LABEL and _SHARE.fullmatch(value) else pseudonym(value)


def is_gpu_partition_attribute(attribute: str, value: object) -> bool:
    form = _ATTRIBUTES.get(attribute.rpartition("/")[2])
    if form is None or not isinstance(value, dict) or list(value) != ["string"]:
        return False
    return form.fullmatch(str(value["string"])) is not None
