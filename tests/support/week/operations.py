"""Plays a week of operations. The seed interleaves the stories of several pools.

In each pool, harmless and passing operations surround one lasting loss of capacity. So it is beyond doubt
which operation keeps a job from starting. The script does not say whom it hurts: `harm.py` counts that out.
"""

from copy import deepcopy

from support.real_cluster.cluster import node_of
from support.stopped_jobs import disruptions
from support.stopped_jobs.jobs import KUEUE
from support.week import jobs as kinds
from support.week.cluster import CONTROLLERS, GPU, GPU_QUOTA, requests_of
from support.week.pools import DRIVER, CronSeries, GeneratedSeries, JobSeries, Pool, Series
from support.week.scheduling import settle, update_quota_status
from support.week.script import QUIET_S, Week
from support.week.truth import NEVER, Capacity, Demand

LOSSES = ("retired", "relabelled", "service", "quota", "broken", "replaced", "daemon", "queue")
"""Each pool has the name of its loss."""


class WeekOfOperations(Week):
    def __init__(self, store, random, losses):
        super().__init__(store, random, node_count=0)
        self.cluster.add_namespace("kube-system")
        self.pools = [Pool(self.cluster, name) for name in losses]
        self.series = []

    def play(self):
        """Yield the truth at the end, and after the next run of each job was submitted."""
        stories = list(map(self._story_of, self.pools))
        while stories:
            story = self.random.choice(stories)
            self.cluster.wait(self.random.choice([0, self.random.randrange(4 * 3600)]))
            self.cluster.late_kind = self.random.choice([None, None, "Event", "Node"])
            try:
                next(story)
            except StopIteration:
                stories.remove(story)
            self._settle()
        yield self._truth_now()
        self.cluster.wait(60)
        for series in self.series:
            unended = (each for each in series.truth.runs if each.ended == NEVER)
            is_waiting = not all(each.has_enough("bound", self.cluster.now) for each in unended)
            if series.truth.has_next_run and not is_waiting:
                self._submit_run(series)
        self._settle()
        yield self._truth_now()

    def _story_of(self, pool):
        """Yield after each step."""
        self._equip(pool)
        yield
        self.random.choice([self._cordon_spare, self._replace_by_equal_node])(pool)
        yield
        kinds_and_runs = [
            (CronSeries, "monthly", self.random.randint(0, 1)),
            (self.random.choice([Series, GeneratedSeries]), "again", 2),
            (Series, "once", 1),
        ]
        for kind, name, runs in kinds_and_runs:
            series = self._add_series(kind, pool, name)
            for _ in range(runs):
                self._submit_run(series)
                self._finish_jobs(pool)
        yield
        yield from self.random.choice([self._taint_for_a_while, self._cordon_for_a_while, self._reboot])(pool)
        self._finish_jobs(pool)
        yield
        self._stop_job_after_recovery(pool)
        yield
        yield from self._lose_capacity(pool)

    def _lose_capacity(self, pool):
        late = self._add_series(Series, pool, "late")
        if self.random.random() < 0.2 and pool.name != "quota":  # there, its Pod would use up the quota
            late.truth.demand = late.truth.demand._replace(selector=(("pool", "typo"),), is_queued=False)
            late.kind = kinds.CoupledGang
        for name in ("long", "next")[: self.random.randint(1, 2)]:
            self._submit_run(self._add_series(JobSeries, pool, name))
        yield
        losses = {
            "retired": self._retire,
            "relabelled": self._relabel,
            "service": self._enlarge_service,
            "quota": self._lower_quota,
            "broken": self._lose_gpu,
            "replaced": self._replace_by_other_nodes,
            "daemon": self._enlarge_daemons,
            "queue": self._lower_queue_quota,
        }
        losses[pool.name](pool)
        yield
        job = self._submit_run(late)
        yield
        self._finish_jobs(pool)
        if pool.name == "broken":
            self._restart_device_plugin(pool)
        elif pool.name == "quota":
            self._set_quota(pool, "partly restored quota", 5, writer="finops")
        yield
        self.random.choice([self._stamp_nodes, self._roll_out_equal_pods])(pool)
        yield
        if job.truth.deleted == NEVER and self.random.random() < 0.3:
            job.delete()

    def _equip(self, pool):
        """Give a pool the object that its loss will change."""
        if pool.name == "quota":
            self.cluster.create("ResourceQuota", "gpus", namespace=pool.name, spec={"hard": {GPU_QUOTA: "8"}})
            self._settle()
            self._set_quota(pool, "raised quota", 16)
        elif pool.name == "queue":
            self.cluster.create(
                "LocalQueue", "main", api=KUEUE, namespace=pool.name, spec={"clusterQueue": "all"}
            )
            self._set_queue_quota("raised queue quota", 32)
        elif pool.name == "service":
            demand = Demand(1, selector=(("pool", pool.name),))
            pool.service = self._submit(
                kinds.Deployment, 1, "chat", demand=demand, namespace=pool.name, priority=100
            )

    def _settle(self, seconds=QUIET_S):
        cluster = self.cluster
        settle(cluster, self._active_jobs(), pull_times=(2, 9), retries=True)
        for pool in self.pools:
            update_quota_status(cluster, pool.name)
        under_way = next((each for each in self.truth.operations if each.ended == NEVER), None)
        rooms = list(cluster.rooms(without_jobs=True).values())
        quotas = {pool.name: cluster.gpu_quota(pool.name) for pool in self.pools}
        self.truth.capacities.append(Capacity(cluster.now, under_way, rooms, quotas, cluster.queue_quota()))
        cluster.wait(seconds)
        if not under_way:
            self.truth.quiet_times.append(cluster.now - 60)

    def _one_by_one(self, nodes):
        """Yield each node, and let the scheduler react. A slow operation takes more than an hour in all."""
        pause = self.random.choice([30, 300, 2400])
        for node in list(nodes):
            yield node
            self._settle(pause)

    # What users do

    def _add_series(self, kind, pool, name):
        series = kind(pool, name)
        self.series.append(series)
        self.truth.series.append(series.truth)
        return series

    def _submit_run(self, series):
        job = series.submit()
        self.jobs.append(job)
        self.truth.jobs.append(job.truth)
        return job

    def _finish_jobs(self, pool):
        """Let each job of a pool that can start run to its end. Some are then deleted."""
        self._settle()
        own = [
            each
            for each in self._active_jobs()
            if each.truth.namespace == pool.name and each is not pool.service
        ]
        while job := next((each for each in own if each.truth.is_running), None):
            for member in list(job.pods):
                job.finish_member(member)
            self._settle()
            if self.random.random() < 0.5:
                job.delete()

    # Harmless operations

    def _idle_nodes(self, pool):
        return [each for each in pool.nodes if not self._jobs_on(each)]

    def _cordon_spare(self, pool):
        node = self._idle_nodes(pool)[0]
        pool.nodes.remove(node)
        with self._operation("cordoned spare", "kubectl"):
            self._cordon(node)
            self._settle()

    def _replace_by_equal_node(self, pool):
        self._replace(pool, "equal replacement", self._idle_nodes(pool)[:1])

    def _stamp_nodes(self, pool):
        with self._operation("timestamp labels", "nfd-master"):
            for node in self._one_by_one(pool.nodes):
                self._write_node(
                    node, ("metadata", "labels", "nvidia.com/gfd.timestamp"), str(self.cluster.now)
                )

    def _roll_out_equal_pods(self, pool):
        if pool.service:
            self._roll_out_service(pool, "equal service", "argocd")
        else:
            self._roll_out_daemons(pool, "equal daemons")

    def _restart_device_plugin(self, pool):
        with self._operation("dip", "kubelet"):
            self._write_gpus(pool.nodes[0], 0)
            self.cluster.wait(self.random.choice([2, 40]))
            self._write_gpus(pool.nodes[0], 7)

    # Operations that are taken back

    def _taint_for_a_while(self, pool):
        series = self._add_series(Series, pool, "early")
        with self._operation("passing taint", "kubectl-taint") as operation:
            for node in self._one_by_one(pool.nodes):
                self.cluster.set_taint(operation.writer, node, "maintenance")
                self._note_change(self.cluster.nodes[node])
        yield
        self._submit_run(series)
        yield
        for node in pool.nodes:
            self.cluster.set_taint(operation.writer, node, "maintenance", is_set=False)
        operation.taken_back = self.cluster.now

    def _cordon_for_a_while(self, pool):
        series = self._add_series(Series, pool, "early")
        nodes = pool.nodes[self.random.randint(0, 1) :]
        with self._operation("passing cordon", "k9s") as operation:
            for node in self._one_by_one(nodes):
                self._cordon(node)
        yield
        self._submit_run(series)
        yield
        for node in nodes:
            self._uncordon(node, operation)

    def _stop_job_after_recovery(self, pool):
        """A kubelet evicts a Pod before it reports the pressure. An earlier pressure is not to blame."""
        cluster = self.cluster
        with self._operation("passing pressure") as operation:
            for node in pool.nodes:
                cluster.set_condition(cluster.nodes[node], "DiskPressure", True)
                self._note_change(cluster.nodes[node])
            cluster.wait(300)
            for node in pool.nodes:
                cluster.set_condition(cluster.nodes[node], "DiskPressure", False)
            operation.taken_back = cluster.now
        job = self._submit_run(self._add_series(JobSeries, pool, "unlucky"))
        self._settle()
        for pod in job.bound_pods[:1]:
            job.note_stop("evictedByKubelet", [pod])
            disruptions.fill_disk(cluster, pod)
            job.recover()
        self._finish_jobs(pool)

    def _reboot(self, pool):
        nodes = self._idle_nodes(pool)
        self._submit_run(self._add_series(JobSeries, pool, "early"))
        yield
        cluster = self.cluster
        with self._operation("rolling reboot", "node-upgrader") as operation:
            for node in self._one_by_one(nodes):
                self._cordon(node)
                self._evict_jobs_on(node)
                self._settle(120)
                for is_ready, reason in ((False, "KubeletNotReady"), (True, "KubeletReady")):
                    cluster.set_condition(cluster.nodes[node], "Ready", is_ready, reason)
                    cluster.set_taint(CONTROLLERS, node, "node.kubernetes.io/not-ready", is_set=not is_ready)
                    if not is_ready:
                        self._note_change(cluster.nodes[node])
                    cluster.wait(90)
                self._uncordon(node, operation)

    # Lasting losses

    def _retire(self, pool):
        with self._operation("retired pool", "terraform"):
            for node in pool.nodes:
                self._cordon(node)
            for node in self._one_by_one(pool.nodes):
                self._drain_and_delete(pool, node)

    def _drain_and_delete(self, pool, node):
        self._evict_jobs_on(node)
        self._remove_node(node, [])
        pool.nodes.remove(node)

    def _replace_by_other_nodes(self, pool):
        differences = [{"labels": {DRIVER: "550"}}, {"taints": [{"key": "spot", "effect": "NoSchedule"}]}]
        self._replace(pool, "other nodes", pool.nodes, **self.random.choice(differences))

    def _replace(self, pool, name, nodes, **difference):
        with self._operation(name, "pool-tool"):
            for node in self._one_by_one(nodes):
                pool.add_node(**difference)
                self.cluster.wait(60)
                self._cordon(node)
                self._drain_and_delete(pool, node)

    def _relabel(self, pool):
        with self._operation("relabelling", "nfd-master"):
            for node in self._one_by_one(pool.nodes):
                self._write_node(node, ("metadata", "labels", DRIVER), "550")

    def _lose_gpu(self, pool):
        with self._operation("lost GPU", "kubelet"):
            self._write_gpus(pool.nodes[0], 7)
            self._settle()

    def _write_gpus(self, node, gpus):
        self._write_node(node, ("status", "allocatable", GPU), str(gpus))

    def _write_node(self, node, path, value):
        self._write(self.cluster.nodes[node], path, value)

    def _write(self, manifest, path, value):
        self.cluster.write(self.truth.operations[-1].writer, manifest, path, value)
        self._note_change(manifest)

    def _lower_quota(self, pool):
        self._set_quota(pool, "lowered quota", 4)

    def _set_quota(self, pool, name, gpus, writer="kubectl-edit"):
        (quota,) = self.cluster.find("ResourceQuota", pool.name)
        with self._operation(name, writer):
            self._write(quota, ("spec", "hard", GPU_QUOTA), str(gpus))
            update_quota_status(self.cluster, pool.name)
            self._settle()

    def _lower_queue_quota(self, pool):
        self._finish_jobs(pool)  # an admitted job would keep its quota
        self._set_queue_quota("lowered queue quota", 8)

    def _set_queue_quota(self, name, gpus):
        (queue,) = self.cluster.find("ClusterQueue")
        groups = deepcopy(queue["spec"]["resourceGroups"])
        groups[0]["flavors"][0]["resources"][0]["nominalQuota"] = str(gpus)
        with self._operation(name, "flux"):
            self._write(queue, ("spec", "resourceGroups"), groups)
            self._settle()

    def _enlarge_service(self, pool):
        resources = pool.service.template["spec"]["containers"][0]["resources"]
        resources["requests"][GPU] = resources["limits"][GPU] = "5"
        self._roll_out_service(pool, "larger service", "release-bot")

    def _roll_out_service(self, pool, name, writer):
        service = pool.service
        with self._operation(name, writer):
            service.template["spec"]["containers"][0]["image"] = f"app:{self.cluster.now}"
            self._write(service.manifest, ("spec", "template"), service.template)
            service.write_template()
            old = service.pods.pop(0)
            service.start()
            self.cluster.delete_pod(old)
            self._start_by_force(service.pods[0], node_of(old))
            self._settle()

    def _enlarge_daemons(self, pool):
        pool.set_daemon_cpu("6000m")
        self._roll_out_daemons(pool, "larger daemons")

    def _roll_out_daemons(self, pool, name):
        cluster = self.cluster
        nodes = [
            node for node, each in cluster.nodes.items() if each["metadata"]["labels"]["pool"] == pool.name
        ]
        with self._operation(name):
            self._note_change(pool.daemon_set)
            for node in self._one_by_one(nodes):
                cluster.delete_pod(cluster.daemons[node])
                cluster.create_daemon(pool.daemon_set, node)
                self._start_by_force(cluster.daemons[node], node)

    def _start_by_force(self, pod, node):
        """Start a Pod of a high priority. It preempts the jobs of its node if it does not fit."""
        room = self.cluster.rooms().get(node)
        gpus, millicores = requests_of(pod["spec"])
        if room and (gpus > room.gpus or millicores > room.millicores):
            self.cluster.wait(1)
            with self._stopping_jobs_on(node, "preemptedByScheduler") as victims:
                for victim in victims:
                    disruptions.mark_as_victim(self.cluster, victim, pod)
                self._terminate(victims)
        self.cluster.bind_pod(pod, node)
        self.cluster.run_pod(pod)
