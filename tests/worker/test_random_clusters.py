"""Random clusters that a real kube-scheduler 1.37.2 decided, the same in two runs, and ganger decides.

Where kube-scheduler takes any of equal nodes, another outcome can be as right: `TIES` has such
clusters, each with what shows it.
"""

import json
import re
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, NODE, POD, POD_GROUP
from ganger.domain.kube.times import SECOND
from ganger.simulate.scenarios import (
    normalize_message,
    read_scenario,
    reword_kube_scheduler_message,
    run_scenario,
    strip_composite_group_wording,
)
from ganger.store.engine import Store, open_store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.comparing.recorded import FOLDER, ComparedCondition, condition, is_plain

TIES: dict[str, str] = {}
"""Clusters with another outcome than the recorded one that is as right, with the reason."""

RACE = "pod group is unschedulable, pod group preemption: "
"""Begins what the recorded scheduler wrote over a True condition in a race; nothing else is told so."""

COUNTS = re.compile(r"\d+ scheduled, \d+ remaining")
"""How far a group got in the placement that is told about."""

CLUSTERS = sorted((FOLDER / "random").rglob("*.yaml"))


def _recorded() -> dict[str, dict[str, Any]]:
    lines = (FOLDER / "random" / "recorded.jsonl").read_text().splitlines()
    return {found["file"].removesuffix(".yaml"): found for found in map(json.loads, lines)}


RECORDED = _recorded()


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    """A store that all clusters share, each with a stream of its own."""
    opened = open_store(str(tmp_path_factory.mktemp("random") / "ganger.db"), create=True, durable=False)
    yield opened
    opened.close()


@pytest.mark.slow(one_in=45, ci_one_in=5)
@pytest.mark.parametrize("path", CLUSTERS, ids=lambda path: path.stem)
def test_ganger_decides_as_kube_scheduler_did(store: Store, path: Path) -> None:
    name = path.stem
    faults = run_scenario(store, read_scenario(path), name).faults
    if name in TIES:
        assert faults, f"{name} agrees with the recording: it is no tie"
        return
    assert faults == []
    cluster, recorded = _tried_again(store, name), RECORDED[name]
    assert _differences(cluster, recorded) == []
    bound = {pod["metadata"]["name"]: pod["spec"].get("nodeName") for pod in cluster.list_objects(POD)}
    there = {pod: said["node"] for pod, said in recorded["pods"].items()}
    assert _domains(cluster, bound) == _domains(cluster, there)


def test_every_random_cluster_has_a_recording_and_few_are_ties() -> None:
    names = {path.stem for path in CLUSTERS}
    assert names == RECORDED.keys()
    assert len(names) > 200
    assert TIES.keys() <= names
    assert len(TIES) * 20 < len(names)


def _tried_again(store: Store, stream: str) -> Cluster:
    """The cluster once all that waits was tried again, as kube-scheduler does and ganger leaves out.

    Who was refused at first may be told more by then: whom it could evict came later.
    """
    clock = VirtualClock(0)
    cluster = Cluster.open(store, stream, clock=clock)
    clock.advance_to(cluster.state.at)
    cluster.append([SchedulerConfigured(retry="byClock")], actor="test")
    Worker(cluster).advance(clock, clock.now() + 60 * SECOND)
    return cluster


def _differences(cluster: Cluster, recorded: Mapping[str, Any]) -> list[str]:
    """Where what `cluster` says is not what was recorded.

    In which order the recorded scheduler saw the members of a group is unknown, so they count together.
    """
    groups = {group["metadata"]["name"]: group for group in cluster.list_objects(POD_GROUP)}
    chance = _order_dependent_groups(cluster)
    found = []
    for name, said in recorded["groups"].items():
        ours, theirs = condition(groups[name], "PodGroupInitiallyScheduled"), _recorded_condition(said)
        plain = is_plain(groups[name])
        ours = None if ours is None else replace(ours, message=_normalized(ours.message, plain=plain))
        theirs = (
            None
            if theirs is None
            else replace(theirs, message=normalize_message(theirs.message, plain=plain))
        )
        if name in chance and ours is not None and theirs is not None:
            ours, theirs = (
                replace(each, message=COUNTS.sub("some", each.message)) for each in (ours, theirs)
            )
        if ours != theirs:
            found.append(f"{name} was told {theirs}, and is {ours}")
    told, was_told = Counter[tuple[str, str, bool]](), Counter[tuple[str, str, bool]]()
    for pod in cluster.list_objects(POD):
        name, group = pod["metadata"]["name"], pod["spec"].get("schedulingGroup", {}).get("podGroupName", "")
        if group in chance:
            continue
        plain = group not in groups or is_plain(groups[group])
        ours = condition(pod, "PodScheduled")
        message = "" if ours is None else ours.message
        told[group or name, _normalized(message, plain=plain), "nodeName" in pod["spec"]] += 1
        theirs_of_pod = recorded["pods"][name]
        text = normalize_message(theirs_of_pod["message"] or "", plain=plain)
        was_told[group or name, text, theirs_of_pod["node"] is not None] += 1
    return found + [f"only recorded: {each}" for each in was_told - told]


def _domains(cluster: Cluster, nodes: Mapping[str, str | None]) -> dict[str, set[str]]:
    """In which domains each group with a topology constraint is if its Pods are on these `nodes`."""
    bodies = [*cluster.list_objects(COMPOSITE_POD_GROUP), *cluster.list_objects(POD_GROUP)]
    specs = {body["metadata"]["name"]: body["spec"] for body in bodies}
    labels = {body["metadata"]["name"]: body["metadata"]["labels"] for body in cluster.list_objects(NODE)}
    found: dict[str, set[str]] = {}
    for pod in cluster.list_objects(POD):
        node = nodes[pod["metadata"]["name"]]
        group = pod["spec"].get("schedulingGroup", {}).get("podGroupName")
        while node is not None and group in specs:
            for constraint in specs[group].get("schedulingConstraints", {}).get("topology", ()):
                found.setdefault(group, set()).add(labels[node][constraint["key"]])
            group = specs[group].get("parentCompositePodGroupName")
    return found


def _order_dependent_groups(cluster: Cluster) -> set[str]:
    """The groups that a constraint, their own or one above, gives several placements.

    Which of them a refusal tells about is the first in a random order. What they say of their groups
    differs in the numbers of members only.
    """
    bodies = [*cluster.list_objects(COMPOSITE_POD_GROUP), *cluster.list_objects(POD_GROUP)]
    specs = {body["metadata"]["name"]: body["spec"] for body in bodies}

    def constrained(name: str) -> bool:
        spec = specs[name]
        parent = spec.get("parentCompositePodGroupName")
        return bool(spec.get("schedulingConstraints")) or (parent is not None and constrained(parent))

    return {name for name in specs if constrained(name)}


def _normalized(text: str, *, plain: bool) -> str:
    return text if plain else strip_composite_group_wording(text)


def _recorded_condition(recorded: Mapping[str, Any]) -> ComparedCondition | None:
    if recorded["status"] is None:
        return None
    if reword_kube_scheduler_message(recorded["message"], plain=True).startswith(RACE):
        return ComparedCondition("True", "Scheduled", "")
    return ComparedCondition(recorded["status"], recorded["reason"], recorded["message"])
