"""The load of a store: its jobs as they were submitted, and how long they waited and ran.

A job is a lone Pod, or the members that a gang had when it started. It is submitted when it could first be
tried. The successors of members that have ended only make it run longer. Other later members are lone Pods.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from statistics import median_low
from typing import Any, Final

import msgspec

from ganger.domain.kube.profile import DEFAULT_PROFILE, DEFAULT_SCHEDULER
from ganger.domain.kube.readable_amounts import gpus_in
from ganger.domain.kube.times import SECOND
from ganger.domain.log import events as ev
from ganger.domain.log.envelope import canonical
from ganger.domain.log.upcasters import CURRENT
from ganger.domain.state import objects
from ganger.domain.state.deadlines import longest_run
from ganger.domain.state.reducer import fold
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import (
    FOLLOWERS,
    KAI_PREFERRED,
    PREFERRED_TOPOLOGY,
    REQUIRED_TOPOLOGY,
    SYSTEM,
)
from ganger.queries.times.moments import Moment
from ganger.replay.planning.load import Group, Job, Load, Node, Pods, Templates
from ganger.worker.cluster import Cluster, first_state

_NOT_OF_A_POD: Final = (
    "nodeName",
    "schedulerName",
    "schedulingGates",
    "schedulingGroup",
    "volumes",
    "workloadRef",
)
_NOT_OF_A_GROUP: Final = (FOLLOWERS, "parentCompositePodGroupName", "resourceClaims")
_OF_NODES: Final = ("DaemonSet", "Node")
"""The owners of Pods that come with a node."""
_QUEUES: Final = {"kueue.x-k8s.io": "Kueue", "volcano.sh": "Volcano", "run.ai": "KAI"}
"""By how the API groups of their objects end."""
_WITHOUT_LIKE_S: Final = 3600
_SEEN_LATE: Final = 5 * SECOND
"""A creationTimestamp has whole seconds. The log's own time is better, unless a list found the Pod later."""


@dataclass(eq=False, slots=True)
class _Life:
    """A Pod, as it was when it was last seen. `template` is None for one that a run cannot have.

    `group` stays when a terminating Pod leaves its gang. `leads_in` is the label of a leader's own domain.
    """

    pod: objects.Pod
    template: int | None
    is_of_node: bool
    is_extra: bool = False
    ready_us: int | None = None
    bound_us: int | None = None
    ended_us: int | None = None
    job: "_Seen | None" = None
    group: str | None = None
    leads_in: str | None = None
    limit_s: int | None = None
    """The shortest of its deadlines, also of its Job and its Workload, which a run does not have."""


@dataclass
class _Seen:
    """A job. `groups` are those of its tree when it started, or was last seen waiting."""

    name: str
    members: list[_Life] = field(default_factory=list)
    later: list[_Life] = field(default_factory=list)
    groups: dict[str, tuple[objects.Group, int]] = field(default_factory=dict)
    ready_us: int | None = None
    started_us: int | None = None
    awaited: int = 0
    """How many members it has once its leaders' followers are made."""

    def take(self, life: _Life) -> bool:
        """Make it a member, or the successor of one. False if it comes after the start and follows none."""
        if self.started_us is None or life.bound_us is not None:
            if life.job is not None and life in life.job.members:  # its gang was seen after it
                life.job.members.remove(life)
            self.members.append(life)
        elif self.running() < len(self.members):
            self.later.append(life)
        else:
            return False
        life.job = self
        return True

    def running(self) -> int:
        lives = (*self.members, *self.later[-len(self.members) :])
        return sum(each.ended_us is None and each.pod.deletion is None for each in lives)


def load_of_store(cluster: Cluster, since: Moment | None, until: Moment | None) -> Load:
    """The jobs that ran or waited at `since`, and those submitted up to `until`, with their later ends."""
    state = first_state(cluster.log) if since is None else cluster.state_at(since.position)
    reading = _Reading(cluster, state, None if until is None else until.now)
    begin = since.now if since is not None and since.position else state.at
    for stored in cluster.log.read(state.position, cluster.state.position):
        event = CURRENT.event(stored.type, stored.line)
        begin = begin or event.at
        reading.see(event)
    return reading.load(begin)


class _Reading:
    def __init__(self, cluster: Cluster, state: State, until: int | None) -> None:
        self._cluster, self._state, self._until = cluster, state, until
        self._templates = Templates()
        self._group_templates: dict[int, int] = {}
        self._lives: dict[str, _Life] = {}
        """Of the Pods that have not ended, by key."""
        self._jobs: dict[str, _Seen] = {}
        """By the uid of the Pod or the root group."""
        self._orphans: set[str] = set()
        self._nodes: list[tuple[str, int]] = []
        self._daemons: dict[str, list[int]] = {}
        self._has_volumes = self._has_domains = self._nodes_changed = False
        alive = [pod for pod in state.pods.values() if not pod.terminal]
        manifests = cluster.manifests_at([pod.manifest for pod in alive])
        for pod in sorted(alive, key=lambda pod: pod.arrival):
            self._add(pod, manifests[pod.manifest], pod.queued_us)

    def see(self, event: ev.Event) -> None:
        payload, state = event.payload, self._state
        if isinstance(payload, ev.NodeDeleted) or (
            self._until is not None and event.at > self._until >= state.at
        ):
            self._keep_nodes()
        fold(state, (event,))
        match payload:
            case ev.PodAdded() if not state.pods[payload.key].terminal:
                self._add(state.pods[payload.key], msgspec.json.decode(payload.object), event.at)
            case ev.PodUpdated(key=key) | ev.PodDeleted(key=key):
                self._follow(key, event.at, payload.object if isinstance(payload, ev.PodUpdated) else None)
            case ev.PodBound(pod=key) | ev.PodPlaced(pod=key):
                self._follow(key, event.at)
            case ev.Added() | ev.Updated() if (kind := ev.kind_of(payload)).endswith("PodGroup"):
                for leaf in state.leaves_of(kind, payload.key):
                    members = state.members_of(leaf)
                    for key in (*members.bound, *members.pending, *members.foreign):
                        self._follow(key, event.at)
            case ev.NodeAdded() | ev.NodeDeleted() if self._jobs:
                self._nodes_changed = True
            case _:
                pass

    def _keep_nodes(self) -> None:
        """A run has the nodes of the moment with the most, since an autoscaler takes idle ones away."""
        state = self._state
        if len(state.node_records) > len(self._nodes) and (self._until is None or state.at <= self._until):
            self._nodes = [(name, record.manifest) for name, record in state.node_records.items()]
            self._daemons = {}
            for life in self._lives.values():
                if life.is_of_node and life.pod.node is not None and life.template is not None:
                    self._daemons.setdefault(life.pod.node, []).append(life.template)

    def _add(self, pod: objects.Pod, manifest: dict[str, Any], at: int) -> None:
        owners = manifest["metadata"].get("ownerReferences") or ()
        is_of_node = any(each.get("kind") in _OF_NODES for each in owners)
        life = self._lives[pod.key] = _Life(pod, self._template_of(pod, manifest), is_of_node)
        self._has_volumes |= pod.spec.volumes is not None
        if pod.node is not None:
            life.bound_us = at if pod.started_us is None else pod.started_us
        elif not pod.spec.gates:
            life.ready_us = pod.created_us if pod.created_us < at - _SEEN_LATE else at
        self._follow(pod.key, at)

    def _template_of(self, pod: objects.Pod, manifest: dict[str, Any]) -> int | None:
        notes = (KAI_PREFERRED, PREFERRED_TOPOLOGY, REQUIRED_TOPOLOGY)
        return None if pod.spec.entries else self._templates.of(manifest, without=_NOT_OF_A_POD, notes=notes)

    def _follow(self, key: str, at: int, manifest: object = None) -> None:
        """Note what has become of the Pod `key`, and of its job."""
        life, pod = self._lives.get(key), self._state.pods.get(key)
        if life is None:
            return
        self._note_limit(life)
        if pod is None or pod.terminal:
            life.ended_us = at
            del self._lives[key]
            return
        if life.bound_us is None and isinstance(manifest, msgspec.Raw):  # such as a selector from a queue
            life.template = self._template_of(pod, msgspec.json.decode(manifest))
        life.pod = pod
        if life.ready_us is None and life.bound_us is None and not pod.spec.gates:
            life.ready_us = at
        if life.bound_us is None and pod.bound_to is not None:
            life.bound_us = at
            self._keep_in_domain(life, pod.bound_to)
        if pod.group is None and life.group is not None:
            return
        life.group = pod.group
        if not life.is_of_node and (life.job is None or life.job.started_us is None):
            self._follow_job(life)

    def _note_limit(self, life: _Life) -> None:
        life.limit_s = longest_run(self._state, life.pod) or life.limit_s

    def _keep_in_domain(self, life: _Life, node: str) -> None:
        """The followers of a leader select the domain of its node. So in a run, it has to go there too."""
        key, nodes = life.leads_in, self._state.nodes
        if key is not None and node in nodes and (domain := nodes.facts(node).labels.get(key)) is not None:
            manifest = self._cluster.manifest_at(life.pod.manifest)
            selector = {**(manifest["spec"].get("nodeSelector") or {}), key: domain}
            spec = {**manifest["spec"], "nodeSelector": selector}
            life.template = self._template_of(life.pod, {**manifest, "spec": spec})
            self._has_domains = True

    def _follow_job(self, life: _Life) -> None:
        state, pod = self._state, life.pod
        groups: Sequence[objects.Group] = ()
        if pod.group is not None and not life.is_extra:
            chain = state.root_of(pod.group)
            if chain.root is None:
                if life.job is None:
                    self._orphans.add(pod.uid)
                return
            groups = chain.groups[::-1]
        self._orphans.discard(pod.uid)
        first = groups[0] if groups else pod
        job = self._jobs.get(first.uid) or self._jobs.setdefault(first.uid, _Seen(first.subject))
        if life.job is not job and not job.take(life):
            life.is_extra = True
            self._follow_job(life)
            return
        for group in groups:
            if job.started_us is None or group.subject not in job.groups:
                job.groups[group.subject] = group, self._group_template(group)
        if groups and (followers := groups[-1].followers_of(pod)) is not None:
            life.leads_in, job.awaited = followers.topology_key, groups[-1].min_count
        is_complete = job.ready_us is None and (not groups or job.awaited or state.forest.ready(groups[0]))
        if is_complete and all(each.ready_us is not None or each.ended_us for each in job.members):
            job.ready_us = max(each.ready_us or 0 for each in job.members)
        if job.started_us is None and life.bound_us is not None:
            job.started_us = life.bound_us if not groups or state.has_minimum(groups[0]) else None

    def _group_template(self, group: objects.Group) -> int:
        if group.manifest not in self._group_templates:
            manifest = self._cluster.manifest_at(group.manifest)
            manifest["metadata"].pop("labels", None)
            self._group_templates[group.manifest] = self._templates.of(
                manifest, without=_NOT_OF_A_GROUP, notes=(SYSTEM,)
            )
        return self._group_templates[group.manifest]

    def load(self, begin: int) -> Load:
        self._keep_nodes()
        for life in self._lives.values():  # a list can have a Job after its Pods
            self._note_limit(life)
        seen = [job for job in self._jobs.values() if job.members]
        usual = _UsualRunTimes(seen)
        left_out = Counter({"are Pods of a group that does not exist": len(self._orphans)})
        jobs = []
        for job in seen:
            running = [
                each.bound_us for each in job.members if each.ready_us is None and each.bound_us is not None
            ]
            submitted = max(running) if running else job.ready_us
            if submitted is None or len(job.members) < job.awaited:
                left_out["never had all their Pods, or kept their gates"] += 1
            elif any(each.template is None for each in job.members):
                left_out["claim devices"] += self._until is None or submitted <= self._until
            elif self._until is None or submitted <= self._until:
                jobs.append(self._job(job, submitted, begin, usual, is_in_place=bool(running)))
        manifests = self._cluster.manifests_at([position for _, position in self._nodes])
        return Load(
            begin_us=begin,
            nodes=tuple(
                Node(name, canonical(manifests[position]), tuple(self._daemons.get(name, ())))
                for name, position in self._nodes
            ),
            templates=tuple(self._templates),
            jobs=tuple(sorted(jobs, key=lambda job: job.submitted_us)),
            is_recorded=True,
            left_out=+left_out,
            limits=tuple(self._limits()),
        )

    def _job(
        self, job: _Seen, submitted: int, begin: int, usual: "_UsualRunTimes", *, is_in_place: bool
    ) -> Job:
        numbers = {subject: number for number, subject in enumerate(job.groups)}
        groups = tuple(
            Group(template, group.kind, numbers.get(f"{objects.COMPOSITE}/{group.above}"))
            for group, template in job.groups.values()
        )
        ends = [each.ended_us for each in job.later]
        pods: Counter[Pods] = Counter()
        for life in job.members:
            assert life.template is not None
            if life.ended_us is not None and life.bound_us is None and job.started_us is not None:
                continue  # it was taken back before its gang started
            is_there = is_in_place and life.ready_us is None
            run_us = usual.of(life, [life.ended_us, *ends], self._state.at)
            group = numbers.get(f"{objects.POD_GROUP}/{life.group}")
            node, since = (life.pod.node, life.bound_us) if is_there else (None, None)
            template = life.template
            if (limit_s := life.limit_s) is not None:
                if life.pod.run_us is None and life.bound_us and life.ended_us and run_us:
                    # What it was seen to run is not cut short: that includes its stop, and its successors.
                    limit_s = max(limit_s, run_us // SECOND + 1)
                template = self._templates.with_deadline(template, limit_s)
            pods[Pods(template, 1, run_us, group, node, since, life.pod.run_us is None)] += 1
        waited = (
            None if job.started_us is None or is_in_place else max(job.started_us - max(submitted, begin), 0)
        )
        counted = tuple(msgspec.structs.replace(each, count=count) for each, count in pods.items())
        return Job(job.name, submitted, counted, groups, waited)

    def _limits(self) -> list[str]:
        kinds = [kind for kind, some in self._state.read_objects.items() if some and "Queue." in kind]
        systems = sorted({name for end, name in _QUEUES.items() if any(kind.endswith(end) for kind in kinds)})
        return [
            *(f"the queues of {name}: in a run, only nodes keep a job waiting" for name in systems),
            *(["volumes: a Pod can go to any node"] if self._has_volumes else []),
            *(["exclusive topology: a job needs the racks that it had"] if self._has_domains else []),
            *(
                ["nodes that came and went: a run has the most that there were"]
                if self._nodes_changed
                else []
            ),
        ]


class _UsualRunTimes:
    """The median run time of the Pods that ended: of the same spec, else with as many GPUs, else of all."""

    def __init__(self, jobs: list[_Seen]) -> None:
        times: dict[object, list[int]] = {}
        for life in (each for job in jobs for each in job.members):
            if life.bound_us is not None and life.ended_us is not None:
                for like in _likes(life):
                    times.setdefault(like, []).append(life.ended_us - life.bound_us)
        self._medians = {like: median_low(each) for like, each in times.items()}

    def of(self, life: _Life, ends: list[int | None], now: int) -> int | None:
        """For how long it runs; None: for ever. `ends` are its own and those of later members."""
        if life.pod.run_us is not None:
            return life.pod.run_us
        if life.bound_us is not None and None not in ends:
            return max(end or 0 for end in ends) - life.bound_us
        if not life.pod.spec.ends and life.ended_us is None:
            return None
        usual = next(
            (self._medians[each] for each in _likes(life) if each in self._medians), _WITHOUT_LIKE_S * SECOND
        )
        return max(usual, 0 if life.bound_us is None else now - life.bound_us)


def _likes(life: _Life) -> tuple[object, ...]:
    shape = life.pod.spec.shape
    return shape, gpus_in(shape.requests), None


def config_of_store(state: State) -> ev.SchedulerConfigured:
    """How the cluster decides, for Pods that name no scheduler. Of another scheduler, a log knows nothing."""
    if state.others_decide:
        return ev.SchedulerConfigured()
    profile = state.config.profile((state.schedules or state.config.scheduler_names)[0])
    profiles = () if profile == DEFAULT_PROFILE else (profile,)
    return msgspec.structs.replace(state.config, scheduler_names=(DEFAULT_SCHEDULER,), profiles=profiles)
