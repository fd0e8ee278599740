"""PodDisruptionBudgets: how many Pods of an application may be disrupted at once.

If a manifest has no status, the numbers are computed as a disruption controller would. Sources:
kube-scheduler 1.37, DefaultPreemption; kube-controller-manager 1.37, disruption.
"""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import msgspec

from ganger.domain.kube.node_selectors import LabelSelector, parse_selector, selects_labels
from ganger.domain.objects import Pod


class ObservedBudgetStatus(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The status of a budget. `disrupted` are names of Pods that it counts as disrupted already."""

    allowed: int
    disrupted: tuple[str, ...]


class DisruptionBudget(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A PodDisruptionBudget. An empty selector selects all Pods of its namespace, and None selects none.

    `min_available` and `max_unavailable` are counts, or percentages such as `50%`.
    """

    key: str
    selector: LabelSelector
    min_available: int | str | None
    max_unavailable: int | str | None
    observed: ObservedBudgetStatus | None

    @property
    def namespace(self) -> str:
        return self.key.partition("/")[0]

    def protects(self, pod: Pod) -> bool:
        if self.selector is None or pod.namespace != self.namespace:
            return False
        return selects_labels(self.selector, dict(pod.labels))


class BudgetCounts(NamedTuple):
    """The numbers in the status of a budget."""

    allowed: int
    healthy: int
    desired: int
    expected: int


def parse_budget(key: str, manifest: Mapping[str, Any]) -> DisruptionBudget:
    spec, status = manifest.get("spec") or {}, manifest.get("status") or {}
    observed = None
    if "disruptionsAllowed" in status:
        observed = ObservedBudgetStatus(
            status["disruptionsAllowed"], tuple(sorted(status.get("disruptedPods") or ()))
        )
    return DisruptionBudget(
        key=key,
        selector=parse_selector(spec.get("selector")),
        min_available=spec.get("minAvailable"),
        max_unavailable=spec.get("maxUnavailable"),
        observed=observed,
    )


def compute_budget_status(budget: DisruptionBudget, pods: Mapping[str, Pod]) -> BudgetCounts:
    """Compute the status of `budget` among `pods`, as the disruption controller would.

    A matching Pod is expected if it has not ended, and healthy if it is Running and not being deleted.
    Percentages are rounded up.
    """
    return budget_status_from_expected_pods(
        budget, [pod for pod in pods.values() if not pod.terminal and budget.protects(pod)]
    )


def budget_status_from_expected_pods(budget: DisruptionBudget, expected: Sequence[Pod]) -> BudgetCounts:
    healthy = sum(1 for pod in expected if pod.phase == "Running" and pod.deletion is None)
    if budget.max_unavailable is not None:
        desired = max(0, len(expected) - _resolve_int_or_percent(budget.max_unavailable, len(expected)))
    else:
        desired = _resolve_int_or_percent(
            0 if budget.min_available is None else budget.min_available, len(expected)
        )
    return BudgetCounts(max(0, healthy - desired) if expected else 0, healthy, desired, len(expected))


def allowed_disruptions(budget: DisruptionBudget, pods: Mapping[str, Pod]) -> int:
    """Return how many more Pods may be disrupted, from the budget's status, or computed if it has none."""
    return compute_budget_status(budget, pods).allowed if budget.observed is None else budget.observed.allowed


def parse_percent(text: str) -> int:
    """Return the number in a text such as `50%`. Kubernetes allows more leading zeros than `int` does."""
    return int(text.removesuffix("%").lstrip("0") or "0")


def _resolve_int_or_percent(amount: int | str, whole: int) -> int:
    if isinstance(amount, int):
        return amount
    return -(-whole * parse_percent(amount) // 100)
