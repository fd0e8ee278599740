"""`min_pods_fitting_after_rivals` is a lower bound on the Pods that fit, however rival Pods are placed."""

from collections import Counter
from itertools import product

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.counterfactuals.rivals import FreeNode, min_pods_fitting_after_rivals


def amounts(least, most):
    return st.tuples(st.integers(least, most), st.integers(least, most))


def worst_case(request, nodes, rivals):
    """Each rival is on a node that it may use, or stays pending."""

    def outcomes():
        choices = ([None, *(n for n, node in enumerate(nodes) if each in node.rivals)] for each in rivals)
        for chosen in product(*choices):
            free = [list(node.free) for node in nodes]
            for rival, n in zip(rivals, chosen, strict=True):
                if n is not None:
                    free[n] = [free[n][0] - rival[0], free[n][1] - rival[1]]
            if min(map(min, free)) >= 0:
                yield sum(min(each[0] // request[0], each[1] // request[1]) for each in free)

    return min(outcomes())


@pytest.mark.slow
@settings(max_examples=300)
@given(amounts(1, 4), st.lists(amounts(0, 6), min_size=1, max_size=4), st.data())
def test_places_left_never_exceeds_brute_force_worst_case_of_rival_pods(asked, rivals, data):
    allowed = st.just(frozenset(rivals)) | st.frozensets(st.sampled_from(rivals))
    nodes = data.draw(st.lists(st.builds(FreeNode, amounts(1, 9), allowed), min_size=1, max_size=3))
    assert min_pods_fitting_after_rivals(asked, Counter(nodes), Counter(rivals)) <= worst_case(
        asked, nodes, rivals
    )


@pytest.mark.parametrize(
    ("asked", "nodes", "rivals", "left"),
    [
        pytest.param(1, 2, {(1,): 15}, 1, id="equal Pods"),
        pytest.param(2, 3, {(8,): 2}, 4, id="large rivals"),
        pytest.param(4, 2, {(1,): 9}, 1, id="small rivals"),
        pytest.param(8, 4, {(1,): 3}, 1, id="small rivals that are spread"),
    ],
)
def test_places_left_equals_exact_worst_case_on_eight_gpu_nodes(asked, nodes, rivals, left):
    assert min_pods_fitting_after_rivals((asked,), {FreeNode((8,), frozenset(rivals)): nodes}, rivals) == left
