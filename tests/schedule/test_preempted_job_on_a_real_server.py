"""`ganger schedule` without flags, and a preempted Job whose controller replaces its terminating Pods."""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from ganger.cli.main import run
from ganger.testing.manifests import node, priority_class
from support.api_servers.real_api_server import needs_assets, wait_until
from support.real_cluster.cluster import is_unschedulable, node_of, shared_cluster
from tests.schedule.test_gpu_policy_on_a_real_server import World, job, nodes_of

pytestmark = needs_assets


@pytest.fixture
def world(tmp_path: Path) -> Iterator[World]:
    with shared_cluster(tmp_path, controllers="job") as cluster:
        with ExitStack() as stack:
            world = World(cluster, stack)
            stack.enter_context(cluster.ganger(world.store))
            yield world
        assert "Traceback" not in cluster.notes()
        assert run(["--store", world.store, "replay"]) == 0


def test_no_replacement_is_bound_until_all_of_them_fit(world: World) -> None:
    """One replacement would fit on the spare node, and make up the minimum with the terminating Pods."""

    def nodes_of_replacements() -> set[str | None]:
        def is_decided() -> bool:
            decided = [bool(node_of(each)) or is_unschedulable(each) for each in world.active("train")]
            return decided == [True, True]

        wait_until(is_decided, "both replacements are bound or refused")
        world.rest()
        return nodes_of(world.active("train"))

    world.nodes(2, gpu=8)
    train = job("train", 2, gpu=6)
    train["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = 3600
    world.create(train)
    members = world.running("train", 2)
    world.create(node("spare", gpu=6))  # too small for the preemptor
    world.create(priority_class("high", 10), job("urgent", 2, gpu=8, priority="high"))
    world.victims(members)
    assert nodes_of_replacements() == {None}

    world.remove(members)
    urgent = world.running("urgent", 2)
    assert nodes_of_replacements() == {None}

    world.cluster.finish(urgent[:1])
    assert len(nodes_of(world.running("train", 2))) == 2
