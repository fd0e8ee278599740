"""The leaf algorithm: all or nothing, greedy beyond the minimum, stopped as soon as it is hopeless."""

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain import events as ev
from ganger.domain.kube import messages as texts
from ganger.domain.scheduling.gang import LeafResult, try_pod_group
from ganger.domain.state.state import State
from support.objects.build import MemoryLog, group, node, pod


def run(state: State, *, minimum: int, bound: int = 0) -> tuple[LeafResult, list[int]]:
    """The leaf of all Pods that wait, in order of arrival, and how full each node is afterwards."""
    usage = state.nodes.usage_for_cycle()
    waiting = [each for each in state.pods.values() if each.node is None]
    result = try_pod_group(usage, [(each, each.spec.shape) for each in waiting], minimum=minimum, bound=bound)
    slots = usage.columns.column["pods"]
    return result, usage.used[slots].tolist()


def members(*cpus: int) -> list[dict]:
    return [pod(f"p{number}", cpu=cpu * 1000, group="g") for number, cpu in enumerate(cpus)]


@pytest.mark.parametrize(
    ("cpus", "minimum", "bound", "expected"),
    [
        pytest.param((1, 1), 2, 0, ("", 2, 0, 2, 0, 0), id="just enough"),
        pytest.param((1, 1, 1, 1), 2, 0, ("", 4, 0, 4, 0, 0), id="greedy beyond the minimum"),
        pytest.param((1, 1, 1, 1, 1), 2, 0, ("", 4, 0, 4, 1, 0), id="more than fit, the minimum met"),
        pytest.param((9, 1, 1), 2, 0, ("", 2, 0, 2, 1, 0), id="a misfit before the minimum is met"),
        pytest.param((1, 9, 1, 9), 2, 0, ("", 2, 0, 2, 2, 0), id="misfits of one shape apart"),
        pytest.param((9,), 1, 1, ("", 1, 0, 0, 1, 0), id="met by those that run, nobody placed"),
        pytest.param(
            (1, 1, 1, 1, 1),
            5,
            0,
            ("minCount (5) cannot be satisfied: 4 scheduled, 0 remaining", 4, 0, 4, 1, 0),
            id="the last one does not fit",
        ),
        pytest.param(
            (9, 1, 1),
            3,
            0,
            ("minCount (3) cannot be satisfied: 0 scheduled, 2 remaining", 0, 2, 0, 1, 2),
            id="stopped at the first misfit",
        ),
        pytest.param(
            (3, 2, 2, 1),
            3,
            0,
            ("minCount (3) cannot be satisfied: 1 scheduled, 1 remaining", 1, 1, 1, 2, 1),
            id="no backtracking",
        ),
        pytest.param(
            (1, 9, 9, 1),
            2,
            0,
            ("", 2, 0, 2, 2, 0),
            id="stops only when it is hopeless",
        ),
        pytest.param(
            (1, 1),
            4,
            1,
            (
                "pod group is unschedulable, minCount (4) cannot be satisfied: 1 scheduled, 2 remaining",
                1,
                2,
                0,
                0,
                2,
            ),
            id="hopeless before anybody is tried",
        ),
        pytest.param(
            (),
            1,
            0,
            (
                "pod group is unschedulable, minCount (1) cannot be satisfied: 0 scheduled, 0 remaining",
                0,
                0,
                0,
                0,
                0,
            ),
            id="nobody to try",
        ),
        pytest.param((), 2, 2, ("", 2, 0, 0, 0, 0), id="nobody to try, nobody needed"),
    ],
)
def test_run_leaf_places_greedily_and_stops_once_minimum_is_unreachable(
    cpus: tuple[int, ...], minimum: int, bound: int, expected: tuple[str, int, int, int, int, int]
) -> None:
    result, used = run(MemoryLog(node("n", cpu="4"), *members(*cpus)).state, minimum=minimum, bound=bound)
    found = (
        result.text,
        result.scheduled,
        result.remaining,
        len(result.placed),
        sum(len(misfit.pods) for misfit in result.misfits),
        len(result.untried),
    )
    assert found == expected
    assert result.succeeded is (result.text == "")
    assert used == [len(result.placed) if result.succeeded else 0]


def test_unplaced_pod_is_diagnosed_with_capacity_left_by_earlier_members() -> None:
    result, _ = run(MemoryLog(node("n", cpu="4"), *members(3, 2)).state, minimum=1)
    (misfit,) = result.misfits
    (cpu,) = misfit.diagnosis.resources
    assert (cpu.name, cpu.asked, cpu.free_on_best_node, cpu.free_in_cluster) == ("cpu", 2000, 1000, 1000)


@pytest.mark.parametrize("nominee", ["p0", "p1", "p2"])
def test_any_member_takes_its_nominated_node_although_another_scores_higher(nominee: str) -> None:
    story = MemoryLog(node("roomy", cpu="64"), node("tight", cpu="1"), *members(1, 1, 1))
    story.append(
        ev.PodNominated(pod=f"default/{nominee}", uid=f"uid-of-{nominee}", group="default/g", node="tight")
    )
    result, _ = run(story.state, minimum=3)
    row = story.state.nodes.usage_for_cycle().columns.row
    expected = {"default/p0": row["roomy"], "default/p1": row["roomy"], "default/p2": row["roomy"]}
    expected[f"default/{nominee}"] = row["tight"]
    assert {member.key: place for member, place in result.placed} == expected
    assert (result.succeeded, result.scheduled, result.remaining) == (True, 3, 0)


@given(
    st.lists(st.integers(1, 4), max_size=4),
    st.lists(st.integers(1, 5), max_size=8),
    st.integers(1, 6),
    st.integers(0, 3),
)
def test_run_leaf_reaches_group_minimum_or_uses_no_capacity(
    nodes: list[int], cpus: list[int], minimum: int, bound: int
) -> None:
    state = MemoryLog(
        *[node(f"n{number}", cpu=str(cpu)) for number, cpu in enumerate(nodes)], *members(*cpus)
    ).state
    result, used = run(state, minimum=minimum, bound=bound)
    tried = [each.key for each, _ in result.placed]
    failed = [each.key for misfit in result.misfits for each in misfit.pods]
    untried = [each.key for each in result.untried]
    assert Counter(tried + failed + untried) == Counter(state.pods.keys())
    assert (
        sorted(tried + failed) == list(state.pods)[: len(tried) + len(failed)]
    )  # in order, no one passed over
    assert result.scheduled == bound + len(tried)
    if result.succeeded:
        assert result.scheduled >= minimum
        assert sum(used) == len(tried)
        assert not untried
    else:
        assert result.scheduled + result.remaining < minimum
        assert sum(used) == 0


@given(st.lists(st.integers(1, 3), min_size=1, max_size=3), st.integers(1, 3), st.integers(1, 10))
def test_gang_of_identical_pods_succeeds_iff_nodes_fit_its_minimum(
    nodes: list[int], cpu: int, count: int
) -> None:
    """One shape needs no luck: the number that fits is the sum over the nodes."""
    fits = min(count, sum(size // cpu for size in nodes))
    for minimum in (fits, fits + 1):
        if minimum:
            state = MemoryLog(
                *[node(f"n{number}", cpu=str(size)) for number, size in enumerate(nodes)],
                group("g", minimum),
                *members(*[cpu] * count),
            ).state
            assert run(state, minimum=minimum)[0].succeeded is (minimum <= fits)


def try_members(cpus: tuple[int, ...], **rules: object) -> LeafResult:
    """Try members with these requests on a node with 4 cpu."""
    state = MemoryLog(node("n", cpu="4"), *members(*cpus)).state
    waiting = [(member, member.spec.shape) for member in state.pods.values()]
    return try_pod_group(state.nodes.usage_for_cycle(), waiting, bound=0, **rules)


def test_no_more_members_are_placed_than_the_most_also_if_their_shapes_differ() -> None:
    result = try_members((2, 1, 1), minimum=1, most=2)
    assert [member.name for member, _ in result.placed] == ["p0", "p1"]
    assert [member.name for member in result.untried] == ["p2"]


@pytest.mark.parametrize(
    ("minimum", "needed", "text"),
    [
        pytest.param(1, "p0", "", id="the needed member fits"),
        pytest.param(1, "p1", texts.NEEDED_MEMBER, id="only the needed member is missing"),
        pytest.param(3, "p1", texts.min_count_unmet_text(3, 1, 1), id="the minimum is missed too"),
    ],
)
def test_gang_fails_without_a_needed_member(minimum: int, needed: str, text: str) -> None:
    result = try_members((1, 9, 1), minimum=minimum, needed={f"default/{needed}"})
    assert (result.succeeded, result.text) == (text == "", text)
