"""PodDisruptionBudgets: whom they protect, and what a disruption controller counts."""

import pytest

from ganger.domain.events import Deletion
from ganger.domain.kube.pod_affinity import Peer
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.objects import Pod, RarePodFields, SchedulingSpec
from ganger.domain.state.budgets import BudgetCounts, allowed_disruptions, compute_budget_status, parse_budget
from support.objects.build import Manifest

GONE = Deletion(at=0, grace=0)


def pod(name: str, *, phase: str = "Running", deletion: Deletion | None = None, **labels: str) -> Pod:
    peer = Peer(namespace="default", labels=tuple(sorted(labels.items())))
    spec = SchedulingSpec(PodShape(), peer, 0, "Never", "default-scheduler", gates=(), grace=30)
    return Pod(
        key=f"default/{name}",
        kept_uid=name,
        spec=spec,
        group=None,
        node="n1",
        phase=phase,
        arrival=1,
        manifest=1,
        revision=1,
        created_us=0,
        queued_us=0,
        exceptions=RarePodFields(deletion=deletion),
    )


def expression(operator: str, *values: str) -> Manifest:
    return {"matchExpressions": [{"key": "app", "operator": operator, "values": list(values)}]}


@pytest.mark.parametrize(
    ("selector", "protected"),
    [
        pytest.param(None, "", id="no selector"),
        pytest.param({}, "ab-", id="empty selector"),
        pytest.param({"matchLabels": {"app": "a"}}, "a", id="label"),
        pytest.param({"matchLabels": {"app": "a", "tier": "x"}}, "", id="one label of two"),
        pytest.param(expression("In", "a", "b"), "ab", id="In"),
        pytest.param(expression("NotIn", "a"), "b-", id="NotIn, without the label too"),
        pytest.param(expression("Exists"), "ab", id="Exists"),
        pytest.param(expression("DoesNotExist"), "-", id="DoesNotExist"),
    ],
)
def test_pdb_protects_pods_matching_its_selector(selector: Manifest | None, protected: str) -> None:
    budget = parse_budget("default/k", {"spec": {} if selector is None else {"selector": selector}})
    pods = {"a": pod("a", app="a"), "b": pod("b", app="b"), "-": pod("c")}
    assert "".join(name for name, one in pods.items() if budget.protects(one)) == protected


def test_a_budget_protects_in_its_own_namespace_only() -> None:
    budget = parse_budget("other/k", {"spec": {"selector": {"matchLabels": {"app": "a"}}}})
    assert not budget.protects(pod("a", app="a"))


@pytest.mark.parametrize(
    ("spec", "allowed", "desired"),
    [
        pytest.param({"minAvailable": 2}, 1, 2, id="a minimum"),
        pytest.param({"minAvailable": 5}, 0, 5, id="a minimum out of reach"),
        pytest.param({"minAvailable": "50%"}, 0, 3, id="half of five, rounded up"),
        pytest.param({"minAvailable": "20%"}, 2, 1, id="a fifth of five"),
        pytest.param({"maxUnavailable": 3}, 1, 2, id="a maximum"),
        pytest.param({"maxUnavailable": "50%"}, 1, 2, id="half may go, rounded up"),
        pytest.param({"maxUnavailable": 9}, 3, 0, id="all may go"),
        pytest.param({}, 3, 0, id="nothing asked for"),
    ],
)
def test_pdb_disruptions_allowed_follow_min_available_or_max_unavailable(
    spec: Manifest, allowed: int, desired: int
) -> None:
    """Five are expected: three that run, one that starts, one that ends; a sixth has ended."""
    pods = [
        *(pod(f"run-{number}", app="a") for number in range(3)),
        pod("starts", phase="Pending", app="a"),
        pod("ends", deletion=GONE, app="a"),
        pod("ended", phase="Succeeded", app="a"),
        pod("other", app="b"),
    ]
    budget = parse_budget("default/k", {"spec": {"selector": {"matchLabels": {"app": "a"}}, **spec}})
    by_key = {one.key: one for one in pods}
    assert compute_budget_status(budget, by_key) == BudgetCounts(
        allowed, healthy=3, desired=desired, expected=5
    )
    assert allowed_disruptions(budget, by_key) == allowed


def test_disruptions_allowed_in_pdb_status_overrides_computed_value() -> None:
    manifest = {"spec": {"minAvailable": 1}, "status": {"disruptionsAllowed": 7}}
    assert allowed_disruptions(parse_budget("default/k", manifest), {}) == 7


def test_pdb_without_matching_pods_allows_zero_disruptions() -> None:
    selector = {"matchLabels": {"app": "a"}}
    budget = parse_budget("default/k", {"spec": {"maxUnavailable": 3, "selector": selector}})
    assert compute_budget_status(budget, {}).allowed == 0
