"""The same log gives the same bytes in every process, whatever its hash seed and pieces of reading."""

from collections.abc import Iterator

import pytest
from hypothesis import given, settings

from ganger.testing.determinism import (
    Processes,
    assert_deterministic,
)
from ganger.testing.strategies import memory_clusters
from support.objects.build import group, node, pod
from support.objects.memory_clusters import Lines, MemoryCluster, lines_of
from support.suite.rounds import rounds


@pytest.fixture(scope="module")
def processes() -> Iterator[Processes]:
    with Processes() as started:
        yield started


def log_of(cluster: MemoryCluster) -> Lines:
    return Lines(lines_of(cluster))


@pytest.mark.slow
def test_random_logs_give_the_same_result_in_every_process(processes: Processes) -> None:
    @settings(max_examples=rounds(5, full=100))
    @given(memory_clusters(min_size=15))
    def same_everywhere(cluster: MemoryCluster) -> None:
        assert_deterministic(log_of(cluster), processes)

    same_everywhere()


@pytest.mark.slow
def test_log_with_many_equal_nodes_and_pods_is_deterministic(processes: Processes) -> None:
    """Only names and the order of arrival can break the ties."""
    cluster = MemoryCluster(*[node(f"n{number}", cpu="4") for number in range(40)])
    for name in "abcdefgh":
        cluster.apply(
            [group(name, 5), *[pod(f"{name}-{number}", cpu="1", group=name) for number in range(12)]]
        )
    for _ in range(5):
        cluster.cycle()
    assert_deterministic(log_of(cluster), processes)


def test_different_logs_give_different_answers(processes: Processes) -> None:
    one, other = (processes.result_hashes(log_of(MemoryCluster(node(name)))) for name in "ab")
    assert len(set(one)) == len(set(other)) == 1
    assert one != other
