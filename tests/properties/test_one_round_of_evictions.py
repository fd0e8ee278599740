"""Under the policy `gpu`, a preemptor starts after one round of evictions, although its victims come back.

The judge reads only the log: when a job evicted, and when its Pods were bound.
"""

from collections import Counter
from itertools import count
from random import Random

import pytest

from ganger.domain import events as ev
from ganger.testing.manifests import composite, group, node, pod
from support.objects.gpu_cluster import HIGH, GpuCluster

HOST = "kubernetes.io/hostname"
KEYS = ("rack", "rack", "zone", HOST)
SEEDS_PER_CASE = 10


def draw_nodes(random):
    return [
        node(name, cpu="64", gpu=8, labels={HOST: name, "rack": f"r{rack}", "zone": f"z{rack // 2}"})
        for rack in range(random.randint(1, 4))
        for name in (f"n{rack}{number}" for number in range(random.randint(1, 3)))
    ]


def draw_rules(random, job):
    """Return a Pod's anti-affinity or spread constraint, if any. Each job is of the team `a` or `b`."""
    others = [{"key": "job", "operator": "NotIn", "values": [job]}]
    team = {"matchLabels": {"team": random.choice("ab")}}
    key = random.choice(KEYS)
    match random.choice(("none", "exclusive", "avoids", "spread")):
        case "exclusive":
            selector = {"matchExpressions": others}
        case "avoids":
            selector = team | {"matchExpressions": others}
        case "spread":
            skew = {"maxSkew": random.randint(1, 2), "whenUnsatisfiable": "DoNotSchedule"}
            return {"topologySpreadConstraints": [{"topologyKey": key, "labelSelector": team, **skew}]}
        case _:
            return {}
    terms = [{"topologyKey": key, "labelSelector": selector}]
    return {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}}


def draw_rack(random):
    return {"schedulingConstraints": {"topology": [{"key": "rack"}]}} if random.random() < 0.25 else {}


class Job:
    """A single Pod, a gang or a tree, with a controller that replaces each Pod that it loses."""

    def __init__(self, random, name, *, is_urgent):
        self.name, self.groups, self.templates, self.minimums = name, [], {}, {}
        self._waits_for_end = random.random() < 0.25  # as a StatefulSet does; a Job does not
        self._numbers = count()
        priority = HIGH if is_urgent else {}
        labels = {"job": name, "team": random.choice("ab")}
        rules = draw_rules(random, name) if is_urgent or random.random() < 0.4 else {}
        form = random.choice(("pod", "gang", "gang", "tree") if is_urgent else ("pod", "pod", "gang"))
        if form == "tree":
            self.groups.append(composite(name, 2, **priority, **draw_rack(random)))
        for role in (f"{name}a", f"{name}b") if form == "tree" else (name,):
            size = 1 if form == "pod" else random.randint(1, 3)
            spec = {"labels": labels, "restartPolicy": "Never", **priority}
            self.minimums[role] = size - (size > 1 and random.random() < 0.2)
            if form != "pod":
                whole = {"disruptionMode": {"all": {}}} if form == "gang" and random.random() < 0.5 else {}
                more = {"parent": name if form == "tree" else None, **priority, **whole, **draw_rack(random)}
                self.groups.append(group(role, self.minimums[role], **more))
                spec["group"] = role
            spec |= rules if random.random() < 0.8 else {}
            for _ in range(size):
                self.templates[f"{role}-{next(self._numbers)}"] = spec | {"gpu": random.choice((2, 4, 8, 8))}

    def manifests(self):
        return [*self.groups, *(pod(name, **spec) for name, spec in self.templates.items())]

    def replace_lost_pods(self, cluster):
        for name in list(self.templates):
            found = cluster.state.pods.get(f"default/{name}")
            if found is None or (found.deletion is not None and not self._waits_for_end):
                new = f"{name.partition('-')[0]}-{next(self._numbers)}"
                self.templates[new] = self.templates.pop(name)
                cluster.apply([pod(new, **self.templates[new])])

    def rounds_until_start(self, events):
        """Return how many attempts evicted Pods before the job had its minimum, and whether it got that."""
        bound, attempt, evicting = Counter(), None, set()
        for event in events:
            match event.payload:
                case ev.GroupAttempted():
                    attempt = event.position
                case ev.PodEvicted(preemptor=name) if name.rpartition("/")[2].partition("-")[0] == self.name:
                    evicting.add(attempt)
                case ev.PodBound(pod=key):
                    bound[key.removeprefix("default/").partition("-")[0]] += 1
                    if all(bound[role] >= minimum for role, minimum in self.minimums.items()):
                        return len(evicting), True
        return len(evicting), False


def play(seed):
    """Fill a cluster, submit one or two urgent jobs, and return what `rounds_until_start` says of each."""
    random = Random(seed)
    cluster = GpuCluster(*draw_nodes(random))
    jobs = [Job(random, f"low{number}", is_urgent=False) for number in range(random.randint(2, 8))]
    urgent = [Job(random, f"urgent{n}", is_urgent=True) for n in range(random.choice((1, 1, 2)))]
    for job in (*jobs, *urgent):
        cluster.apply(job.manifests())
        cluster.run_kubelet_and_controllers().decide()
    for seconds in (1, 10, 20, 1, 30, 60, 1, 30, 30):
        for job in jobs:
            job.replace_lost_pods(cluster)
        cluster.run_kubelet_and_controllers().decide()
        cluster.wait(seconds).run_kubelet_and_controllers().decide()
    cluster.run(0)
    return cluster, [job.rounds_until_start(cluster.events) for job in urgent]


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("first", [*range(0, 200, SEEDS_PER_CASE), 320])
def test_preemptor_starts_after_one_round_of_evictions(first):
    results = {seed: play(seed)[1] for seed in range(first, first + SEEDS_PER_CASE)}
    fine = {(0, False), (0, True), (1, True)}
    assert {seed: result for seed, result in results.items() if not fine.issuperset(result)} == {}
    assert any((1, True) in result for result in results.values()), "no job has preempted"
