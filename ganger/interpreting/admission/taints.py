"""Validates taints of nodes and tolerations of Pods.

Source: Kubernetes 1.37, pkg/apis/core/validation.
"""

from collections.abc import Iterator, Sequence

from ganger.domain.errors import FieldError
from ganger.domain.kube.taints import COMPARISONS, parse_int64
from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.api_types.core import Taint, Toleration

EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")


def taint_faults(path: str, taints: Sequence[Taint]) -> Iterator[FieldError]:
    """The errors in `taints` at `path`. Two taints with the same key and effect are an error."""
    seen: set[tuple[str, str]] = set()
    for index, taint in enumerate(taints):
        key, effect = taint.key or "", taint.effect or ""
        at = f"{path}[{index}]"
        yield from [faults.invalid(f"{at}.key", key, text) for text in names.qualified_name_errors(key)]
        yield from [
            faults.invalid(f"{at}.value", taint.value or "", text)
            for text in names.label_value_errors(taint.value or "")
        ]
        if not effect:
            yield faults.required(f"{at}.effect")
        elif effect not in EFFECTS:
            yield faults.not_supported(f"{at}.effect", effect, EFFECTS)
        if (key, effect) in seen:
            yield faults.duplicate(at, taint.dump())
        seen.add((key, effect))


def toleration_faults(path: str, toleration: Toleration) -> list[FieldError]:
    errors: list[FieldError] = []
    key, operator, value = toleration.key or "", toleration.operator or "", toleration.value or ""
    if key:
        errors += [faults.invalid(f"{path}.key", key, text) for text in names.qualified_name_errors(key)]
    elif operator != "Exists":
        text = 'operator must be Exists when `key` is empty, which means "match all values and all keys"'
        errors.append(faults.invalid(f"{path}.operator", operator, text))
    if toleration.toleration_seconds is not None and toleration.effect != "NoExecute":
        text = "effect must be 'NoExecute' when `tolerationSeconds` is set"
        errors.append(faults.invalid(f"{path}.effect", toleration.effect or "", text))
    if operator in ("Equal", ""):
        errors += [
            faults.invalid(f"{path}.operator", value, text) for text in names.label_value_errors(value)
        ]
    elif operator == "Exists":
        if value:
            text = "value must be empty when `operator` is 'Exists'"
            errors.append(faults.invalid(f"{path}.operator", toleration.dump(), text))
    elif operator in COMPARISONS:
        if parse_int64(value) is None:
            text = "must be a decimal integer of 64 bits without leading zeros"
            errors.append(faults.invalid(f"{path}.value", value, text))
    else:
        errors.append(faults.not_supported(f"{path}.operator", operator, ("Equal", "Exists")))
    if toleration.effect and toleration.effect not in EFFECTS:
        errors.append(faults.not_supported(f"{path}.effect", toleration.effect, EFFECTS))
    return errors
