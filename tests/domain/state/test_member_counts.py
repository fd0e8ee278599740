"""Each way to count the members of a PodGroup, on a gang with four placed Pods."""

import pytest

from ganger.domain.objects import Vacancies, Vacancy
from support.objects.build import MemoryLog, group, node, pod

GANG = "default/g"


@pytest.fixture
def state():
    objects = [
        node("n"),
        group("g", 4),
        group("other", 1),
        *(pod(f"placed-{index}", group="g", node="n") for index in range(4)),
        pod("pending", group="g"),
        pod("succeeded", group="g", node="n") | {"status": {"phase": "Succeeded"}},
        pod("failed", group="g", node="n") | {"status": {"phase": "Failed"}},
        pod("stranger", group="other", node="n"),
    ]
    return MemoryLog(*objects).state


def test_ended_pods_and_other_groups_are_neither_created_nor_placed(state):
    counts = state.member_counts()
    assert counts.created(GANG) == 5
    assert counts.placed(GANG) == 4
    assert counts.succeeded(GANG) == 1
    assert counts.succeeded("default/other") == 0
    assert counts.created("default/absent") == 0


def test_assumed_pod_is_placed_but_not_bound(state):
    state.writable_pod("default/placed-0").assumed = 1
    assert state.member_counts().placed(GANG) == 4
    assert state.member_counts().bound(GANG) == 3


def test_stuck_pod_is_placed_but_does_not_work(state):
    state.gpu.setbacks.stuck.update({"default/placed-0": 0, "default/placed-1": 0, "default/stranger": 0})
    counts = state.member_counts()
    assert counts.placed(GANG) == 4
    assert counts.working(GANG) == 2
    assert counts.working_or_succeeded(GANG) == 3


@pytest.mark.parametrize(("remembered", "expected"), [(0, 1), (1, 1), (3, 3)])
def test_succeeded_pod_counts_once_even_after_its_deletion(state, remembered, expected):
    state.gpu.vacancies[f"PodGroup/{GANG}"] = Vacancies(succeeded=((GANG, remembered),))
    assert state.member_counts().succeeded(GANG) == expected


@pytest.mark.parametrize(
    ("key", "lost_node", "expected"),
    [
        pytest.param("default/placed-0", None, 5, id="follower of a placed leader"),
        pytest.param("default/pending", None, 4, id="follower of a pending leader"),
        pytest.param("default/placed-0", "n", 4, id="replacement of a lost Pod"),
    ],
)
def test_only_followers_of_a_placed_leader_count_as_placed(state, key, lost_node, expected):
    vacancy = Vacancy(GANG, key, lost_node, state.pods[key].spec.shape, since_us=0)
    state.gpu.vacancies[f"PodGroup/{GANG}"] = Vacancies(expected=(vacancy,))
    assert state.member_counts().placed_with_followers(GANG) == expected
