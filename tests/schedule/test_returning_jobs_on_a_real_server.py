"""A job keeps its place under the default settings of the policy `gpu`, with the real Job controller."""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from ganger.cli.main import run
from ganger.testing.manifests import priority_class
from support.api_servers.real_api_server import needs_assets, wait_until
from support.real_cluster.cluster import node_of, shared_cluster
from tests.schedule.test_gpu_policy_on_a_real_server import World, job, nodes_of

pytestmark = needs_assets


@pytest.fixture
def world(tmp_path: Path) -> Iterator[World]:
    with shared_cluster(tmp_path, controllers="job") as cluster:
        with ExitStack() as stack:
            world = World(cluster, stack)
            world.schedule_with({"policy": "gpu"})
            yield world
        assert "Traceback" not in cluster.notes()
        assert run(["--store", world.store, "replay"]) == 0


def test_preempted_gang_restarts_before_waiting_jobs_of_equal_priority(world: World) -> None:
    """Its new Pods come after a backoff of 20 seconds. Both peers are smaller, and have waited for longer."""
    world.nodes(2, gpu=8)
    world.create(job("train", 2, gpu=8))
    members = world.running("train", 2)
    world.create(job("small"), job("whole", gpu=8))
    world.refused("small", 1)
    world.refused("whole", 1)
    world.create(priority_class("high", 10), job("urgent", gpu=8, priority="high"))
    world.victims(members)
    world.remove(members)
    urgent = world.running("urgent", 1)
    world.refused("train", 2)
    world.cluster.finish(urgent)

    def peers() -> list[dict[str, object]]:
        return world.active("small") + world.active("whole")

    wait_until(lambda: any(map(node_of, world.active("train") + peers())), "a node is taken")
    assert nodes_of(peers()) == {None}
    world.running("train", 2)
