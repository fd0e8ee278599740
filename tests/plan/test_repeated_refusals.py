"""A worker that skips repeated refusals does all else that the plain one does, at the same times."""

from itertools import count
from random import Random

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from ganger.domain.events import GroupAttempted
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND
from ganger.domain.state.stored_manifests import RUN_SECONDS
from ganger.plan import repeated_refusals as equal_entities
from ganger.plan.repeated_refusals import SkippingWorker, UnloggedCluster
from ganger.testing.actions import Apply, perform
from ganger.testing.manifests import group_with_pods, node, pod, priority_class, topology_constraint
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cycle_worker import Limits, Worker
from support.objects.claiming import ZONE, random_changes
from support.suite.rounds import rounds

TERMS = {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": ZONE, "labelSelector": {}}]}
RULES = ({}, {}, {}, {}, {"affinity": {"podAffinity": TERMS}}, {"affinity": {"podAntiAffinity": TERMS}})


class PlayedCluster:
    """A cluster after `play`. `events` are all but the attempts."""

    def __init__(self, kind, play, seed, limits):
        self.clock, uids = VirtualClock(VIRTUAL_START_US), count()
        self.cluster = UnloggedCluster(self.clock, lambda: f"uid-{next(uids)}")
        self.events, self.attempts = [], 0
        self.cluster.listen(self._observe)
        self.worker = kind(self.cluster, limits=limits)
        play(self, Random(seed))

    def wait(self, microseconds):
        self.worker.advance(self.clock, self.clock.now() + microseconds)

    def _observe(self, _, events):
        for event in events:
            if manifest := getattr(event.payload, "object", None):
                self.cluster.manifests[event.position] = manifest
            if isinstance(event.payload, GroupAttempted):
                self.attempts += 1
            else:
                self.events.append((event.at, event.payload))

    def _request(self, write):
        write(batch := self.cluster.new_batch())
        self.cluster.append(batch.payloads)

    def apply(self, manifests):
        self._request(lambda batch: [batch.apply(each, namespace=None) for each in manifests])

    def delete(self, kind, key, *, grace=None):
        self._request(lambda batch: batch.delete(kind_named(kind), key, grace=grace))

    def configure(self, document):
        self._request(lambda batch: batch.configure(document))

    def stored(self, kind, key):
        return self.cluster.new_batch().get(kind, key)

    def queue(self):
        state = self.cluster.state
        return {
            name: (each.attempts, each.unschedulable, each.timestamp, each.due_us, each.verdict)
            for name, each in state.queue.entities.items()
        }, {key: each.attempts for key, each in state.pods.items()}


def mixed_jobs(played, random):
    """Random jobs with volumes and devices, among many plain ones that end."""
    for number, action in enumerate(random_changes(random, 12)):
        perform(action, played)
        for name in "ab" if number else "":
            perform(Apply(tuple(plain_job(random, f"{name}{number}"))), played)
        played.wait(random.choice([0, 1, 3, 12]) * SECOND)
    played.wait(100 * SECOND)


def sweeps(played, random):
    """Rows of equal jobs, with a few others between them. Some are deleted, and a node comes."""
    played.apply([node("n0", cpu="4", labels={ZONE: "a"}), priority_class("high", 100)])
    sizes, offset = random.choices([[1], [2], [2, 2]], k=2), random.choice([0, 0, 1])
    for number in range(24):
        spec = {"annotations": {RUN_SECONDS: random.choice(["0", "15", "40", "40", "70"])}}
        cpus, name = sizes[number // 12], f"j{number}"
        equal = (
            group_with_pods(name, 2, cpus, pods=spec)
            if len(cpus) > 1
            else [pod(name, cpu=1000 * cpus[0], **spec)]
        )
        played.apply(plain_job(random, name) if random.random() < 0.1 else equal)
        played.wait(random.choice([0, 0, SECOND]) + offset)
    for number in range(8):
        played.wait(random.choice([1, 40, 70]) * SECOND)
        if keys := [key for key, each in played.cluster.state.pods.items() if not each.terminal]:
            played.delete("Pod", random.choice(keys), grace=0)
        played.apply([node("n1", cpu="2")] if number == 5 else plain_job(random, f"late{number}"))


def plain_job(random, name):
    rank = random.choice([{}, {}, {"priorityClassName": "high"}])
    spec = rank | random.choice(RULES) | {"annotations": {RUN_SECONDS: random.choice(["0", "2", "9", "30"])}}
    spec["terminationGracePeriodSeconds"] = random.choice([0, 5, 20])
    cpus = random.choices([1, 2, 4], k=random.randint(1, 4))
    if len(cpus) == 1:
        return [pod(name, cpu=1000 * cpus[0], **spec)]
    where = random.choice([{}, topology_constraint(ZONE)])
    return group_with_pods(name, random.randint(1, len(cpus)), cpus, pods=spec, **rank, **where)


def blocked_sweep(played, random):
    """Jobs that never fit. Smaller ones between them start, and may end between two runs of decisions."""
    high = {"priorityClassName": "high"}
    played.apply([node("n", cpu="4"), priority_class("high", 100), pod("stays", cpu=1000, **high)])
    played.apply([pod(f"first{n}", cpu=3000, annotations={RUN_SECONDS: "12"}, **high) for n in range(6)])
    gated = []
    for number in range(30):
        name, runs = f"j{number}", {RUN_SECONDS: random.choice(["0", "15"])}
        cpu, gates = random.choice([(4000, [])] * 8 + [(3000, []), (3000, ["example.com/later"])])
        played.apply([pod(name, cpu=cpu, annotations=runs, gates=gates)])
        gated += [pod(name, cpu=cpu, annotations=runs, schedulingGates=[])] if gates else []
    played.wait(60 * SECOND)
    played.apply(gated)  # they get the timestamp of the others, which have just been refused
    played.wait(300 * SECOND)


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize("play", [mixed_jobs, sweeps, blocked_sweep])
@settings(max_examples=rounds(2, full=12), phases=[Phase.generate])  # a smaller seed is no simpler
@given(st.integers(0, 2**32), st.sampled_from([Limits(3), Limits(events=4), Limits()]))
def test_skipping_repeated_refusals_changes_no_event_except_attempts(play, seed, limits):
    plain, fast = PlayedCluster(Worker, play, seed, limits), PlayedCluster(SkippingWorker, play, seed, limits)
    fast.worker.equal.requeue_all()
    assert fast.events == plain.events
    assert fast.queue() == plain.queue()
    assert fast.attempts + fast.worker.skipped == plain.attempts


def test_queue_of_identical_jobs_costs_only_a_few_refusals_per_job(monkeypatch):
    def sweep(played, _):
        jobs = (pod(f"j{number}", cpu=1000, annotations={RUN_SECONDS: "60"}) for number in range(100))
        played.apply([node("n", cpu="1"), *jobs])
        played.wait(6000 * SECOND)

    calls, original = count(), equal_entities.simulate_repeated_refusal
    monkeypatch.setattr(
        equal_entities, "simulate_repeated_refusal", lambda *given: (next(calls), original(*given))
    )
    assert PlayedCluster(SkippingWorker, sweep, 0, Limits(3)).worker.skipped == 98 * 99 // 2
    assert next(calls) < 10 * 100
