"""The Pods and groups that the controller of a job would make, for a cluster that has no such controller."""

from collections import Counter
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from copy import deepcopy
from itertools import chain, count, islice, repeat
from typing import Any, Final, NamedTuple

from ganger.domain.errors import BadRequest
from ganger.domain.kube.kinds import POD, find_kind
from ganger.domain.kube.uids import uid_for_name
from ganger.domain.kube.version_rules import ClusterVersion
from ganger.domain.objects import Pod
from ganger.interpreting.workloads.jobs.group_requests import describe_failed_join, facts_in_cluster
from ganger.interpreting.workloads.jobs.job_groups import put_into_groups
from ganger.interpreting.workloads.jobs.reader import (
    ExclusivePlacement,
    JobFacts,
    JobReader,
    PodNaming,
    PodRole,
    is_active,
    unfilled_roles,
)
from ganger.interpreting.workloads.jobs.registry import READER_OF, READERS
from ganger.interpreting.workloads.jobs.unchecked_fields import with_own_unchecked_fields

MAX_PODS: Final = 20_000

MADE_FOR_ROLE: Final = "ganger.dev/role"
"""The label of a Pod that ganger has made in a copy of a cluster. Its value is the name of the Pod's role.

The job itself owns such a Pod, since the copy lacks the objects between them, such as the Jobs of a JobSet.
"""

_NAMED_KINDS: Final = {kind.name: kind for reader in READERS for kind in reader.named_kinds}
_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"


def qualified_kind(manifest: Mapping[str, Any]) -> str:
    """Return the kind with its API group: `Job.batch`, `ResourceQuota`."""
    group = str(manifest.get("apiVersion")).rpartition("/")[0]
    return ".".join(filter(None, (str(manifest.get("kind")), group)))


def manifest_name(manifest: Mapping[str, Any]) -> str:
    """Return a manifest's `name`, or else its `generateName` prefix. Raise BadRequest if it has neither."""
    metadata = manifest.get("metadata")
    name = metadata.get("name") or metadata.get("generateName") if isinstance(metadata, dict) else None
    if not isinstance(name, str) or not name.rstrip("-"):
        raise BadRequest(f"metadata.name: Required value: a {manifest.get('kind')} must have a name")
    return name.rstrip("-")


def read_job_facts(reader: JobReader, manifest: Mapping[str, Any]) -> JobFacts:
    """Parse the roles, minimum and status of a job. Raise BadRequest if it is invalid."""
    with _refusing_invalid(manifest):
        return reader.parse_job(manifest)


@contextmanager
def _refusing_invalid(job: Mapping[str, Any]) -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        raise BadRequest(f"{_title_of(job)} is invalid: {error}") from error


def _title_of(job: Mapping[str, Any]) -> str:
    return f'{job["kind"]} "{manifest_name(job)}"'


def owner_reference(manifest: Mapping[str, Any], uid: str) -> dict[str, Any]:
    """Return the entry that a Pod of the job `manifest` has in `ownerReferences`."""
    kind = {name: manifest[name] for name in ("apiVersion", "kind")}
    return {**kind, "name": manifest_name(manifest), "uid": uid, "controller": True}


class ExpandedJob(NamedTuple):
    """A job with its Workload and PodGroups (`objects`) and its Pods, which have the reference `owner`.

    `obstacle` says why the job's controller would make none of them. `later_roles` are the roles of a job
    with gangs that get no Pods, because they begin only after other Pods have completed.
    """

    manifest: Mapping[str, Any]
    facts: JobFacts
    owner: dict[str, Any]
    objects: list[dict[str, Any]]
    pods: list[dict[str, Any]]
    obstacle: str
    later_roles: list[str]

    @property
    def title(self) -> str:
        return _title_of(self.manifest)


def is_of_known_job_kind(manifest: Mapping[str, Any]) -> bool:
    return qualified_kind(manifest) in READER_OF


def is_named_by_jobs(manifest: Mapping[str, Any]) -> bool:
    """Whether jobs take their templates from an object of this kind, as from a TrainingRuntime."""
    return qualified_kind(manifest) in _NAMED_KINDS


def expand_job(
    manifest: Mapping[str, Any],
    workloads: Callable[[], Mapping[str, Mapping[str, Any]]] = dict,
    given: Iterable[Mapping[str, Any]] = (),
) -> ExpandedJob:
    """Return the groups and Pods of a job in a simulated cluster, with deterministic names.

    `workloads` returns the Workloads of its namespace by name, and `given` are objects that jobs can name.
    A suspended job has no Pods. Raise BadRequest if the job is invalid or lacks a Pod template.
    """
    name = manifest_name(manifest)
    manifest = {**manifest, "metadata": {**manifest["metadata"], "name": name}}  # it can have a generateName
    facts, later_roles = _facts_in_simulated_cluster(manifest, workloads, given)
    if any(role.template is None for role in facts.roles):
        instead = (
            "its runtime, too" if READER_OF[qualified_kind(manifest)].named_kinds else "the Pods instead"
        )
        raise BadRequest(f"{_title_of(manifest)} does not say what its Pods request: give {instead}")
    if (number := sum(role.number for role in facts.roles)) > MAX_PODS:
        raise BadRequest(f"{_title_of(manifest)} has {number:,} Pods: must have at most {MAX_PODS:,}")

    owner = simulated_owner_reference(manifest)
    place = {"namespace": manifest["metadata"]["namespace"]} if manifest["metadata"].get("namespace") else {}
    metadata = {**place, "ownerReferences": [owner]}
    objects, pods = put_into_groups(facts, metadata, _numbered_pods(name, metadata, facts))
    obstacle = describe_failed_join(facts.joins) if facts.joins and pods else ""
    return ExpandedJob(manifest, facts, owner, objects, pods, obstacle, later_roles)


def simulated_owner_reference(job: Mapping[str, Any]) -> dict[str, Any]:
    """Return the reference by which the objects of a simulated cluster name this job as their owner."""
    return owner_reference(job, uid_for_name(f"{qualified_kind(job)}/{manifest_name(job)}"))


def _facts_in_simulated_cluster(
    manifest: Mapping[str, Any],
    workloads: Callable[[], Mapping[str, Mapping[str, Any]]],
    given: Iterable[Mapping[str, Any]],
) -> tuple[JobFacts, list[str]]:
    """Return the facts of a job, and its `later_roles`."""
    reader = READER_OF[qualified_kind(manifest)]
    with _refusing_invalid(manifest):
        named = (with_own_unchecked_fields(_NAMED_KINDS[qualified_kind(each)], each) for each in given)
        whole = reader.with_given_objects(with_own_unchecked_fields(reader.declared, manifest), named)
        facts = facts_in_cluster(reader.parse_job(whole), whole, ClusterVersion(), workloads)
        has_gangs = facts.groups or facts.may_be_unread_gang
        in_the_end = (
            {role.name: role.number for role in reader.roles_for_quota(whole, facts)} if has_gangs else {}
        )
    return facts, [role.name for role in facts.roles if in_the_end.get(role.name) and not role.number]


def _numbered_pods(
    name: str, metadata: Mapping[str, Any], facts: JobFacts
) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the Pods of a job, each with the name of its role."""
    maker = PodMaker(name, metadata)
    roles = () if facts.suspended else roles_in_creation_order(facts.roles, facts)
    for role in roles:
        prefix = f"{name}-{role.name.lower()}" if len(roles) > 1 else name
        with_ephemeral_volumes = role._replace(kept_volumes=())  # no controller would create other claims
        for index, pod in enumerate(maker.make_pods_for_role(with_ephemeral_volumes, role.template or {})):
            pod["metadata"]["name"] = f"{prefix}-{index}"  # stored clusters have Pods under these names
            yield role.name, deepcopy(pod)


def owners_of_given_pods(manifests: Sequence[Mapping[str, Any]]) -> set[int]:
    """Return the indexes of the jobs that own Pods among `manifests`, directly or through other objects.

    Such a job, as in a dump, has made its Pods already. The manifests may be malformed.
    """
    indexes = {}
    owners = {}
    for index, manifest in enumerate(manifests):
        if not isinstance(metadata := manifest.get("metadata"), dict):
            continue
        namespace = metadata.get("namespace")
        indexes[f"{manifest.get('kind')}/{namespace}/{metadata.get('name')}"] = index
        if isinstance(references := metadata.get("ownerReferences"), list):
            valid = (each for each in references if isinstance(each, dict))
            owners[index] = [f"{each.get('kind')}/{namespace}/{each.get('name')}" for each in valid]
    found = set[int]()
    owned = {index for index in owners if manifests[index].get("kind") == POD.name}
    while owned:
        owned = {
            indexes[name] for index in owned for name in owners.get(index, ()) if name in indexes
        } - found
        found |= owned
    return {index for index in found if find_kind(str(manifests[index].get("kind"))) is None}


def roles_in_creation_order(roles: Iterable[PodRole], facts: JobFacts | None) -> list[PodRole]:
    later = facts.order.later if facts and facts.order and not facts.order.needs_only_node else ()
    return sorted(roles, key=lambda role: role.name in later)


class PodMaker:
    """Builds manifests for the missing Pods of a job, and adds the given `metadata` to each.

    `present` are the job's existing Pods. `taken` has the keys of all Pods, to avoid name clashes.
    """

    def __init__(
        self, name: str, metadata: Mapping[str, Any], present: Sequence[Pod] = (), taken: Container[str] = ()
    ) -> None:
        self._name, self._metadata, self._present, self._taken = name, metadata, present, taken
        self._names: set[str] = set()

    def make_pods_for_role(self, role: PodRole, template: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
        """Yield the Pods of `role` from `template`. They share parts of it, so do not change them."""
        metadata = template.get("metadata") or {}
        placed = with_domain_affinity(role.domains, metadata.get("labels") or {}, template.get("spec") or {})
        for (name, own), (labels, spec) in islice(
            zip(self._missing_names_and_labels(role), placed, strict=False), role.number
        ):
            named = {"name": self._take_unused_name(name), "labels": {**own, **labels}}
            yield {
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": {**metadata, **self._metadata, **named},
                "spec": _with_kept_claims(spec, role.kept_volumes, name),
            }

    def kept_claim_names(self, role: PodRole, volume: str) -> list[str]:
        """Return the names of the claims that the Pods of `role` use for one of its `kept_volumes`."""
        pods = islice(self._missing_names_and_labels(role), role.number)
        return [f"{volume}-{name}" for name, _ in pods]

    def _missing_names_and_labels(self, role: PodRole) -> Iterator[tuple[str, dict[str, str]]]:
        """Yield an endless series of names and index labels for a role's Pods, skipping existing Pods."""
        prefix = self._name if role.name == "main" else f"{self._name}-{role.name.lower()}"
        naming = role.naming or PodNaming(f"{prefix}-{{index}}")
        present = (dict(pod.labels) for pod in self._present if is_active(pod))
        filled = Counter(
            tuple(labels.get(key) for key, _ in naming.labels)
            for labels in present
            if labels.items() >= set(role.marks)
        )
        with_claims = {pod.name for pod in self._present if is_active(pod)} if role.kept_volumes else ()
        for number in count():
            name, *values = (
                naming.fill_pattern(pattern, number)
                for pattern in (naming.name, *(value for _, value in naming.labels))
            )
            if filled[tuple(values)]:
                filled[tuple(values)] -= 1
            elif name not in with_claims:
                yield name, {key: value for (key, _), value in zip(naming.labels, values, strict=True)}

    def _take_unused_name(self, wanted: str) -> str:
        """Return the name `wanted`, with a suffix if a Pod has it already."""
        names = chain([wanted], (f"{wanted}-{number}" for number in count(2)))
        place = self._metadata.get("namespace")
        name = next(
            each for each in names if each not in self._names and f"{place}/{each}" not in self._taken
        )
        self._names.add(name)
        return name


def _with_kept_claims(spec: Mapping[str, Any], kept: Sequence[str], pod: str) -> Mapping[str, Any]:
    """Let the `kept` volumes name their claims. Source: the StatefulSet controller, updateStorage."""
    if not kept:
        return spec
    claimed = [{"name": name, "persistentVolumeClaim": {"claimName": f"{name}-{pod}"}} for name in kept]
    others = [each for each in spec.get("volumes") or () if each.get("name") not in kept]
    return {**spec, "volumes": claimed + others}


def filter_simulated_pods(pods: Iterable[Pod]) -> list[Pod]:
    """Return those of `pods` that have the label MADE_FOR_ROLE."""
    return [pod for pod in pods if any(label == MADE_FOR_ROLE for label, _ in pod.labels)]


def roles_still_missing(missing: Sequence[PodRole], made: Sequence[Pod]) -> list[PodRole]:
    """Reduce each role's count of missing Pods by the simulated Pods that ganger has already made."""
    marked = [role._replace(marks=((MADE_FOR_ROLE, role.name.lower()),)) for role in missing]
    return [
        role._replace(number=left.number)
        for role, left in zip(missing, unfilled_roles(marked, made), strict=True)
    ]


def with_domain_affinity(
    domains: ExclusivePlacement | None, labels: Mapping[str, str], spec: Mapping[str, Any]
) -> Iterator[tuple[Mapping[str, str], Mapping[str, Any]]]:
    """Endlessly yield labels and a spec for a role's missing Pods, with exclusive-topology affinity.

    Sources: pod_webhook.go of JobSet 0.12 and of LeaderWorkerSet 0.10. These webhooks give the affinity to
    the first Pod of a Job or group, and an equivalent nodeSelector to its other Pods.
    """
    if domains is None:
        yield from repeat((labels, spec))
        return
    new = ((f"{domains.family[:40]}-new-{index}", max(domains.size, 1)) for index in count())
    alike = {domains.priority_label: str(spec.get("priority") or 0)} if domains.priority_label else {}
    for key, number in chain(domains.begun, new):
        own = _label_in_expression(domains.label, key)
        others = [{"key": domains.label, "operator": "Exists"}, {**own, "operator": "NotIn"}]
        others += (_label_in_expression(*each) for each in alike.items())
        affinity = dict(spec.get("affinity") or {})
        for field, expressions in (("podAffinity", [own]), ("podAntiAffinity", others)):
            term = {"labelSelector": {"matchExpressions": expressions}, "topologyKey": domains.topology}
            rules = affinity.get(field) or {}
            everywhere: dict[str, Any] = {"namespaceSelector": {}} if alike else {}
            affinity[field] = {**rules, _REQUIRED: [*(rules.get(_REQUIRED) or ()), term | everywhere]}
        yield from repeat(({**labels, **alike, domains.label: key}, {**spec, "affinity": affinity}), number)


def _label_in_expression(label: str, value: str) -> dict[str, Any]:
    return {"key": label, "operator": "In", "values": [value]}
