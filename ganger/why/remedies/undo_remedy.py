"""The remedy that undoes the changes which stop a job. The changes may have been meant, and it says so."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import chain
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.counterfactuals.cordons import uncordon_remedy
from ganger.counterfactuals.node_labels import DESCRIBES_HARDWARE
from ganger.counterfactuals.search_context import combine_remedies
from ganger.domain.kube.phrase import Phrase, Private, Ref, join_phrases
from ganger.domain.kube.taints import (
    Taint,
    format_taint,
    is_condition_taint,
    is_safe_to_tolerate,
    parse_taint,
)
from ganger.domain.kube.wording import by_count, first_few
from ganger.interpreting.describing.change_words import field_name
from ganger.interpreting.describing.field_changes import undo_field, value_at
from ganger.interpreting.describing.operations import grouped
from ganger.interpreting.describing.recoveries import is_improvement
from ganger.interpreting.findings.changes import (
    DELETION_MARK,
    SCHEDULER_CONFIGURATION,
    Action,
    Change,
    FieldPath,
)
from ganger.interpreting.findings.commands import Command, kubectl_mark, kubectl_set_field
from ganger.interpreting.findings.edits import (
    ChangeObject,
    Configure,
    DeleteObject,
    Edit,
    Manifest,
    PutObject,
)
from ganger.interpreting.findings.finding import Finding, Remedy
from ganger.interpreting.findings.remedy_kinds import Fix, RemedyKind
from ganger.interpreting.workloads.jobs.lasting_kinds import PER_NODE_KINDS
from ganger.interpreting.workloads.kind_traits import traits_of
from ganger.why.blame.last_run import job_undo_edits
from ganger.why.blame.old_pods import restoring_edits, rollouts_among
from ganger.why.blame.undoing import (
    added_pods,
    changes_by_object,
    current_manifests,
    manifest_without,
    shrinking_edits,
)
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.edit_commands import kubectl_commands_for
from ganger.why.case.job_edits import follow_up_step_clause, has_owner
from ganger.why.checks.awaited.ending_jobs import running_job_of
from ganger.why.remedies.new_label_values import is_new_fact, select_new_values_remedy

_REPAIRS: Final = (Fix.REPAIR_DEVICES, Fix.REPAIR_NODE, Fix.UNCORDON, Fix.UNTAINT)
_OTHER_WAYS: Final = (
    Fix.ADD_NODES,
    Fix.AS_LAST_RUN,
    Fix.MOVE_SERVICE,
    Fix.ROLL_BACK,
    Fix.SCALE_BACK,
    Fix.SHRINK_SERVICE,
    Fix.STOP_NEW_SERVICE,
)
"""A remedy of these kinds does not do the same as another remedy for the same objects."""
_KINDS_WITH_EXACT_UNDOING: Final = (Fix.CREATE_OBJECT, Fix.LABEL_NODES)
"""Other remedies of these kinds only guess what the log knows."""


def with_remedies_for_changes(
    case: Case, findings: Sequence[Finding], changes: Sequence[Change], verify: Callable[[Remedy], Remedy]
) -> list[Finding]:
    """Add the remedy that undoes `changes`, tested by `verify`. A label that reports a fact stays."""
    if _is_undoing_offered(findings, changes):
        return list(findings)
    if any(map(_devices_offered_instead, changes)):  # the old devices can still count as capacity
        findings = _without_remedies(findings, Fix.REPAIR_DEVICES)
    if any(map(is_new_fact, changes)):
        findings = _without_remedies(findings, Fix.LABEL_NODES)
        findings = _with_new_values_selected(case, findings, changes, verify)
    undo = _undo_remedy(case, changes)
    is_testable = not any(traits_of(change.kind).has_data for change in changes)
    return _with_undo_remedy(findings, verify(undo) if is_testable else undo)


def _without_remedies(findings: Sequence[Finding], kind: RemedyKind) -> list[Finding]:
    return [
        replace(finding, remedies=tuple(each for each in finding.remedies if each.kind is not kind))
        for finding in findings
    ]


def _with_new_values_selected(
    case: Case, findings: Sequence[Finding], changes: Sequence[Change], verify: Callable[[Remedy], Remedy]
) -> Sequence[Finding]:
    """Add the remedy that selects the new facts and undoes the other changes, unless it fails its test."""
    selection = select_new_values_remedy(case, list(filter(is_new_fact, changes)))
    if selection is None:
        return findings
    condition = "it works on such nodes"
    others = [change for change in changes if not is_new_fact(change)]
    if selection.edits:
        selection = verify(selection)
    if selection.leaves_job_blocked and others:
        undo = _undo_remedy(case, others)
        condition = " and ".join(filter(None, (condition, undo.condition)))
        selection = verify(combine_remedies(undo, selection))
    if selection.leaves_job_blocked:
        return findings
    main, *rest = _without_remedies(findings, Fix.CORRECT_VALUE)  # that remedy only guesses the value
    return [replace(main, remedies=(replace(selection, condition=condition), *main.remedies)), *rest]


def _is_undoing_offered(findings: Sequence[Finding], changes: Sequence[Change]) -> bool:
    """Whether another remedy already opens the closed queue, or moves or stops the new services."""
    if all(
        change.ref.kind == "Queue" and change.fields and change.fields[0].path[0] == "status"
        for change in changes
    ):
        return True
    are_new_services = all(change.adds_pods and not change.pods_before for change in changes)
    kinds = (remedy.kind for finding in findings for remedy in finding.remedies)
    return are_new_services and any(kind in (Fix.DELETE, Fix.MOVE_SERVICE) for kind in kinds)


def _undo_remedy(case: Case, changes: Sequence[Change]) -> Remedy:
    """Return the untested remedy that undoes all of `changes`."""
    by_object = changes_by_object(changes)
    today = current_manifests(case, by_object)
    parts = list(_node_remedies(case, [each for (kind, _), each in by_object.items() if kind == "Node"]))
    for (kind, key), of_object in by_object.items():
        if kind != "Node":
            parts.append(_object_remedy(case, today[kind, key], of_object))
    parts += _service_remedies([change for change in changes if change.adds_pods])
    parts += _shrinking_remedies(changes)
    parts += _rollback_remedies(case, changes)
    if of_job := [change for change in changes if change.action is Action.RESUBMITTED]:
        parts.append(_last_run_remedy(case, of_job))
    remedy = replace(combine_remedies(*parts), undoes_change=True)
    if all(part.kind in _REPAIRS for part in parts):
        return remedy
    these = by_count(len({change.position for change in changes}), "that change was", "those changes were")
    users = _users_of_reassigned_nodes(case, parts)
    return replace(remedy, condition=f"{these} not meant to last", node_users=users)


def _with_undo_remedy(findings: Sequence[Finding], undo: Remedy) -> list[Finding]:
    """Add `undo` to the main finding, unless another remedy does the same to the changed objects."""
    if undo.kind in _KINDS_WITH_EXACT_UNDOING and (undo.proved or undo.then_waits):
        findings = _without_remedies(findings, undo.kind)

    def is_equivalent(other: Remedy) -> bool:
        if undo.kind.includes(*_OTHER_WAYS) or other.kind.includes(*_OTHER_WAYS):
            return False
        is_enough = other.proved or other.then_waits
        return is_enough and set(other.subjects) == set(undo.subjects)

    for index, finding in enumerate(findings):
        if (known := next(filter(is_equivalent, finding.remedies), None)) is not None:
            marked = replace(
                known,
                undoes_change=True,
                misplaces=undo.misplaces,
                condition=known.condition or undo.condition,
                node_users=undo.node_users,
                commands=() if undo.kind.includes(Fix.REPAIR_NODE) else known.commands,
            )
            others = (each for each in finding.remedies if each is not known)
            return [*findings[:index], replace(finding, remedies=(marked, *others)), *findings[index + 1 :]]
    return [replace(findings[0], remedies=(undo, *findings[0].remedies)), *findings[1:]]


def _undo_edit(changes: Sequence[Change]) -> ChangeObject:
    """Return the edit that undoes updates of one object, given the newest first."""

    def undo_updates(manifest: Manifest) -> None:
        for field in chain.from_iterable(change.fields for change in changes):
            undo_field(manifest, field)

    return ChangeObject(changes[0].kind, changes[0].ref.key, undo_updates)


def _changes_by_field(changes: Iterable[Change]) -> dict[FieldPath, list[Change]]:
    by_field: dict[FieldPath, list[Change]] = {}
    for change in changes:
        by_field.setdefault(change.fields[0].path, []).append(change)
    return by_field


def _recreating_edit(changes: Sequence[Change], today: Manifest | None = None) -> PutObject:
    manifest = manifest_without(today, changes) or {}
    kept = ("name", "namespace", "labels", "annotations")
    manifest["metadata"] = {name: value for name, value in manifest["metadata"].items() if name in kept}
    return PutObject(manifest)


# Nodes


class _NodeStep(NamedTuple):
    """What to do to some nodes. Their names go between `verb` and `rest`."""

    kind: RemedyKind
    verb: str
    rest: str = ""
    misplaces: bool = False
    label: str = ""
    """The argument for `kubectl label`."""


def _node_remedies(case: Case, by_node: Iterable[Sequence[Change]]) -> Iterator[Remedy]:
    """Yield one remedy for all nodes that need the same step."""
    steps: dict[_NodeStep, list[tuple[str, Edit]]] = {}
    for changes in sorted(by_node, key=lambda changes: changes[0].ref):
        name = changes[0].ref.name
        if changes[0].action is Action.DELETED:
            step = _NodeStep(Fix.RESTORE_NODE, "bring back or replace")
            steps.setdefault(step, []).append((name, _recreating_edit(changes)))
            continue
        for of_field in _changes_by_field(changes).values():
            steps.setdefault(_step_that_undoes(of_field), []).append((name, _undo_edit(of_field)))
    for step, edits_by_name in steps.items():
        names = list(dict.fromkeys(name for name, _ in edits_by_name))
        edits = tuple(edit for _, edit in edits_by_name)
        if step.kind is Fix.UNCORDON:
            remedy = uncordon_remedy(names)
        else:
            words = f"{step.verb} {by_count(len(names), 'node', 'nodes')} {first_few(names)}{step.rest}"
            subjects = tuple(f"Node/{name}" for name in names)
            remedy = Remedy(
                kind=step.kind, phrase=(words,), edits=edits, subjects=subjects, misplaces=step.misplaces
            )
        if step.label:
            nodes = [Ref("Node", "", name) for name in names]
            remedy = replace(remedy, commands=(kubectl_mark("label", nodes, step.label, "--overwrite"),))
        elif step.kind in (Fix.UNCORDON, Fix.REMOVE_TAINT):
            remedy = replace(remedy, commands=kubectl_commands_for(case, remedy.edits))
        yield remedy


def _step_that_undoes(of_field: Sequence[Change]) -> _NodeStep:
    """Return what gives a node's field its old value. `of_field` has its changes, the newest first."""
    old, new = of_field[-1].fields[0].before, of_field[0].fields[0].after
    path = of_field[0].fields[0].path
    match path:
        case ("metadata", "labels", str(key)) if is_new_fact(of_field[0]):
            report = f"no {key}" if old is None else f"{key}={old}"
            return _NodeStep(
                Fix.RESTORE_NODE, "restore the software or hardware with which", f" reported {report}"
            )
        case ("metadata", "labels", str(key)) if old is None:
            return _NodeStep(Fix.LABEL_NODES, f"remove the label {key} from", label=f"{key}-")
        case ("metadata", "labels", str(key)):
            misdescribes = new is not None and DESCRIBES_HARDWARE.search(key) is not None
            return _NodeStep(Fix.LABEL_NODES, "label", f" {key}={old} again", misdescribes, f"{key}={old}")
        case ("spec", "unschedulable"):
            return _NodeStep(Fix.UNCORDON, "uncordon")
        case ("spec", "taints", _) if old is None:
            return _step_that_removes(parse_taint(new))
        case ("status", "allocatable", str(resource)) if others := _devices_offered_instead(of_field[0]):
            offer = f" to offer {old} {resource} again, in place of {first_few(others)}"
            return _NodeStep(Fix.RESTORE_NODE, "configure", offer)
        case ("status", "allocatable" | "capacity", str(resource)):
            return _NodeStep(Fix.REPAIR_NODE, "repair", f", to offer {old} {resource} again")
        case ("status", *_):
            return _NodeStep(Fix.REPAIR_NODE, "repair")
        case _:
            return _NodeStep(Fix.UNDO, f"undo the change of {field_name(path)} on")


def _devices_offered_instead(change: Change) -> list[str]:
    """Return the resources that a node gained when it lost another of the same vendor, as by a MIG split."""
    gains = (each for each in change.meanwhile if is_improvement(each.fields[0]))
    vendor = _vendor_of_resource_in(change)
    return [
        str(each.fields[0].path[-1]) for each in gains if vendor and _vendor_of_resource_in(each) == vendor
    ]


def _vendor_of_resource_in(change: Change) -> str:
    match change.fields[0].path if change.fields else ():
        case ("status", "allocatable", str(resource)):
            return resource.rpartition("/")[0]
        case _:
            return ""


def _step_that_removes(taint: Taint) -> _NodeStep:
    if is_safe_to_tolerate(taint):
        return _NodeStep(Fix.REMOVE_TAINT, f"remove the taint {format_taint(taint)} from")
    then = "" if is_condition_taint(taint) else f", then remove the taint {format_taint(taint)}"
    return _NodeStep(Fix.REPAIR_NODE, "repair", then)


def _users_of_reassigned_nodes(case: Case, parts: Iterable[Remedy]) -> tuple[Ref, ...]:
    """Return the other jobs and services on the nodes that a change has given another purpose."""
    nodes = {
        each
        for part in parts
        if part.kind in (Fix.LABEL_NODES, Fix.REMOVE_TAINT, Fix.RESTORE_NODE)
        for each in part.subjects
    }
    own = {pod.key for pod in case.job.pods}
    pods = (pod for pod in case.state.bound_pods() if f"Node/{pod.node}" in nodes and pod.key not in own)
    jobs = dict.fromkeys(running_job_of(case, pod) for pod in pods)
    return tuple(job for job in jobs if job.kind not in PER_NODE_KINDS)


# Other objects, services, and the job itself


def _object_remedy(case: Case, today: Manifest | None, changes: Sequence[Change]) -> Remedy:
    """Return the remedy that undoes the changes of one object, given the newest first."""
    kind, ref = changes[0].kind, changes[0].ref
    restored = manifest_without(today, changes)
    remedy = partial(Remedy, subjects=(ref.subject,))
    traits = traits_of(kind)
    if traits.is_reported:
        phrase = ("repair the driver that writes ", ref, ", so that it reports what it did before")
        return remedy(kind=Fix.UNDO, phrase=phrase, edits=_replacing_edits(today, changes))
    if restored is None:
        return remedy(kind=Fix.UNDO_PROTECTION, phrase=("delete ", ref), edits=(DeleteObject(kind, ref.key),))
    if today is None or value_at(today, DELETION_MARK) or changes[0].action is Action.DELETED:
        return _remedy_for_deletion(today, changes)
    if kind == SCHEDULER_CONFIGURATION:
        words = "undo the change of the scheduler's configuration"
        return Remedy(kind=Fix.CONFIGURE, phrase=(words,), edits=(Configure(restored),))
    old_values = {path: value_at(restored, path) for path in _changes_by_field(changes)}
    resets = join_phrases((_describe_reset(ref, path, old) for path, old in old_values.items()), ", and ")
    if any(field_name(path).startswith(traits.immutable) for path in old_values):
        warning = " (save its data first)" if traits.has_data else ""
        return remedy(
            kind=Fix.UNDO_PROTECTION,
            phrase=(*resets, f", which requires deleting it and creating it again{warning}"),
            edits=() if traits.has_data else _replacing_edits(today, changes),
        )
    may_be_frozen = value_at(today, ("spec", traits.frozen_by)) is not None
    is_protection = not traits.shares_out or any("namespaceSelector" in path for path in old_values)
    return remedy(
        kind=Fix.UNDO_PROTECTION if is_protection else Fix.UNDO,
        phrase=resets,
        edits=() if traits.has_data else (_undo_edit(changes),),
        commands=() if is_protection or may_be_frozen else _reset_commands(case, changes, old_values),
    )


def _remedy_for_deletion(today: Manifest | None, changes: Sequence[Change]) -> Remedy:
    """Return the remedy for an object that is gone or Terminating. Nothing can cancel a deletion.

    An object with data gets no test: a new claim would not get the old volume.
    """
    ref = changes[0].ref
    remedy = partial(Remedy, kind=Fix.CREATE_OBJECT, subjects=(ref.subject,))
    if traits_of(changes[0].kind).has_data:
        if today is None or not value_at(today, DELETION_MARK):
            return remedy(phrase=("restore ", ref, " with its data"))
        return remedy(
            phrase=("save the data of ", ref, " before its deletion completes, and then restore it")
        )
    when = "" if today is None else ", once its deletion is complete"
    return remedy(phrase=("create ", ref, f" again as it was{when}"), edits=_replacing_edits(today, changes))


def _replacing_edits(today: Manifest | None, changes: Sequence[Change]) -> tuple[Edit, ...]:
    """Return the edits that put the object without `changes` in the place of today's. Each can be absent."""
    edits: list[Edit] = []
    if today is not None:
        edits.append(DeleteObject(changes[0].kind, changes[0].ref.key))
    if manifest_without(today, changes) is not None:
        edits.append(_recreating_edit(changes, today))
    return tuple(edits)


def _describe_reset(ref: Ref, path: FieldPath, old: object) -> Phrase:
    field = Private(ref, field_name(path), "a field")
    if old is None:
        return "remove ", field, " from ", ref
    if isinstance(old, dict | list | bool):
        return "undo the change of ", field, " of ", ref
    return "set ", field, " of ", ref, " back to ", Private(ref, str(old), "its old value")


def _reset_commands(
    case: Case, changes: Sequence[Change], old_values: Mapping[FieldPath, object]
) -> tuple[Command, ...]:
    """Return commands only for plain values outside lists and the status. A log may lack parts of a list."""
    kind, ref = changes[0].kind, changes[0].ref
    if kind in SCHEDULED_KINDS:
        group = case.state.group_of(ref.subject)
        is_users_own = group is not None and not has_owner(case, group)
        return kubectl_commands_for(case, [_undo_edit(changes)]) if is_users_own else ()
    commands = []
    for path, old in old_values.items():
        names = [step for step in path if isinstance(step, str)]
        if len(names) < len(path) or isinstance(old, dict | list) or path[0] == "status":
            return ()
        commands.append(kubectl_set_field(ref, names, old, group=kind.partition(".")[2]))
    return tuple(commands)


def _service_remedies(growths: Sequence[Change]) -> Iterator[Remedy]:
    """Yield a remedy for each service. It has no command, since `kubectl scale` may end other Pods."""
    for service in dict.fromkeys(change.ref for change in growths):
        pods = [key for change in growths if change.ref == service for key in change.pods]
        new_pods = by_count(len(pods), "new Pod", f"{len(pods)} new Pods")
        is_new = any(change.ref == service and not change.pods_before for change in growths)
        yield Remedy(
            kind=Fix.STOP_NEW_SERVICE if is_new else Fix.SCALE_BACK,
            phrase=(f"move or stop the {new_pods} of ", service),
            edits=tuple(DeleteObject("Pod", key) for key in pods),
            subjects=(service.subject,),
            evicts=tuple(pods),
        )


def _shrinking_remedies(changes: Sequence[Change]) -> Iterator[Remedy]:
    """Yield a remedy for each service with larger Pods. It has no command: a rollback undoes more."""
    larger = [change for change in changes if change.enlarges_pods]
    for service in dict.fromkeys(change.ref for change in larger):
        by_field = _changes_by_field(change for change in larger if change.ref == service)
        oldest = [min(each, key=lambda change: change.position) for each in by_field.values()]
        sizes = " and ".join(f"{each.fields[0].before} {each.fields[0].path[-1]}" for each in oldest)
        old_size = Private(service, f"{sizes} per Pod", "its old requests")
        yield Remedy(
            kind=Fix.SHRINK_SERVICE,
            phrase=("set ", service, " back to ", old_size, ", which restarts its Pods"),
            edits=tuple(shrinking_edits(oldest, added_pods(changes))),
            subjects=(service.subject,),
        )


def _rollback_remedies(case: Case, changes: Sequence[Change]) -> Iterator[Remedy]:
    """Yield a remedy for each service that rolled out. It has no command: later rollouts may be needed."""
    for rollouts in grouped(rollouts_among(changes), lambda change: change.ref):
        service = rollouts[0].ref
        edits = restoring_edits(case.state, rollouts, added_pods(changes))
        surplus = added_pods(rollouts) - added_pods(change for change in changes if change.adds_pods)
        steps: list[Phrase] = []
        if surplus or any(field.path[-1] != "image" for each in rollouts for field in each.fields):
            steps.append(("undo that rollout of ", service))
        if nodes := sorted({each.node for each in edits if each.node}):
            pods: Phrase = ("its Pods",) if steps else ("the Pods of ", service)
            steps.append(("move ", *pods, " back to ", Private(service, first_few(nodes), "their old nodes")))
        yield Remedy(
            kind=Fix.ROLL_BACK,
            phrase=join_phrases(steps, ", and ")
            or ("move the Pods of ", service, " back to their old nodes"),
            edits=(*(DeleteObject("Pod", key) for key in sorted(surplus)), *edits),
            subjects=(service.subject,),
        )


def _last_run_remedy(case: Case, changes: Sequence[Change]) -> Remedy:
    resets = []
    for change in changes:
        field = change.fields[0]
        short_path = tuple(step for step in field.path[-2:] if step != "spec")
        resets.append(_describe_reset(change.ref, short_path or field.path, field.before))
    step = follow_up_step_clause(case, is_template=True)
    return Remedy(
        kind=Fix.AS_LAST_RUN,
        phrase=(*join_phrases(dict.fromkeys(resets), ", and "), *step),
        edits=job_undo_edits(case, changes),
        subjects=(changes[0].ref.subject,),
    )
