"""Validates PodDisruptionBudgets. Source: Kubernetes 1.37, pkg/apis/policy/validation."""

import re
from collections.abc import Iterator

from ganger.domain.errors import FieldError
from ganger.domain.state.budgets import parse_percent
from ganger.interpreting.admission import faults
from ganger.interpreting.admission.api_types import meta
from ganger.interpreting.admission.api_types.policy import PodDisruptionBudget, PodDisruptionBudgetSpec

_EVICTION_POLICIES = ("AlwaysAllow", "IfHealthyBudget")
_PERCENT = "[0-9]+%"


def budget_faults(budget: PodDisruptionBudget) -> Iterator[FieldError]:
    spec = budget.spec or PodDisruptionBudgetSpec()
    if spec.min_available is not None and spec.max_unavailable is not None:
        text = "minAvailable and maxUnavailable cannot be both set"
        yield faults.invalid("spec", spec.dump(), text)
    for field, amount in (("minAvailable", spec.min_available), ("maxUnavailable", spec.max_unavailable)):
        if amount is not None:
            yield from int_or_percent_faults(f"spec.{field}", amount)
    yield from meta.label_selector_faults("spec.selector", spec.selector)
    policy = spec.unhealthy_pod_eviction_policy
    if policy is not None and policy not in _EVICTION_POLICIES:
        yield faults.not_supported("spec.unhealthyPodEvictionPolicy", policy, _EVICTION_POLICIES)
    status = budget.status
    if status is not None:
        for field, count in (
            ("disruptionsAllowed", status.disruptions_allowed),
            ("currentHealthy", status.current_healthy),
            ("desiredHealthy", status.desired_healthy),
            ("expectedPods", status.expected_pods),
        ):
            if count is not None and count < 0:
                yield faults.below_minimum(f"status.{field}", count, 0)


def int_or_percent_faults(path: str, amount: int | str) -> list[FieldError]:
    if isinstance(amount, int):
        return [] if amount >= 0 else [faults.below_minimum(path, amount, 0)]
    if re.fullmatch(_PERCENT, amount, re.ASCII) is None:
        text = (
            "a valid percent string must be a numeric string followed by an ending '%' (e.g. '1%',  or "
            f"'93%', regex used for validation is '{_PERCENT}')"
        )
        return [faults.invalid(path, amount, text)]
    if len(amount.lstrip("0")) > len("100%") or parse_percent(amount) > 100:
        return [faults.invalid(path, amount, "must not be greater than 100%")]
    return []
