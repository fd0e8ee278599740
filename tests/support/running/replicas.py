"""Replicas of a scheduler in threads, each with its own connection to the store."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

from ganger.domain.kube.kinds import NODE, POD, POD_GROUP
from ganger.record.handover import SchedulerRole
from ganger.record.recorder import Recorder
from ganger.schedule.scheduler import Replica
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.opening import resolve_cluster_access
from ganger.store.engine import open_store
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from support.api_servers.scripted_api_server import write_kubeconfig
from support.objects.build import group, node, pod
from support.stores.waiting import wait_for


class Process:
    """A replica or a recorder. `ahead_s` moves its steady clock."""

    def __init__(self, cluster):
        self.cluster, self.ahead_s = cluster, 0

    def steady(self):
        return time.monotonic() + self.ahead_s

    def until(self, condition):
        def is_met():
            if self.task.done():
                self.task.result()
            with self.cluster.lock:
                return bool(condition(self.cluster.state))

        wait_for(is_met)

    def until_bound(self, *names):
        keys = [f"default/{name}" for name in names]
        self.until(lambda state: all(key in state.pods and state.pods[key].bound_to for key in keys))

    def stands_by(self):
        return self.follower.progress.figures().stands_by

    def types(self):
        return [each.type for each in self.cluster.log.read()]


class World:
    def __init__(self, server, folder):
        self.server, self.kubeconfig = server, write_kubeconfig(folder, server.url)
        server.put(NODE, node("n1"))

    def add_gang(self, name, scheduler="ganger"):
        self.server.put(POD_GROUP, group(name, min_count=2))
        for number in (0, 1):
            member = pod(f"{name}{number}", cpu=1, group=name)
            self.server.put(POD, {**member, "spec": {**member["spec"], "schedulerName": scheduler}})

    @contextmanager
    def running(self, location, *, schedules=True, config=None, gpu_resources=None):
        with (
            closing(open_store(str(location), create=True)) as store,
            closing(ApiClient(resolve_cluster_access(None, self.kubeconfig))) as client,
            ThreadPoolExecutor(1) as threads,
        ):
            process = Process(Cluster.open(store, "default", clock=SystemClock()))
            process.follower = (
                Replica(
                    process.cluster, client, SchedulerRole("ganger"), config=config, steady=process.steady
                )
                if schedules
                else Recorder(process.cluster, client, gpu_resources=gpu_resources)
            )
            process.task = threads.submit(process.follower.run)
            try:
                yield process
            finally:
                process.follower.stop()
                process.task.result()
