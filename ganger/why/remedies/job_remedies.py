"""Moves the remedies of the search, which change Pods and groups, to the objects that a user edits.

For a job, that is its template or its size, or another job as a whole.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from copy import deepcopy
from functools import partial
from typing import Any

from msgspec.structs import replace

from ganger.advising.not_judged import may_have_other_victims
from ganger.counterfactuals.search_context import combine_remedies
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import ForExisting, Phrase, Ref, join_first_few
from ganger.domain.kube.wording import by_count, first_few, format_pod_names
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.interpreting.creation.containers import containers_of
from ganger.interpreting.findings.edits import (
    ChangeObject,
    DeleteObject,
    Edit,
    Manifest,
    RecreateObjects,
    Rewrite,
)
from ganger.interpreting.findings.finding import SUBMIT_AGAIN, Fix, Remedy
from ganger.interpreting.findings.remedy_kinds import FEWER_MEMBERS_KINDS, FEWER_RULES_KINDS
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.interpreting.workloads.creation.template_defaults import template_as_created
from ganger.interpreting.workloads.jobs.job_view import root_group_of, unshared_root_groups, view_of
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.reader import JobPart, PodRole
from ganger.interpreting.workloads.read_kinds.policies import RUNTIME_CLASS
from ganger.interpreting.workloads.trimming.required_topologies import KAI_PLACEMENT
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.edit_commands import kubectl_commands_for
from ganger.why.case.group_names import annotations_of
from ganger.why.case.job_edits import (
    can_lower_group_minimum,
    delete_jobs_remedy,
    fewer_pods_remedy,
    follow_up_step_clause,
    has_owner,
    lower_job_minimum_remedy,
    lower_minimum_at_source_remedy,
    template_edits,
)
from ganger.why.case.planned_pods import PlannedJob, is_asked_about_whole_job
from ganger.why.checks.awaited.ending_jobs import jobs_of_owning_pods
from ganger.why.checks.awaited.stalled_jobs import edits_simulating_job_end
from ganger.why.checks.scheduling.missing_members import owners_of_members
from ganger.why.remedies.owned_groups import origin_of_changed_group, remedy_at_origin


def to_job_remedy(case: Case, plan: PlannedJob, change: Remedy) -> Remedy | None:
    """Translate a search result for the user, with commands; None if it only edits planned objects."""
    if _stops_owner(case, change):
        return None
    objects = _RemedyTranslator(case, plan)
    parts = [objects.translate(each) for each in change.parts or (change,)]
    if None in parts:
        return None
    distinct = {each.phrase: each for each in parts if each is not None}  # unlike Pods can have one template
    whole = replace(combine_remedies(*distinct.values()), evicts=change.evicts)
    if any(each.kind in (Fix.RESUBMIT, Fix.FIX_TEMPLATE) for each in distinct.values()):
        whole = replace(whole, edits=())  # the other parts alone would seem to be not enough
    is_one_by_one = plan.gang is not None or (len(plan.pods) > 1 and not case.job.needs_room_for_all)
    return with_victims_clause(case, whole, are_examples=is_one_by_one)


def _stops_owner(case: Case, change: Remedy) -> bool:
    """Whether `change` deletes or preempts a job on which the waiting job depends, since that owns it."""
    stopped = {*change.evicts, *(each.key for each in change.edits if isinstance(each, DeleteObject))}
    owners = map(case.for_other_job, case.cached(jobs_of_owning_pods))
    return any(pod.key in stopped for owner in owners for pod in owner.job.bound)


def with_victims_clause(
    case: Case, remedy: Remedy, jobs: Sequence[Ref] = (), *, are_examples: bool = False
) -> Remedy:
    """Append "(preempts JOBS)" to the remedy's text; by default the jobs of its evicted Pods.

    `are_examples` adds "such as", for a scheduler that preempts Pod by Pod and may pick other victims.
    """
    if not jobs and may_have_other_victims(case.state, case.job):
        are_examples = True
    victims = (case.state.pods[key] for key in remedy.evicts if key in case.state.pods)
    if not (jobs := jobs or _distinct_owning_jobs(case, victims)):
        return remedy
    then = "then it " if remedy.kind == Fix.WAIT_FOR_JOBS else ""
    preempts = f" ({then}preempts {'jobs such as ' if are_examples else ''}"
    return replace(remedy, phrase=(*remedy.phrase, preempts, *join_first_few((ref,) for ref in jobs), ")"))


def _distinct_owning_jobs(case: Case, records: Iterable[Pod | Group]) -> list[Ref]:
    return list(dict.fromkeys(case.job_of(each) for each in records))


def shrink_to_bound_pods_remedy(case: Case, plan: PlannedJob) -> Remedy | None:
    """Propose to shrink a non-gang job to its bound Pods. The search misses this, as it starts no Pod."""
    job = case.job
    if not is_asked_about_whole_job(case) or not job.bound or job.groups:
        return None
    # A test makes the Pods anew from their templates, without what their operator has added to these.
    if FreeRoom(case.state, is_empty=True).count_fitting_pods(job.pending) == 0 < len(job.pending):
        return None
    return fewer_pods_remedy(case, by=len(plan.pods))


class _RemedyTranslator:
    """Translates a remedy for Pods and groups into one for the objects that a user edits."""

    def __init__(self, case: Case, plan: PlannedJob) -> None:
        self._case, self._plan = case, plan
        self._top = case.job.parts[0] if is_asked_about_whole_job(case) else None
        facts = None if self._top is None else self._top.facts
        self._roles = () if facts is None else facts.roles

    def translate(self, change: Remedy) -> Remedy | None:
        is_shared = change.pods and (self._is_gang_of_several_jobs() or self._changes_only_other_jobs(change))
        recreates = change.pods and any(isinstance(each, RecreateObjects) for each in change.edits)
        if (is_shared or (recreates and self._top is None)) and not self._edits_uncreated_object(change):
            return self._owners_templates_remedy(change)
        if change.pods and (self._top is not None or self._edits_uncreated_object(change)):
            return self._template_remedy(change)
        if change.kind is Fix.WIDEN_TOPOLOGY and (at_source := _widen_in_owner_of_gang(self._case, change)):
            return at_source
        if (origin := origin_of_changed_group(self._case, change)) is not None:
            of_job = remedy_at_origin(self._case, change, origin)
            if change.kind is Fix.LOWER_MINIMUM and self._is_child_of_shared_tree(change.subjects[0]):
                return self._with_smaller_job(of_job, change.subjects[0])
            return of_job
        if (
            change.kind in FEWER_MEMBERS_KINDS
            and (in_label := lower_minimum_at_source_remedy(self._case, change)) is not None
        ):
            return in_label
        if change.kind in FEWER_MEMBERS_KINDS and not can_lower_group_minimum(self._case, change.subjects[0]):
            fewer = fewer_pods_remedy(self._case, by=int(change.before or 0) - int(change.after or 0))
            return fewer or lower_job_minimum_remedy(self._case, change)
        if self._edits_uncreated_object(change):
            return None
        if change.kind == Fix.DELETE and (
            self._top is not None or any(map(self._has_controller, change.subjects))
        ):
            return self._delete_jobs_remedy(change)
        change = replace(change, commands=kubectl_commands_for(self._case, change.edits))
        if change.kind is Fix.CREATE and change.after and owners_of_members(self._case):
            return self._members_of_other_job_remedy(change)
        return (
            self._with_smaller_job(change, change.subjects[0]) if change.kind is Fix.LOWER_MINIMUM else change
        )

    def _members_of_other_job_remedy(self, change: Remedy) -> Remedy | None:
        """A user cannot create the Pods of a controller, but another job may be meant to join the gang."""
        case, job = self._case, self._case.job
        if not (job.wanted and job.parts) or job.missing:
            return None
        if job.asks_for_groups or any(has_owner(case, group) for group in job.groups):
            return None  # no other job can join a group that a controller has made for this job
        words = (*change.phrase, ", if another job belongs to the gang")
        return replace(change, kind=Fix.CREATE_BESIDE_JOB, phrase=words)

    def _with_smaller_job(self, change: Remedy, gang: str) -> Remedy | None:
        """Shrink a job of ranks with its gang, or its Pods would wait for the ranks without a node."""
        job, size = self._case.job, int(change.after or 0)
        is_child = self._is_child_of_shared_tree(gang)
        if is_child:
            members = self._case.for_other_job(Ref.parse(gang)).job.pods
            owners = _distinct_owning_jobs(self._case, members)
            if len(owners) != 1:
                return change
            job = self._case.for_other_job(owners[0]).job
        top = job.parts[0] if job.parts else None
        if top is None or top.facts is None or str(job.wanted) != change.before:
            return change
        if not top.facts.pods_need_each_other or size >= (top.facts.minimum or job.wanted or 0):
            return change
        fewer = fewer_pods_remedy(self._case.for_other_job(top.ref), by=(job.wanted or 0) - size)
        if fewer is None:
            return None
        both = combine_remedies(fewer, change)
        edits = change.edits if is_child else both.edits  # a copy cannot make the Pods of a tree anew
        return replace(
            change, phrase=(*change.phrase, ", ", *fewer.phrase), edits=edits, commands=both.commands
        )

    def _edits_uncreated_object(self, change: Remedy) -> bool:
        """Return True if the remedy edits a Pod or group that is only planned, not yet created."""
        made = {*self._plan.roles, self._plan.gang}
        return any(key in made for edit in change.edits for key in _edited_object_keys(edit))

    def _is_native_gang(self, subject: str) -> bool:
        group = self._case.state.group_of(subject)
        return group is not None and not group.foreign and group.policy == "gang"

    # Other jobs

    def _has_controller(self, subject: str) -> bool:
        """Return True for a job, or a group owned by a job or gang system: its Pods get recreated."""
        if Ref.parse(subject).kind not in SCHEDULED_KINDS:
            return True
        group = None if subject.startswith("Pod/") else self._case.state.group_of(subject)
        return group is not None and (
            group.foreign or _distinct_owning_jobs(self._case, [group])[0].kind != group.kind
        )

    def _deletion_targets(self, job: Ref) -> list[Ref]:
        """Return what to delete: the job itself, or its live Pods if it is a controller's PodGroup."""
        if job.kind not in SCHEDULED_KINDS or not self._has_controller(job.subject):
            return [job]
        pods = view_of(self._case.state, self._case.manifests_at, job).pods
        return [Ref.parse(pod.subject) for pod in pods if not pod.terminal]

    def _delete_jobs_remedy(self, change: Remedy) -> Remedy:
        state = self._case.state
        jobs = [each for subject in change.subjects for each in self._deletion_targets(Ref.parse(subject))]
        # That frees their quota, too.
        edits = dict.fromkeys((*change.edits, *edits_simulating_job_end(self._case, jobs)))
        remedy = delete_jobs_remedy([view_of(state, self._case.manifests_at, ref) for ref in jobs], edits)
        is_bare = all(ref.kind in SCHEDULED_KINDS for ref in jobs)  # else its Pods would be made again
        if remedy.commands or not is_bare:
            return remedy
        return replace(remedy, commands=kubectl_commands_for(self._case, change.edits))

    # The jobs that share a gang

    def _is_gang_of_several_jobs(self) -> bool:
        """Return True for a gang or tree of Kubernetes that is more than the object asked about."""
        case, entity = self._case, self._plan.entity
        root = None if entity is None or entity.is_pod else case.state.group_of(entity.name)
        if root is None or root.foreign:
            return False
        if self._top is None:
            return root.kind != POD_GROUP
        return root not in unshared_root_groups(case.state, case.job)

    def _changes_only_other_jobs(self, change: Remedy) -> bool:
        own = {pod.key for pod in self._case.job.pods}
        return self._top is not None and all(
            key in self._case.state.pods and key not in own for key in change.pods
        )

    def _is_child_of_shared_tree(self, subject: str) -> bool:
        group = self._case.state.group_of(subject)
        return group is not None and group.parent is not None and self._is_gang_of_several_jobs()

    def _owners_templates_remedy(self, change: Remedy) -> Remedy:
        """Name the templates of the jobs that own the changed Pods. The test still recreates the Pods."""
        case = self._case
        pods = [case.state.pods[key] for key in change.pods]
        jobs = [job for job in _distinct_owning_jobs(case, pods) if job.kind not in SCHEDULED_KINDS]
        if not jobs and (makers := case.cached(jobs_of_owning_pods)):
            return change.reworded(change.action, (" the Pods that ", makers[0], " creates"), ())
        if not jobs:
            return replace(change, commands=kubectl_commands_for(case, change.edits))
        templates = by_count(len(jobs), " the template of ", " the templates of ")
        where: Phrase = (templates, *join_first_few((job,) for job in jobs))
        groups = (each for edit in change.edits if isinstance(edit, RecreateObjects) for each in edit.others)
        others: list[Phrase] = [*self._groups_of_user(groups)]
        if bare := [pod for pod in pods if case.job_of(pod) not in jobs]:
            others.append((format_pod_names(bare),))
        if others:
            where = (" ", *join_first_few(others), ", and", *where)
            step: Phrase = (ForExisting(", and create them all again", is_about_pods=True),)
        elif len(jobs) > 1:
            step = (ForExisting(", and submit them again"),)
        else:
            step = follow_up_step_clause(case.for_other_job(jobs[0]), is_template=True)
        moved = change.reworded(change.action, where, step)
        return replace(moved, subjects=tuple(job.subject for job in jobs))

    # The job itself

    def _template_remedy(self, change: Remedy) -> Remedy:
        """Move `change` from the Pods to the job's template."""
        ref, top = self._case.ref, self._top
        of_pods = [edit for edit in change.edits if isinstance(edit, ChangeObject | RecreateObjects)]
        roles = self._roles_of_pods(change.pods)
        groups = [each for edit in of_pods if isinstance(edit, RecreateObjects) for each in edit.others]
        edits = change.edits
        if top is not None and not any(self._is_native_gang("/".join(each)) for each in groups):
            rewrite = partial(self._rewrite_template, of_pods[0].rewrite)
            if of_job := template_edits(top, [role.path for role in roles], rewrite):
                if change.kind in FEWER_RULES_KINDS and not _changes_specs(
                    _template_specs(roles), of_pods[0].rewrite
                ):
                    return self._remedy_outside_template(change, roles, of_pods[0].rewrite)
                edits = (*(edit for edit in edits if edit not in of_pods), *of_job)
        name = f" {roles[0].name}" if len(roles) == 1 < len(self._roles) else ""
        what = "Pods" if ref.kind == POD_GROUP else f"template{name}"
        if ref.kind != POD_GROUP and 1 < len(roles) < len(self._roles):
            what = f"templates {first_few(role.name for role in roles)}"
        note = ""
        if ref.kind != POD_GROUP and not all(role.path for role in roles):  # no manifest has these values
            what = f"{name} Pods".lstrip()
            if change.kind == Fix.LOWER_REQUEST:
                note = " (that is the Pod's whole request, including what its operator adds)"
        step = follow_up_step_clause(self._case, is_template=True)
        beside: Phrase = ()
        if change.kind == Fix.RAISE_PRIORITY and (own := self._groups_of_user(groups)):
            beside, step = (" ", *join_first_few(own), " and"), (ForExisting(", and create both again"),)
        moved = change.reworded(
            change.action, (*beside, f" the {what} of ", ref), (*step, *filter(None, [note]))
        )
        commands = kubectl_commands_for(self._case, edits) if ref.kind == POD_GROUP else ()
        return replace(moved, edits=edits, subjects=(ref.subject,), commands=commands)

    def _groups_of_user(self, groups: Iterable[tuple[str, str]]) -> list[tuple[Ref]]:
        """Return those of Kubernetes' groups that no controller makes again for a resubmitted job."""
        case = self._case
        stored = filter(None, (case.state.group_of("/".join(each)) for each in groups))
        return [(Ref.parse(each.subject),) for each in stored if not (each.foreign or has_owner(case, each))]

    def _roles_of_pods(self, keys: Sequence[str]) -> list[PodRole]:
        if len(self._roles) < 2:
            return list(self._roles)
        labels = {self._plan.trial.state.pods[key].labels for key in keys}
        return [role for role in self._roles if any(set(role.marks).issubset(each) for each in labels)]

    def _spec_with_requests(self, template: Mapping[str, Any]) -> Manifest:
        """Return a copy of the template's Pod spec with the resources that its Pods get on creation."""
        spec: Manifest = deepcopy(template["spec"])
        created = template_as_created(self._case.state, self._case.ref.namespace, template)["spec"]
        for part, made in zip((spec, *containers_of(spec)), (created, *containers_of(created)), strict=True):
            if resources := made.get("resources"):
                part["resources"] = resources
        return spec

    def _remedy_outside_template(self, change: Remedy, roles: Sequence[PodRole], rewrite: Rewrite) -> Remedy:
        """Return advice on a rule that the template lacks. New Pods get it, too, unless it was removed."""
        ref, facts = self._case.ref, self._top.facts if self._top else None
        if name := self._find_runtime_class_with_selector(roles, rewrite):
            how = f"without RuntimeClass {name}, which adds the selector, if it can run without that class"
        elif any(role.domains for role in roles):
            how = "without the annotation exclusive-topology"
        elif facts and facts.affinity_annotation:
            how = f"without the annotation {facts.affinity_annotation}, which gives its Pods that affinity"
        elif self._top and _may_have_had_other_template(self._top):
            how = f"if its Pods have their {change.before} from an earlier template"
        else:
            find = f"find the webhook or policy that adds the {change.before} to the Pods of "
            words: Phrase = (find, ref, ", since its template has none")
            return Remedy(kind=Fix.FIX_TEMPLATE, phrase=words, subjects=(ref.subject,))
        words = ("submit ", ref, ForExisting(" again,"), f" {how}")
        return Remedy(kind=Fix.RESUBMIT, phrase=words, subjects=(ref.subject,))

    def _find_runtime_class_with_selector(self, roles: Sequence[PodRole], rewrite: Rewrite) -> str | None:
        for spec in _template_specs(roles):
            name: str = spec.get("runtimeClassName") or ""
            scheduling = (self._case.get(RUNTIME_CLASS, name) or {}).get("scheduling") or {}
            selector = scheduling.get("nodeSelector")
            if selector and _changes_specs([{**spec, "nodeSelector": selector}], rewrite):
                return name
        return None

    def _rewrite_template(self, rewrite: Rewrite, template: Manifest) -> None:
        pod = {"kind": POD.name, "metadata": {}, "spec": self._spec_with_requests(template)}
        rewrite(pod)
        template["spec"] = pod["spec"]


def _template_specs(roles: Sequence[PodRole]) -> list[Manifest]:
    return [role.template["spec"] for role in roles if role.template]


def _changes_specs(specs: list[Manifest], rewrite: Rewrite) -> bool:
    pods = [{"kind": POD.name, "metadata": {}, "spec": deepcopy(spec)} for spec in specs]
    for pod in pods:
        rewrite(pod)
    return [pod["spec"] for pod in pods] != specs


def _edited_object_keys(edit: Edit) -> Iterator[str]:
    if isinstance(edit, RecreateObjects):
        yield from (*edit.pods, *(key for _, key in edit.others))
    elif isinstance(edit, ChangeObject | DeleteObject):
        yield edit.key


def _may_have_had_other_template(top: JobPart) -> bool:
    """Whether the job's templates can be edited, and its spec has been."""
    generation = ManifestSection(top.manifest or {}).at("metadata").number("generation", 1)
    return generation > 1 and top.reader is not None and not top.reader.has_fixed_template


def _widen_in_owner_of_gang(case: Case, change: Remedy) -> Remedy | None:
    """Name the job from which another system has made the gang; None if the user has made the gang.

    KAI copies the level from an annotation. Source: `defaultgrouper` of its podgrouper.
    """
    group = case.state.group_of(change.subjects[0])
    if group is None or not group.foreign or not case.job.parts:
        return None
    if not has_owner(case, root_group_of(case.state, group) or group):
        return None
    top = case.job.parts[0]
    is_annotated = KAI_PLACEMENT in annotations_of(case, group)
    field = f"the annotation {KAI_PLACEMENT}" if is_annotated else "the required topology level"
    phrase = (f"change {field} of ", top.ref, f" from {change.before} to {change.after}", SUBMIT_AGAIN)
    return replace(change, phrase=phrase, subjects=(top.ref.subject,))
