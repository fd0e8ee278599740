"""Finds what people mean: a gang or a Pod by its own name, by a part of it, or by the workload that made it.

A Job, a PyTorchJob or a Deployment is not in the log, but the Pods and groups that it made name it in their
owner references. Where others stand between, as the Jobs of a JobSet do, a label names the one that people
know.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from functools import cache
from itertools import islice
from typing import Any, Final, NamedTuple

from ganger.domain.errors import NotFound
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, NODE, POD, POD_GROUP, Kind, kind_named, not_found
from ganger.domain.kube.versions.alpha_groups import V1ALPHA1
from ganger.domain.kube.wording import number_of, so_many
from ganger.domain.log.unchecked_names import as_name, as_owner_kind
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.queries.lookup.deleted import DeletedObject, deleted_like
from ganger.queries.past.history import history
from ganger.worker.cluster import MANIFESTS_AT_A_TIME, Cluster
from ganger.worker.object_views import all_visible, record_of

_TEMPLATE_HASH: Final = "pod-template-hash"
_JOB_OF_CRON_JOB: Final = re.compile(r"^(.+)-\d{8,}$")
"""A CronJob adds the minute for which it makes a Job to its own name, counted from 1970."""

LABELS: Final[Mapping[str, str]] = {
    "job": "batch.kubernetes.io/job-name",
    "jobset": "jobset.sigs.k8s.io/jobset-name",
    "leaderworkerset": "leaderworkerset.sigs.k8s.io/name",
    "mpijob": "training.kubeflow.org/job-name",
    "paddlejob": "training.kubeflow.org/job-name",
    "pytorchjob": "training.kubeflow.org/job-name",
    "raycluster": "ray.io/cluster",
    "rayjob": "ray.io/originated-from-cr-name",
    "rayservice": "ray.io/originated-from-cr-name",
    "sparkapplication": "sparkoperator.k8s.io/app-name",
    "tfjob": "training.kubeflow.org/job-name",
    "trainjob": "jobset.sigs.k8s.io/jobset-name",
    "vcjob": "volcano.sh/job-name",
    "xgboostjob": "training.kubeflow.org/job-name",
}
"""The label by which Pods name a workload that need not own them directly, by its kind."""

_SHORT: Final[Mapping[str, str]] = {
    "cj": "cronjob",
    "deploy": "deployment",
    "ds": "daemonset",
    "lws": "leaderworkerset",
    "rs": "replicaset",
    "sts": "statefulset",
    "vj": "vcjob",
}
_KIND_OF_OWNER: Final = {"vcjob": "job"}
_MOST_DELETED_PODS: Final = 100
_MOST_LISTED: Final = 10
_SIMILAR: Final = 0.75
"""How much of two words must be the same, for difflib."""

_ABOVE: Final[Mapping[str, Sequence[str]]] = {
    "Job": ("JobSet",),
    "RayCluster": ("RayJob",),
    "StatefulSet": ("LeaderWorkerSet",),
}
"""Kinds of owners that another workload may have made, and the kinds of that."""


def owner_of(metadata: Mapping[str, Any]) -> str | None:
    """The workload that made a Pod or a group, as people know it: `Job/default/llama`.

    None if nothing owns it, or only its node does.
    """
    labels = metadata.get("labels") or {}
    owners = [each for each in metadata.get("ownerReferences") or () if each["kind"] != "Node"]
    if not owners:
        return None
    owner = next((each for each in owners if each.get("controller")), owners[0])
    kind, name = owner["kind"], owner["name"]
    if kind == "ReplicaSet" and _TEMPLATE_HASH in labels:
        kind, name = "Deployment", name.removesuffix(f"-{labels[_TEMPLATE_HASH]}")
    for above in _ABOVE.get(kind, ()):
        if (known := labels.get(LABELS[above.lower()])) is not None:
            kind, name = above, known
            break
    return f"{as_owner_kind(kind)}/{metadata['namespace']}/{as_name(name)}"


class FoundObject(NamedTuple):
    """A group or a Pod that was meant, and how it is known: `job/llama` made it."""

    kind: Kind
    key: str
    asked: str

    @property
    def subject(self) -> str:
        """`Kind/namespace/name`."""
        return f"{self.kind.name}/{self.key}"


class _Made(NamedTuple):
    """The part of a manifest that says what made a Pod or a group."""

    labels: Mapping[str, str]
    owners: Sequence[Mapping[str, Any]]


def _made(metadata: Mapping[str, Any]) -> _Made:
    return _Made(metadata.get("labels") or {}, metadata.get("ownerReferences") or ())


def key_of(cluster: Cluster, state: State, kind: Kind, name: str, namespace: str) -> str:
    """The key of an object that may be in another namespace, if only one has it and `namespace` never had."""
    key = kind.key_of(namespace, name)
    others = namespaces_with(state, kind, name)
    if len(others) != 1 or namespace in others or next(history(cluster, kind, key, limit=1), None):
        return key
    return kind.key_of(others[0], name)


def namespaces_with(state: State, kind: Kind, name: str) -> list[str]:
    """The namespaces that have an object of this kind and name, sorted."""
    if not kind.namespaced:
        return []
    keys = (key.partition("/") for key in all_visible(state, kind.name))
    return sorted({namespace for namespace, _, found in keys if found == name})


def missing(state: State, kind: Kind, key: str) -> NotFound:
    """The error for an object that does not exist, with the namespaces that have one of its name."""
    name = key.rpartition("/")[2]
    elsewhere = namespaces_with(state, kind, name)
    error = not_found(kind, name)
    hint = f"; {found_in(elsewhere)}" if elsewhere else ""
    return NotFound(f"{error}{hint}", name=name, group=kind.group, kind=kind.plural)


def found_in(namespaces: Sequence[str]) -> str:
    """`found in namespaces a, b`: where an object is that was not found elsewhere."""
    return f"found in {number_of(len(namespaces), 'namespace', 'namespaces')} {', '.join(namespaces[:3])}"


def made_by(
    cluster: Cluster, state: State, workload: str, name: str, namespace: str, *, only: bool = False
) -> list[FoundObject]:
    """The gangs and single Pods of a workload, those that wait first: of a Pod in a group, the whole gang.

    `workload` is a kind in singular, plural or short. If `namespace` has none, another one will do if no
    third has some, unless `only` is set. Raises NotFound if there are none, with the namespaces that have
    some, or else with similar names; also if nothing is known of such a kind. Deleted objects count where
    no others are left.
    """
    kind = _singular(workload)
    asked = f"{kind}/{name}"
    records: list[Pod | Group] = [*state.composites.values(), *state.groups.values(), *state.pods.values()]
    near = [each for each in records if each.namespace == namespace]
    found = _belonging(cluster, near, kind, name)
    if not found:
        if gone := _deleted_of(cluster, state, kind, name, namespace):
            return gone
        elsewhere = _belonging(cluster, records, kind, name)
        namespaces = sorted({each.namespace for each in elsewhere})
        if not (only or namespaces) and (gone := _deleted_of(cluster, state, kind, name, None)):
            return gone
        if only or len(namespaces) != 1:
            if not namespaces and kind not in _known_workloads(cluster, records):
                kind_named(workload)
            text = f"no Pod and no PodGroup in namespace {namespace} belongs to {asked}"
            hint = found_in(namespaces) if namespaces else _similar_workloads(cluster, records, kind, name)
            raise NotFound(f"{text}; {hint}" if hint else text, name=name, kind=workload)
        found = elsewhere
    return [FoundObject(each_kind, key, asked) for each_kind, key in _as_gangs(state, found)]


def gangs_of_workload(cluster: Cluster, state: State, key: str) -> list[str]:
    """The keys of the PodGroups that ganger has made of a Workload of 1.35, those that wait first."""
    namespace, _, name = key.partition("/")
    made = [
        group.key
        for group in state.groups.values()
        if group.alpha is not None
        and (group.alpha.version, group.namespace) == (V1ALPHA1, namespace)
        and cluster.manifest_at(group.manifest)["spec"].get("workloadRef", {}).get("workloadName") == name
    ]
    return sorted(made, key=lambda each: (not state.members_of(each).pending, each))


def deleted_pods_of(cluster: Cluster, state: State, name: str, namespace: str) -> list[DeletedObject]:
    """The newest deleted Pods of the workloads with this name."""
    gone = islice(deleted_like(cluster, state, name, namespace, [POD]), _MOST_DELETED_PODS)
    return [each for each in gone if _is_made_by(_made(each.metadata), name)]


def owned_like(cluster: Cluster, state: State, part: str) -> list[FoundObject]:
    """The gangs and single Pods of the workloads with `part` in their name, which may follow `namespace/`."""
    records: list[Pod | Group] = [*state.composites.values(), *state.groups.values(), *state.pods.values()]
    found: dict[FoundObject, None] = {}
    for record, (labels, owners) in _with_makers(cluster, records):
        owner = owner_of({"namespace": record.namespace, "labels": labels, "ownerReferences": owners})
        if owner is not None and part in (owner if "/" in part else owner.rpartition("/")[2]):
            found[FoundObject(*_whole(state, record), owner)] = None
    return list(found)


def is_workload(word: str) -> bool:
    """Whether `word` is a well-known kind of workload, in singular, plural or short."""
    return _singular(word) in {*LABELS, *_SHORT.values()}


def _known_workloads(cluster: Cluster, records: Sequence[Pod | Group]) -> set[str]:
    """The kinds of workloads that ganger knows, and those that have made something in this cluster."""
    owners = {owner["kind"].lower() for _, each in _with_makers(cluster, records) for owner in each.owners}
    return {*LABELS, *_SHORT.values(), *owners}


def _similar_workloads(cluster: Cluster, records: Sequence[Pod | Group], kind: str, name: str) -> str:
    known = {maker for _, each in _with_makers(cluster, records) for maker in _makers(each, kind)}
    similar = get_close_matches(name, sorted(known))
    return f"similar: {', '.join(f'{kind}/{each}' for each in similar)}" if similar else ""


def named_like(
    cluster: Cluster, state: State, text: str, namespace: str, *, only: bool = False
) -> list[FoundObject]:
    """The one object that `text` names: exactly, or as the only one with this part in its name.

    A group counts before its members, the given namespace before others, and Nodes last; with `only` no other
    namespace counts. Several are found only if they are all that a workload of this name has made: those that
    wait come first. Raises NotFound, which lists the candidates, if there are others, or else similar names.
    Deleted Pods and groups count last, but their exact name, or that of their workload, counts before a part.
    """
    candidates = list(_candidates(state))
    near = [each for each in candidates if not each.kind.namespaced or each.key.startswith(f"{namespace}/")]
    places = (namespace,) if only else (namespace, None)
    deleted_in = cache(lambda place: list(deleted_like(cluster, state, text, place)))
    for place in places:
        like = [each for each in (near if place else candidates) if text in each.key.rpartition("/")[2]]
        if not _has_name(cluster, state, like, text) and (gone := _deleted_named(deleted_in(place), text)):
            return gone
        if like:
            break
    if found := _named_like(cluster, state, near if only else candidates, text, namespace):
        return found
    for place in places:
        if found := _only_deleted(deleted_in(place), text):
            return found
    where = f"in namespace {namespace} " if only else ""
    elsewhere = [each for each in candidates if text in each.key.rpartition("/")[2]]
    hint = f"; elsewhere: {_listed(_without_members(state, elsewhere))}" if elsewhere else ""
    if not elsewhere and (similar := _similar(candidates, text)):
        hint = f"; similar: {_listed(_without_members(state, similar))}"
    raise NotFound(f"nothing {where}has {text!r} in its name{hint}", name=text)


def similar_objects(state: State, text: str, sees: Callable[[str], bool]) -> list[FoundObject]:
    """Some objects which `text` may mean if it has a typing error, among the subjects that one `sees`."""
    candidates = [each for each in _candidates(state) if sees(each.subject)]
    return _without_members(state, _similar(candidates, text))[:_MOST_LISTED]


def _similar(candidates: Sequence[FoundObject], text: str) -> list[FoundObject]:
    """The objects with a name, or with a word in it, that is nearly `text`."""
    words = {each: _words_of(each) for each in candidates}
    near = set(get_close_matches(text, sorted(set().union(*words.values())), cutoff=_SIMILAR))
    return [each for each in candidates if near & words[each]]


def _words_of(found: FoundObject) -> set[str]:
    name = found.key.rpartition("/")[2]
    return {name, *(word for word in name.split("-") if word.isalpha())}


def _named_like(
    cluster: Cluster, state: State, candidates: Sequence[FoundObject], text: str, namespace: str
) -> list[FoundObject]:
    """What `text` names among the `candidates`; nothing if none has it in its name."""
    for matches in (
        [each for each in candidates if each.key.rpartition("/")[2] == text],
        [each for each in candidates if text in each.key.rpartition("/")[2]],
    ):
        scheduled = [each for each in matches if each.kind is not NODE]
        near = [each for each in scheduled if each.key.startswith(f"{namespace}/")]
        for some in (near, scheduled, matches):
            found = _without_members(state, some)
            if len(found) == 1:
                return found
            if found and (made := _made_by_one(cluster, state, found, text)):
                return made
            if found and (group := _missing_group(state, found)):
                members = so_many(len(found), "Pod")
                told = f"{text!r} is {members} of PodGroup {group}, which does not exist or was not read"
                raise NotFound(f"{told}: save the PodGroups, too", name=text)
            if found:
                raise _ambiguous(text, found)
    return []


def _has_name(cluster: Cluster, state: State, found: Sequence[FoundObject], name: str) -> bool:
    """Whether one of `found`, or its workload, has exactly this name."""
    if any(each.key.rpartition("/")[2] == name for each in found):
        return True
    records = (record_of(state, each.kind.name, each.key) for each in found)
    owned = [each for each in records if isinstance(each, Pod | Group)]
    return any(_is_made_by(made, name) for _, made in _with_makers(cluster, owned))


def _ambiguous(text: str, found: Sequence[FoundObject]) -> NotFound:
    return NotFound(f"{text!r} can be {_listed(found)}: give one of them", name=text)


def _deleted_of(
    cluster: Cluster, state: State, kind: str, name: str, namespace: str | None
) -> list[FoundObject]:
    """The deleted gangs and single Pods of a workload. Only those which are named after it are found."""
    gone = deleted_like(cluster, state, name, namespace)
    return _deleted_gangs(
        [each for each in gone if name in _makers(_made(each.metadata), kind)], f"{kind}/{name}"
    )


def _deleted_named(gone: Sequence[DeletedObject], text: str) -> list[FoundObject]:
    """The deleted objects that `text` names: exactly, else as their workload."""
    if exact := [each for each in gone if each.key.partition("/")[2] == text]:
        return _only_deleted(exact, text)
    return _deleted_gangs([each for each in gone if _is_made_by(_made(each.metadata), text)], text)


def _only_deleted(meant: Sequence[DeletedObject], text: str) -> list[FoundObject]:
    """`meant` without the members of its groups. Raises NotFound if several are left."""
    groups = {each.key for each in meant if each.kind is POD_GROUP}
    found = [FoundObject(each.kind, each.key, "") for each in meant if each.group not in groups]
    if len(found) > 1:
        raise _ambiguous(text, found)
    return found


def _deleted_gangs(gone: Sequence[DeletedObject], asked: str) -> list[FoundObject]:
    """`gone` with groups for members; what never started is first. Raises NotFound for several namespaces."""
    wholes = (
        FoundObject(POD_GROUP if each.group else each.kind, each.group or each.key, asked)
        for each in sorted(gone, key=lambda each: each.started)
    )
    found = list(dict.fromkeys(wholes))
    if len({each.key.partition("/")[0] for each in found}) > 1:
        raise _ambiguous(asked, found)
    return found


def _missing_group(state: State, found: Sequence[FoundObject]) -> str | None:
    """The one group that all of `found` name as theirs, if the State does not have it."""
    groups = {state.pods[each.key].group if each.kind is POD else None for each in found}
    group = groups.pop()
    return None if groups or group is None or group in state.groups else str(group)


def _made_by_one(
    cluster: Cluster, state: State, found: Sequence[FoundObject], name: str
) -> list[FoundObject]:
    """`found` if a workload called `name` has made all of it, else nothing."""
    if len({each.key.partition("/")[0] for each in found}) > 1 or any(each.kind is not POD for each in found):
        return []
    made = list(_with_makers(cluster, [state.pods[each.key] for each in found]))
    if not all(_is_made_by(each, name) for _, each in made):
        return []
    return [FoundObject(kind, key, name) for kind, key in _as_gangs(state, [record for record, _ in made])]


def _is_made_by(made: _Made, name: str) -> bool:
    kinds = {*LABELS, "cronjob", "deployment", *(owner["kind"].lower() for owner in made.owners)}
    return any(name in _makers(made, kind) for kind in kinds)


def _without_members(state: State, found: Sequence[FoundObject]) -> list[FoundObject]:
    """`found` without what is in a group that is found, too."""
    subjects = {each.subject for each in found}
    return [each for each in found if not subjects & groups_above(state, each)]


def groups_above(state: State, found: FoundObject) -> set[str]:
    """The groups that an object is in, as `Kind/namespace/name`."""
    if found.kind is NODE:
        return set()
    key = state.pods[found.key].group if found.kind is POD else found.key
    if key is None:
        return set()
    chain = state.forest.chain(POD_GROUP.name if found.kind is POD else found.kind.name, key)
    return {group.subject for group in chain.groups[found.kind is not POD :]}


def _candidates(state: State) -> Iterator[FoundObject]:
    for kind in (COMPOSITE_POD_GROUP, POD_GROUP, POD, NODE):
        for key in all_visible(state, kind.name):
            yield FoundObject(kind, key, "")


def _listed(found: Sequence[FoundObject]) -> str:
    names = [f"{each.kind.singular}/{each.key.rpartition('/')[2]}{_in_namespace(each)}" for each in found]
    more = f" and {len(names) - _MOST_LISTED} more" if len(names) > _MOST_LISTED else ""
    return f"{', '.join(sorted(names)[:_MOST_LISTED])}{more}"


def _in_namespace(found: FoundObject) -> str:
    return f" -n {found.key.partition('/')[0]}" if found.kind.namespaced else ""


def _singular(workload: str) -> str:
    """The kind that `workload` means, such as `pytorchjob` for `PyTorchJobs`."""
    kind = workload.lower().partition(".")[0]
    kind = _SHORT.get(kind, kind)
    return kind[:-1] if kind.endswith("s") and not kind.endswith("ss") else kind


def _belonging(cluster: Cluster, records: Sequence[Pod | Group], kind: str, name: str) -> list[Pod | Group]:
    """Those of `records` that a workload has made."""
    return [record for record, each in _with_makers(cluster, records) if name in _makers(each, kind)]


def _with_makers(cluster: Cluster, records: Sequence[Pod | Group]) -> Iterator[tuple[Pod | Group, _Made]]:
    """`records` with what their manifests say of the workload that made them."""
    for start in range(0, len(records), MANIFESTS_AT_A_TIME):
        page = records[start : start + MANIFESTS_AT_A_TIME]
        manifests = cluster.manifests_at({record.manifest for record in page})
        for record in page:
            yield record, _made(manifests[record.manifest]["metadata"])


def _makers(made: _Made, kind: str) -> Iterator[str]:
    """The names of the workloads of this kind that have made a Pod or a group."""
    if kind in LABELS and (labelled := made.labels.get(LABELS[kind])) is not None:
        yield labelled
    for owner in made.owners:
        if owner["kind"].lower() == _KIND_OF_OWNER.get(kind, kind):
            yield owner["name"]
        elif kind == "deployment" and owner["kind"] == "ReplicaSet" and _TEMPLATE_HASH in made.labels:
            yield owner["name"].removesuffix(f"-{made.labels[_TEMPLATE_HASH]}")
        elif kind == "cronjob" and owner["kind"] == "Job":
            yield from _JOB_OF_CRON_JOB.findall(owner["name"])


def _as_gangs(state: State, records: Iterable[Pod | Group]) -> list[tuple[Kind, str]]:
    """What to ask about instead of `records`: of members the root of their tree; those that wait first."""
    found: dict[tuple[Kind, str], bool] = {}
    for record in records:
        kind, key = _whole(state, record)
        waits = record.node is None and not record.terminal if isinstance(record, Pod) else False
        found[kind, key] = found.get((kind, key), False) or waits
    return sorted(found, key=lambda each: not found[each])


def _whole(state: State, record: Pod | Group) -> tuple[Kind, str]:
    if isinstance(record, Pod) and (record.group is None or record.group not in state.groups):
        return POD, str(record.key)
    group = record if isinstance(record, Group) else state.groups[str(record.group)]
    root = state.forest.chain(group.kind, group.key).root or group
    return (POD_GROUP if root.kind == POD_GROUP.name else COMPOSITE_POD_GROUP), str(root.key)
