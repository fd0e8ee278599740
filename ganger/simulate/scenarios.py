"""Scenario files: steps with expected results, run through the real program.

Each scenario has its own stream, and uses admission, log, reducer and worker in virtual time. The format is
described in docs/reference/testing.md.
"""

import re
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from typing import Any, NotRequired, TypedDict

import msgspec

from ganger.domain.errors import GangerError, NotFound, Refused
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD_GROUP, Kind, kind_named
from ganger.domain.kube.messages import NOT_HELPFUL
from ganger.domain.objects import POD_SCHEDULED, Pod
from ganger.domain.queue.queue import Lane
from ganger.history.times.moments import parse_duration_us
from ganger.interpreting.admission.documents import read_documents
from ganger.interpreting.describing.queue_listing import queue_sort_key
from ganger.simulate.expected_claims import (
    ExpectedAllocation,
    check_bound_volume,
    check_resource_claims,
    check_selected_node,
)
from ganger.store.engine import Store
from ganger.store.files.compression import read_whole_file
from ganger.why.question import why
from ganger.worker import podgc
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from ganger.worker.error_status import http_status_code

CONTROLLERS = (podgc.ACTOR,)
"""The controllers that a scenario can run, with the short names of kube-controller-manager."""

_GATED_LANES = (Lane.GATED, Lane.INCOMPLETE)


class BadScenario(GangerError):
    """A file is not a valid scenario, or has an unknown step or expectation."""


@dataclass(frozen=True)
class Scenario:
    """A parsed scenario file. Each step is a (name, argument) pair; messages number them from 1.

    `controllers` run in addition to the scheduler and the nodes.
    """

    path: Path
    name: str
    features: tuple[str, ...]
    controllers: tuple[str, ...]
    steps: tuple[tuple[str, Any], ...]


@dataclass
class ScenarioReport:
    """The result of a scenario; `faults` are lines with the expected and the actual state."""

    scenario: Scenario
    faults: list[str] = field(default_factory=list)
    seconds: float = 0.0

    @property
    def passed(self) -> bool:
        return not self.faults


def find_scenarios(paths: Iterable[Path]) -> Iterator[Scenario]:
    """The scenarios in `paths` and their subfolders, in the order of their paths.

    Raises BadScenario for a missing path, and for a file that is not a scenario.
    """
    for path in paths:
        if path.is_dir():
            for file in sorted(path.rglob("*.yaml")):
                yield read_scenario(file)
        elif path.is_file():
            yield read_scenario(path)
        else:
            raise BadScenario(f"{path}: no such file or directory")


def read_scenario(path: Path) -> Scenario:
    """The scenario in `path`. Raises BadScenario if it is not valid."""
    with path.open("rb") as file:
        documents = read_documents(read_whole_file(file, str(path)), str(path), letters_are_text=True)
    body = documents[0].value if len(documents) == 1 else None
    if not isinstance(body, dict) or not isinstance(body.get("steps"), list) or "name" not in body:
        raise BadScenario(f"{path}: must have `name` and a list of `steps`")
    steps = []
    for number, step in enumerate(body["steps"], 1):
        if not isinstance(step, dict) or len(step) != 1:
            raise BadScenario(f"{path}: step {number}: must be one key with its argument")
        ((name, argument),) = step.items()
        if name not in _STEPS:
            raise BadScenario(
                f"{path}: step {number}: unknown step {name!r}, must be one of {', '.join(_STEPS)}"
            )
        try:
            _validate_step(name, argument)
        except ValueError as error:
            raise BadScenario(f"{path}: step {number} ({name}): {error}") from error
        steps.append((name, argument))
    controllers = tuple(_parse_controllers(path, body.get("controllers", [])))
    return Scenario(path, body["name"], tuple(body.get("features", ())), controllers, tuple(steps))


def _parse_controllers(path: Path, names: object) -> list[str]:
    if not isinstance(names, list):
        raise BadScenario(f"{path}: controllers: Invalid value: {names!r}: must be a list of names")
    for name in names:
        if name not in CONTROLLERS:
            known = ", ".join(CONTROLLERS)
            raise BadScenario(f"{path}: controllers: unknown controller {name!r}, must be one of {known}")
    return names


def run_scenario(store: Store, scenario: Scenario, stream: str) -> ScenarioReport:
    """Run `scenario` in the empty `stream` of `store`."""
    report = ScenarioReport(scenario)
    began = time.monotonic()
    run = _ScenarioRun(store, stream, pod_gc=podgc.ACTOR in scenario.controllers)
    for number, (name, argument) in enumerate(scenario.steps, 1):
        try:
            faults = _STEPS[name](run, argument)
        except GangerError as error:
            faults = [str(error)]
        report.faults += [f"step {number} ({name}): {fault}" for fault in faults]
        if report.faults:
            break
    report.seconds = time.monotonic() - began
    return report


class _ScenarioRun:
    def __init__(self, store: Store, stream: str, *, pod_gc: bool) -> None:
        self.clock = VirtualClock(VIRTUAL_START_US)
        uids = count(1)
        self.cluster = Cluster.open(
            store, stream, clock=self.clock, new_uid=lambda: f"00000000-0000-4000-8000-{next(uids):012x}"
        )
        self.worker = Worker(self.cluster, pod_gc=pod_gc)
        self.seen: set[str] = set()

    def step_settle(self, _: object = None) -> list[str]:
        self.worker.settle(self.clock)
        return []

    def step_apply(self, manifests: Sequence[dict[str, Any]]) -> list[str]:
        outcomes = self.cluster.apply(manifests)
        self.seen.update(outcome.key for outcome in outcomes if outcome.kind.name == "Pod")
        return []

    def step_expect_refusal(self, argument: Mapping[str, Any]) -> list[str]:
        before = self.cluster.log.head()
        try:
            self.cluster.apply(argument["apply"])
        except Refused as error:
            faults = []
            if "code" in argument and http_status_code(error) != argument["code"]:
                faults.append(f"expected code {argument['code']}, got {http_status_code(error)}: {error}")
            texts = argument.get("contains", [])
            faults += [
                f"expected an error with {text!r}, got {error.message!r}"
                for text in ([texts] if isinstance(texts, str) else texts)
                if text not in error.message
            ]
            if self.cluster.log.head() != before:
                faults.append("the request was refused, but the log has changed")
            return faults
        return ["expected an error, but the request succeeded"]

    def step_delete(self, targets: Sequence[str]) -> list[str]:
        """Delete as kubectl does, which waits until objects without a grace period are deleted."""
        self.cluster.delete([_parse_object_ref(text) for text in targets])
        self.worker.run_kubelets_and_controllers()
        return []

    def step_advance_time(self, argument: str) -> list[str]:
        self.worker.advance(self.clock, self.clock.now() + parse_duration_us(argument))
        return []

    def step_expect(self, argument: Mapping[str, Any]) -> list[str]:
        """Run the scheduler until idle, and return unmet expectations.

        The active queue is checked first, because it is empty once the scheduler is idle.
        """
        waiting = argument.get("queue")
        faults = self.check_active_queue(waiting) if waiting else []
        self.step_settle()
        for key, value in argument.items():
            if key != "queue" or not waiting:
                faults += _EXPECTATIONS[key](self, value)
        return faults

    # What can be expected

    def find_pod(self, name: str) -> Pod | None:
        return self.cluster.state.pods.get(_namespaced_key(name))

    def pod_scheduling_state(self, name: str) -> str:
        """Return a word that the step `expect` uses, such as `scheduled` or `gated`."""
        pod = self.find_pod(name)
        if pod is None:
            return "removed" if _namespaced_key(name) in self.seen else "unknown"
        if pod.node is not None:
            return "scheduled" if "nodeName" in self._pod_manifest(name)["spec"] else "binding"
        lane = self.cluster.state.lane_of(pod, self.clock.now())
        if lane is None:
            return "not queued"
        if lane in _GATED_LANES:
            return "gated"
        return "unschedulable" if pod.attempts else "not tried"

    def _pod_manifest(self, name: str) -> dict[str, Any]:
        shown = self.get_manifest("Pod", name)
        assert shown is not None
        return shown

    def make_pod_state_checker(self, standing: str) -> Callable[[Sequence[str]], list[str]]:
        def check(names: Sequence[str]) -> list[str]:
            return [
                f"expected {name} {standing}, it is {self.describe_pod_state(name)}"
                for name in names
                if self.pod_scheduling_state(name) != standing
            ]

        return check

    def describe_pod_state(self, name: str) -> str:
        pod = self.find_pod(name)
        standing = self.pod_scheduling_state(name)
        if pod is not None and pod.node is not None:
            return f"{standing} on {pod.node}"
        if pod is not None and pod.condition is not None and pod.condition.message:
            return f"{standing}: {pod.condition.message}"
        return standing

    def check_pod_counts(self, expected: Sequence[Mapping[str, Any]]) -> list[str]:
        faults = []
        for group in expected:
            standings = [self.pod_scheduling_state(name) for name in group["pods"]]
            for standing in ("scheduled", "unschedulable"):
                if standing in group and standings.count(standing) != group[standing]:
                    described = ", ".join(f"{name} {self.describe_pod_state(name)}" for name in group["pods"])
                    faults.append(
                        f"expected {group[standing]} {standing}, got {standings.count(standing)}: {described}"
                    )
        return faults

    def check_pod_nodes(self, expected: Mapping[str, str | Sequence[str]]) -> list[str]:
        faults = []
        for name, wanted in expected.items():
            pod = self.find_pod(name)
            allowed = [wanted] if isinstance(wanted, str) else list(wanted)
            if pod is None or pod.node not in allowed or self.pod_scheduling_state(name) != "scheduled":
                faults.append(
                    f"expected {name} on {' or '.join(allowed)}, it is {self.describe_pod_state(name)}"
                )
        return faults

    def check_pod_is_binding(self, name: str, node: str) -> Iterator[str]:
        """Check that the Pod is assumed on `node`, and waits for its volumes or devices."""
        pod = self.find_pod(name)
        if pod is None or pod.node != node or self.pod_scheduling_state(name) != "binding":
            yield f"expected {name} binding on {node}, it is {self.describe_pod_state(name)}"
        elif pod.condition is not None and pod.condition.status == "True":
            yield f"expected {name} binding on {node}, it has the condition {POD_SCHEDULED}"

    def check_same_topology_domain(self, expected: Sequence[Mapping[str, Any]]) -> list[str]:
        faults = []
        for group in expected:
            values = {name: self._node_label_of_pod(name, group["key"]) for name in group["pods"]}
            if None in values.values() or len(set(values.values())) != 1:
                faults.append(f"expected one value of {group['key']}, got {values}")
        return faults

    def _node_label_of_pod(self, name: str, label: str) -> str | None:
        pod = self.find_pod(name)
        node = None if pod is None or pod.node is None else self.get_manifest("Node", pod.node)
        return None if node is None else node["metadata"].get("labels", {}).get(label)

    def check_conditions(self, expected: Sequence[Mapping[str, Any]]) -> list[str]:
        faults = []
        for wanted in expected:
            shown = self.get_manifest(wanted["kind"], wanted["name"]) or {}
            found = {each["type"]: each for each in shown.get("status", {}).get("conditions", ())}
            condition = found.get(wanted["type"], {})
            subject = f"{wanted['kind']}/{wanted['name']}"
            faults += [
                f"expected {subject} {wanted['type']} with {part} {wanted[part]!r}, "
                f"got {condition or 'no such condition'}"
                for part in ("status", "reason", "message")
                if part in wanted and condition.get(part, "") != wanted[part]
            ]
        return faults

    def check_explanations(self, expected: Sequence[Mapping[str, Any]]) -> list[str]:
        faults = []
        for wanted in expected:
            texts = self.explanation_texts(wanted["kind"], wanted["name"])
            is_contained = not wanted.get("whole") and wanted["contains"] in "\n".join(texts)
            if not is_contained and not self._has_condition_message(
                wanted["kind"], wanted["name"], wanted["contains"]
            ):
                subject = f"{wanted['kind']}/{wanted['name']}"
                faults.append(f"expected {subject} to explain {wanted['contains']!r}, got {texts}")
        return faults

    def _has_condition_message(self, kind: str, name: str, recorded: str) -> bool:
        """Whether one of the object's conditions has exactly this kube-scheduler message, once normalized."""
        pod = self.find_pod(name) if kind == "Pod" else None
        group = self.cluster.state.groups.get(_namespaced_key(name) if pod is None else pod.group or "")
        plain = kind != COMPOSITE_POD_GROUP.name and not (group and (group.parent or group.topology_key))
        own = _condition_messages(self.get_manifest(kind, name))
        return (
            normalize_message(recorded, plain=plain)
            in (own if plain else strip_composite_group_wording(own)).splitlines()
        )

    def explanation_texts(self, kind: str, name: str) -> list[str]:
        """Return the messages that explain an object's scheduling state.

        They come from its conditions, its Pods' conditions if it is a group, and `ganger why`.
        """
        object_kind, key = _kind_and_key(kind, name)
        shown = self.cluster.get_object(object_kind, key)
        if shown is None:
            return []
        texts, state = [_condition_messages(shown)], self.cluster.state
        if object_kind in (POD_GROUP, COMPOSITE_POD_GROUP):
            leaves = set(state.leaf_group_keys(object_kind.name, key))
            texts += [
                _condition_messages(self.get_manifest("Pod", pod.key))
                for pod in state.pods.values()
                if pod.group in leaves
            ]
        explained = why(self.cluster, object_kind, key)
        texts += [explained.summary, *(shape.message for shape in explained.shapes)]
        return list(dict.fromkeys(filter(None, texts)))

    def check_active_queue(self, expected: Sequence[str]) -> list[str]:
        now = self.clock.now()
        order = queue_sort_key(self.cluster.state, now)
        active = [
            entity.name
            for lane, entity in self.cluster.state.queue.entities_by_lane(now, order)
            if lane is Lane.ACTIVE
        ]
        wanted = [f"{kind.name}/{key}" for kind, key in map(_parse_object_ref, expected)]
        return [] if active == wanted else [f"expected the active queue to be {wanted}, got {active}"]

    def get_manifest(self, kind: str, name: str) -> dict[str, Any] | None:
        return self.cluster.get_object(*_kind_and_key(kind, name))


_STEPS: dict[str, Callable[[_ScenarioRun, Any], list[str]]] = {
    "apply": _ScenarioRun.step_apply,
    "refuse": _ScenarioRun.step_expect_refusal,
    "delete": _ScenarioRun.step_delete,
    "settle": _ScenarioRun.step_settle,
    "advance": _ScenarioRun.step_advance_time,
    "expect": _ScenarioRun.step_expect,
}

Manifests = list[dict[str, Any]]


class _Refusal(TypedDict):
    apply: Manifests
    contains: NotRequired[str | list[str]]
    code: NotRequired[int]


class _Members(TypedDict):
    pods: list[str]


class _ExpectedDomain(_Members):
    key: str


class _Named(TypedDict):
    kind: str
    name: str


class _ExpectedCondition(_Named):
    type: str


class _ExpectedExplanation(_Named):
    contains: str
    whole: NotRequired[bool]


_ARGUMENT_TYPES: Mapping[str, Any] = {
    "apply": Manifests,
    "refuse": _Refusal,
    "delete": list[str],
    "settle": dict[str, Any],
    "advance": str,
    "expect": dict[str, Any],
}
"""The required arguments of steps."""

_EXPECTATION_TYPES: Mapping[str, Any] = {
    "count": list[_Members],
    "nodes": dict[str, str | list[str]],
    "sameDomain": list[_ExpectedDomain],
    "conditions": list[_ExpectedCondition],
    "explain": list[_ExpectedExplanation],
    "claims": dict[str, ExpectedAllocation | None],
    "volumes": dict[str, str | bool | None],
    "selectedNode": dict[str, str],
    "binding": dict[str, str],
}
"""The types of the arguments of expectations; the others are lists of names."""


def _validate_step(name: str, argument: object) -> None:
    """Raise ValueError, naming the invalid field, if a scenario step's argument is not valid."""
    given = msgspec.convert(argument, _ARGUMENT_TYPES[name])
    if name == "advance":
        parse_duration_us(given)
    elif name == "expect":
        for key, value in given.items():
            _validate_expectation(key, value)


def _validate_expectation(key: str, value: object) -> None:
    if key not in _EXPECTATIONS:
        raise ValueError(f"unknown expectation {key!r}, must be one of {', '.join(_EXPECTATIONS)}")
    try:
        msgspec.convert(value, _EXPECTATION_TYPES.get(key, list[str]))
    except msgspec.ValidationError as error:
        raise ValueError(f"{key}: {error}") from error


type _Expectation = Callable[[_ScenarioRun, Any], Iterable[str]]


def _make_per_item_expectation(check: Callable[[_ScenarioRun, str, Any], Iterable[str]]) -> _Expectation:
    return lambda run, expected: [fault for item in expected.items() for fault in check(run, *item)]


_EXPECTATIONS: dict[str, _Expectation] = {
    "scheduled": lambda run, names: run.make_pod_state_checker("scheduled")(names),
    "gated": lambda run, names: run.make_pod_state_checker("gated")(names),
    "unschedulable": lambda run, names: run.make_pod_state_checker("unschedulable")(names),
    "removed": lambda run, names: run.make_pod_state_checker("removed")(names),
    "count": _ScenarioRun.check_pod_counts,
    "nodes": _ScenarioRun.check_pod_nodes,
    "sameDomain": _ScenarioRun.check_same_topology_domain,
    "conditions": _ScenarioRun.check_conditions,
    "explain": _ScenarioRun.check_explanations,
    "queue": _ScenarioRun.check_active_queue,
    "claims": lambda run, expected: check_resource_claims(run.cluster, expected),
    "volumes": _make_per_item_expectation(
        lambda run, name, volume: check_bound_volume(run.cluster, _namespaced_key(name), volume)
    ),
    "selectedNode": _make_per_item_expectation(
        lambda run, name, node: check_selected_node(run.cluster, _namespaced_key(name), node)
    ),
    "binding": _make_per_item_expectation(_ScenarioRun.check_pod_is_binding),
}


def _namespaced_key(name: str) -> str:
    return name if "/" in name else f"default/{name}"


def _parse_object_ref(text: str) -> tuple[Kind, str]:
    """Parse `Kind/name` or `Kind/namespace/name` into a kind and a key."""
    kind, _, name = text.partition("/")
    if not name:
        raise NotFound(f"{text!r}: must be Kind/name or Kind/namespace/name")
    return _kind_and_key(kind, name)


def _kind_and_key(kind: str, name: str) -> tuple[Kind, str]:
    found = kind_named(kind)
    return found, _namespaced_key(name) if found.namespaced else name


def _condition_messages(shown: Mapping[str, Any] | None) -> str:
    conditions = (shown or {}).get("status", {}).get("conditions", ())
    return "\n".join(each["message"] for each in conditions if "message" in each)


# Compares the texts of conditions with those that were recorded from kube-scheduler 1.37.2.
#
# ganger writes a few of them differently on purpose. docs/reference/compatibility.md has the reasons.


_ONE_PLACEMENT = "pod group is unschedulable, 0/1 placements are available, first placement status: "
_DEALLOCATION = ", deallocation and deletion of ResourceClaims completed"
_NOT_FOUND = re.compile(r"^(0/(\d+) nodes are available: .*\.) not found$")


def normalize_message(recorded: str, *, plain: bool) -> str:
    """Normalize a message recorded from kube-scheduler, for comparison with ganger's.

    `plain` is True for a group without a topology constraint or a parent.
    """
    text = reword_kube_scheduler_message(recorded, plain=plain)
    return text if plain else strip_composite_group_wording(text)


def reword_kube_scheduler_message(recorded: str, *, plain: bool) -> str:
    """Rewrite a message recorded from kube-scheduler as ganger writes it.

    This drops the text on placements (if `plain`), on deallocated claims, and repeated preemption results. A
    trailing `not found`, left when PreFilter refuses a single Pod, becomes the preemption result.
    """
    text = recorded.replace(_ONE_PLACEMENT, "") if plain else recorded
    text = text.replace(_DEALLOCATION, "")
    text = _NOT_FOUND.sub(rf"\1 preemption: 0/\2 nodes are available: \2 {NOT_HELPFUL}.", text)
    return re.sub(r"(, pod group preemption: .+?)\1+$", r"\1", text)


def strip_composite_group_wording(text: str) -> str:
    """Remove from a message what ganger adds for nested groups, such as which parent group failed."""
    text = re.sub(r'(?:parent|ancestor) composite pod group "[^"]*" is unschedulable: ', "", text)
    text = text.replace("minGroupCount (", "minCount (")
    return re.sub(r"(pod group is unschedulable, )\1+", r"\1", text)
