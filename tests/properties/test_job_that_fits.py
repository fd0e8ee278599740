"""Under the policy `gpu`, a job starts exactly if some placement exists. Brute force is the judge."""

import random
from collections import Counter

import pytest

from ganger.domain.cycle import decide
from ganger.domain.default_configuration import default_policy_config
from ganger.explaining.proofs.feasibility import INFEASIBLE, check_feasibility
from support.objects.build import MemoryLog
from support.reference.roles import (
    Group,
    Host,
    Role,
    World,
    draw_world,
    fits,
    is_valid,
    manifests_of,
    placed_by,
)
from support.suite.rounds import rounds

GPU = default_policy_config("gpu")


def after_one_attempt(world):
    log = MemoryLog(*manifests_of(world)).append(GPU)
    decision = decide(log.state, log.now)
    return log.append(*decision.payloads).state, decision.attempt


@pytest.mark.parametrize("rules", [False, True], ids=["nodes alone", "rules between Pods"])
def test_job_starts_exactly_if_it_fits(rules):
    seen = Counter()
    leader_fits_alone_outside_racks = 6519
    for seed in (leader_fits_alone_outside_racks, *range(rounds(60, ci=400, full=10_000))):
        world = draw_world(seed, rules=rules)
        state, attempt = after_one_attempt(world)
        placed = placed_by(world, state)
        assert is_valid(world, placed) if placed else not fits(world), (seed, world)
        assert not attempt.search_stopped, (seed, world)
        seen[bool(placed)] += 1
    assert min(seen[True], seen[False]) > seen.total() / 5


@pytest.mark.parametrize("rules", [False, True], ids=["nodes alone", "rules between Pods"])
def test_why_proves_only_what_is_true(rules):
    seen = Counter()
    for seed in range(rounds(60, ci=200, full=5_000)):
        world = draw_world(seed, rules=rules)
        state = MemoryLog(*manifests_of(world)).state
        (entity,) = state.queue.entities.values()
        shown = check_feasibility(state, entity, state.at)
        if shown.proof == INFEASIBLE:
            assert not fits(world), (seed, world)
        if shown.missed:
            roles, hosts = (
                {each.name: each for each in world.roles},
                {each.name: each for each in world.hosts},
            )
            missed = [(roles[spot.pod[0]], hosts[spot.node]) for spot in shown.missed]
            assert is_valid(world, missed), (seed, world)
        seen[shown.proof, bool(shown.missed)] += 1
    assert len(seen) == 3


def planted_world(seed, nodes):
    """Fill nodes with random Pods until they are full. The job is all of these Pods, so it fits tightly."""
    rng = random.Random(seed)
    roles = [
        Role(name, "job", 0, rng.choice((1, 2, 3, 4, 5)), rng.randint(3, 20), rng.choice((None, None, "new")))
        for name in "abcde"[: rng.randint(2, 5)]
    ]
    hosts = [
        Host(f"n{number}", rng.randint(4, 8), rng.randint(30, 64), rng.choice(("new", "old")))
        for number in range(nodes)
    ]
    counts = Counter()
    for host in hosts:
        gpus, cpu = host.gpus, host.cpu
        while able := [r for r in roles if r.gpus <= gpus and r.cpu <= cpu and r.model in (None, host.model)]:
            counts[role := rng.choice(able)] += 1
            gpus, cpu = gpus - role.gpus, cpu - role.cpu
    roles = [role._replace(pods=pods) for role, pods in counts.items()]
    return World(hosts, roles, Group("job", counts.total()))


@pytest.mark.parametrize("nodes", [12, 150])
def test_large_job_starts_on_nodes_that_it_fills(nodes):
    for seed in range(rounds(4, ci=15, full=300)):
        world = planted_world(seed, nodes)
        placed = placed_by(world, after_one_attempt(world)[0])
        assert len(placed) == world.job.minimum, seed
        for host in world.hosts:
            here = [role for role, where in placed if where == host]
            assert sum(role.gpus for role in here) <= host.gpus
            assert sum(role.cpu for role in here) <= host.cpu
            assert all(role.model in (None, host.model) for role in here)
