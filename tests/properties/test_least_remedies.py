"""No part of a tested remedy can be left out. The judges try every placement, or every size of the job."""

from collections import Counter
from itertools import product
from random import Random

import pytest

from support.objects.small_jobs import running_job
from support.objects.trees_of_jobs import ROOT, child, node, root
from support.paths import DATA
from support.questions.asking import answer, report
from support.suite.rounds import rounds

POOLS = "abc"
TAINT = {"key": "team", "value": "other", "effect": "NoSchedule"}


class SmallTree:
    """Jobs that must start together, and running jobs. Each Pod has 1 cpu, and each pool has one node."""

    def __init__(self, seed):
        random = Random(seed)
        self.pools = {f"part{index}": random.choice(POOLS) for index in range(random.randint(2, 4))}
        wanted = Counter(self.pools.values())
        self.cpus = {pool: wanted[pool] + random.randint(1, 2) for pool in POOLS}
        closed = set(random.sample(sorted(wanted), random.randint(1, max(len(wanted) - 1, 1))))
        self.tainted = set() if seed % 2 else closed
        full = sorted(closed - self.tainted)
        self.running = {f"run-{pool}{index}": pool for pool in full for index in range(self.cpus[pool])}

    def objects(self):
        yield root(len(self.pools))
        for pool, cpus in self.cpus.items():
            yield node(pool, cpus) | {"spec": {"taints": [TAINT] * (pool in self.tainted)}}
        for name, pool in self.pools.items():
            yield from child(name, 1, 1, pool)
        for name, pool in self.running.items():
            yield from running_job(name, 1, pool)

    def starts(self, ended=(), tolerating=()):
        used = [pool for name, pool in self.running.items() if name not in ended]
        choices = []
        for name, own in self.pools.items():
            choices.append({own} if name in tolerating else {own} - self.tainted)
        return any(Counter((*used, *placement)) <= Counter(self.cpus) for placement in product(*choices))


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("seed", range(rounds(6, full=80)))
def test_each_job_that_a_remedy_names_is_needed(seed):
    tree = SmallTree(seed)
    effects = {"wait ": "ended", "delete ": "ended", "add a toleration ": "tolerating"}
    remedies = answer(tree.objects(), ROOT, forks=1000).would_help
    judged = [
        (each, how) for each in remedies for verb, how in effects.items() if each.change.startswith(verb)
    ]
    assert judged
    for remedy, effect in judged:
        jobs = {subject.rpartition("/")[2] for subject in remedy.subjects}
        assert tree.starts(**{effect: jobs}), remedy.change
        assert not any(tree.starts(**{effect: jobs - {job}}) for job in jobs), remedy.change


@pytest.mark.parametrize("cordoned", range(1, rounds(3, full=4)))
def test_a_job_gives_up_no_pod_for_nothing(cordoned):
    """The job wants all 8 nodes, and may borrow their quota. Another job uses the first 3 nodes."""
    objects = report("shrinks-too-far", DATA / "saved_clusters" / "least_remedies")
    for each in [each for each in objects if each["kind"] == "Node"][-cordoned:]:
        each["spec"]["unschedulable"] = True
    usable = 8 - cordoned
    results = {size: (size <= usable - 3, usable - 3 < size <= usable) for size in range(1, 9)}
    remedies = answer(objects, "Job/asr/tune", forks=1000).would_help
    (smaller,) = (each for each in remedies if each.change.startswith("lower parallelism"))
    same = [size for size, result in results.items() if result == (smaller.proved, smaller.then_waits)]
    assert int(smaller.after) == max(same)
