"""A load: the nodes and jobs that `ganger plan` simulates. It is small, since every run gets a copy."""

from collections import Counter
from collections.abc import Iterator, Mapping
from fractions import Fraction
from itertools import compress
from typing import Any

import msgspec
from msgspec.structs import replace

from ganger.domain.errors import GangerError
from ganger.domain.events import Event, NodeAdded
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.nodes.eligibility import fits_if_empty
from ganger.domain.objects import SchedulingSpec
from ganger.domain.reducer import fold
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import parse_pod_template_spec, read_node
from ganger.interpreting.gpus.cards import Gpus
from ganger.interpreting.gpus.counts import GpuCounts
from ganger.interpreting.quota.objects import KueuePodSet
from ganger.simulate.traces import NAMESPACE, Trace
from ganger.worker.clocks import VIRTUAL_START_US

_NEVER_STARTED = "never started in the trace"


class CannotPlan(GangerError):
    """An error for input or options with which `ganger plan` cannot simulate."""


class LoadTemplate(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A template shared by identical Pods or groups: everything but their names. `spec` is JSON."""

    spec: bytes
    namespace: str = NAMESPACE
    labels: tuple[tuple[str, str], ...] = ()
    annotations: tuple[tuple[str, str], ...] = ()


class LoadPods(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A set of `count` identical Pods of a simulated job. If `run_us` is None, they never end.

    `group` indexes their PodGroup in the job. If `node` is set, they have been running there since
    `started_us`. The run time counts from the binding if `is_measured` is set, else from the whole second
    before it. Pods that a job adds later are created `after_us` after the job got its nodes.
    """

    template: int
    count: int = 1
    run_us: int | None = None
    group: int | None = None
    node: str | None = None
    started_us: int | None = None
    is_measured: bool = False
    after_us: int = 0
    had_node: bool = False
    """Whether they had a node in the real log."""


class LoadGroup(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A PodGroup of a simulated job. `template` and `parent` are indexes of its template and parent.

    Jobs whose groups have the same `uid` are in one gang.
    """

    template: int
    kind: str = POD_GROUP.name
    parent: int | None = None
    uid: str | None = None


class LoadWorkload(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The Kueue Workload of a simulated job. If `pod_sets` is empty, they are derived from its Pods.

    `local_queue` is in the job's namespace. If it is empty, `LoadJob.queue` names the ClusterQueue directly.
    """

    local_queue: str = ""
    priority: int = 0
    pod_sets: tuple[KueuePodSet, ...] = ()
    starts_together: bool = False
    """Whether the run time of its Pods counts only from when all that it needs have nodes."""
    is_loose: bool = False
    """Whether it is no gang under `kube-scheduler`, which knows no Workload and binds each Pod that fits."""
    reclaims: bool = True
    """Whether Pods that have ended return their quota before the job has ended."""
    create_us: int | None = None
    release_us: int | None = None
    """Its own `KueueDelays`, where the record has them."""


class KueueChange(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A new version of a Kueue object or a Namespace from a time on. `manifest` is JSON; None: deleted."""

    at_us: int
    kind: str
    key: str
    manifest: bytes | None


class KueueDelays(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The delays of the steps of Kueue and of the job controllers."""

    admit_us: int = 0
    """From the creation of a job until Kueue sees it."""
    create_us: int = 0
    """From its admission until its Pods exist."""
    release_us: int = 0
    """From the end of its Pods until its quota is free."""
    evict_us: int = 0
    """From its eviction until its Pods are gone and its quota is free."""
    requeue_us: int = 0
    """From when quota is free until Kueue tries the Workloads again that it has put aside."""


class LoadJob(msgspec.Struct, frozen=True, array_like=True, gc=False, kw_only=True):
    """A job to simulate, as `ganger report` defines a job. In `groups`, parents precede their children.

    All `pods` are submitted at once, when the job first became schedulable. Its wait begins `delay_us`
    earlier, while its Pods were created or gated, and ends when the number of bound Pods reaches `needs`. The
    Pods in `later` are created after that. `waited_us` is the real wait; None if unknown or if it never
    started.

    A job with a Kueue `workload` is submitted, and starts to wait, at its creation. If a job ended without
    starting, `deleted_after_us` is the time from its submission to its end.
    """

    name: str
    namespace: str
    queue: str = ""
    created_us: int
    submitted_us: int
    delay_us: int = 0
    pods: tuple[LoadPods, ...]
    needs: int
    later: tuple[LoadPods, ...] = ()
    groups: tuple[LoadGroup, ...] = ()
    waited_us: int | None = None
    workload: LoadWorkload | None = None
    deleted_after_us: int | None = None

    @property
    def is_already_running(self) -> bool:
        """True if the job ran before the load began. It uses capacity, and its wait does not count."""
        return sum(each.count for each in self.pods if each.node is not None) >= self.needs


class NodeChange(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A node's new JSON `manifest` (None: deleted) from a time on, and how many `pods` it had then."""

    at_us: int
    manifest: bytes | None
    pods: int = 0


class LoadNode(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A node to simulate: its usual JSON manifest, and the templates of its static and DaemonSet Pods.

    With a `history`, the node exists only from its first change on. Without one, it always exists, unchanged.
    """

    name: str
    manifest: bytes
    daemons: tuple[int, ...] = ()
    history: tuple[NodeChange, ...] = ()


class Load(msgspec.Struct, frozen=True, kw_only=True):
    """The nodes and jobs to simulate. `jobs` are sorted by submission; some exist before `begin_us`.

    `left_out` counts the excluded jobs by reason. `limits` are sentences on what is not simulated.
    """

    begin_us: int
    nodes: tuple[LoadNode, ...]
    templates: tuple[LoadTemplate, ...]
    jobs: tuple[LoadJob, ...]
    has_made_nodes: bool = False
    """Whether `nodes` are those of `--node`, whose labels are not known."""
    is_recorded: bool = False
    left_out: dict[str, int] = {}
    left_out_without_gpus: dict[str, int] = {}
    """How many of `left_out` are known to need no GPUs, by the same reasons. A goal doubts all others."""
    with_fractions: int = 0
    """So many jobs ask for a part of a GPU by an annotation. In a run they have no GPUs."""
    end_us: int | None = None
    """The end of the record. A job that had not started by then has waited at least so long."""
    limits: tuple[str, ...] = ()
    queues: tuple[KueueChange, ...] = ()
    """In the order of time. Without any, no job waits for admission."""
    fair_sharing: bool = False
    delays: KueueDelays = KueueDelays()
    gpu_resources: tuple[str, ...] = ()
    """The cluster's setting `gpuResources`."""

    def pod_shapes_by_template(self) -> dict[int, PodShape]:
        return {number: spec.shape for number, spec in self._pod_specs_by_template().items()}

    def highest_priority(self) -> int:
        numbers = {each.template for job in self.jobs for each in (*job.pods, *job.later)}
        numbers.update(each.template for job in self.jobs for each in job.groups)
        specs = {self.templates[each].spec for each in numbers}
        return max((msgspec.json.decode(each).get("priority") or 0 for each in specs), default=0)

    def _pod_specs_by_template(self) -> dict[int, SchedulingSpec]:
        numbers = sorted({each.template for job in self.jobs for each in (*job.pods, *job.later)})
        read = {
            spec: parse_pod_template_spec(spec) for spec in {self.templates[each].spec for each in numbers}
        }
        return {each: read[self.templates[each].spec] for each in numbers}

    def gpus_per_job(self) -> Iterator[Gpus]:
        """Yield the GPUs that each job requests, in cards. A slice counts as its share of a card."""
        added = (NodeAdded(key=each.name, object=msgspec.Raw(each.manifest)) for each in self.nodes)
        fold(state := State(), [Event(position, 0, each) for position, each in enumerate(added, 1)])
        state.gpu_resources = self.gpu_resources
        counts = GpuCounts(state)
        of_pod = {
            n: counts.of_spec(self.templates[n].namespace, spec).own
            for n, spec in self._pod_specs_by_template().items()
        }
        return (sum(of_pod[each.template] * each.count for each in job.pods) for job in self.jobs)

    def has_gpus_per_job(self) -> Iterator[bool]:
        """Yield for each job whether any of its Pods requests GPUs, including Pods created later."""
        whole = tuple(replace(job, pods=(*job.pods, *job.later)) if job.later else job for job in self.jobs)
        return map(bool, replace(self, jobs=whole).gpus_per_job())

    def with_speedup(self, factor: int | Fraction) -> Load:
        """Return a copy in which arrivals and changes come `factor` times as fast; run times stay."""

        def scale_time(at: int) -> int:
            return at if at < self.begin_us else self.begin_us + (at - self.begin_us) // factor

        if self.jobs and scale_time(self.jobs[-1].submitted_us) > LATEST // 2:
            raise CannotPlan("--speedup is too small: the jobs would last for thousands of years")
        jobs = (
            replace(job, created_us=scale_time(job.created_us), submitted_us=scale_time(job.submitted_us))
            for job in self.jobs
        )
        queues = (replace(change, at_us=scale_time(change.at_us)) for change in self.queues)
        nodes = (
            replace(node, history=tuple(replace(each, at_us=scale_time(each.at_us)) for each in node.history))
            for node in self.nodes
        )
        return (
            self if factor == 1 else replace(self, jobs=tuple(jobs), queues=tuple(queues), nodes=tuple(nodes))
        )


class TemplateIndex(dict[LoadTemplate, int]):
    """Assigns each distinct template a number."""

    def __init__(self) -> None:
        self._in_order: list[LoadTemplate] = []

    def __missing__(self, template: LoadTemplate) -> int:
        self[template] = len(self)
        self._in_order.append(template)
        return self[template]

    def index_of_copy_with_deadline(self, number: int, seconds: int) -> int:
        template = self._in_order[number]
        spec = {**msgspec.json.decode(template.spec), "activeDeadlineSeconds": seconds}
        return self[replace(template, spec=canonical_json(spec))]

    def index_of_copy_without_labels(self, number: int, labels: set[str]) -> int:
        """Return the index of a copy of template `number` with `labels` removed from its nodeSelector."""
        spec = msgspec.json.decode((template := self._in_order[number]).spec)
        kept = {
            key: value for key, value in (spec.pop("nodeSelector", None) or {}).items() if key not in labels
        }
        return self[replace(template, spec=canonical_json({**spec, "nodeSelector": kept} if kept else spec))]

    def template_number_for(
        self, manifest: Mapping[str, Any], *, without: tuple[str, ...] = (), notes: tuple[str, ...] = ()
    ) -> int:
        """Return a manifest's template index, ignoring some spec fields. `notes` are annotations to copy."""
        metadata, spec = manifest["metadata"], manifest.get("spec", {})
        annotations = metadata.get("annotations") or {}
        return self[
            LoadTemplate(
                canonical_json({field: value for field, value in spec.items() if field not in without}),
                metadata["namespace"],
                tuple(sorted((metadata.get("labels") or {}).items())),
                tuple((name, annotations[name]) for name in notes if name in annotations),
            )
        ]


def load_of_trace(trace: Trace) -> Load:
    """Convert a trace to the nodes and jobs to simulate, preserving fractions of seconds."""
    templates, jobs = TemplateIndex(), []
    templates_by_key: dict[tuple[object, ...], tuple[int, tuple[LoadGroup, ...]]] = {}
    is_measured = any(job.submit_s % 1 or (job.duration_s or 0) % 1 for job in trace.jobs)
    for job in trace.jobs:
        if job.duration_s is None:
            continue
        run_us, pods = int(min(job.duration_s, job.limit_s or job.duration_s) * SECOND), []
        place = job.namespace, job.queue, job.gpu_models
        groups: tuple[LoadGroup, ...] = ()
        for count, requests in job.pod_counts_and_requests:
            like = (job.is_gang and job.min_count, job.limit_s, job.priority, place, *requests.items())
            if like not in templates_by_key:
                groups = (
                    (LoadGroup(templates.template_number_for(job.pod_group_manifest())),)
                    if job.is_gang
                    else ()
                )
                templates_by_key[like] = (
                    templates.template_number_for(
                        job.pod_manifest(job.name, requests), without=("schedulingGroup",)
                    ),
                    groups,
                )
            template, groups = templates_by_key[like]
            pods.append(LoadPods(template, count, run_us, 0 if groups else None, is_measured=is_measured))
        at = VIRTUAL_START_US + int(job.submit_s * SECOND)
        jobs.append(
            LoadJob(
                name=job.name,
                namespace=job.namespace,
                queue=job.cluster_queue or job.queue or "",
                created_us=at,
                submitted_us=at,
                pods=tuple(pods),
                needs=job.min_count if groups else 1,
                groups=groups,
                waited_us=None if job.wait_s is None else int(job.wait_s * SECOND),
                workload=None if job.cluster_queue is None else LoadWorkload(priority=job.priority),
            )
        )
    return Load(
        begin_us=VIRTUAL_START_US,
        nodes=tuple(LoadNode(each["metadata"]["name"], canonical_json(each)) for each in trace.nodes),
        templates=tuple(templates),
        jobs=tuple(jobs),
        is_recorded=any(job.waited_us is not None for job in jobs),
        left_out=+Counter({_NEVER_STARTED: len(trace.jobs) - len(jobs)}),
        left_out_without_gpus=+Counter(
            _NEVER_STARTED for job in trace.jobs if job.duration_s is None and job.needs_no_gpus
        ),
    )


def drop_jobs_fitting_no_node(load: Load) -> Load:
    """`load` without the jobs that have a Pod which fits no node. Raises CannotPlan if no job is left."""
    manifests = {each.manifest for node in load.nodes for each in node.history or (node,)}
    nodes = [read_node(msgspec.Raw(each)) for each in manifests if each is not None]
    shapes = load.pod_shapes_by_template()
    fitting = {shape for shape in set(shapes.values()) if any(fits_if_empty(node, shape) for node in nodes)}
    jobs: dict[bool, list[LoadJob]] = {True: [], False: []}
    for job in load.jobs:
        jobs[job.is_already_running or all(shapes[each.template] in fitting for each in job.pods)].append(job)
    left_out, without_gpus = dict(load.left_out), dict(load.left_out_without_gpus)
    if misfits := jobs[False]:
        with_gpus = list(compress(misfits, replace(load, jobs=tuple(misfits)).has_gpus_per_job()))
        reason = f"fit no node, such as {(with_gpus or misfits)[0].name}"
        left_out[reason], without_gpus[reason] = len(misfits), len(misfits) - len(with_gpus)
    if all(job.is_already_running for job in jobs[True]):
        reasons = "".join(f"; {count} {reason}" for reason, count in left_out.items())
        raise CannotPlan(f"no job to plan with was submitted in this time{reasons}")
    return replace(load, jobs=tuple(jobs[True]), left_out=left_out, left_out_without_gpus=without_gpus)
