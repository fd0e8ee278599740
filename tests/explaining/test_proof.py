"""A gang that is called infeasible has no placement, as an exhaustive search confirms."""

from collections.abc import Sequence
from typing import Any

from hypothesis import event, given
from hypothesis import strategies as st

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.filter import fits_on_node
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.explaining.proofs.infeasibility import infeasibility_reason
from support.objects.build import MemoryLog, group, node, pod

GANG = "PodGroup/default/trainer"


def can_place(usage: NodeUsage, shapes: Sequence[PodShape], needed: int) -> bool:
    """Whether some `needed` of `shapes` can be on nodes together."""
    if needed == 0:
        return True
    if needed > len(shapes):
        return False
    first, rest = shapes[0], shapes[1:]
    for row in range(len(usage)):
        if fits_on_node(usage, first, row):
            usage.assume(row, first)
            found = can_place(usage, rest, needed - 1)
            usage.forget(row, first)
            if found:
                return True
    return can_place(usage, rest, needed)


def specs() -> st.SearchStrategy[dict[str, Any]]:
    """Generate the arguments of `pod` for a member."""
    return st.fixed_dictionaries(
        {"cpu": st.sampled_from([500, 1000, 2000]), "gpu": st.sampled_from([None, 1, 2])},
        optional={
            "tolerations": st.just([{"operator": "Exists"}]),
            "ports": st.just([{"containerPort": 80, "hostPort": 80}]),
        },
    )


@st.composite
def gangs(draw: st.DrawFn, shapes: int = 4) -> MemoryLog:
    """A gang of up to four members of up to so many shapes, and up to three nodes."""
    nodes = [
        draw(
            st.builds(
                node,
                st.just(f"n{index}"),
                cpu=st.sampled_from(["1", "2", "3"]),
                gpu=st.sampled_from([None, 1, 2, 3]),
                pods=st.sampled_from([1, 2, 110]),
                taints=st.sampled_from([(), ({"key": "gpu", "effect": "NoSchedule"},)]),
            )
        )
        for index in range(draw(st.integers(0, 3)))
    ]
    kinds = [draw(specs()) for _ in range(shapes)]
    size = draw(st.integers(1, 4))
    gang = [pod(f"trainer-{i}", group="trainer", **draw(st.sampled_from(kinds))) for i in range(size)]
    return MemoryLog(*nodes, group("trainer", draw(st.integers(1, size))), *gang)


def placeable(story: MemoryLog) -> bool:
    """Whether the gang could start, by a search through all placements."""
    state = story.state
    shapes = [waiting.spec.shape for waiting in state.pending_pods_of(state.queue.entities[GANG])]
    return can_place(state.nodes.usage_for_cycle(), shapes, state.groups["default/trainer"].min_count)


@given(gangs())
def test_infeasible_means_that_no_placement_exists(story: MemoryLog) -> None:
    argument = infeasibility_reason(story.state, story.state.queue.entities[GANG], story.state.at)
    event("shown to be infeasible" if argument else "not shown")
    if argument is not None:
        assert not placeable(story)


@given(gangs(shapes=1))
def test_for_a_gang_of_one_shape_every_infeasibility_is_shown(story: MemoryLog) -> None:
    argument = infeasibility_reason(story.state, story.state.queue.entities[GANG], story.state.at)
    assert (argument is None) == placeable(story)
