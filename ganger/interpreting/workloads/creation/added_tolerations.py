"""The tolerations that an API server adds to Pods which request GPUs, or another extended resource.

Source: Kubernetes, the admission plugin ExtendedResourceToleration. No API says whether it is enabled, but
Pods show it: one has the plugin's toleration although the template of its job lacks it, and no Pod since
then is without it. Users write the same toleration by hand, so a Pod whose job was not read shows nothing.
Else, if a Pod lacks the toleration, the plugin is off. Without either sign, that is unknown.
"""

from collections import defaultdict
from collections.abc import Mapping
from functools import partial
from itertools import chain
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain.caches import bounded_cache
from ganger.domain.kube.job_indexes import JOB_NAME
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.taints import Taint, Toleration, is_taint_tolerated, parse_taint, parse_toleration
from ganger.domain.objects import Pod
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.state import State
from ganger.domain.state.totals import is_extended_resource
from ganger.interpreting.creation.containers import SIDES, containers_of, declared_requests_or_limits
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.jobs.reader import JobReader
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.read_kinds.node_pools import NODE_POOL
from ganger.interpreting.workloads.read_kinds.objects import manifests_of_kind

_EFFECT: Final = "NoSchedule"
_MANAGED_BY_KUEUE: Final = "kueue.x-k8s.io/managed"
"""Kueue adds the tolerations of a flavor to such a Pod, and not to its template."""
_MAX_JOBS: Final = 200
"""Only the templates of the jobs with the newest Pods are read."""


def added_tolerations(state: State, spec: Mapping[str, Any]) -> list[dict[str, str]]:
    """Return the tolerations that ExtendedResourceToleration would add to a Pod, if a taint needs them."""
    return [_toleration_for(resource) for resource in _auto_tolerated_resources(state, spec)]


def describe_added_tolerations(state: State, spec: Mapping[str, Any]) -> tuple[str, ...]:
    """Return a sentence for each toleration that the API server is assumed to add to a Pod.

    The sentences name no other Pod, so any tenant may read them.
    """
    return tuple(
        f"It is assumed that the cluster adds the toleration for {resource}:{_EFFECT} to Pods that request "
        f"{resource}, since another Pod has it although its template does not."
        for resource in _auto_tolerated_resources(state, spec)
    )


def has_resource_taints(state: State) -> bool:
    """Whether a node or a NodePool has a taint for which the plugin could add a toleration."""
    return any(_is_plugin_resource(key) for key in _no_schedule_taints(state))


def untolerated_resource_taints(state: State, shape: PodShape) -> list[Taint]:
    """Return the taints that a Pod would tolerate only with the plugin."""
    resources = (name for name, _ in shape.requests if _is_plugin_resource(name))
    taints = (taint for name in resources for taint in _no_schedule_taints(state).get(name, ()))
    return sorted(each for each in taints if not is_taint_tolerated(each, shape.tolerations))


def adds_toleration(state: State, resource: str, *, until: int) -> bool | None:
    """Whether the plugin is on, by the Pods that arrived up to the position `until`; None if unknown."""
    judge = partial(_judge_plugin, state, resource, until)
    return state.cached((__name__, resource), (state.position, until), judge)


def _is_plugin_resource(name: str) -> bool:
    return "/" in name and is_extended_resource(name)


def _toleration_for(resource: str) -> dict[str, str]:
    return {"key": resource, "operator": "Exists", "effect": _EFFECT}


def _auto_tolerated_resources(state: State, spec: Mapping[str, Any]) -> list[str]:
    resources = []
    for resource in sorted(_requested_extended_resources(spec)):
        own = _tolerations_in(spec)
        is_needed = any(
            not is_taint_tolerated(taint, own) for taint in _no_schedule_taints(state).get(resource, ())
        )
        if is_needed and adds_toleration(state, resource, until=state.position):
            resources.append(resource)
    return resources


def _requested_extended_resources(spec: Mapping[str, Any]) -> set[str]:
    names = (
        name
        for each in containers_of(spec)
        for side in SIDES
        for name in declared_requests_or_limits(each, side)
    )
    return set(filter(_is_plugin_resource, names))


def _tolerations_in(spec: Mapping[str, Any]) -> list[Toleration]:
    return [
        parse_toleration(each.fields) for each in ManifestSection(spec, ("spec",)).items_of("tolerations")
    ]


@once_per_state
def _no_schedule_taints(state: State) -> Mapping[str, set[Taint]]:
    """Return the NoSchedule taints of all nodes and NodePools, grouped by taint key."""
    of_nodes = (taint for node in state.nodes.names() for taint in state.nodes.facts(node).taints)
    of_pools = (taint for pool in manifests_of_kind(state, NODE_POOL) for taint in _taints_of_pool(pool))
    found = defaultdict(set)
    for taint in chain(of_nodes, of_pools):
        if taint.effect == _EFFECT:
            found[taint.key].add(taint)
    return found


def _taints_of_pool(pool: Mapping[str, Any]) -> list[Taint]:
    try:
        taints = ManifestSection(pool).at("spec", "template", "spec").items_of("taints")
        return [parse_taint(each.fields) for each in taints]
    except KeyError, TypeError, ValueError:
        return []  # the answer says that a NodePool is not understood, and blames none of its taints


def _judge_plugin(state: State, resource: str, until: int) -> bool | None:
    added = parse_toleration(_toleration_for(resource))
    having, last_without = [], -1
    for pod in list(state.pods.values()):
        if pod.arrival <= until and any(each.resource == resource for each in pod.spec.extended or ()):
            if added in pod.spec.shape.tolerations:
                having.append(pod)
            else:
                last_without = max(last_without, pod.created_us)
    since = sorted((pod for pod in having if pod.created_us > last_without), key=lambda pod: -pod.created_us)
    jobs = {reader: state.read_objects.get(reader.declared.name) for reader in readers_in(state).values()}
    kinds = {reader: objects for reader, objects in jobs.items() if objects}
    tried = set()
    for pod in since:
        if (found := _guess_job_by_name(kinds, pod)) is None or found[1].arrival in tried:
            continue
        if _template_lacks_toleration(*found, pod, added):
            return True
        tried.add(found[1].arrival)
        if len(tried) == _MAX_JOBS:
            break
    return False if last_without >= 0 else None


def _guess_job_by_name(
    kinds: Mapping[JobReader, Mapping[str, ReadObject]], pod: Pod
) -> tuple[JobReader, ReadObject] | None:
    """Find a Pod's job by name prefix, and return it with its reader; None if absent or ambiguous.

    The name is used because the State does not store the ownerReferences of Pods.
    """
    labels, key = dict(pod.labels), pod.key
    if _MANAGED_BY_KUEUE in labels:
        return None
    named = labels.get(JOB_NAME) or labels.get("job-name")
    while "/" in (key := key.rpartition("-")[0]):
        if jobs := [(reader, job) for reader, objects in kinds.items() if (job := objects.get(key))]:
            is_certain = len(jobs) == 1 and named in (None, key.partition("/")[2])
            return jobs[0] if is_certain else None
    return None


def _template_lacks_toleration(reader: JobReader, job: ReadObject, pod: Pod, added: Toleration) -> bool:
    """Whether the Pod was made from its job's current templates, and none could supply the toleration."""
    templates = _read_templates(reader, job.body, added)
    if not templates.lack_toleration:
        return False
    if templates.created_us is None:
        return job.arrival < pod.arrival
    return templates.created_us <= pod.created_us


class _Templates(NamedTuple):
    """Whether a job's templates have needed a toleration since the job's creation, and cannot supply it."""

    lack_toleration: bool
    created_us: int | None = None


@bounded_cache(4096, key_bytes=4096)
def _read_templates(reader: JobReader, body: bytes, added: Toleration) -> _Templates:
    manifest = msgspec.json.decode(body)
    metadata = ManifestSection(manifest).at("metadata")
    try:
        created = metadata.time("creationTimestamp")
        is_edited = metadata.number("generation", 1) > 1
        if is_edited and reader.declared.name != "Job.batch":  # a Job with Pods cannot change its template
            return _Templates(lack_toleration=False)
        specs = [
            ManifestSection(role.template or {}).at("spec").fields
            for role in reader.parse_job(manifest).roles
        ]
        if any(not spec or spec.get("runtimeClassName") or added in _tolerations_in(spec) for spec in specs):
            return _Templates(lack_toleration=False)
        is_needed = any(added.key in _requested_extended_resources(spec) for spec in specs)
    except ValueError, AttributeError, TypeError:
        return _Templates(lack_toleration=False)  # an invalid job shows nothing, and `why` explains its fault
    return _Templates(is_needed, created)
