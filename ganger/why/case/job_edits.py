"""Edits of whole jobs: their templates, and their deletion."""

from collections.abc import Callable, Iterable, Sequence

from msgspec.structs import replace

from ganger.domain.findings.commands import kubectl_delete
from ganger.domain.findings.edits import ChangeObject, DeleteObject, Edit, Manifest
from ganger.domain.findings.finding import Remedy
from ganger.domain.workloads.jobs.reader import FieldPath, JobPart
from ganger.domain.workloads.jobs.viewing import JobView
from ganger.why.case.job_size import field_at
from ganger.why.counterfactuals.deletions import deletion_of


def in_templates(
    job: JobPart, paths: Sequence[FieldPath], change: Callable[[Manifest], object]
) -> tuple[Edit, ...]:
    """The edit that makes `change` in each template at `paths`; none if a controller composes one of them."""

    def rewrite(manifest: Manifest) -> None:
        for path in dict.fromkeys(paths):
            change(field_at(manifest, path))

    if job.declared is None or not (paths and all(paths)):
        return ()
    return (ChangeObject(job.declared.name, job.ref.key, rewrite),)


def deleting(jobs: Sequence[JobView], edits: Iterable[Edit]) -> Remedy:
    """Delete `jobs`, after `edits`. It has commands only if the object of each job was read."""
    edits, commands = list(edits), []
    for job in jobs:
        top = job.parts[0] if job.parts else None
        if top is not None and top.declared is not None and top.manifest is not None:
            edits.append(DeleteObject(top.declared.name, job.ref.key))
            commands.append(kubectl_delete(job.ref, group=top.declared.kind.group))
        elif job.ref.kind == "Pod":
            commands.append(kubectl_delete(job.ref))
    remedy = deletion_of([job.ref for job in jobs], edits)
    return replace(remedy, commands=tuple(commands) if len(commands) == len(jobs) else ())
