"""Situations of native gangs, which kube-scheduler and `ganger schedule` both play.

Each Pod needs one GPU. Nodes whose names begin with the same letter are equal, and form a rack.
A step has the same outcome in whichever order a scheduler sees its changes.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from ganger.testing.manifests import (
    Manifest,
    composite,
    group,
    node,
    pod,
    priority_class,
    topology_constraint,
)
from support.api_servers.real_api_server import Gates

SCHEDULER = "ganger"
POLICIES = ("kube-scheduler", "gpu")
"""The situations leave ganger's policies no choice in which they would differ."""
RACK = "example.com/rack"


class Step(NamedTuple):
    """Changes, after which the cluster comes to rest. `patches` have a kind, a name and a merge patch."""

    name: str
    created: Sequence[Manifest] = ()
    patches: Sequence[tuple[str, str, Manifest]] = ()
    kills: bool = False
    """The scheduler is killed before the changes, and starts again after them."""
    victims_linger: bool = False
    """No kubelet removes the Pods that are being deleted."""


class Situation(NamedTuple):
    steps: Callable[[], Iterator[Step]]
    gates: Gates

    def __str__(self) -> str:
        return f"{self.gates}/{self.steps.__name__.replace('_', '-')}"


def waits_then_fits():
    yield Step("three GPUs", _nodes(a1=3))
    yield Step("the gang lacks a member", [_group("train", 4), *_members("train", range(3))])
    yield Step("the gang lacks a GPU", _members("train", [3]))
    yield Step("a node comes", _nodes(b1=1))
    yield Step("a second gang waits", _gang("next", 4))
    yield Step("the first gang ends", patches=[_succeeds(f"train-{number}") for number in range(4)])


def late_group():
    yield Step("two GPUs", _nodes(a1=1, a2=1))
    yield Step("the Pods have no group", _members("train", range(2)))
    yield Step("the group comes", [_group("train", 2)])


def changed_minimum():
    yield Step("three GPUs", _nodes(a1=3))
    yield Step("the gang lacks a member", [_group("train", 5), *_members("train", range(4))])
    yield Step("its minimum is lowered to its size", patches=[_new_minimum("train", 4)])
    yield Step("its minimum is lowered to what fits", patches=[_new_minimum("train", 3)])
    yield Step("its minimum is raised while it runs", patches=[_new_minimum("train", 4)])
    yield Step("a node comes for the spare Pod", _nodes(b1=1))


def job_with_a_group():
    yield Step("three GPUs", _nodes(a1=3))
    yield Step("the Job lacks a GPU", [_group("train", 4), _job("train", 4, group="train")])
    yield Step("a node comes", _nodes(b1=1))


def own_gang_of_a_job():
    job = _job("train", 4)
    job["spec"]["scheduling"] = {"schedulingPolicy": {"gang": {}}}
    yield Step("two GPUs", _nodes(a1=2))
    yield Step("the Job lacks two GPUs", [job])
    yield Step("its parallelism is lowered", patches=[("Job", "train", {"spec": {"parallelism": 3}})])
    yield Step("a node comes", _nodes(b1=1))


def tree():
    yield Step("three GPUs", _nodes(a1=3))
    yield Step("the tree lacks a child", [composite("train", 2), *_gang("left", 2, parent="train")])
    yield Step("only one child fits", _gang("right", 2, parent="train"))
    yield Step("its GPUs come", _nodes(a2=3))


def rack():
    """Without its gate, the API server drops the constraint."""
    yield Step("two racks of two GPUs", _nodes(a1=2, b1=2))
    yield Step("a gang needs a rack of four", _gang("train", 4, **topology_constraint(RACK)))
    yield Step("one rack grows", _nodes(b2=2))


def preemption_of_single_pods():
    yield from _preemption({"single": {}})


def preemption_of_all_pods():
    yield from _preemption({"all": {}})


def futile_preemption():
    yield Step("four GPUs", [*_nodes(a1=4), priority_class("high", 100)])
    yield Step("a gang of low priority runs", _gang("low", 4))
    yield Step("no eviction would help", _gang("huge", 5, priority="high"))


def never_preempts():
    """Without its gate, the API server drops the group's policy, and only the Pods have one."""
    yield Step("four GPUs", [*_nodes(a1=4), priority_class("polite", 100, "Never")])
    yield Step("a gang of low priority runs", _gang("low", 2))
    yield Step("a polite gang fits", _gang("first", 2, priority="polite", preemptionPolicy="Never"))
    yield Step("another does not", _gang("second", 2, priority="polite", preemptionPolicy="Never"))
    yield Step("the low gang ends", patches=[_succeeds("low-0"), _succeeds("low-1")])


def kill():
    yield Step("four GPUs", [*_nodes(a1=4), priority_class("high", 100)])
    yield Step("a gang of low priority runs", _gang("low", 4))
    yield Step("two victims terminate", _gang("urgent", 2, priority="high"), victims_linger=True)
    yield Step("a gang comes during the outage", _gang("late", 2), kills=True, victims_linger=True)
    yield Step("the victims are gone")
    yield Step("a node comes", _nodes(b1=2))


def _preemption(mode):
    yield Step("four GPUs", [*_nodes(a1=4), priority_class("high", 100)])
    yield Step("a gang of low priority runs", _gang("low", 4, disruptionMode=mode))
    yield Step("the victims terminate", _gang("urgent", 2, priority="high"), victims_linger=True)
    yield Step("the victims are gone")


_IN_BOTH = (
    waits_then_fits,
    late_group,
    changed_minimum,
    job_with_a_group,
    rack,
    preemption_of_single_pods,
    preemption_of_all_pods,
    futile_preemption,
    never_preempts,
    kill,
)
SITUATIONS = [
    *(Situation(steps, Gates.BETA) for steps in _IN_BOTH),
    *(Situation(steps, Gates.ALPHA) for steps in (*_IN_BOTH, own_gang_of_a_job, tree)),
]


def _nodes(**gpus):
    return [node(name, gpu=count, labels={RACK: name[0]}) for name, count in gpus.items()]


def _group(name, minimum, priority=None, **spec):
    return group(name, minimum, priorityClassName=priority, **spec)


def _members(name, numbers, priority=None):
    spec = {"group": name, "priorityClassName": priority, "schedulerName": SCHEDULER}
    return [pod(f"{name}-{number}", gpu=1, **spec) for number in numbers]


def _gang(name, size, priority=None, **spec):
    return [_group(name, size, priority, **spec), *_members(name, range(size), priority)]


def _job(name, size, **fields):
    template = {"spec": pod(name, gpu=1, schedulerName=SCHEDULER, restartPolicy="Never", **fields)["spec"]}
    spec = {"parallelism": size, "completions": size, "template": template}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": spec}


def _succeeds(name):
    return "Pod", f"{name}/status", {"status": {"phase": "Succeeded"}}


def _new_minimum(name, minimum):
    return "PodGroup", name, {"spec": {"schedulingPolicy": {"gang": {"minCount": minimum}}}}
