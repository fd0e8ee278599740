"""The jobs of a week: those of `stopped_jobs` and gangs, whose Pods wait for the week's scheduler."""

from ganger.testing.manifests import composite, group
from support.questions.creating import spec_of
from support.real_cluster.cluster import gang_labels, node_of
from support.stopped_jobs import jobs as played
from support.stopped_jobs.cluster import name_of, timestamp, uid_of
from support.week.cluster import GPU
from support.week.truth import NEVER, Demand, TrueJob, TruePod, TrueStop

WHOLE_NODE = Demand(8)


def template_of(demand, **fields):
    gpus = {GPU: str(demand.gpus)}
    cpu = {"cpu": f"{demand.millicores}m"} if demand.millicores else {}
    if demand.selector:
        fields["nodeSelector"] = dict(demand.selector)
    return {"spec": spec_of(gpus | cpu, gpus, **fields)}


class WeekJob(played.PlayedJob):
    """A job that writes down its `truth`. `pods` has the Pods that are not down, by member."""

    is_gang = False
    is_held = False
    """Whether it is suspended, by its user or its queue."""

    def __init__(
        self, cluster, name, size, demand=WHOLE_NODE, *, spares=0, priority=0, namespace="team", origin=None
    ):
        """`origin` has the `owner` or the `metadata` of a Job."""
        self.cluster = cluster
        self.name = name
        self.size = size
        self.spares = spares
        self.priority = priority
        self.origin = origin or {}
        self.template = template_of(demand, restartPolicy=self.restart_policy, priority=priority)
        if not origin:  # three equal runs in a row would be one job, whatever their names
            self.template["spec"]["containers"][0]["image"] = name
        self.diary = []
        self.pods = {}
        self.all_pods = []
        self.succeeded = set()
        with cluster.in_namespace(namespace):
            self.manifest = self.create_objects()
        now = cluster.now
        self.truth = TrueJob(
            self.manifest["kind"], namespace, name, now, size, demand.gpus, {now: self.needs}
        )
        self.truth.demand = demand
        self.truth.stops = self.diary
        self.truth.admitted = NEVER if self.is_held else now

    @property
    def needs(self):
        return self.size - self.spares

    @property
    def bound_pods(self):
        return [each for each in self.pods.values() if node_of(each)]

    @property
    def pending_pods(self):
        return [each for each in self.pods.values() if not node_of(each)]

    @property
    def is_pulling(self):
        return any(map(self.cluster.is_pulling, self.pods.values()))

    def true_pod(self, pod):
        return self.cluster.true_pods[uid_of(pod)]

    def start(self):
        """Create the missing Pods."""
        for member in sorted(set(range(self.size)) - self.succeeded - set(self.pods)):
            with self.cluster.in_namespace(self.truth.namespace):
                pod = self.create_member(member)
            self.pods[member] = pod
            self.all_pods.append(pod)
            true_pod = TruePod(name_of(pod), member, self.cluster.now, self.group_of(member))
            self.cluster.true_pods[uid_of(pod)] = true_pod
            self.truth.pods.append(true_pod)

    def group_of(self, _member):
        return None

    def note_stop(self, cause, pods, preemptor=None):
        subject = preemptor and preemptor.truth.subject
        self.diary.append(TrueStop(self.cluster.now, cause, list(map(self.true_pod, pods)), subject))

    def recover(self):
        """Let the controller react to the last stop. The peers that then end belong to that stop."""
        stop = self.diary[-1]
        lost = [self.pods.pop(each.member) for each in stop.pods if each.down < NEVER]
        peers = list(map(self.true_pod, self.bound_pods))
        self.react_to_losses(lost)
        stop.pods += [each for each in peers if each.down < NEVER]

    def react_to_losses(self, pods):
        for pod in pods:
            self.react_to_loss(pod)

    def finish_member(self, member):
        pod = self.pods.pop(member)
        self.cluster.end_pod(pod, 0, "Completed")
        self.true_pod(pod).has_succeeded = True
        self.succeeded.add(member)
        if len(self.succeeded) == self.size:
            self.truth.ended = self.cluster.now
            self.truth.has_succeeded = True
        self.write_progress()

    def write_progress(self):
        """Write into the job's status that a member has succeeded."""

    def show_verdict(self, *condition):
        """Write the scheduler's verdict into the job's groups."""

    def delete(self):
        self.truth.deleted = self.cluster.now
        self.truth.ended = min(self.truth.ended, self.cluster.now)
        super().delete()


class Job(WeekJob, played.BatchJob):
    def create_job(self, name, **metadata):
        return super().create_job(name, **self.origin, **metadata)

    def write_progress(self):
        indexes = ",".join(map(str, sorted(self.succeeded)))
        self.cluster.update(self.job, status={"succeeded": len(self.succeeded), "completedIndexes": indexes})
        if self.truth.has_succeeded:
            self.job["status"]["completionTime"] = timestamp(self.cluster.now)
            self.mark_complete()

    def suspend(self):
        self.is_held = True
        self.truth.suspensions.append(self.cluster.now)
        self.cluster.update(self.job, spec={"suspend": True})
        self._delete_active_pods()
        self.cluster.set_condition(self.job, "Suspended", True, "JobSuspended", "Job suspended")

    def resume(self):
        self.is_held = False
        self.job["status"]["startTime"] = timestamp(self.cluster.now)
        super().resume()

    def _delete_active_pods(self):
        while self.pods:
            self.cluster.delete_pod(self.pods.popitem()[1])


class FragileJob(Job):
    """A Job that fails with its first Pod."""

    def job_spec(self):
        return super().job_spec() | {"backoffLimit": 0}

    def react_to_losses(self, pods):
        super().react_to_losses(pods)
        self._delete_active_pods()
        failure = "BackoffLimitExceeded", "Job has reached the specified backoff limit"
        self.cluster.set_condition(self.job, "Failed", True, *failure)
        self.cluster.emit(self.job, "job-controller", *failure, level="Warning")
        self.truth.ended = self.cluster.now
        self.diary[-1].is_fatal = True


class CoupledJob(Job):
    """A Job whose members exit with an error soon after they lose a peer."""

    def react_to_losses(self, pods):
        super().react_to_losses(pods)
        for peer in self.bound_pods:
            self.cluster.wait(self.cluster.random.randint(1, 4))
            self.cluster.end_pod(self.pods.pop(self.true_pod(peer).member), 1, "Error")
            self.count_failure()


class JobSet(Job, played.JobSet):
    def react_to_losses(self, pods):
        self.react_to_loss(pods[0])


class QueuedJob(Job, played.QueuedJob):
    is_held = True

    def job_spec(self):
        return super().job_spec() | {"suspend": True}

    def create_objects(self):
        self.template["spec"]["priority"] = 0  # a Workload's priority is not that of its Pods
        job = self._create_job_and_workload()
        self.cluster.update(self.workload, spec={"priority": self.priority})
        self.cluster.set_condition(job, "Suspended", True, "JobSuspended", "Job suspended")
        return job

    def group_of(self, _member):
        return name_of(self.workload)

    def refuse_quota(self):
        if "status" not in self.workload:
            message = (
                f"couldn't assign flavors to pod set main: insufficient unused quota for {GPU} in flavor gpu"
            )
            self.cluster.set_condition(self.workload, "QuotaReserved", False, "Pending", message)
            self.truth.refusals.append(("queue", self.cluster.now))

    def admit(self):
        if self._evictions:
            self.cluster.stage_condition(
                self.workload, "Evicted", False, "QuotaReserved", "Previously: Preempted"
            )
        self._admit()
        self.resume()
        self.truth.admitted = min(self.truth.admitted, self.cluster.now)

    def lose_quota_to(self, preemptor):
        self.note_stop("preemptedByQueue", self.bound_pods, preemptor)
        self.is_held = True
        self._take_quota("Preempted", played.preemption_message(preemptor.workload, preemptor.job))


class LabelledGang(Job):
    is_gang = True

    def create_objects(self):
        self.template["metadata"] = {"labels": gang_labels(self.name, self.needs)}
        self.template["spec"]["schedulerName"] = "scheduler-plugins-scheduler"
        return super().create_objects()

    def group_of(self, _member):
        return self.name


class CoupledGang(LabelledGang, CoupledJob):
    """A gang that keeps no node after a stop."""


class NativeGang(WeekJob):
    """A PodGroup without an owner. Its user replaces each lost Pod."""

    is_gang = True

    def create_objects(self):
        self.groups = [self._create_group(group(self.name, self.needs))]
        return self.groups[0]

    def _create_group(self, manifest):
        spec = manifest["spec"] | {"priority": self.priority}
        return self.cluster.create(manifest["kind"], name_of(manifest), api=manifest["apiVersion"], spec=spec)

    def group_of(self, member):
        return name_of(self.groups[member % len(self.groups)])

    def create_member(self, member):
        self.template["spec"]["schedulingGroup"] = {"podGroupName": self.group_of(member)}
        return self.create_pod(f"{self.name}-{member}-{self.cluster.random_suffix()}", None, {})

    def show_verdict(self, *condition):
        if self.truth.bound >= self.cluster.now:
            for each in self.groups:
                self.cluster.set_condition(each, "PodGroupInitiallyScheduled", *condition)

    def delete(self):
        self.delete_pods()  # a finalizer keeps a group until its Pods are gone
        for each in self.groups:
            if each is not self.manifest:
                self.cluster.remove(each)
        super().delete()


class Tree(NativeGang):
    """A CompositePodGroup that needs both of its gangs."""

    def create_objects(self):
        root = self._create_group(composite(self.name, 2))
        parent = {
            "parentCompositePodGroupName": self.name,
            "workloadRef": {"workloadName": "job", "templateName": "leaf"},
        }
        sizes = {"left": (self.size + 1) // 2, "right": self.size // 2}
        self.groups = [
            self._create_group(group(f"{self.name}-{side}", sizes[side], **parent)) for side in sizes
        ]
        return root


class Service(WeekJob):
    def scale_to(self, size):
        self.size = size
        self.truth.needs[self.cluster.now] = size
        self.write_replicas()
        for member in range(size, len(self.pods)):
            self.cluster.delete_pod(self.pods.pop(member), is_slow=True)


class Deployment(Service, played.Deployment):
    pass


class StatefulSet(Service, played.StatefulSet):
    def create_object(self, kind, name):
        spec = {"replicas": self.size, "template": self.template, "podManagementPolicy": "Parallel"}
        return self.cluster.create(kind, name, api="apps/v1", spec=spec)
