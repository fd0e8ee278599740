"""The remedies that let a job start with fewer Pods."""

from functools import partial, reduce
from operator import getitem
from typing import Any, Final

from msgspec.structs import replace

from ganger.domain.findings.commands import kubectl_set
from ganger.domain.findings.edits import ChangeObject, Manifest
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Phrase
from ganger.live.jobs.reader import FieldPath
from ganger.live.jobs.registry import READER_OF
from ganger.live.jobs.view import JobPart
from ganger.queries.stages.case import Case

LOWER_MINIMUM: Final = "lowerMinimum"
_SIZES: Final = ("parallelism", "replicas")
"""What the number of Pods is called beside their template."""


def fewer_pods(case: Case, *, by: int) -> Remedy | None:
    """Fewer Pods in the largest role of a job; None if no field says their number, or none would be left."""
    if (top := _top_of(case)) is None:
        return None
    roles = () if top.facts is None else top.facts.roles
    role = max(roles, key=lambda each: each.number, default=None)
    if role is None or top.declared is None or top.manifest is None or not role.path:
        return None
    if top.facts is not None and (top.facts.minimum or 0) > sum(each.number for each in roles) - by:
        return None  # the job would be smaller than its own minimum
    size = role.number - by
    for holder in (role.path[:length] for length in range(len(role.path) - 1, 0, -1)):
        fields = field_at(top.manifest, holder)
        name = next((each for each in _SIZES if isinstance(fields, dict) and each in fields), None)
        if name is None:
            continue
        if size < 1 or fields[name] < role.number:
            return None
        whose = f"{role.name} in " if len(roles) > 1 else ""
        return Remedy(
            kind=LOWER_MINIMUM,
            phrase=(
                f"lower {name} of {whose}",
                top.ref,
                f" from {fields[name]} to {size}",
                *then_delete(case, is_template=False),
            ),
            edits=(ChangeObject(top.declared.name, top.ref.key, partial(_set, holder, name, size)),),
            subjects=(top.ref.subject,),
            before=str(fields[name]),
            after=str(size),
            commands=(kubectl_set(top.ref, (*holder, name), size, group=top.declared.kind.group),),
        )
    return None


def lower_own_minimum(case: Case, found: Remedy) -> Remedy | None:
    """`found`, which lowers the minimum of a group, in the field of the job that its controller copies there.

    None if the job has no such field.
    """
    top = _top_of(case)
    if top is None or top.declared is None or top.facts is None or not top.facts.minimum_at:
        return None
    path, size = top.facts.minimum_at, int(found.after or 0)
    name = str(path[-1])
    return replace(
        found,
        phrase=(f"lower {name} of ", top.ref, f" from {found.before} to {size}"),
        edits=(
            *found.edits,
            ChangeObject(top.declared.name, top.ref.key, partial(_set, path[:-1], name, size)),
        ),
        subjects=(top.ref.subject,),
        commands=(kubectl_set(top.ref, path, size, group=top.declared.kind.group),),
    )


def then_delete(case: Case, *, is_template: bool) -> Phrase:
    """What a change of the template, or else of the size, does not reach."""
    top = _top_of(case)
    reader = None if top is None or top.declared is None else READER_OF[top.declared.name]
    if reader is None or not reader.in_the_way or not case.job.pending:
        return ()
    return (f", then delete {reader.in_the_way}",) if is_template or not reader.rolls_out else ()


def _top_of(case: Case) -> JobPart | None:
    parts = case.job.parts
    return parts[0] if parts and parts[0].ref == case.ref else None


def field_at(manifest: Any, path: FieldPath) -> Any:
    return reduce(getitem, path, manifest)


def _set(holder: FieldPath, name: str, value: int, manifest: Manifest) -> None:
    field_at(manifest, holder)[name] = value
