"""Each command tells the true life of the jobs on a real control plane, recorded or scheduled."""

from contextlib import ExitStack, closing

import pytest

from ganger.store.log_reader import LogReader
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.api_servers.real_api_server import needs_assets, wait_until
from support.real_cluster.cluster import shared_cluster
from support.real_cluster.programs import recording
from support.stores.caching import copy_without_caches
from support.stores.empty_store import open_new_store
from support.week.judge import COMMANDS
from support.week.real import RealWeek
from support.week.run import judge_store

pytestmark = needs_assets


@pytest.mark.parametrize("scheduler", ["default-scheduler", "ganger"])
def test_each_command_agrees_with_a_short_week(tmp_path, scheduler):
    path = tmp_path / "week.db"
    truths = {}
    with ExitStack() as stack:
        store = stack.enter_context(closing(open_new_store(path)))
        real = stack.enter_context(shared_cluster(tmp_path, controllers="job"))
        if scheduler == "ganger":
            stack.enter_context(real.ganger(str(path)))
        else:
            stack.enter_context(real.kube_scheduler())
            stack.enter_context(recording(real, str(path)))
        wait_until(lambda: LogReader(store, "default").head().position, "the log has begun")
        logged = Cluster.open(store, "default", clock=VirtualClock(0))
        for number, truth in enumerate(RealWeek(real, logged, scheduler).play()):
            copy = tmp_path / f"moment-{number}.db"
            copy_without_caches(store, copy)
            truths[copy] = truth

    commands = [each for each in COMMANDS if each not in ("why-at", "periods", "metrics")]
    found = []
    for copy, truth in truths.items():
        found += judge_store(scheduler, copy, truth, commands, since=truth.began)
    assert not found, "\n".join(map(str, found))
