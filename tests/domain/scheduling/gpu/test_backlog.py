"""With many different demands waiting, the shortcuts change no decision, and a decision asks few gangs."""

from collections import Counter
from functools import partial
from random import Random

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from ganger.domain.cycle import next_decision_time
from ganger.domain.events import PodUpdated, Wait
from ganger.domain.kube.times import SECOND
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.capacity_bound import CapacityBound
from ganger.domain.scheduling.gpu import candidates, contenders, holds, order
from ganger.domain.scheduling.gpu.contenders import earliest_hold_time, hold_order_key, may_hold_nodes_now
from ganger.testing.manifests import node, topology_constraint
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes
from support.suite.rounds import rounds


class Backlog(GpuCluster):
    """Without the checks of GpuCluster, which are slow. `seen` has the timers, and why gangs hold nothing."""

    def __init__(self, *manifests, **settings):
        super().__init__(*manifests, **settings)
        self.seen = []

    def run(self, seconds):
        end = self.now + seconds * SECOND
        while True:
            while self.run_kubelet_and_controllers().cycle():
                pass
            self.seen.append(timer := next_decision_time(self.state, self.now))
            due = min(
                (at for at in (self.kubelet.next_due(self.state), timer) if at is not None), default=None
            )
            if due is None or due > end:
                self.now = end
                return self
            self.now = max(self.now, due)

    def admit_new_pods(self, waited, skew):
        """As Kueue does, whose clock may be ahead by `skew` seconds."""
        wait = Wait(since=self.now - waited * SECOND, admitted=self.now + skew * SECOND)
        new = [each for each in self.state.pods.values() if not (each.node or each.attempts)]
        self.append(*(PodUpdated(key=each.key, group=each.group, wait=wait) for each in new))

    def ask_why(self):
        entities = self.state.queue.entities.values()
        self.seen += (holds.explain_no_hold(self.state, each, self.now) for each in entities)


def random_backlog(seed):
    random = Random(seed)
    others = random.choice([[], [node("cpu-only")], [node("cordoned", gpu=8, unschedulable=True)]])
    factor, by = random.choice([0, 0.5, 1, 4]), random.choice(["fair", "fair", "smallest", "oldest"])
    cluster = Backlog(*nodes(3, per_rack=2), *others, order=by, holdAfter="20s", holdFactor=factor)
    cluster.submit(*(job(f"old-{n}", 4, node=f"n{n}", **random_run(random, 0.5, 900)) for n in range(3)))
    cluster.run(random.choice([0, 100, 500]))
    sizes = random.sample([(0, 1), (1, 1), (1, 1), (4, 1), (8, 1), (8, 1), (4, 2), (8, 2), (8, 4)], 3)
    namespaces, limited = random.choice(["a", "ab", "abc"]), random.choice([0, 0.2, 1])
    admitted = random.choice([0, 0, 0.7])
    for number in range(40):
        cluster.apply(random_job(random, cluster, f"j{number}", sizes, namespaces, limited))
        if random.random() < admitted:
            cluster.admit_new_pods(random.choice([0, 10, 300]), random.choice([0, 0, 5]))
        cluster.run(random.choice([0, 0, 1, 5, 25]))
        if number % 10 == 9:
            cluster.ask_why()
            if waiting := [key for key, each in cluster.state.pods.items() if not each.node]:
                cluster.delete("Pod", random.choice(waiting))
    return cluster.run(1500)


def random_run(random, limited, longest):
    runs = random.randint(10, longest)
    limit = {"activeDeadlineSeconds": random.choice([1, 3]) * runs + 1}
    return {"runs": runs, **(limit if random.random() < limited else {})}


def random_job(random, cluster, name, sizes, namespaces, limited):
    (gpus, pods), namespace = random.choice(sizes), random.choice(namespaces)
    spec = (
        random_run(random, limited, 200) | {"namespace": namespace} | (HIGH if random.random() < 0.1 else {})
    )
    of_group = {"namespace": namespace, **(topology_constraint("rack") if gpus == 4 else {})}
    has_launcher = pods == 2 and gpus == 8
    memory, minimum = f"{random.randint(8, 17)}Gi", pods + has_launcher
    manifests = job(name, gpus, pods, memory=memory, minimum=minimum, of_group=of_group, **spec)
    if has_launcher:
        manifests += job(f"{name}-launcher", 0, cpu=1000, group=name, **spec)
    running = [each for each in cluster.state.pods.values() if each.node and not each.terminal]
    if pods == 1 and running and random.random() < 0.2:
        driver = random.choice(running)
        owner = {"apiVersion": "v1", "kind": "Pod", "name": driver.name, "uid": driver.uid}
        manifests[0]["metadata"]["ownerReferences"] = [owner]
    return manifests


class AllContenders:
    """The rule of `HoldContenders`, with a look at every entity."""

    def __init__(self, state, now, with_kept_room):
        queue, lines = state.queue, {}
        self.state, self.now, names = state, now, set(state.gpu.holds)
        for entity in sorted(queue.entities.values(), key=Entity.sort_key):
            demand = state.gpu.backlog.refused.demand_of(entity.name)
            if demand is not None and entity.name not in with_kept_room:
                lines.setdefault(demand, {}).setdefault(entity.namespace, entity)
            elif entity.rejected and entity.gate is None:
                names.add(entity.name)
        for heads in lines.values():
            names.add(next(iter(heads.values())).name)
            if state.gpu.turns:
                names.add(min(heads.values(), key=partial(hold_order_key, state)).name)
        self.entities = sorted(map(queue.entities.get, names), key=partial(hold_order_key, state))

    def gangs_eligible_to_hold(self, _):
        return (each for each in self.entities if may_hold_nodes_now(self.state, each, self.now))

    def next_hold_eligibility_time(self):
        begins = (earliest_hold_time(self.state, each) for each in self.entities)
        return min((at for at in begins if at > self.now), default=None)


def one_bucket_per_entity(capacity, of_class):
    entries = ((capacity._state.queue.entities[name].sort_key(), name) for name in of_class.entity_names())
    return [(entry[0], iter([entry])) for entry in entries]


@pytest.mark.slow
@settings(max_examples=rounds(3, full=40), phases=[Phase.generate])  # a smaller seed is no simpler
@given(st.integers(0, 2**32))
def test_backlog_optimizations_give_same_events_and_timers_as_full_scan(seed):
    fast = random_backlog(seed)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(holds, "HoldContenders", AllContenders)
        patch.setattr(candidates._FitChecker, "buckets_that_may_fit", one_bucket_per_entity)
        plain = random_backlog(seed)
    assert fast.events == plain.events
    assert fast.seen == plain.seen


def calls_while_jobs_end(patch, waiting, gpus, spec, settings):
    """Count the checks of single gangs or demands while two jobs end and `waiting` jobs wait."""
    cluster = Backlog(*nodes(2), node("cpu-only"), holdAfter="1m", **settings)
    cluster.submit(job("long", 4, node="n0", runs=5000), job("other", 8, node="n1", runs=5000)).run(1000)
    cluster.submit(*(job(f"short-{n}", 1, node="n0", runs=100 + n) for n in range(4)))
    cluster.submit(job("big", 8, 2)).run(1)
    for n in range(waiting):
        cluster.apply(job(f"w{n}", gpus, memory=f"{1024 + n}Mi", namespace="ab"[n % 2], runs=50, **spec))
    cluster.run(100)
    calls = Counter()

    def count(owner, name):
        original = getattr(owner, name)
        patch.setattr(owner, name, lambda *given, **more: calls.update([name]) or original(*given, **more))

    count(CapacityBound, "may_fit")
    count(holds, "HoldCandidate")
    count(candidates, "is_exempt_from_hold")
    count(candidates, "latest_deadline")
    count(contenders, "earliest_hold_time")
    count(order, "_age_key")
    cluster.run(2)
    return calls


@pytest.mark.parametrize(
    ("gpus", "spec", "settings"),
    [
        pytest.param(1, {}, {"holdFactor": 0}, id="kept off by a hold"),
        pytest.param(1, {"activeDeadlineSeconds": 9000}, {"holdFactor": 0}, id="too long to backfill"),
        pytest.param(1, {"activeDeadlineSeconds": 60}, {"holdFactor": 0}, id="backfilling"),
        pytest.param(8, {}, {}, id="a hold would take too long"),
        pytest.param(1, {}, {}, id="starting"),
    ],
)
def test_work_per_decision_does_not_grow_with_the_backlog(gpus, spec, settings):
    found = []
    for waiting in (12, 48):
        with pytest.MonkeyPatch.context() as patch:
            found.append(calls_while_jobs_end(patch, waiting, gpus, spec, settings))
    assert found[0]["may_fit"] > 0
    assert found[1] == found[0]
