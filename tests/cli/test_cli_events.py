"""What Kubernetes shows of typical situations: Events, describe, conditions."""

from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest
import yaml

from ganger.domain import events as ev
from ganger.domain.kube.kinds import POD
from support.commands.cli_world import Ganger, Golden, MemoryCluster
from support.objects.build import group, node, pod
from support.objects.strategies import priority_class

HIGH = priority_class("high", 100)


def _scheduled(memory_cluster: MemoryCluster) -> None:
    memory_cluster.apply(
        node("n1"), group("g", 2), *(pod(f"g-{index}", cpu="1", group="g") for index in range(2))
    )


def _rejected(memory_cluster: MemoryCluster) -> None:
    """One member fits, one does not, one is not tried."""
    members = (pod(f"g-{index}", cpu=cpu, group="g") for index, cpu in enumerate(["1", "9", "1"]))
    memory_cluster.apply(node("n1", cpu="4"), group("g", 3), *members)


def _rejected_often(memory_cluster: MemoryCluster) -> None:
    memory_cluster.cluster.append([ev.SchedulerConfigured(retry="byClock")], actor="test")
    memory_cluster.apply(node("n1", cpu="1"), group("g", 1), pod("g-0", cpu="2", group="g")).wait(600)


def _skipped(memory_cluster: MemoryCluster) -> None:
    held = pod("g-0", group="g")
    held["metadata"]["finalizers"] = ["example.com/hold"]
    memory_cluster.apply(group("g"), held, pod("g-1", group="g"))
    memory_cluster.cluster.delete([(POD, "default/g-0")])
    memory_cluster.apply(node("n1"))


def _busy(memory_cluster: MemoryCluster) -> MemoryCluster:
    """Two nodes, each with a Pod that takes most of it."""
    running = (
        pod(f"low-{index}", cpu="3", node=f"n{index}", terminationGracePeriodSeconds=30) for index in (1, 2)
    )
    return memory_cluster.apply(HIGH, node("n1", cpu="4"), node("n2", cpu="4"), *running).wait(5)


def _preempted_by_a_group(memory_cluster: MemoryCluster) -> None:
    members = (pod(f"g-{index}", cpu="4", group="g", priorityClassName="high") for index in range(2))
    _busy(memory_cluster).apply(group("g", 2, priorityClassName="high"), *members)


def _preempted_by_a_pod(memory_cluster: MemoryCluster) -> None:
    _busy(memory_cluster).apply(pod("urgent", cpu="4", priorityClassName="high"))


def _disagreeing(memory_cluster: MemoryCluster) -> None:
    memory_cluster.apply(HIGH, node("n1"), group("g", 1, priorityClassName="high"), pod("g-0", group="g"))


def _gated(memory_cluster: MemoryCluster) -> None:
    memory_cluster.apply(
        node("n1"), group("g", 2), pod("g-0", group="g"), pod("g-1", group="g", gates=["example.com/x"])
    )


def _bound(memory_cluster: MemoryCluster) -> None:
    memory_cluster.apply(node("n1"), pod("a"))


SITUATIONS = [
    pytest.param(_scheduled, ["pod/g-0", "podgroup/g"], id="scheduled"),
    pytest.param(_rejected, ["pod/g-0", "pod/g-1", "pod/g-2", "podgroup/g"], id="rejected"),
    pytest.param(_rejected_often, ["pod/g-0", "podgroup/g"], id="rejected-often"),
    pytest.param(_skipped, ["pod/g-0", "pod/g-1", "podgroup/g"], id="skipped"),
    pytest.param(
        _preempted_by_a_group,
        ["pod/low-1", "pod/low-2", "pod/g-0", "pod/g-1", "podgroup/g"],
        id="preempted-by-a-group",
    ),
    pytest.param(_preempted_by_a_pod, ["pod/low-1", "pod/low-2", "pod/urgent"], id="preempted-by-a-pod"),
    pytest.param(_disagreeing, ["pod/g-0", "podgroup/g"], id="scheduler-error"),
    pytest.param(_gated, ["pod/g-0", "pod/g-1", "podgroup/g"], id="gated"),
]


@pytest.fixture
def situation(folder: Path) -> Iterator[Callable[[Callable[[MemoryCluster], None]], MemoryCluster]]:
    """A cluster in `folder` that something has been done to, and what follows at once."""
    memory_cluster = MemoryCluster(folder)

    def make(what: Callable[[MemoryCluster], None]) -> MemoryCluster:
        what(memory_cluster)
        return memory_cluster.wait(0)

    yield make
    memory_cluster.store.close()


@pytest.mark.slow(one_in=8)
@pytest.mark.parametrize(("what", "objects"), SITUATIONS)
def test_events_conditions_and_describe_match_golden_files_per_situation(
    ganger: Ganger,
    golden: Golden,
    situation: Callable[[Callable[[MemoryCluster], None]], MemoryCluster],
    what: Callable[[MemoryCluster], None],
    objects: Sequence[str],
    request: pytest.FixtureRequest,
) -> None:
    at = _decision_position(situation(what))
    events = ganger("get", "events", "--at", at)
    told = [f"$ ganger get events\n{events.out}{events.err}"]
    for each in objects:
        manifest = yaml.safe_load(ganger.out("get", each, "-o", "yaml", "--at", at))
        conditions = manifest.get("status", {}).get("conditions", [])
        told.append(f"$ ganger get {each} -o yaml  # status.conditions\n{_yaml(conditions)}")
    told += [
        f"$ ganger describe {each}  # Events\n{_events(ganger.out('describe', each, '--at', at))}"
        for each in objects
    ]

    golden(f"shows-{request.node.callspec.id}", "\n".join(told))


def _decision_position(memory_cluster: MemoryCluster) -> str:
    """The newest position, but while victims end if there are some."""
    evictions = [event.position for event in memory_cluster.cluster.log.events_of_type("PodEvicted")]
    return str(max(evictions, default=memory_cluster.cluster.state.position))


def _yaml(value: Any) -> str:
    return yaml.safe_dump(value, sort_keys=False, width=1000)


def _events(described: str) -> str:
    """The section of Events of a description."""
    _, section, rest = described.partition("Events:")
    return section + rest.partition("History:")[0]


@pytest.mark.parametrize(
    "options",
    [
        pytest.param(["-o", "wide"], id="wide"),
        pytest.param(["-o", "yaml"], id="yaml"),
        pytest.param(["-A"], id="all"),
    ],
)
def test_get_events_wide_yaml_and_all_namespaces_match_golden_files(
    ganger: Ganger,
    golden: Golden,
    situation: Callable[[Callable[[MemoryCluster], None]], MemoryCluster],
    options: list[str],
    request: pytest.FixtureRequest,
) -> None:
    at = _decision_position(situation(_preempted_by_a_group))

    golden(f"get-events-{request.node.callspec.id}", ganger.out("get", "ev", *options, "--at", at))


def test_get_fetches_an_event_by_name_or_lists_events_with_other_kinds(
    ganger: Ganger, situation: Callable[[Callable[[MemoryCluster], None]], MemoryCluster]
) -> None:
    at = situation(_rejected_often).position
    listed = yaml.safe_load(ganger.out("get", "events", "-o", "yaml", "--at", at))["items"]
    name = listed[0]["metadata"]["name"]
    assert yaml.safe_load(ganger.out("get", "event", name, "-o", "yaml", "--at", at)) == listed[0]
    assert ganger.out("get", "event/" + name, "-o", "name", "--at", at) == f"event/{name}\n"
    assert ganger.error("get", "event", "nobody.1").startswith('error: events "nobody.1" not found')
    table = ganger.out("get", "pods,events", "--at", at)
    assert "pod/g-0" in table
    assert "LAST SEEN" in table


@pytest.mark.parametrize("command", ["delete", "describe", "history"])
def test_delete_describe_and_history_reject_the_event_resource_type(
    ganger: Ganger, memory_cluster: MemoryCluster, command: str
) -> None:
    assert 'doesn\'t have a resource type "event"' in ganger.error(command, "event", "a.1")


def test_why_rejects_the_event_resource_type(ganger: Ganger, memory_cluster: MemoryCluster) -> None:
    assert 'doesn\'t have a resource type "event"' in ganger.error("why", "event", "a.1")


def test_describe_omits_events_of_an_earlier_pod_with_the_same_name(
    ganger: Ganger, situation: Callable[[Callable[[MemoryCluster], None]], MemoryCluster]
) -> None:
    memory_cluster = situation(_bound)
    memory_cluster.cluster.delete([(POD, "default/a")], grace=0)
    memory_cluster.apply(pod("a", gates=["example.com/x"]))
    assert "Events:  <none>" in ganger.out("describe", "pod", "a", "--at", memory_cluster.position)
    assert "Scheduled" in ganger.out("get", "events", "--at", memory_cluster.position)


def test_unknown_kind_error_lists_events_for_get_but_not_for_describe(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    assert ganger.error("get", "evnts").endswith("resourceclaims, events)")
    assert ganger.error("describe", "evnts", "x").endswith("resourceclaims)")
