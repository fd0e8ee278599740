"""How a job ends, by its Pods, its groups and its status. Times are in minutes."""

import pytest

from ganger.domain.kube.times import SECOND
from ganger.interpreting.workloads.lives.demand import DatedDemand
from ganger.interpreting.workloads.lives.ending import Ending, LifeState
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.interpreting.workloads.lives.runs import job_life

MINUTE = 60 * SECOND
SUCCEEDS = {"has_succeeded": True, "phase": "Succeeded"}
FAILS = {"phase": "Failed"}
IS_DELETED = {"was_deleted": True}

GANG = [DatedDemand(needs=2, has_object=True, awaits_pods=True)]
OWNED_GANG = [DatedDemand(needs=2, has_object=True)]
JOB = [DatedDemand(needs=2, wanted=2, has_object=True, has_controller=True)]


def pod(name, created, started=None, ended=None, how=(), **fields):
    started, ended = (None if each is None else each * MINUTE for each in (started, ended))
    times = {"created": created * MINUTE, "bound": started, "started": started, "ended": ended}
    return PodLife(key=name, uid=name, **times, **dict(how), **fields)


def pair(how, created=0, started=1, ended=10, **fields):
    return [pod(f"{name}{created}", created, started, ended, how, **fields) for name in "ab"]


def ending(minute, state):
    return Ending(minute * MINUTE, LifeState(state))


DELETION = ending(60, "deleted")
CASES = {
    "a success": (pair(SUCCEEDS), GANG, None, ending(10, "succeeded")),
    "a success, deleted later": (pair(SUCCEEDS), GANG, DELETION, ending(10, "succeeded")),
    "a success after a loss": (
        [*pair(IS_DELETED), *pair(SUCCEEDS, 11, 12, 20)],
        GANG,
        None,
        ending(20, "succeeded"),
    ),
    "a stray Pod after a success": ([*pair(SUCCEEDS), pod("c", 15)], GANG, None, ending(10, "succeeded")),
    "an owner's further Pod": ([*pair(SUCCEEDS), pod("c", 15, owner="job")], OWNED_GANG, None, "waiting"),
    "a higher minimum after a success": (
        pair(SUCCEEDS),
        [*GANG, DatedDemand(since=20 * MINUTE, needs=3, has_object=True, awaits_pods=True)],
        None,
        ending(10, "succeeded"),
    ),
    "the only known Pod has succeeded": (pair(SUCCEEDS)[:1], GANG, None, ending(10, "succeeded")),
    "the other Pod was lost": (
        [pod("a", 0, 1, 10, SUCCEEDS), pod("b", 0, 1, 5, IS_DELETED)],
        GANG,
        None,
        "waiting",
    ),
    "a second round": ([*pair(SUCCEEDS), *pair((), 15, None, None)], GANG, None, "waiting"),
    "a spare Pod is left": ([*pair(SUCCEEDS), pod("c", 0)], GANG, None, ending(10, "succeeded")),
    "the spare Pod is deleted": (
        [*pair(SUCCEEDS), pod("c", 0, None, 20, IS_DELETED)],
        GANG,
        None,
        ending(10, "succeeded"),
    ),
    "deleted while a spare Pod runs": (
        [*pair(SUCCEEDS), pod("c", 0, 1, 60, IS_DELETED)],
        GANG,
        DELETION,
        DELETION,
    ),
    "a failure, deleted later": (pair(FAILS), GANG, DELETION, ending(10, "failed")),
    "deleted after one Pod has failed": (
        [pod("a", 0, 1, 59, FAILS), pod("b", 0, 1, 60, IS_DELETED)],
        GANG,
        DELETION,
        ending(59, "deleted"),
    ),
    "a controller may try again": (pair(FAILS, owner="job"), JOB, None, "waiting"),
    "the status decides": (pair(SUCCEEDS, owner="job"), JOB, ending(10, "failed"), ending(10, "failed")),
    "a group has lost its Pods": (pair(IS_DELETED), GANG, None, "waiting"),
    "an owner has taken the Pods": (pair(IS_DELETED, owner="job"), OWNED_GANG, None, ending(10, "unknown")),
    "Pods and group are deleted without a start": (
        pair(IS_DELETED, started=None),
        [*GANG, DatedDemand(since=10 * MINUTE, needs=2)],
        None,
        ending(10, "deleted"),
    ),
    "a single Pod is deleted": ([pod("a", 0, 1, 10, IS_DELETED)], [], None, ending(10, "deleted")),
}


@pytest.mark.parametrize(("pods", "demands", "reported", "expected"), CASES.values(), ids=CASES)
def test_ending(pods, demands, reported, expected):
    life = job_life(pods, demands, created=0, reported=reported)
    assert (life.ending or life.state) == expected
    assert life.over == (life.ending and life.ending.at)
