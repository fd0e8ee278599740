"""Edits of whole jobs: their templates, their deletion, and their number of Pods.

A remedy lowers a minimum where it is set: in `minMember`, the label `min-available`, or KAI's annotation.
It shrinks a job only if the minimum follows the job's size, or is a label in its template.
"""

import dataclasses
from collections.abc import Callable, Iterable, Sequence
from functools import partial, reduce
from operator import getitem
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from ganger.advising.scheduler_verdicts import gang_system_adapter, is_declared_by_labels
from ganger.counterfactuals.deletions import deletion_remedy
from ganger.domain.kube.phrase import ForExisting, Phrase, Ref
from ganger.domain.objects import POD_GROUP, Group
from ganger.domain.state.gating import GANG_MINIMUM, parse_gang_minimum
from ganger.interpreting.findings.commands import (
    Command,
    kubectl_delete,
    kubectl_replace_fields,
    kubectl_set_field,
)
from ganger.interpreting.findings.edits import ChangeObject, DeleteObject, Edit, Manifest
from ganger.interpreting.findings.finding import SUBMIT_AGAIN, Fix, Remedy
from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.interpreting.workloads.jobs.reader import FieldPath, JobFacts, JobPart, PodRole
from ganger.interpreting.workloads.trimming.trimmed_objects import KAI_MINIMUM
from ganger.trial.edited_jobs import can_edit_template_labels
from ganger.why.case.case import Case
from ganger.why.case.group_names import annotations_of, minimum_field_phrase, third_party_group_ref
from ganger.why.case.kueue.lookup import queued_workload

_SIZE_FIELDS: Final = ("parallelism", "replicas")
"""The fields beside a template that give the number of its Pods."""
_BUILT_IN_API_GROUPS: Final = ("apps", "batch")

type _FieldValues = dict[FieldPath, int | str]


def template_edits(
    job: JobPart, paths: Sequence[FieldPath], change: Callable[[Manifest], object]
) -> tuple[Edit, ...]:
    """Return the edit that changes the job's Pod templates at `paths`; empty if a path is unknown."""

    def rewrite(manifest: Manifest) -> None:
        for path in dict.fromkeys(paths):
            change(_field_at(manifest, path))

    if job.declared is None or not (paths and all(paths)):
        return ()
    return (ChangeObject(job.declared.name, job.ref.key, rewrite),)


def delete_jobs_remedy(jobs: Sequence[JobView], edits: Iterable[Edit]) -> Remedy:
    """Return a remedy that deletes jobs. It has kubectl commands only if every job's object was read."""
    edits, commands = list(edits), []
    for job in jobs:
        top = job.parts[0] if job.parts else None
        if top is not None and top.declared is not None and top.manifest is not None:
            edits.append(DeleteObject(top.declared.name, job.ref.key))
            commands.append(kubectl_delete(job.ref, group=top.declared.kind.group))
        elif job.ref.kind == "Pod":
            commands.append(kubectl_delete(job.ref))
    remedy = deletion_remedy([job.ref for job in jobs], edits)
    return replace(remedy, commands=tuple(commands) if len(commands) == len(jobs) else ())


# The remedies that let a job start with fewer Pods.
#
# A minimum must be lowered where it is decided. A group of another system without an owner is its user's, and
# stays as it is when the job gets smaller. One with an owner is written by a controller, which undoes a
# change: Kubeflow's operators, KAI's pod-grouper and Volcano's controllers do. They take the minimum from the
# size of the job, but for Kubernetes' own kinds from an annotation.


class _SmallerRole(NamedTuple):
    """A role that shrinks to `size`. Its size is the field `name` among the `fields` at the path `parent`."""

    role: PodRole
    size: int
    parent: FieldPath
    fields: Manifest
    name: str

    @property
    def size_fields(self) -> list[str]:
        is_below_minimum = (self.fields.get("minReplicas") or 0) > self.size
        return ["minReplicas", self.name] if is_below_minimum else [self.name]

    @property
    def lowers_completions(self) -> bool:
        """Whether the last ranks would run after the others if the completions stayed."""
        is_indexed = self.fields.get("completionMode") == "Indexed"
        return is_indexed and self.fields.get("completions") == self.fields[self.name]


def fewer_pods_remedy(case: Case, *, by: int) -> Remedy | None:
    """Return a remedy that removes `by` Pods from the job's largest role; None if that is impossible."""
    top = _top_object_if_asked_about(case)
    if top is None or top.reader is None or top.facts is None or top.facts.is_autoscaled:
        return None
    roles = top.facts.roles
    pods_left = sum(each.number for each in roles) - by
    smaller = _shrink_largest_role(top, roles, by)
    labels = _lowered_minimum_labels(roles, pods_left)
    if smaller is None or labels is None or _minimum_despite_shrinking(case, top) > pods_left:
        return None
    if (min_counts := _lowered_min_counts(top.facts, smaller)) is None:
        return None

    changes = _lowered_size_fields(smaller) | labels | min_counts
    with_min_count = (", and its minCount",) if min_counts else ()
    changes_fixed_template = bool(labels) and not can_edit_template_labels(top)
    step = follow_up_step_clause(case, is_template=changes_fixed_template)
    needs_new_job = changes_fixed_template and bool(step) and not top.reader.in_the_way
    can_patch = not (needs_new_job or top.reader.keeps_its_size)
    declared = top.reader.declared
    whose = f"{smaller.role.name} in " if len(roles) > 1 else ""
    return Remedy(
        kind=Fix.LOWER_MINIMUM,
        action=f"lower {' and '.join(smaller.size_fields)} of {whose}",
        target=(top.ref, _describe_new_size(smaller, labels)),
        follow_up=(*with_min_count, *step),
        edits=_field_edits(declared.name, top.ref, changes),
        subjects=(top.ref.subject,),
        before=str(smaller.fields[smaller.name]),
        after=str(smaller.size),
        commands=_shrinking_commands(top.ref, declared.kind.group, smaller, changes) if can_patch else (),
    )


def _shrink_largest_role(top: JobPart, roles: Sequence[PodRole], by: int) -> _SmallerRole | None:
    """Return the largest role without `by` Pods; None if no Pod is left, or no single field has its size."""
    role = max(roles, key=lambda each: each.number, default=None)
    if role is None or top.manifest is None or role.number <= by:
        return None
    for length in range(len(role.path) - 1, 0, -1):
        parent = role.path[:length]
        fields = _field_at(top.manifest, parent)
        name = next((each for each in _SIZE_FIELDS if isinstance(fields, dict) and each in fields), None)
        if name is None:
            continue
        if fields[name] < role.number:
            return None
        return _SmallerRole(role, role.number - by, parent, fields, name)
    return None


def _lowered_minimum_labels(roles: Sequence[PodRole], pods_left: int) -> _FieldValues | None:
    """Return the labels `min-available` that must shrink with the job; None if one of them cannot."""
    total = sum(each.number for each in roles)
    labelled = [each for each in roles if _role_label_minimum(each) > pods_left]
    if any(_role_label_minimum(each) > total or not each.path for each in labelled):
        return None  # other jobs are in its gang, or the label is not its user's
    return {(*each.path, "metadata", "labels", GANG_MINIMUM): str(pods_left) for each in labelled}


def _lowered_min_counts(facts: JobFacts, smaller: _SmallerRole) -> _FieldValues | None:
    """Return the `minCount` that must shrink with the role, if any; None if the job does not have it."""
    for request in facts.groups:
        if smaller.role.name in request.roles and (request.min_count or 0) > smaller.size:
            is_of_job = request.minimum_at[-1:] == ("minCount",) and facts.minimum is not None
            return {request.minimum_at: smaller.size} if is_of_job else None
    return {}


def _lowered_size_fields(smaller: _SmallerRole) -> _FieldValues:
    names = smaller.size_fields
    if smaller.lowers_completions:
        names = [*names, "completions"]
    return {(*smaller.parent, name): smaller.size for name in names}


def _describe_new_size(smaller: _SmallerRole, labels: _FieldValues) -> str:
    values = f" from {smaller.fields[smaller.name]} to {smaller.size}"
    if smaller.lowers_completions:
        values += ", and its completions"
    if labels:
        values += f", and its label min-available to {next(iter(labels.values()))}"
    return values


def _field_edits(kind: str, job: Ref, changes: _FieldValues) -> tuple[Edit, ...]:
    return tuple(
        ChangeObject(kind, job.key, partial(_set_field, path[:-1], str(path[-1]), value))
        for path, value in changes.items()
    )


def _shrinking_commands(
    job: Ref, api_group: str, smaller: _SmallerRole, changes: _FieldValues
) -> tuple[Command, ...]:
    if all(path[-1] in smaller.size_fields for path in changes):
        return tuple(kubectl_set_field(job, path, smaller.size, group=api_group) for path in changes)
    # In one request: a queue could admit the smaller job at once, which fixes its template.
    return (kubectl_replace_fields(job, changes, group=api_group),)


def lower_minimum_at_source_remedy(case: Case, remedy: Remedy) -> Remedy | None:
    """Rewrite a remedy that lowers a third-party gang's minimum to name the field that the user set.

    Return None if an operator derives the minimum, or if the group is Kubernetes' own.
    """
    if (in_label := _lower_minimum_label_remedy(case, remedy)) is not None:
        return in_label
    group = case.state.group_of(remedy.subjects[0])
    if group is None or not (where := describe_minimum_source(case, group)):
        return None
    words = ("lower ", *where, f" from {group.min_count} to {remedy.after}")
    if has_owner(case, group):
        return replace(remedy, phrase=(*words, SUBMIT_AGAIN))
    whole, system = third_party_group_ref(case, group), gang_system_adapter(case.trial(), group)
    if whole is not None and system is not None and group.parent is None and group.kind == POD_GROUP:
        size, api = int(remedy.after or 0), min(system.kinds)[0]
        return replace(
            remedy, phrase=words, commands=(kubectl_set_field(whole, ("spec", "minMember"), size, group=api),)
        )
    return replace(remedy, phrase=words)


def describe_minimum_source(case: Case, group: Group) -> Phrase:
    """Describe where the user has set the minimum of another system's `group`; empty if unknown."""
    top = _top_object_if_asked_about(case) or next(iter(case.job.parts), None)
    if top is not None and _minimum_from_label(case, group, top):
        return ("the label min-available of ", top.ref)
    if can_lower_group_minimum(case, group.subject):
        if is_declared_by_labels(case.trial(), group):
            return ("the label min-available of its Pods",)
        return minimum_field_phrase(case, group)
    if top is not None and annotations_of(case, group).get(KAI_MINIMUM) == str(group.min_count):
        return (f"the annotation {KAI_MINIMUM} of ", top.ref)
    return ()


def _lower_minimum_label_remedy(case: Case, remedy: Remedy) -> Remedy | None:
    """Rewrite a lower-the-minimum remedy to edit the job's `min-available` label; None without one.

    If the minimum equals the job's size, the job is shrunk too, so that no Pod is left waiting.
    """
    group, top = case.state.group_of(remedy.subjects[0]), _top_object_if_asked_about(case)
    if (
        group is None
        or top is None
        or top.facts is None
        or not (label := _minimum_from_label(case, group, top))
    ):
        return None
    total, size = sum(each.number for each in top.facts.roles), int(remedy.after or 0)
    is_shared = case.state.members_of(group.key).created_count > total
    if (
        size < label == total
        and not is_shared
        and (smaller := fewer_pods_remedy(case, by=total - size)) is not None
    ):
        return replace(smaller, edits=(*remedy.edits, *smaller.edits))
    others = " and the other jobs of its gang" if is_shared else ""
    what = ("lower the label min-available of ", top.ref, f"{others} from {label} to {size}")
    phrase = (*what, *follow_up_step_clause(case, is_template=True))
    return replace(remedy, phrase=phrase, subjects=(top.ref.subject,), before=str(label))


def _minimum_from_label(case: Case, group: Group, top: JobPart) -> int:
    """Return the job's `min-available` template label if the group's minimum comes from it; else 0."""
    label = max(map(_role_label_minimum, top.facts.roles if top.facts else ()), default=0)
    return label if group.min_count <= label and is_declared_by_labels(case.trial(), group) else 0


def _role_label_minimum(role: PodRole) -> int:
    """Return the `min-available` label of the role's Pod template; 0 if it has none."""
    labels = ((role.template or {}).get("metadata") or {}).get("labels") or {}
    return parse_gang_minimum(str(labels.get(GANG_MINIMUM))) or 0


def _minimum_despite_shrinking(case: Case, top: JobPart) -> int:
    has_operator = top.declared is not None and top.declared.kind.group not in _BUILT_IN_API_GROUPS
    minimums = (
        group.min_count
        for group in case.job.groups
        if group.foreign and group.kind == POD_GROUP and not _minimum_from_label(case, group, top)
        if not _is_minimum_the_job_size(case, group) and not (has_operator and has_owner(case, group))
    )
    own = None if top.facts is None or top.facts.groups else top.facts.minimum
    return max([own or 0, *minimums])


def can_lower_group_minimum(case: Case, subject: str) -> bool:
    """Return True if the user can edit the minimum in the group itself, and nothing would undo that."""
    group = case.state.group_of(subject)
    if group is None or group.policy != "gang":
        return False
    return not group.foreign or not (_is_minimum_the_job_size(case, group) or has_owner(case, group))


def _is_minimum_the_job_size(case: Case, group: Group) -> bool:
    system = gang_system_adapter(case.trial(), group)
    return system is not None and system.minimum_is_size


def has_owner(case: Case, group: Group) -> bool:
    return bool(case.trial().manifest_at(group.manifest)["metadata"].get("ownerReferences"))


def lower_job_minimum_remedy(case: Case, remedy: Remedy) -> Remedy | None:
    """Rewrite a remedy that lowers a gang's minimum to edit the job field from which it is copied.

    None if the job has no such field.
    """
    top = _top_object_if_asked_about(case) or next(
        iter(dataclasses.replace(case, ref=Ref.parse(remedy.subjects[0])).job.parts), None
    )
    if top is None or top.declared is None or top.facts is None or not top.facts.minimum_at:
        return None
    path, size = top.facts.minimum_at, int(remedy.after or 0)
    name = str(path[-1])
    return replace(
        remedy,
        phrase=(f"lower {name} of ", top.ref, f" from {remedy.before} to {size}"),
        edits=(
            *remedy.edits,
            ChangeObject(top.declared.name, top.ref.key, partial(_set_field, path[:-1], name, size)),
        ),
        subjects=(top.ref.subject,),
        commands=(kubectl_set_field(top.ref, path, size, group=top.declared.kind.group),),
    )


def follow_up_step_clause(case: Case, *, is_template: bool) -> Phrase:
    """Return text like `, and submit it again` if an edit of template or size needs it; else empty."""
    top = _top_object_if_asked_about(case)
    if (reader := None if top is None else top.reader) is None:
        return ()
    if reader.in_the_way:
        is_needed = case.job.pending and (is_template or not reader.rolls_out)
        return (ForExisting(f", then delete {reader.in_the_way}"),) if is_needed else ()
    is_fixed = (
        not reader.rolls_out or queued_workload(case) is not None
    )  # Kueue's webhook guards the template
    return (SUBMIT_AGAIN,) if (is_fixed if is_template else reader.keeps_its_size) else ()


def _top_object_if_asked_about(case: Case) -> JobPart | None:
    parts = case.job.parts
    return parts[0] if parts and parts[0].ref == case.ref else None


def _field_at(manifest: Any, path: FieldPath) -> Any:
    return reduce(getitem, path, manifest)


def _set_field(parent: FieldPath, name: str, value: int | str, manifest: Manifest) -> None:
    _field_at(manifest, parent)[name] = value
