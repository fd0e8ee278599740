"""Random busy clusters, as `kubectl get` would save them: full nodes, and jobs that lack capacity or quota.

Jobs of three teams arrive until enough of them wait. Each gets quota and nodes if these are free, by plain
sums and not by ganger's rules. No job ends, so the cluster is at rest. The objects have the form that
Kubernetes 1.34 and Kueue 0.19 give them.
"""

import json
from collections import Counter
from random import Random
from typing import NamedTuple

from hypothesis import strategies as st

from ganger.domain.kube.pod_affinity import REQUIRED
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.testing.actions import TOLERATION
from ganger.testing.manifests import GPU, group, node, pod, topology_constraint
from ganger.testing.strategies import CLASSES, DEDICATED_TAINT
from support.objects.job_objects import owned
from support.objects.small_clusters import RACK

TEAMS = ("robots", "speech", "vision")
KUEUE = "kueue.x-k8s.io/v1beta2"
POOL = "example.com/pool"
POOLS = {"a100": {GPU: 8, "cpu": 64}, "h100": {GPU: 8, "cpu": 96}, "l4": {GPU: 4, "cpu": 24}}
"""What a node of each pool has. A pool is also a flavor of Kueue."""

HOSTNAME = "kubernetes.io/hostname"

_START_S = 1_767_225_600
_NOISY = {"example.com/noisy": "true"}
_NO_IMAGE = {"reason": "ImagePullBackOff", "message": 'Back-off pulling image "app"'}
_STALLED = {
    "phase": "Pending",
    "containerStatuses": [{"name": "main", "image": "app", "ready": False, "state": {"waiting": _NO_IMAGE}}],
}


class BusyJob(NamedTuple):
    """`requests` are those of one Pod. Without a `pool`, it runs in any pool whose taints it tolerates."""

    team: str
    name: str
    pods: int
    requests: Counter
    pool: str | None
    tolerates: bool
    is_urgent: bool
    has_init_container: bool
    is_gang: bool
    needs_rack: bool
    is_service: bool = False
    is_stalled: bool = False
    is_noisy: bool = False
    avoids_noise: bool = False

    def pods_beside(self, neighbors, room):
        """How many of `room` places on a node with the jobs `neighbors` anti-affinity leaves to it."""
        if any(
            (self.is_noisy and each.avoids_noise) or (self.avoids_noise and each.is_noisy)
            for each in neighbors
        ):
            return 0
        return min(room, 1) if self.is_noisy and self.avoids_noise else room

    @property
    def subject(self):
        return f"{'Deployment' if self.is_service else 'Job'}/{self.team}/{self.name}"

    @property
    def total(self):
        return Counter({name: amount * self.pods for name, amount in self.requests.items()})


class Progress(NamedTuple):
    """The `flavor` and the `nodes` that `job` has got. Its time limit ends at `ends_s`."""

    job: BusyJob
    flavor: str | None
    nodes: list[str]
    ends_s: int | None = None


def busy_clusters(*, waiting=(2, 5, 12, 40), **options):
    """A strategy. The options are those of BusyCluster."""
    drawn = st.tuples(st.integers(0, 10**6), st.sampled_from(waiting))
    return drawn.map(lambda each: BusyCluster(each[0], waiting=each[1], **options))


class BusyCluster:
    """The `objects` of a cluster in which the jobs `waiting` have not started, the oldest first.

    The seed decides whether it has `kueue`, if that is None. Only a cluster without Kueue has native `gangs`.
    With `lifetimes`, some running jobs have time limits, and some are Deployments outside Kueue.
    With `troubles`, some jobs cannot pull their image, and some have anti-affinity to the noisy ones.
    Without `messages`, the scheduler gives no reasons. `progress` has all jobs by subject, the oldest first.
    """

    def __init__(
        self, seed, *, waiting=12, kueue=None, gangs=True, lifetimes=False, messages=True, troubles=False
    ):
        options = f"{waiting=}, {kueue=}, {gangs=}, {lifetimes=}, {messages=}, {troubles=}"
        self._call = f"BusyCluster({seed}, {options})"
        self._random = random = Random(seed)
        self._service_share = random.choice([0, 0.15, 0.6]) if lifetimes else 0
        self._limit_share = random.choice([0, 0.7, 1]) if lifetimes else 0
        self._stall_share = random.choice([0, 0.1, 0.4]) if troubles else 0
        self._noise_share = random.choice([0, 0.2, 0.5]) if troubles else 0
        self.has_kueue = random.random() < 0.5 if kueue is None else kueue
        self._has_gangs = gangs and not self.has_kueue
        self.objects, self.waiting, self.progress, self._seconds = [], [], {}, 0
        self._pools = sorted(random.sample(sorted(POOLS), random.randint(1, len(POOLS))))
        self._tainted = random.choice([None, *self._pools])
        self.nodes, self._free = {}, {}
        self._add_nodes()
        self.has_cohort = random.random() < 0.6
        self.strict = {team for team in TEAMS if random.random() < 0.2}
        self.quota = {(team, pool): self._draw_quota(pool) for team in TEAMS for pool in self._pools}
        self._used = {key: Counter() for key in self.quota}
        self._without_quota = {team: [] for team in TEAMS}
        self._refusals, self.reclaim = [], {}
        while len(self.waiting) < waiting:
            self._seconds += 1
            self._submit(self._draw_job())
        for job, refusal in self._refusals if messages else ():
            refusal["message"] = self._shortage_message(job)
        if self.has_kueue:
            self._add_queues()

    def __repr__(self):
        return self._call

    def of_kind(self, kind):
        return [each for each in self.objects if each["kind"] == kind]

    def save(self, path):
        path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": self.objects}))
        return str(path)

    def _add(self, manifest):
        identity = {"uid": f"uid-{len(self.objects):06}", "creationTimestamp": self._now}
        self.objects.append({**manifest, "metadata": manifest["metadata"] | identity})
        return self.objects[-1]

    def _add_object(self, api, kind, name, namespace=None, **fields):
        metadata = {"name": name} | ({"namespace": namespace} if namespace else {})
        return self._add({"apiVersion": api, "kind": kind, "metadata": metadata, **fields})

    @property
    def _now(self):
        return rfc3339((_START_S + self._seconds) * SECOND)

    def _condition(self, kind, status, reason="", message=""):
        words = {"reason": reason or kind, "message": message}
        return {"type": kind, "status": status, "lastTransitionTime": self._now, **words}

    # Nodes and Jobs

    def _add_nodes(self):
        for each in CLASSES:
            self._add(each)
        for team in TEAMS:
            self._add_object("v1", "Namespace", team)
        for pool in self._pools:
            size, in_rack = POOLS[pool], self._random.choice([1, 2, 4])
            for number in range(self._random.randint(2, 10)):
                name, labels = f"{pool}-n{number}", {POOL: pool, RACK: f"{pool}-r{number // in_rack}"}
                taints = [DEDICATED_TAINT] if pool == self._tainted else []
                self._add(node(name, cpu=str(size["cpu"]), gpu=size[GPU], labels=labels, taints=taints))
                self.nodes[name], self._free[name] = labels, Counter(size)

    def _draw_job(self):
        random = self._random
        pool, pods = random.choice(self._pools), random.choice([1, 1, 1, 2, 2, 4])
        gpus = min(random.choice([1, 1, 2, 4, 8]), POOLS[pool][GPU])
        is_gang = self._has_gangs and pods > 1 and random.random() < 0.7
        return BusyJob(
            team=random.choice(TEAMS),
            name=f"j{self._seconds:03}",
            pods=pods,
            requests=Counter({GPU: gpus, "cpu": min(gpus * random.choice([1, 4, 12]), POOLS[pool]["cpu"])}),
            pool=pool if random.random() < 0.6 else None,
            tolerates=pool == self._tainted,
            is_urgent=not self.has_kueue and random.random() < 0.15,
            has_init_container=random.random() < 0.3,
            is_gang=is_gang,
            needs_rack=is_gang and random.random() < 0.4,
            is_noisy=self._draw_chance(self._noise_share),
            avoids_noise=self._draw_chance(self._noise_share),
        )

    def pools_for(self, job):
        allowed = (pool for pool in self._pools if job.tolerates or pool != self._tainted)
        return [pool for pool in allowed if job.pool in (None, pool)]

    def _draw_chance(self, share):
        return share > 0 and self._random.random() < share

    def _deploy(self, job):
        """Add `job` as a Deployment if all its Pods fit. Return whether they do."""
        if not (nodes := self._place(job._replace(is_gang=True))):
            return False
        template = {"metadata": {"labels": {"app": job.name} | _labels(job)}, "spec": _pod_spec(job)}
        spec = {"replicas": job.pods, "selector": {"matchLabels": {"app": job.name}}, "template": template}
        fields = {"spec": spec, "status": {"replicas": job.pods, "readyReplicas": job.pods}}
        owner = self._add_object("apps/v1", "Deployment", job.name, job.team, **fields)
        self._add_pods(
            job, owned(self._add_object("apps/v1", "ReplicaSet", job.name, job.team, **fields), owner), nodes
        )
        self.progress[job.subject] = Progress(job, None, nodes)
        return True

    def _submit(self, job):
        service = job._replace(is_service=True, is_gang=False, needs_rack=False)
        if self._draw_chance(self._service_share) and self._deploy(service):
            return
        flavor = self._admit(job) if self.has_kueue else None
        is_held, placed = self.has_kueue and flavor is None, job._replace(pool=flavor or job.pool)
        spec = {"parallelism": job.pods, "completions": job.pods, "suspend": is_held}
        status = {"active": job.pods, "startTime": self._now}
        if is_held:
            status = {"conditions": [self._condition("Suspended", "True", "JobSuspended", "Job suspended")]}
        spec["template"] = _template(placed)
        owner = self._add_object("batch/v1", "Job", job.name, job.team, spec=spec, status=status)
        if self.has_kueue:
            owner["metadata"]["labels"] = {"kueue.x-k8s.io/queue-name": "main"}
            owned(self._add_workload(job, flavor), owner)
        nodes = [] if is_held else self._place(placed)
        self.progress[job.subject], labels = Progress(job, flavor, nodes), {}
        if len(nodes) == job.pods and self._draw_chance(self._stall_share):
            placed = placed._replace(is_stalled=True)
            self.progress[job.subject] = Progress(job._replace(is_stalled=True), flavor, nodes)
        elif len(nodes) == job.pods and self._draw_chance(self._limit_share):
            spec["activeDeadlineSeconds"] = limit = self._random.randint(1, 24) * 3600
            self.progress[job.subject] = Progress(job, flavor, nodes, _START_S + self._seconds + limit)
            labels = {"batch.kubernetes.io/job-name": job.name}
        if not is_held:
            self._add_pods(placed, owner, nodes, labels)
        if len(nodes) < job.pods:
            self.waiting.append(job)

    def _place(self, job):
        """The nodes of its Pods. A Job that is no gang can get fewer nodes than it needs."""
        pools, domains = self.pools_for(job), {}
        for name, labels in self.nodes.items():
            if labels[POOL] in pools:
                places = min(self._free[name][each] // amount for each, amount in job.requests.items())
                places = job.pods_beside(jobs_on(name, self.progress), places)
                domains.setdefault(labels[RACK] if job.needs_rack else "", []).extend([name] * places)
        places = max(domains.values(), key=len)
        if job.is_gang and len(places) < job.pods:
            return []
        for name in places[: job.pods]:
            self._free[name] -= job.requests
        return places[: job.pods]

    def _add_pods(self, job, owner, nodes, labels=()):
        priority, labels = {"priority": 0}, dict(labels) | _labels(job)
        if job.is_urgent:
            priority = {"priority": 100, "priorityClassName": "calm", "preemptionPolicy": "Never"}
        if job.is_gang:
            rack = topology_constraint(RACK) if job.needs_rack else {}
            owned(self._add(group(job.name, job.pods, namespace=job.team, **priority, **rack)), owner)
        refusal = self._condition("PodScheduled", "False", "Unschedulable")
        self._refusals.append((job, refusal))
        for number in range(job.pods):
            spec, status = _pod_spec(job) | priority, {"phase": "Pending", "conditions": [refusal]}
            if number < len(nodes):
                spec["nodeName"], status = nodes[number], {"phase": "Running", "startTime": self._now}
                status |= _STALLED if job.is_stalled else {}
            member = self._add_object("v1", "Pod", f"{job.name}-{number}", job.team, spec=spec, status=status)
            owned(member, owner)["metadata"] |= {"labels": labels} if labels else {}

    def _shortage_message(self, job):
        """kube-scheduler's message, but only with the resources. For a gang, nodes lack the sum."""
        asked = job.total if job.is_gang else job.requests
        lacking = Counter(name for free in self._free.values() for name in asked - free)
        reasons = ", ".join(sorted(f"{nodes} Insufficient {name}" for name, nodes in lacking.items()))
        return f"0/{len(self.nodes)} nodes are available: {reasons}."

    # Kueue

    def _draw_quota(self, pool):
        """The quotas of all teams can add up to less than the pool has, or to more."""
        nodes = sum(labels[POOL] == pool for labels in self.nodes.values())
        share = max(nodes * self._random.choice([2, 3, 3, 4]) // 9, 1)
        return Counter({name: amount * share for name, amount in POOLS[pool].items()})

    def _has_quota(self, job, pool, teams):
        used = sum((self._used[team, pool] for team in teams), job.total)
        return used <= sum((self.quota[team, pool] for team in teams), Counter())

    def _admit(self, job):
        """The flavor that the job gets; None if it waits."""
        if not (job.team in self.strict and self._without_quota[job.team]):
            for pool in self.pools_for(job):
                if self._has_quota(job, pool, TEAMS if self.has_cohort else [job.team]):
                    self._used[job.team, pool] += job.total
                    return pool
        self._without_quota[job.team].append(job)
        return None

    def _add_workload(self, job, flavor):
        if flavor is None:
            lacks = f"insufficient unused quota for {GPU} in flavor {self.pools_for(job)[0]}, 1 more needed"
            text = f"couldn't assign flavors to pod set main: {lacks}"
            status = {"conditions": [self._condition("QuotaReserved", "False", "Pending", text)]}
        else:
            given = {"name": "main", "count": job.pods, "flavors": dict.fromkeys(job.requests, flavor)}
            given["resourceUsage"] = {name: str(amount) for name, amount in job.total.items()}
            status = {
                "admission": {"clusterQueue": job.team, "podSetAssignments": [given]},
                "conditions": [self._condition(each, "True") for each in ("QuotaReserved", "Admitted")],
            }
        pod_set = {"name": "main", "count": job.pods, "template": _template(job)}
        spec = {"active": True, "priority": 0, "queueName": "main", "podSets": [pod_set]}
        return self._add_object(KUEUE, "Workload", f"job-{job.name}", job.team, spec=spec, status=status)

    def _add_queues(self):
        for pool in self._pools:
            taints = {"nodeTaints": [DEDICATED_TAINT]} if pool == self._tainted else {}
            self._add_object(KUEUE, "ResourceFlavor", pool, spec={"nodeLabels": {POOL: pool}, **taints})
        for team in TEAMS:
            flavors = [{"name": pool, "resources": _quotas(self.quota[team, pool])} for pool in self._pools]
            spec = {
                "namespaceSelector": {},
                "queueingStrategy": "StrictFIFO" if team in self.strict else "BestEffortFIFO",
                "resourceGroups": [{"coveredResources": [GPU, "cpu"], "flavors": flavors}],
            }
            if self.has_cohort:
                spec["cohortName"] = "org"
                if not self._would_reclaim(team):
                    self.reclaim[team] = self._random.choice(["Any", "Never"])
                    spec["preemption"] = {"reclaimWithinCohort": self.reclaim[team]}
            self._add_object(KUEUE, "ClusterQueue", team, spec=spec)
            self._add_object(KUEUE, "LocalQueue", "main", team, spec={"clusterQueue": team})

    def _would_reclaim(self, team):
        return any(
            self._used[team, pool][name] + amount <= self.quota[team, pool][name]
            for job in self._without_quota[team]
            for pool in self.pools_for(job)
            for name, amount in job.total.items()
            if not self._has_quota(job._replace(requests={name: job.requests[name]}), pool, TEAMS)
        )


def jobs_on(node_name, progress):
    return (each.job for each in progress.values() if node_name in each.nodes)


def _labels(job):
    return _NOISY if job.is_noisy else {}


def _template(job):
    return ({"metadata": {"labels": _NOISY}} if job.is_noisy else {}) | {"spec": _pod_spec(job)}


def _quotas(amounts):
    return [{"name": name, "nominalQuota": str(amount)} for name, amount in amounts.items()]


def _pod_spec(job):
    """An init container requests more cpu than the main container, so it decides the Pod's request."""
    cpu, fields = str(job.requests["cpu"]), {"restartPolicy": "Always" if job.is_service else "Never"}
    if job.has_init_container:
        fields["initContainers"] = [{"name": "data", "image": "app", "resources": {"requests": {"cpu": cpu}}}]
        cpu = "500m"
    if job.pool:
        fields["nodeSelector"] = {POOL: job.pool}
    if job.tolerates:
        fields["tolerations"] = [TOLERATION]
    if job.avoids_noise:
        term = {"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": _NOISY}, "namespaceSelector": {}}
        fields["affinity"] = {"podAntiAffinity": {REQUIRED: [term]}}
    if job.is_urgent:
        fields["priorityClassName"] = "calm"
    return pod("", cpu=cpu, gpu=job.requests[GPU], group=job.name if job.is_gang else None, **fields)["spec"]
