"""The pools of a week of operations, and the jobs that their teams submit again and again."""

from support.real_cluster.cluster import gang_labels
from support.week import jobs as kinds
from support.week.cluster import daemon_set_of, subject_of
from support.week.truth import NEVER, Demand, TrueSeries

DRIVER = "nvidia.com/cuda.driver.major"
CRITICAL_PRIORITY = 2_000_001_000


class Pool:
    """Equal nodes with a DaemonSet. Only the namespace of the same name uses them."""

    def __init__(self, cluster, name):
        self.cluster = cluster
        self.name = name
        self.service = None
        self.set_daemon_cpu("1000m")
        cluster.add_namespace(name)
        self.nodes = []
        for _ in range(cluster.random.randint(3, 4)):
            self.add_node()

    def set_daemon_cpu(self, cpu):
        self.daemon_set = daemon_set_of(
            f"agent-{self.name}",
            cpu,
            "kube-system",
            nodeSelector={"pool": self.name},
            priority=CRITICAL_PRIORITY,
        )

    def add_node(self, labels=None, taints=()):
        labels = {"pool": self.name, DRIVER: "535"} | (labels or {})
        self.nodes.append(self.cluster.add_node(labels, taints, self.daemon_set))

    def draw_job(self):
        """Return the kind, size and demand of a job that fits the pool. Most jobs need all of the pool.

        A job gets all its nodes or none. So one that cannot start is never in the way of another.
        """
        random = self.cluster.random
        is_queued = bool(self.cluster.find("LocalQueue", self.name))
        gpus = 8 if is_queued else random.choice([4, 8, 8])
        selector = (("pool", self.name), (DRIVER, "535"))[: random.choice([1, 2, 2])]
        demand = Demand(gpus, 0 if is_queued else 400 * gpus, selector, is_queued)
        if self.cluster.find("ResourceQuota", self.name):
            return kinds.Job, 1, demand
        places = sum(each.places_for(demand) for each in self.cluster.rooms(without_jobs=True).values())
        size = min(random.choice([1, 2, places, places]), places)
        if is_queued:
            return kinds.QueuedJob, min(size, 3), demand
        if size == 1:
            return random.choice([kinds.Job, kinds.JobSet]), size, demand
        return random.choice([kinds.CoupledGang, kinds.NativeGang, kinds.Tree]), size, demand


class Series:
    """A job whose user deletes the last run, and submits it again under the same name."""

    def __init__(self, pool, name):
        self.cluster = pool.cluster
        self.name = name
        self.kind, size, demand = pool.draw_job()
        self.truth = TrueSeries(pool.name, size, demand)
        self.last_run = None

    def submit(self):
        name, origin = self._prepare_run()
        truth = self.truth
        self.last_run = self.kind(
            self.cluster, name, truth.size, truth.demand, namespace=truth.namespace, origin=origin
        )
        truth.runs.append(self.last_run.truth)
        return self.last_run

    def _prepare_run(self):
        if self.last_run and self.last_run.truth.deleted == NEVER:
            self.last_run.delete()
            self.cluster.wait(5)
        return self.name, None


class JobSeries(Series):
    """A series of the kind Job."""

    def __init__(self, pool, name):
        super().__init__(pool, name)
        if not self.truth.demand.is_queued:
            self.kind = kinds.Job if self.truth.size == 1 else kinds.CoupledGang


class GeneratedSeries(JobSeries):
    def _prepare_run(self):
        return f"{self.name}-{self.cluster.random_suffix()}", {"metadata": {"generateName": f"{self.name}-"}}


class CronSeries(JobSeries):
    """A CronJob that is not due in this week. Its user starts runs as `kubectl create job --from` does."""

    def __init__(self, pool, name):
        super().__init__(pool, name)
        truth = self.truth
        truth.is_suspended = self.cluster.random.random() < 0.2
        template = kinds.template_of(truth.demand)
        if self.kind.is_gang:
            template["metadata"] = {"labels": gang_labels(name, truth.size)}
            template["spec"]["schedulerName"] = "scheduler-plugins-scheduler"
        counts = {"parallelism": truth.size, "completions": truth.size}
        job = {"spec": counts | {"completionMode": "Indexed", "template": template}}
        if truth.demand.is_queued:
            job["metadata"] = {"labels": {"kueue.x-k8s.io/queue-name": "main"}}
        spec = {"schedule": "0 3 20 * *", "suspend": truth.is_suspended, "jobTemplate": job}
        self.cron_job = self.cluster.create("CronJob", name, api="batch/v1", namespace=pool.name, spec=spec)
        truth.cron_job = subject_of(self.cron_job)

    def _prepare_run(self):
        return f"{self.name}-{self.cluster.now // 60}", {"owner": self.cron_job}
