"""The policy and its settings, as they are written under the key `ganger` of a configuration."""

from collections.abc import Iterator, Sequence
from fractions import Fraction
from math import ceil
from typing import Any, Final

from msgspec.structs import asdict, astuple

from ganger.domain.default_configuration import DEFAULT_GPU_POLICY
from ganger.domain.errors import FieldError
from ganger.domain.kube.policy import GPU, KUBE_SCHEDULER, MILLION, ORDERS, POLICIES, GpuPolicy
from ganger.domain.kube.profile import Profile
from ganger.domain.kube.resources import CPU, EPHEMERAL_STORAGE, MEMORY, PODS
from ganger.domain.kube.times import MAX_TIME_CHARS, format_go_duration, parse_duration_nanos
from ganger.domain.nodes.plugins.gpu_packing import MAX_FIRST_RANK_WEIGHT
from ganger.interpreting.admission import faults, names
lazy from ganger.interpreting.admission.api_types.kube_scheduler import Ganger

_NEVER: Final = "never"
_AUTO: Final = "auto"
_RELEASE: Final = "releaseShortGangAfter"
_DURATIONS: Final = {
    "holdAfter": "hold_after",
    "holdForLostMember": "hold_for_lost_member",
    _RELEASE: "release_short_gang_after",
    "stuckAfter": "stuck_after",
}


def parse_gpu_policy_settings(
    section: Ganger, profiles: Sequence[Profile], errors: list[FieldError], notes: list[str]
) -> GpuPolicy | None:
    """Parse the settings of the `gpu` policy; return None if another policy is selected.

    Validation errors are appended to `errors`, and warnings about ignored settings to `notes`.
    """
    settings: dict[str, Any] = {}
    for key, value, known in (("policy", section.policy, POLICIES), ("order", section.order, ORDERS)):
        if value not in (None, *known):
            errors.append(faults.not_supported(f"ganger.{key}", str(value), known))
    if section.order is not None:
        settings["order"] = section.order
    if (factor := section.hold_factor) is not None:
        if type(factor) in (int, float) and 0 <= factor <= MILLION:
            # Read from its digits, so that 0.1 is exactly one tenth. Only 0 becomes 0.
            settings["hold_factor_millionths"] = ceil(Fraction(str(factor)) * MILLION)
        else:
            rule = f"must be a number from 0 to {MILLION}, such as 4 or 1.5"
            errors.append(faults.invalid("ganger.holdFactor", factor, rule))
    if section.gpu_resources:
        errors += gpu_resource_name_faults(section.gpu_resources, "ganger.gpuResources[{}]")
        settings["gpu_resources"] = tuple(sorted(set(section.gpu_resources)))
    if section.release_short_gang_after is not None:
        settings["release_short_gang_auto"] = section.release_short_gang_after == _AUTO
    for key, name in _DURATIONS.items():
        if (text := getattr(section, name)) is None:
            continue
        words = (_AUTO, _NEVER) if key == _RELEASE else (_NEVER,)
        nanos = None if text in words else parse_duration_nanos(text)
        if len(text) > MAX_TIME_CHARS:
            errors.append(faults.too_long(f"ganger.{key}", MAX_TIME_CHARS))
        elif text not in words and (nanos is None or nanos < 0):
            allowed = f"must be a duration such as 90s or 12h, or {' or '.join(words)}"
            rule = "must not be negative" if nanos else allowed
            errors.append(faults.invalid(f"ganger.{key}", text, rule))
        settings[f"{name}_us"] = None if nanos is None else nanos // 1000
    if section.policy != GPU:
        if settings:
            notes.append(f"the settings of the policy {GPU} have no effect: the policy is {KUBE_SCHEDULER}")
        return None
    if section.retry == "byClock":
        errors.append(
            faults.invalid("ganger.retry", section.retry, f"must be onChange under the policy {GPU}")
        )
    for index, profile in enumerate(profiles):
        if (
            most := max(*astuple(profile.weights), *(each.weight for each in profile.added_scores))
        ) > MAX_FIRST_RANK_WEIGHT:
            rule = f"a weight must be at most {MAX_FIRST_RANK_WEIGHT} under the policy {GPU}"
            errors.append(faults.invalid(f"profiles[{index}].plugins", most, rule))
    settings = asdict(DEFAULT_GPU_POLICY) | settings
    absent = GpuPolicy()  # only a default that is the same object is left out of the bytes
    return GpuPolicy(**{name: value for name, value in settings.items() if value != getattr(absent, name)})


def gpu_resource_name_faults(resources: Sequence[str], field: str) -> Iterator[FieldError]:
    """Yield an error for each name that cannot be a GPU. In `field`, `{}` stands for the name's index."""
    rule = "must name an extended resource, such as nvidia.com/h100, or a DeviceClass"
    for index, name in enumerate(resources):
        wrong = names.qualified_name_errors(name) if "/" in name else names.subdomain_errors(name)
        if wrong or name in (CPU, MEMORY, EPHEMERAL_STORAGE, PODS):
            yield faults.invalid(field.format(index), name, rule)


def dump_policy(policy: GpuPolicy | None) -> dict[str, Any]:
    if policy is None:
        return {"policy": KUBE_SCHEDULER}
    lengths = {key: getattr(policy, f"{name}_us") for key, name in _DURATIONS.items()}
    texts = {key: _NEVER if us is None else format_go_duration(us) for key, us in lengths.items()}
    if policy.release_short_gang_auto:
        texts[_RELEASE] = _AUTO
    factor = policy.hold_factor
    return {
        "policy": GPU,
        "order": policy.order,
        "gpuResources": list(policy.gpu_resources),
        "holdFactor": int(factor) if factor.denominator == 1 else float(factor),
        **texts,
    }
