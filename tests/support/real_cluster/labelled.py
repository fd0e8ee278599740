"""Runs a scenario file on a real server, with the two labels in place of its PodGroups."""

import subprocess
import time
from collections.abc import Iterator
from copy import deepcopy
from typing import Any

from ganger.simulate.scenarios import Scenario
from ganger.testing.manifests import Manifest
from ganger.worker.cluster import Cluster
from support.real_cluster.at_rest import unsettled
from support.real_cluster.cluster import (
    RealCluster,
    condition_of,
    gang_labels,
    gangs_of,
    is_unschedulable,
    node_of,
    paused,
)

SETTLE_TIMEOUT_S = 60
_KINDS = {"Node", "Pod", "PodDisruptionBudget", "PodGroup", "PriorityClass"}
_SAID_BY_PODS = {"schedulingPolicy", "priority", "priorityClassName", "preemptionPolicy", "workloadRef"}


def obstacles(scenario: Scenario) -> Iterator[str]:
    """Why the labels cannot say what `scenario` says; nothing if they can."""
    groups: dict[str, Manifest] = {}
    for step, argument in scenario.steps:
        if step == "refuse":
            yield "it tests admission"
        elif step == "delete" and any(each.startswith("PodGroup/") for each in argument):
            yield "it deletes a PodGroup"
        elif step == "apply":
            groups |= _groups_in(argument)
            for manifest in argument:
                yield from _obstacles_in(manifest, groups)


def _obstacles_in(manifest: Manifest, groups: dict[str, Manifest]) -> Iterator[str]:
    spec = manifest.get("spec", {})
    if manifest["kind"] not in _KINDS:
        yield f"it has a {manifest['kind']}"
    elif manifest["kind"] == "PodGroup":
        if "gang" not in spec["schedulingPolicy"]:
            yield "a group is no gang"
        if any(name not in _SAID_BY_PODS and value != {"single": {}} for name, value in spec.items()):
            yield "a group has a parent, a topology or a disruption mode"
    elif name := _group_of(manifest):
        if name not in groups:
            yield "a Pod waits for its PodGroup"
        elif spec.get("priorityClassName") != groups[name].get("priorityClassName"):
            yield "a group has another priority than its Pod"
        if spec.get("schedulerName", "default-scheduler") != "default-scheduler":
            yield "a member has another scheduler"


def _groups_in(manifests: list[Manifest]) -> dict[str, Manifest]:
    return {each["metadata"]["name"]: each["spec"] for each in manifests if each["kind"] == "PodGroup"}


def _group_of(manifest: Manifest) -> str | None:
    return manifest.get("spec", {}).get("schedulingGroup", {}).get("podGroupName")


class LabelledRun:
    """One scenario in an empty `cluster`, whose `scheduler` writes `log`."""

    def __init__(self, cluster: RealCluster, scheduler: subprocess.Popen[bytes], log: Cluster) -> None:
        self._cluster, self._scheduler, self._log = cluster, scheduler, log
        self._groups: dict[str, Manifest] = {}
        self._applied: dict[tuple[str, str], Manifest] = {}
        self._before_step = 0

    @property
    def was_split(self) -> bool:
        """Whether the scheduler decided before its watches had brought all new objects of the last step."""
        types = [each.type for each in self._log.log.read(self._before_step)]
        later = types[types.index("GroupAttempted") :] if "GroupAttempted" in types else []
        return "PodAdded" in later or "NodeAdded" in later

    def faults(self, scenario: Scenario) -> list[str]:
        """What is wrong at the first step that fails."""
        steps = [("settle", {}), *scenario.steps]
        for number, (step, argument) in enumerate(steps):
            if step in ("apply", "delete"):
                # A step is one batch. Requests are not, so the scheduler sees them only afterwards.
                self._before_step = self._log.log.head().position
                with paused(self._scheduler):
                    (self._apply if step == "apply" else self._delete)(argument)
            elif faults := self._settle(
                argument if step == "expect" else {},
                kubelets=step != "advance",
                is_last=all(later not in ("apply", "delete") for later, _ in steps[number:]),
            ):
                return [f"step {number} ({step}): {fault}" for fault in faults]
        return []

    def _apply(self, manifests: list[Manifest]) -> None:
        self._groups |= (groups := _groups_in(manifests))
        for name, members in gangs_of(self._cluster.objects("Pod")).items():
            for each in members if name in groups else ():
                self._cluster.patch(
                    "Pod", each["metadata"]["name"], {"metadata": {"labels": self._labels(name)}}
                )
        for manifest in map(self._translated, manifests):
            kind, name = manifest["kind"], manifest["metadata"]["name"]
            if kind == "PodGroup":
                continue
            if (kind, name) in self._applied:
                changes = _merge_patch(self._applied[kind, name], manifest)
                self._cluster.patch(kind, name, changes)
                if "status" in changes:
                    self._cluster.patch(kind, f"{name}/status", {"status": changes["status"]})
            else:
                self._cluster.create(manifest)
                if "deletionTimestamp" in manifest["metadata"]:
                    self._cluster.delete(kind, name)
            self._applied[kind, name] = manifest

    def _labels(self, group: str) -> dict[str, str]:
        return gang_labels(group, self._groups[group]["schedulingPolicy"]["gang"]["minCount"])

    def _translated(self, given: Manifest) -> Manifest:
        manifest = deepcopy(given)
        if manifest["kind"] == "Pod":
            spec = manifest["spec"]
            spec["schedulerName"] = "ganger"
            if group := _group_of(manifest):
                del spec["schedulingGroup"]
                manifest["metadata"].setdefault("labels", {}).update(self._labels(group))
            if "overhead" in spec:  # a real server takes it only from a RuntimeClass
                name = spec["runtimeClassName"] = manifest["metadata"]["name"]
                runtime = {
                    "metadata": {"name": name},
                    "handler": "any",
                    "overhead": {"podFixed": spec["overhead"]},
                }
                self._cluster.create({"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", **runtime})
        return manifest

    def _delete(self, targets: list[str]) -> None:
        for kind, name in (target.split("/") for target in targets):
            has_grace = self._applied[kind, name].get("spec", {}).get("terminationGracePeriodSeconds")
            self._cluster.delete(kind, name, **({} if has_grace else {"gracePeriodSeconds": 0}))
            if not self._applied[kind, name]["metadata"].get("finalizers"):
                del self._applied[kind, name]

    def _settle(self, expected: dict[str, Any], *, kubelets: bool, is_last: bool) -> list[str]:
        """Wait until the scheduler is at rest and all is as `expected`; else what is not.

        After the last change, a backoff that no attempt follows need not run out.
        """
        until = time.monotonic() + SETTLE_TIMEOUT_S
        while True:
            pods = self._cluster.objects("Pod")
            if kubelets:
                self._cluster.act_as_kubelets(pods)
            busy = unsettled(self._log, self._cluster, pods, every_backoff=not is_last)
            faults = [*self._unmet_expectations(expected, pods), *busy]
            if not faults and pods == self._cluster.objects("Pod"):
                return []
            if time.monotonic() > until or self._scheduler.poll() is not None:
                return faults or ["the Pods do not come to rest"]
            time.sleep(0.03)

    def _unmet_expectations(self, expected: dict[str, Any], pods: dict[str, Manifest]) -> Iterator[str]:
        """What is expected of Pods. The labels give no PodGroup whose conditions and texts could be read."""
        assert expected.keys() <= {*_STANDINGS, "count", "nodes", "conditions", "explain"}
        for standing in _STANDINGS:
            for name in expected.get(standing, ()):
                if not _STANDINGS[standing](pods.get(name)):
                    yield f"expected {name} {standing}, it is {_describe_pod(pods.get(name))}"
        for group in expected.get("count", ()):
            for standing in group.keys() - {"pods"}:
                found = [name for name in group["pods"] if _STANDINGS[standing](pods.get(name))]
                if len(found) != group[standing]:
                    yield f"expected {group[standing]} of {group['pods']} {standing}, got {found}"
        for name, nodes in expected.get("nodes", {}).items():
            if name not in pods or node_of(pods[name]) not in ([nodes] if isinstance(nodes, str) else nodes):
                yield f"expected {name} on {nodes}, it is {_describe_pod(pods.get(name))}"
        for wanted in (each for each in expected.get("conditions", ()) if each["kind"] == "Pod"):
            condition = condition_of(pods[wanted["name"]], wanted["type"]) if wanted["name"] in pods else {}
            if any(condition.get(part) != wanted[part] for part in wanted.keys() & {"status", "reason"}):
                yield f"expected {wanted}, got {condition}"


_STANDINGS = {
    "scheduled": lambda pod: pod is not None and node_of(pod) is not None,
    "unschedulable": lambda pod: pod is not None and is_unschedulable(pod),
    "gated": lambda pod: pod is not None and node_of(pod) is None,
    "removed": lambda pod: pod is None,
}


def _describe_pod(pod: Manifest | None) -> str:
    return "gone" if pod is None else f"on {node_of(pod)}, with {condition_of(pod)}"


def _merge_patch(old: Manifest, new: Manifest) -> Manifest:
    """The JSON merge patch from `old` to `new`, which leaves alone what the server has added."""
    changes: Manifest = {
        key: _merge_patch(old[key], {}) if isinstance(old[key], dict) else None
        for key in old.keys() - new.keys()
    }
    for key, value in new.items():
        if old.get(key) != value:
            is_nested = isinstance(value, dict) and isinstance(old.get(key), dict)
            changes[key] = _merge_patch(old[key], value) if is_nested else value
    return changes
