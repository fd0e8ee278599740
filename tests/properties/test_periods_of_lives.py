"""The periods of a job agree with a plain model of its cluster, and with `why --at` in each quiet time.

Each Pod needs a whole node, so the model only counts. The same random steps are played in a cluster that
ganger schedules, and in a record, where the model is the scheduler.
"""

from collections import Counter
from contextlib import closing
from itertools import count, islice, pairwise
from random import Random
from typing import NamedTuple

import pytest

from ganger.audit.rejection_causes.waits import WaitExaminer
from ganger.audit.rejections import RejectionFilter, find_rejections
from ganger.audit.story.story import build_story_page
from ganger.domain import events as ev
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.history.excerpt import Excerpt
from ganger.history.times.decisions import end_of_decision
from ganger.testing.manifests import priority_class
from ganger.why.question import why
from support.objects.build import group, node, pod
from support.running.advising import Advising, bound, refused
from support.running.live_cluster import Live
from support.stores.empty_store import open_new_store
from support.suite.rounds import rounds

NODES = [f"n{number}" for number in range(4)]
QUIET_S = 1_500
CONFIGURATION = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
GATES = ("scheduling.minimum", "scheduling.missingGroup")
ACTIONS = ("gang", "notebook", "node", "loss", "loss", "member")
OPENING = ("gang", "gang", "cordon", "uncordon")
"""The second gang waits. It becomes stuck, although no scheduler tries it, and then it waits again."""


def gpu_node(name, *, is_cordoned=False):
    return node(name, gpu=8) | {"spec": {"unschedulable": is_cordoned}}


class Scheduled:
    def __init__(self, store, policy):
        self.live = Live(store).apply(*map(gpu_node, NODES), priority_class("high", 100))
        self.cluster, self.clock = self.live.cluster, self.live.clock
        self.priorities = [{}, {}, {"priorityClassName": "high"}]
        self.cluster.configure(CONFIGURATION | {"ganger": {"policy": policy}})

    def apply(self, *objects):
        self.live.apply(*objects)

    def delete(self, name):
        self.live.delete(f"Pod/default/{name}", grace=0)

    def wait(self, seconds):
        self.live.wait(seconds)


class Recorded:
    """Its scheduler starts each gang that fits, the oldest first, and rejects any other gang only once."""

    def __init__(self, store, _):
        self.record = Advising(store, *map(gpu_node, NODES))
        self.cluster, self.clock = self.record.cluster, self.record.clock
        self.priorities = [{}]
        self.pods = {}
        self.rejected = set()

    def apply(self, *objects):
        for each in objects:
            each["metadata"].setdefault("creationTimestamp", rfc3339(self.clock.now()))
        self.pods |= {each["metadata"]["name"]: each for each in objects if each["kind"] == "Pod"}
        self.record.see(*objects, after_us=0)

    def delete(self, name):
        self.record.write([{"type": "DELETED", "object": self.pods.pop(name)}])

    def wait(self, seconds):
        for gang in sorted({each.group or each.key for each in self.cluster.state.pods.values()}):
            seen = Seen.of(self.cluster, 0)
            pending = [key.partition("/")[2] for key, each in seen.pods.items() if each == (gang, None)]
            free = sorted(seen.open_nodes - {each.node for each in seen.pods.values()})
            missing = max(seen.minimums.get(gang, 1) - seen.running(gang), 1)
            if missing <= min(len(free), len(pending)):
                for name, place in zip(pending, free, strict=False):
                    self.apply(bound(self.pods[name], place) | {"status": {"phase": "Running"}})
            elif new := [name for name in pending if name not in self.rejected]:
                self.rejected.update(new)
                message = "0/4 nodes are available: 4 Insufficient nvidia.com/gpu."
                self.apply(*(refused(self.pods[name], message) for name in new))
        self.clock.advance_to(self.clock.now() + seconds * SECOND)


class Member(NamedTuple):
    gang: str
    node: str | None


class Seen(NamedTuple):
    """The cluster at a quiet time, as far as the model needs it."""

    at: int
    pods: dict
    minimums: dict
    open_nodes: set

    @classmethod
    def of(cls, cluster, at):
        state = cluster.state
        pods = {key: Member(each.group or key, each.node) for key, each in state.pods.items()}
        open_nodes = {name for name in NODES if not state.nodes.facts(name).unschedulable}
        return cls(at, pods, {key: each.min_count for key, each in state.groups.items()}, open_nodes)

    def running(self, gang):
        return sum(each.gang == gang and each.node is not None for each in self.pods.values())

    def activity_of(self, gang):
        if not any(each.gang == gang for each in self.pods.values()):
            return None
        return "running" if self.running(gang) >= self.minimums[gang] else "waiting"

    def cannot_fit_alone(self, gang):
        own = {each.node for each in self.pods.values() if each.gang == gang and each.node}
        return len(self.open_nodes | own) < self.minimums[gang]


def play(world, random, steps):
    """Return what the model sees in the middle of the quiet time after each step."""
    names, seen = count(), []
    templates = {}

    def member(gang):
        return pod(f"{gang}-{next(names)}", gpu=8, group=gang, restartPolicy="Never", **templates[gang])

    for step in range(steps):
        pods = sorted(key.partition("/")[2] for key in world.cluster.state.pods)
        action = OPENING[step] if step < len(OPENING) else random.choice(ACTIONS)
        if action == "gang":
            gang, size = f"g{next(names)}", random.randint(2, 3) if step else 3  # the next gang must wait
            templates[gang] = random.choice(world.priorities)
            world.apply(group(gang, size, **templates[gang]), *(member(gang) for _ in range(size)))
        elif action == "notebook":
            world.apply(pod(f"notebook-{next(names)}", gpu=8, restartPolicy="Always"))
        elif action == "node":
            world.apply(gpu_node(random.choice(NODES), is_cordoned=random.random() < 0.6))
        elif action in ("cordon", "uncordon"):
            world.apply(*(gpu_node(name, is_cordoned=action == "cordon") for name in NODES[1:]))
        elif action == "member":
            world.apply(member(random.choice(sorted(templates))))
        elif pods:
            world.delete(random.choice(pods))
        world.wait(QUIET_S // 2)
        seen.append(Seen.of(world.cluster, world.clock.now()))
        world.wait(QUIET_S // 2)
    world.apply(node("last"))
    return seen


def kind_of_cause(code, outlook):
    """Resources come free together, so all causes of a job that only waits for room are alike."""
    return outlook, code if outlook == "stuck" or code in GATES else "room"


def why_says(cluster, gang, position, now=None):
    answer = why(cluster, POD_GROUP, gang, position=position, now=now)
    return kind_of_cause(answer.findings[0].code, answer.outlook) if answer.outlook else None


def assert_agrees_in_quiet_time(cluster, gang, life, seen):
    begun = [each for each in life.periods if parse_rfc3339(each.since) <= seen.at]
    period = begun[-1]
    assert period.activity == seen.activity_of(gang)
    if period.activity == "running":
        assert (period.cause, period.blockers) == (None, ())
        return
    told = kind_of_cause(period.cause.code, period.cause.outlook)
    assert told == why_says(cluster, gang, cluster.log.position_at(seen.at), seen.at)
    assert period.cause.outlook == "stuck" or not seen.cannot_fit_alone(gang)
    if told == ("waiting", "room") and period.cause.code == "scheduling.resources":
        others = {each.gang for each in seen.pods.values() if each.node in seen.open_nodes} - {gang}
        assert others <= {each.partition("/")[2] for each in period.blockers}
    assert f"PodGroup/{gang}" not in period.blockers


def assert_rejections_have_causes_of_their_periods(life, gang, rejections):
    own = (each.cause for each in rejections if each.gang == f"PodGroup/{gang}")
    for period in life.periods:
        told = [kind_of_cause(each.code, each.outlook) for each in islice(own, period.rejections)]
        if told and period.activity == "waiting":  # an earlier cause need not have outlasted its burst
            assert told[-1] == kind_of_cause(period.cause.code, period.cause.outlook)


def victims_in_log(cluster, gang):
    events = (each.payload for each in cluster.read_all_events())
    own = (
        each for each in events if isinstance(each, ev.PodEvicted) and each.preemptor == f"PodGroup/{gang}"
    )
    return {f"PodGroup/{each.group}" if each.group else f"Pod/{each.pod}" for each in own}


@pytest.mark.parametrize("seed", range(rounds(2, ci=4, full=100)))
@pytest.mark.parametrize(
    ("kind", "policy"),
    [(Scheduled, "kube-scheduler"), (Scheduled, "gpu"), (Recorded, None)],
    ids=["kube-scheduler", "gpu", "record"],
)
def test_periods_agree_with_the_model_and_with_why(tmp_path, kind, policy, seed):
    with closing(open_new_store(tmp_path / "log.db")) as store:
        world = kind(store, policy)
        quiet_times = play(world, Random(seed), steps=14)
        cluster = world.cluster
        rejections = find_rejections(cluster, RejectionFilter(), examiner=WaitExaminer(cluster)).items
        counts = Counter(each.gang for each in rejections)
        assert counts

        for gang in quiet_times[-1].minimums:
            life = build_story_page(Excerpt(cluster, Ref.parse(f"PodGroup/{gang}"))).life
            for seen in (each for each in quiet_times if each.activity_of(gang)):
                assert_agrees_in_quiet_time(cluster, gang, life, seen)
            for period, following in pairwise(life.periods):
                assert period.until == following.since
                assert (period.activity, period.cause) != (following.activity, following.cause)
            assert sum(each.rejections for each in life.periods) == counts[f"PodGroup/{gang}"]
            assert_rejections_have_causes_of_their_periods(life, gang, rejections)
            assert {job for each in life.periods for job in each.victims} == victims_in_log(cluster, gang)

        for each in rejections if kind is Scheduled else ():  # a record's verdicts settle in a moment
            if each.gang.startswith("PodGroup/") and each.cause.outlook:
                position = end_of_decision(cluster.log, each.position)
                told = kind_of_cause(each.cause.code, each.cause.outlook)
                assert told == why_says(cluster, each.gang.partition("/")[2], position)
