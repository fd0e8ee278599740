"""Makes the Workload and the PodGroups that a job asks for, and puts its new Pods into them.

This is the one step from a job to its groups: `ganger apply`, `delete` and `reproduce` reach it through
`pods_of_jobs.py`, and `whatif`, next runs and the tests of remedies through `ganger/trial/job_submission.py`.
The names of the objects are ganger's own, since the controllers derive theirs from uids and revisions.
"""

import hashlib
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from copy import deepcopy
from typing import Any, Final, NamedTuple

from ganger.domain.kube.kinds import POD_GROUP, WORKLOAD, Kind
from ganger.interpreting.workloads.jobs.group_requests import group_size
from ganger.interpreting.workloads.jobs.reader import GroupRequest, JobFacts

_Manifest = dict[str, Any]

_LONGEST_LABEL: Final = 63
_LONGEST_JOB_NAME: Final = 150
"""It leaves room for the suffixes in the name of a PodGroup."""


class GroupSlot(NamedTuple):
    """One of the groups of a job: the index of its request, and its unit if the request has units."""

    request: int
    unit: str = ""


class JobGroups(NamedTuple):
    """A job's new Workload and PodGroups, in the order of their creation, and its new Pods."""

    objects: list[_Manifest]
    pods: list[_Manifest]


def slot_of(facts: JobFacts, role: str, labels: Mapping[str, str]) -> GroupSlot | None:
    """Return the group that a Pod with this role and these labels joins; None if it joins none."""
    for index, request in enumerate(facts.groups):
        if role in request.roles:
            return GroupSlot(index, labels.get(request.unit_label, ""))
    return None


def put_into_groups(
    facts: JobFacts,
    metadata: Mapping[str, Any],
    pods: Iterable[tuple[str, _Manifest]],
    existing: Mapping[GroupSlot, str | None] = {},
) -> JobGroups:
    """Make the groups for a job's new Pods, each of which is given with the name of its role.

    The new objects get `metadata`, which has the job as their first owner. `existing` names the groups that
    the job has already. Its None stands for Pods without a group, and their new siblings get none either.
    """
    new_groups: dict[GroupSlot, list[str]] = defaultdict(list)
    grouped = []
    for role, pod in pods:
        slot = slot_of(facts, role, pod["metadata"].get("labels") or {})
        if slot is None or slot in existing:
            name = None if slot is None else existing[slot]
        else:
            name = _group_name(metadata["ownerReferences"][0], facts, slot)
            new_groups[slot].append(role)
        grouped.append(pod if name is None else _as_member(pod, name))
    return JobGroups(list(_new_objects(facts, metadata, new_groups)), grouped)


def _new_objects(
    facts: JobFacts, metadata: Mapping[str, Any], members: Mapping[GroupSlot, Sequence[str]]
) -> Iterator[_Manifest]:
    owner = metadata["ownerReferences"][0]
    requests_by_workload: dict[str, list[int]] = defaultdict(list)
    for index, request in enumerate(facts.groups):
        if members and not request.workload:
            requests_by_workload[_workload_name(owner, facts, index)].append(index)
    for name, indexes in requests_by_workload.items():
        yield _manifest(WORKLOAD, name, metadata, _workload_spec(owner, facts, indexes))

    for slot, roles in members.items():
        request = facts.groups[slot.request]
        # The Pods are counted, since Kueue can admit fewer than the job asks for.
        size = sum(role not in request.later for role in roles)
        made_from = {
            "workloadName": _workload_name(owner, facts, slot.request),
            "templateName": _template_name(facts, slot.request),
        }
        spec = {"workloadRef": made_from, **group_terms(request, size)}
        yield _manifest(POD_GROUP, _group_name(owner, facts, slot), metadata, spec)


def minimum_of_group(request: GroupRequest, facts: JobFacts) -> int:
    """Return the `minCount` of each gang of `request`, if the job gets all the Pods that it wants."""
    return request.min_count or _needed_size(request, facts) or 1


def _needed_size(request: GroupRequest, facts: JobFacts) -> int:
    return group_size(request, (role for role in facts.roles if role.name not in request.later))


def _workload_spec(owner: Mapping[str, Any], facts: JobFacts, indexes: Iterable[int]) -> _Manifest:
    templates = []
    for index in indexes:
        request = facts.groups[index]
        terms = group_terms(request, _needed_size(request, facts))
        templates.append({"name": _template_name(facts, index), **terms})
    api_group = owner["apiVersion"].rpartition("/")[0]
    controller = {"apiGroup": api_group, "kind": owner["kind"], "name": owner["name"]}
    return {"controllerRef": controller, "podGroupTemplates": templates}


def group_terms(request: GroupRequest, size: int) -> _Manifest:
    policy = {"gang": {"minCount": request.min_count or size or 1}} if request.is_gang else {"basic": {}}
    return {"schedulingPolicy": policy, **deepcopy(request.terms)}


def _name_prefix(owner: Mapping[str, Any]) -> str:
    return f"{owner['name'][:_LONGEST_JOB_NAME].rstrip('.')}-{_digest(owner['uid'])}"


def _workload_name(owner: Mapping[str, Any], facts: JobFacts, index: int) -> str:
    """The Jobs of a JobSet that ask for groups themselves share no Workload: it has at most 8 templates."""
    request = facts.groups[index]
    if request.workload:
        return request.workload
    return _group_name(owner, facts, GroupSlot(index)) if request.is_of_owned_job else _name_prefix(owner)


def _template_name(facts: JobFacts, index: int) -> str:
    name = facts.groups[index].name.replace(".", "-")
    is_unique = all(each.name != facts.groups[index].name for each in facts.groups[:index])
    if is_unique and len(name) <= _LONGEST_LABEL:
        return name
    suffix = f"-{_digest(f'{name}/{index}')}"
    return name[: _LONGEST_LABEL - len(suffix)] + suffix


def _group_name(owner: Mapping[str, Any], facts: JobFacts, slot: GroupSlot) -> str:
    """After a template, a dot comes before the unit: the name of another template can end in a number."""
    if len(facts.groups) == 1:
        return "-".join(filter(None, (_name_prefix(owner), slot.unit)))
    name = f"{_name_prefix(owner)}-{_template_name(facts, slot.request)}"
    return f"{name}.{slot.unit}" if slot.unit else name


def _digest(text: str) -> str:
    return hashlib.blake2b(text.encode(), digest_size=3).hexdigest()[:5]


def _as_member(pod: _Manifest, group: str) -> _Manifest:
    return {**pod, "spec": {**pod["spec"], "schedulingGroup": {"podGroupName": group}}}


def _manifest(kind: Kind, name: str, metadata: Mapping[str, Any], spec: _Manifest) -> _Manifest:
    named = {**deepcopy(dict(metadata)), "name": name}
    return {"apiVersion": kind.api_version, "kind": kind.name, "metadata": named, "spec": spec}
