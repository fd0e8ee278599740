"""One run of a load: the worker and the engine of `ganger simulate`, without a store.

A job leaves the State when its last Pod has ended, so memory follows the jobs that run and wait. A victim of
preemption is made again, as its controller would, and runs from the start. A job with a Workload gets its
Pods when Kueue admits it, and loses them all when Kueue evicts it.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from heapq import heapify, heappop, heappush
from typing import Any, Final

import msgspec

from ganger.domain.kube.gpu_names import gpu_devices_in
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.log import events as ev
from ganger.domain.state.objects import POD_GROUP
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import RUN_SECONDS, read_template
from ganger.replay.planning.load import Job, Load, Node, Pods, Template
from ganger.replay.planning.pod_waits import OwedNodes, PodWaits
from ganger.replay.planning.queues.admissions import Admissions, was_admitted
from ganger.replay.planning.queues.jobs import without_loose_gangs
from ganger.replay.planning.repeated_refusals import SkippingWorker
from ganger.replay.planning.unlogged import UnloggedCluster
from ganger.replay.planning.waits import GroupWaits, WaitSeconds, groups_of, wait_seconds
from ganger.replay.simulating.simulate import await_arrival
from ganger.worker.clocks import VirtualClock
from ganger.worker.loop import earliest

_encode: Final = msgspec.json.Encoder().encode


class Run(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What came of `jobs` under `policy` with so many `nodes`.

    `gpu_use` is the used part of the GPU time from the first submission to the last; None without any.
    `preemptions` counts each time at which Kueue or the scheduler took Pods from a job.
    """

    policy: str
    nodes: int
    jobs: int
    never_started: int
    gpu_use: float | None
    wait_seconds: WaitSeconds
    attempts: int
    queues: str | None = None
    preemptions: int = 0
    pod_waits: PodWaits = PodWaits()
    groups: tuple[GroupWaits, ...] = ()


@dataclass(slots=True)
class _Active:
    """A job that was submitted and has not ended.

    `groups` are the names of its groups, and `pods` the keys of its Pods so far. `lacks` is how many more of
    its Pods need a node before it starts; None once it has started. `left` is how many Pods have yet to end.
    Its wait counts from `since_us`, which is None once that wait has ended.
    """

    job: Job
    number: int
    gpus: int
    groups: list[str]
    pods: list[str]
    lacks: int | None
    left: int
    since_us: int | None
    preempted_us: int | None = None


def run_load(
    load: Load,
    nodes: Sequence[Node],
    config: ev.SchedulerConfigured,
    *,
    policy: str,
    count: int,
    by: str = "queue",
    on_end: Callable[[Mapping[int, int], OwedNodes], None] = lambda _waits, _owed: None,
) -> Run:
    """`policy` and `count` only name the run. Its `groups` are `by` namespace, queue or size.

    `on_end` gets the microseconds that each job has waited until its start, by its index in `load.jobs`.
    """
    load = load if config.gpu is not None else without_loose_gangs(load)
    running = _Running(load, nodes, config)
    arrivals = enumerate(zip(map(_as_it_comes, load.jobs), load.gpus(), strict=True))
    for number, (job, gpus) in sorted(arrivals, key=lambda each: each[1][0].submitted_us):
        # Nothing is decided before the Pods that are in place have taken their nodes.
        if job.submitted_us > load.begin_us or (job.submitted_us == load.begin_us and not job.is_in_place):
            await_arrival(running.advance, running.cluster, job.submitted_us)
        running.submit(job, number, gpus)
    gpu_use = running.gpu_use()
    running.advance(None)
    on_end({number: wait for number, (wait, _) in running.waits.items()}, running.owed)
    jobs = sum(not job.is_in_place for job in load.jobs)
    return Run(
        policy=policy,
        nodes=count,
        jobs=jobs,
        never_started=jobs - len(running.waits),
        gpu_use=gpu_use,
        wait_seconds=wait_seconds(list(running.waits.values())),
        groups=groups_of(load, {number: wait for number, (wait, _) in running.waits.items()}, by),
        attempts=running.attempts + running.worker.skipped,
        preemptions=running.preemptions,
        pod_waits=running.owed.waits([job.name for job in load.jobs]),
    )


def _as_it_comes(job: Job) -> Job:
    if job.workload is None or was_admitted(job):
        return job
    return msgspec.structs.replace(job, submitted_us=job.created_us)


class _Running:
    def __init__(self, load: Load, nodes: Sequence[Node], config: ev.SchedulerConfigured) -> None:
        self.waits: dict[int, tuple[int, int]] = {}
        """The microseconds and the GPUs of each job that has started, by its number."""
        self.attempts = self.preemptions = 0
        self.owed = OwedNodes()
        self._chosen: set[str] = set()
        """The nodes to which this run has bound a Pod."""
        self._admissions = Admissions(load)
        self._templates = self._admissions.templates
        self._active: dict[int, _Active] = {}
        self._clock = VirtualClock(load.begin_us)
        self.cluster = cluster = UnloggedCluster(self._clock)
        self.worker = SkippingWorker(cluster)
        self._pods: dict[str, tuple[_Active, Pods]] = {}
        self._on_nodes: dict[str, int] = {}
        """The GPUs of each Pod that has a node and has not ended."""
        self._next: list[ev.Payload] = []
        """What follows from the last events: ended jobs go, and victims come back."""
        self._later: list[tuple[int, int, int, _Active]] = []
        """A heap of the later Pods to make: when, the number of their job, and their index in it."""
        self._group_names: dict[str, str] = {}
        self._jobs_in: Counter[str] = Counter()
        """How many jobs in the State have each group, by its name."""
        self._used = self._gpu_us = 0
        self._first_us: int | None = None
        self._begin_us = self._counted_us = load.begin_us
        cluster.append([config.for_scheduler(DEFAULT_SCHEDULER)])
        cluster.append([ev.NodeAdded(key=node.name, object=msgspec.Raw(node.manifest)) for node in nodes])
        daemons = [(node.name, each) for node in nodes for each in node.daemons]
        for number, (node, template) in enumerate(daemons):
            cluster.append([self._pod(f"daemon-{number}", Pods(template, node=node), None)])
        cluster.listen(self._observe)

    def advance(self, until: int | None) -> None:
        """Do all that is due up to `until`; with None, until nothing more would happen."""
        worker, clock = self.worker, self._clock
        while True:
            if (due := self._admissions.next_due()) is not None and due <= clock.now():
                self._follow_kueue()
            while worker.step():
                self._append_next()
            due = earliest(worker.next_due(), self._admissions.next_due())
            if self._later and self._later[0][0] <= clock.now():
                self._add_later_pods()
                continue
            if self._later and (due is None or self._later[0][0] < due):
                due = self._later[0][0]
            if until is not None and (due is None or due > until):
                clock.advance_to(until)
                return
            if due is None:
                return
            clock.advance_to(due)

    def submit(self, job: Job, number: int, gpus: int) -> None:
        since = max(job.submitted_us, self._begin_us) - job.delay_us  # no run can shorten the wait before it
        active = self._active[number] = _Active(job, number, gpus, [], [], job.needs, 0, since)
        if job.is_in_place:
            self.owed.start(number, self._clock.now())
            self._has_nodes(active)
        elif self._first_us is None:
            self._first_us = self._counted_us = self._clock.now()
        if not self._admissions.must_wait(job, number):
            self._create(active)

    def _follow_kueue(self) -> None:
        self.worker.let_nodes_act()  # a job that ends now is no victim
        self._append_next()
        for number, admitted in self._admissions.act(self._clock.now()):
            active = self._active[number]
            if admitted is None:
                self._evict(active)
            else:
                active.job = admitted
                self._create(active)

    def _evict(self, active: _Active) -> None:
        self._count_preemption(active)
        self._count_use()
        for key in active.pods:
            self._pods.pop(key, None)
            self._used -= self._on_nodes.pop(key, 0)
            self.owed.settle(key, self._clock.now())
        if active.job.later:
            self._later = [each for each in self._later if each[-1] is not active]
            heapify(self._later)
        active.lacks = active.job.needs or sum(each.count for each in active.job.pods)
        self.owed.owe(active.number, active.number, self._clock.now())
        self._delete(self.cluster.state, active)
        self._append_next()

    def _count_preemption(self, active: _Active) -> None:
        self.preemptions += active.preempted_us != self._clock.now()
        active.preempted_us = self._clock.now()

    def _append_next(self) -> None:
        if self._next:
            payloads, self._next = self._next, []
            self.cluster.append(payloads)

    def _create(self, active: _Active) -> None:
        job, number = active.job, active.number
        active.left = sum(each.count for each in job.later)
        payloads: list[ev.Payload] = []
        for index, group in enumerate(job.groups):
            name = f"{number}-{index}"
            name = name if group.uid is None else self._group_names.setdefault(group.uid, name)
            active.groups.append(name)
            self._jobs_in[name] += 1
            if self._jobs_in[name] > 1:
                continue
            manifest = _manifest(name, template := self._templates[group.template], {})
            if group.parent is not None:
                parent = {"parentCompositePodGroupName": active.groups[group.parent]}
                manifest["spec"] = {**msgspec.json.decode(template.spec), **parent}
            fields: dict[str, Any] = {
                "key": f"{job.namespace}/{name}",
                "object": msgspec.Raw(_encode(manifest)),
            }
            payloads.append(ev.PAYLOADS[f"{group.kind}Added"](**fields))
        for pods in job.pods:
            payloads += (self._member(active, pods) for _ in range(pods.count))
            if pods.node is not None:  # the next Pods must see that these take room
                self.cluster.append(payloads)
                payloads = []
        self.cluster.append(payloads)

    def gpu_use(self) -> float | None:
        """The share of all GPU time that Pods used, from the first submission until now."""
        totals = self.cluster.state.nodes.totals()
        offered = gpu_devices_in((name, has) for name, (has, _) in totals.items())
        self._count_use()
        all_us = offered * (self._clock.now() - (self._first_us or 0))
        return round(self._gpu_us / all_us, 3) if all_us else None

    def _add_later_pods(self) -> None:
        _, _, index, active = heappop(self._later)
        pods = active.job.later[index]
        active.left -= pods.count  # they were counted from the beginning, so that their job stays
        self.cluster.append([self._member(active, pods) for _ in range(pods.count)])

    def _member(self, active: _Active, pods: Pods) -> ev.PodAdded:
        group = None if pods.group is None else f"{active.job.namespace}/{active.groups[pods.group]}"
        added = self._pod(f"{active.number}-{len(active.pods)}", pods, group)
        self._pods[added.key] = active, pods
        active.pods.append(added.key)
        active.left += 1
        if added.node is None and (pods.had_node or pods.node is not None):
            self.owed.owe(added.key, active.number, self._clock.now())
        return added

    def _pod(self, name: str, pods: Pods, group: str | None) -> ev.PodAdded:
        """The event that adds one of `pods` under `name`.

        A Pod that was running already keeps its recorded node if it can. Otherwise it is added as pending,
        with the run time that it has left.
        """
        template, run_us = self._templates[pods.template], pods.run_us
        node = pods.node if pods.node is not None and self._can_keep(pods.node, template) else None
        if node is None and pods.started_us is not None and run_us is not None:
            run_us = max(run_us - (self._clock.now() - pods.started_us), 0)
        manifest = _manifest(name, template, {} if run_us is None else {RUN_SECONDS: str(run_us // SECOND)})
        if node is not None:
            manifest["status"] = {
                "phase": "Running",
                "startTime": rfc3339(pods.started_us or self._clock.now()),
            }
        return ev.PodAdded(
            key=f"{template.namespace}/{name}", group=group, node=node, object=msgspec.Raw(_encode(manifest))
        )

    def _can_keep(self, node: str, template: Template) -> bool:
        """Whether the run has `node`, and has not given away the capacity for a Pod of `template`."""
        nodes = self.cluster.state.nodes
        if node not in self._chosen:
            return node in nodes
        free, requests = nodes.free(node), read_template(template.spec).shape.requests
        return all(int(amount) <= free.get(name, 0) for name, amount in requests)

    def _observe(self, state: State, events: Sequence[ev.Event]) -> None:
        for event in events:
            match event.payload:
                case ev.PodUpdated(key=key) if key in self._on_nodes and state.pods[key].terminal:
                    self._ended(state, key)
                case ev.PodBound(pod=key, node=node):
                    self._chosen.add(node)
                    self._keep_run_time(state, key)
                    self._take(state, key)
                case ev.GroupAttempted():
                    self.attempts += 1
                case ev.PodAdded(key=key, node=str()):
                    self._take(state, key)
                case ev.PodEvicted(pod=key, released=released):
                    if key in self._pods and not released:
                        self._count_preemption(self._pods[key][0])
                    # The kubelet reads it when the grace period is over.
                    self.cluster.manifests[state.pods[key].manifest] = self._victim(state, key)
                case ev.PodDeleted(key=key) if key in self._on_nodes:
                    active, pods = self._pods[key]
                    if active.lacks is not None:
                        active.lacks += 1
                    again = msgspec.structs.replace(pods, node=None, started_us=None, had_node=True)
                    self._next.append(self._member(active, again))
                    self._ended(state, key)
                case _:
                    pass

    def _victim(self, state: State, key: str) -> msgspec.Raw:
        pod = state.pods[key]
        metadata = {"name": pod.name, "namespace": pod.namespace, "uid": pod.uid}
        return msgspec.Raw(_encode({"metadata": metadata, "spec": {"nodeName": pod.node}}))

    def _take(self, state: State, key: str) -> None:
        self._count_use()
        self._on_nodes[key] = gpus = gpu_devices_in(state.pods[key].spec.shape.requests)
        self._used += gpus
        self.owed.settle(key, self._clock.now())
        active, _ = self._pods[key]
        if active.lacks is not None:
            active.lacks -= 1
            if active.job.workload is not None and active.job.workload.starts_together:
                self._start_together(state, active, key)
            if not active.lacks:
                if active.since_us is not None:
                    self.waits[active.number] = self._clock.now() - active.since_us, active.gpus
                    self.owed.start(active.number, self._clock.now())
                self._has_nodes(active)

    def _start_together(self, state: State, active: _Active, key: str) -> None:
        """The Pod `key` has got its node. Its run time begins when the last Pod of its job has one, too."""
        if active.lacks:
            if self._pods[key][1].node is None:
                state.pod_to_change(key).run_us = None
            return
        for other in (each for each in active.pods if each in self._on_nodes):
            pod, run_us, now = state.pods[other], self._pods[other][1].run_us, self._clock.now()
            if pod.run_us is None and run_us is not None:
                state.pod_to_change(other).run_us = now + run_us - (pod.started_us or now - now % SECOND)
                if pod.started_us is not None:  # the kubelet plans its end at the next event
                    status = {"phase": "Running", "startTime": rfc3339(pod.started_us)}
                    self._next.append(ev.PodUpdated(key=other, status=msgspec.Raw(_encode(status))))

    def _has_nodes(self, active: _Active) -> None:
        active.lacks = active.since_us = None
        self.owed.settle(active.number, self._clock.now())
        for index, pods in enumerate(active.job.later):
            heappush(self._later, (self._clock.now() + pods.after_us, active.number, index, active))

    def _keep_run_time(self, state: State, key: str) -> None:
        _, pods = self._pods[key]
        if pods.is_measured and pods.run_us is not None and pods.node is None:
            # The annotation and the time of the start have whole seconds, which would shorten a short job.
            state.pod_to_change(key).run_us = pods.run_us + self._clock.now() % SECOND

    def _ended(self, state: State, key: str) -> None:
        self._count_use()
        self._used -= self._on_nodes.pop(key)
        active, _ = self._pods.pop(key)
        active.left -= 1
        if not active.left:
            del self._active[active.number]
            self._admissions.finish(active.number, self._clock.now())
            self._delete(state, active)

    def _delete(self, state: State, active: _Active) -> None:
        """Delete the Pods of the job `active`, and its groups unless another job has them too."""
        for pod in filter(None, map(state.pods.get, active.pods)):
            self._next.append(ev.PodDeleted(key=pod.key, uid=pod.uid, group=pod.group, node=pod.node))
        while active.groups:
            name, group = active.groups.pop(), active.job.groups[len(active.groups)]
            self._jobs_in[name] -= 1
            if not self._jobs_in[name]:
                del self._jobs_in[name]
                gone = ev.PodGroupDeleted if group.kind == POD_GROUP else ev.CompositePodGroupDeleted
                self._next.append(gone(key=f"{active.job.namespace}/{name}", uid=name))

    def _count_use(self) -> None:
        now = self._clock.now()
        if self._first_us is not None:
            self._gpu_us += self._used * (now - self._counted_us)
        self._counted_us = now


def _manifest(name: str, template: Template, annotations: dict[str, str]) -> dict[str, Any]:
    metadata = {
        "name": name,
        "namespace": template.namespace,
        "uid": name,
        "labels": dict(template.labels),
        "annotations": {**dict(template.annotations), **annotations},
    }
    return {"metadata": metadata, "spec": msgspec.Raw(template.spec)}
