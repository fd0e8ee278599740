"""Under the policy gpu, a refused job is not tried after changes that cannot help, and misses no other.

The judges try the job after every change: without any memory, and without a limit on the search.
"""

import random

import pytest

from ganger.domain.cycle import decide, decide_for
from ganger.domain.scheduling import tree_fit
from ganger.domain.scheduling.capacity_bound import CapacityBound
from ganger.domain.scheduling.gpu.retry import attempt_has_effect
from ganger.domain.scheduling.search import steps
from ganger.domain.state.asks import demand_of
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.testing import MemoryCluster, configuration, node, pod
from ganger.testing.manifests import priority_class
from support.reference.roles import HOST, RACK, REQUIRED, draw_world, fits, manifests_of
from support.suite.rounds import rounds

LONGEST_BACKOFF = 30


class Checked(MemoryCluster):
    """Each decision must be the one that a new process makes from a snapshot."""

    is_checked = False

    def cycle(self):
        if not self.is_checked:
            return super().cycle()
        expected = decide(decode_state(encode_state(self.state)), self.now)
        decision = super().cycle()
        assert decision == expected
        return decision

    def decide(self):
        while self.cycle():
            pass
        return self

    def job(self):
        return next((each for each in self.state.queue.entities.values() if each.key == "default/job"), None)


def cluster_with_refused_job(rng):
    """Return a random job on nodes with random other Pods, which has been refused."""
    while True:
        world = draw_world(rng.getrandbits(32), rules=rng.random() < 0.7)
        if rng.random() < 0.25:  # equal Pods are not searched for
            first = world.roles[0]
            roles = [first._replace(name=each.name, group=each.group, pods=each.pods) for each in world.roles]
            world = world._replace(roles=roles)
        if rng.random() < 0.5:  # so that most small Pods leave enough cpu
            world = world._replace(hosts=[each._replace(cpu=4 * each.cpu) for each in world.hosts])
        if not fits(world):  # else the other Pods are not what stops it
            continue
        cluster = Checked(priority_class("low", -1), priority_class("high", 1))
        settings = {"siblings": rng.choice(("lean", "lean", "greedy")), "holdFactor": 0}
        settings["holdAfter"] = rng.choice(("never", "never", "40s"))
        cluster.configure(configuration(ganger={"policy": "gpu", **settings}))
        manifests = manifests_of(world)
        cluster.apply(manifests[: len(world.hosts)])
        cluster.apply([other_pod(rng, world, f"old-{number}") for number in range(rng.randint(2, 6))])
        cluster.decide().apply(manifests[len(world.hosts) :])
        job = cluster.decide().job()
        # A plain lack of capacity needs no attempt, so it would test nothing here.
        if job and (demand := demand_of(cluster.state, job)) and CapacityBound(cluster.state).may_fit(demand):
            cluster.is_checked = True
            return cluster, world


def other_pod(rng, world, name):
    app = rng.choice(("small", "small", "other", "a", "b"))
    spec = {"labels": {"app": app}, "gpu": rng.choice((None, None, 1, 2, 8)), "restartPolicy": "Never"}
    if rng.random() < 0.7 and spec["gpu"] != 8:
        spec["nodeSelector"] = {HOST: rng.choice(world.hosts).name}
    if rng.random() < 0.3:
        spec["priorityClassName"] = rng.choice(("low", "high"))
    if rng.random() < 0.15:
        term = {"labelSelector": {"matchLabels": {"app": "a"}}, "topologyKey": rng.choice((HOST, RACK))}
        spec["affinity"] = {"podAntiAffinity": {REQUIRED: [term]}}
    made = pod(name, cpu=rng.choice(("100m", "1", "3")), **spec)
    if rng.random() < 0.15:
        made["spec"]["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80}]
    return made


def change_something(rng, cluster, world, name):
    others = [each for each in cluster.state.pods.values() if each.group is None and each.deletion is None]
    chance = rng.random()
    if chance < 0.45 or not others:
        cluster.apply(other_pod(rng, world, name))
    elif chance < 0.85:
        cluster.delete("Pod", rng.choice(others).key, grace=rng.choice((0, 0, 45)))
    elif chance < 0.96:
        manifest = cluster.stored("Pod", rng.choice(others).key)
        manifest["metadata"]["labels"] = {"app": rng.choice(("small", "other", "a", "b"))}
        cluster.apply(manifest)
    else:
        cluster.apply(node(name, gpu=2, cpu="4", labels={HOST: name, RACK: "r1"}))


def attempt_would_have_effect(cluster):
    state = decode_state(encode_state(cluster.state))
    job = state.queue.entities[cluster.job().name]
    return attempt_has_effect(state, job, decide_for(state, job, cluster.now))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(rounds(6, full=150)))
def test_remembered_refusal_changes_no_decision(seed):
    rng = random.Random(seed)
    cluster, world = cluster_with_refused_job(rng)
    for number in range(15):
        change_something(rng, cluster, world, f"new-{number}")
        if (job := cluster.run(rng.choice((0, 0, 20))).job()) is None:
            break
        if not cluster.state.queue.is_woken(job):
            assert not attempt_would_have_effect(cluster)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(rounds(6, full=150)))
def test_job_whose_search_stopped_is_retried_after_each_change_that_makes_it_fit(seed, monkeypatch):
    def fits_without_limit():
        with monkeypatch.context() as unlimited:
            unlimited.setattr(steps, "_BASE_STEPS", 10**9)
            state = decode_state(encode_state(cluster.state))
            decision = decide_for(state, state.queue.entities[cluster.job().name], cluster.now)
        return bool(decision.bindings or decision.victims)

    monkeypatch.setattr(steps, "_BASE_STEPS", 1)
    monkeypatch.setattr(steps, "_STEPS_PER_OBJECT", 0)
    rng = random.Random(seed)
    cluster, world = cluster_with_refused_job(rng)
    # With greedy siblings, even a search without a limit can miss a placement, and find it by chance later.
    while not cluster.job().has_stopped_search or cluster.state.config.siblings == "greedy":
        cluster, world = cluster_with_refused_job(rng)
    fitted = fits_without_limit()
    for number in range(15):
        attempts = cluster.job().attempts
        change_something(rng, cluster, world, f"new-{number}")
        if cluster.run(LONGEST_BACKOFF).job() is None or not cluster.job().has_stopped_search:
            break
        fits_now = fits_without_limit()
        if fits_now and not fitted:
            assert cluster.job().attempts > attempts or cluster.job().due_us > cluster.now
        fitted = fits_now


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(rounds(6, full=150)))
def test_search_takes_the_same_steps_while_its_refusal_is_remembered(seed, monkeypatch):
    """Otherwise a new process could reach the limit, and log that, where an old one does not search."""
    made = []

    def most_steps():
        made.clear()
        attempt_would_have_effect(cluster)
        return max((each.spent for each in made), default=0)

    monkeypatch.setattr(tree_fit, "Steps", lambda *size: made.append(steps.Steps(*size)) or made[-1])
    rng = random.Random(seed)
    cluster, world = cluster_with_refused_job(rng)
    cluster.is_checked = False
    proofs = cluster.state.gpu.backlog.proofs
    for number in range(10):
        proof, before = proofs.get(cluster.job().name), most_steps()
        change_something(rng, cluster, world, f"new-{number}")
        if cluster.decide().job() is None:
            break
        if proof is not None and proofs.get(cluster.job().name) is proof:
            assert most_steps() == before
