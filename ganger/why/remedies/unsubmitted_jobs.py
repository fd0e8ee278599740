"""Rewords the remedies of a job that exists only on a copy: a command becomes words about its manifest."""

import json
from collections.abc import Collection, Iterator
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD_GROUP, WORKLOAD
from ganger.domain.kube.phrase import ForExisting, Part, Ref
from ganger.domain.state.state import State
from ganger.interpreting.findings.commands import Command
from ganger.interpreting.findings.edits import RecreateObjects
from ganger.interpreting.findings.finding import Remedy
from ganger.interpreting.workloads.jobs.job_view import JobView

_MUTATING_VERBS: Final = frozenset({"annotate", "delete", "label", "patch", "scale", "taint", "uncordon"})
_KINDS_OF_GROUPS: Final = (POD_GROUP.name, COMPOSITE_POD_GROUP.name, WORKLOAD.name)


def fork_only_objects(job: JobView, before: State) -> Iterator[Ref]:
    yield from (part.ref for part in job.parts)
    yield from (Ref.parse(pod.subject) for pod in job.pods if pod.key not in before.pods)
    for key in {*(pod.group for pod in job.pods if pod.group), *(group.key for group in job.groups)}:
        if key not in before.groups and key not in before.composites:
            yield from (Ref.parse(f"{kind}/{key}") for kind in _KINDS_OF_GROUPS)


def adapt_to_unsubmitted_job(remedy: Remedy, fork_only: Collection[Ref]) -> Remedy:
    """Reword a remedy for a job that does not exist yet: nothing is recreated, and it loses no Pods."""
    loses = tuple(each for each in remedy.loses if Ref.parse(each.subject) not in fork_only)
    are_pods_new = _recreates_only(remedy, fork_only)
    are_subjects_new = all(Ref.parse(each) in fork_only for each in remedy.subjects)

    def adapt(part: Part) -> Part:
        if not isinstance(part, ForExisting):
            return part
        is_new = are_pods_new if part.is_about_pods else are_subjects_new
        return part.otherwise if is_new else part

    return replace(remedy, phrase=tuple(map(adapt, remedy.phrase)), loses=loses)


def _recreates_only(remedy: Remedy, objects: Collection[Ref]) -> bool:
    """Return whether the remedy recreates Pods, and all of them are among `objects`."""
    pods = [key for edit in remedy.edits if isinstance(edit, RecreateObjects) for key in edit.pods]
    return bool(pods) and all(Ref.parse(f"Pod/{key}") in objects for key in pods)


def commands_to_manifest_edits(remedy: Remedy, absent: Collection[Ref]) -> Remedy | None:
    """Reword kubectl commands on unapplied objects as manifest edits; None if nothing is left to do."""
    about = {command: _target_among(command, absent) for command in remedy.commands}
    on_absent = [(command, ref) for command, ref in about.items() if ref is not None]
    if not on_absent:
        return remedy
    changes: dict[Ref, list[str]] = {}
    for command, ref in on_absent:
        if command.verb in _MUTATING_VERBS:
            changes.setdefault(ref, []).extend(_describe_edits(command))
    others = tuple(command for command, ref in about.items() if ref is None)
    if not (changes or others or remedy.edits):
        return None
    phrase = remedy.phrase
    for ref, edits in changes.items():
        whose = ("the manifest",) if len(changes) == 1 and ref in phrase else ("the manifest of ", ref)
        phrase = (*phrase, ". In ", *whose, f", {' and '.join(edits) or 'make this change'}")
    return replace(remedy, phrase=phrase, commands=others)


def _target_among(command: Command, refs: Collection[Ref]) -> Ref | None:
    return min((ref for ref in command.targets if ref in refs), default=None)


def _describe_edits(command: Command) -> Iterator[str]:
    if command.verb == "delete":
        yield "remove this object"
    noun = "label" if command.verb == "label" else "annotation"
    yield from (f"set the {noun} {mark}" for mark in command.marks)
    for field in command.patch:
        steps = (f"[{step}]" if isinstance(step, int) else f".{step}" for step in field.path)
        path = "".join(steps).removeprefix(".")
        if field.value is None:
            yield f"remove {path}"
        elif field.appends:
            yield f"add {json.dumps(field.value)} to {path}"
        else:
            yield f"set {path} to {json.dumps(field.value)}"
