"""The answer of `whatif` for a job among the manifests of its change."""

from collections.abc import Mapping
from typing import Final

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from ganger.interpreting.findings.finding import Effect, Outlook, Stage
from ganger.interpreting.findings.shown import ShownFinding
from ganger.whatif.forking.outcomes import WhatIfPart
from ganger.why.answer.explanation import HelpfulChange


class DryRun(WhatIfPart, frozen=True, kw_only=True):
    """What the API server says of the manifests. Objects are named as `Kind/namespace/name`."""

    asked: bool = False
    """Whether the API server was asked."""
    accepted: tuple[str, ...] = ()
    """The objects that it accepted."""
    unchecked: Mapping[str, str] = {}
    """For each object that it has not checked, the reason."""
    warnings: Mapping[str, tuple[str, ...]] = {}
    """Its warnings, by object."""


NOT_ASKED: Final = DryRun()
STOPPED_BY_DEADLINE: Final = "the deadline stopped the simulation before an answer"


class AbsentThing(WhatIfPart, frozen=True, kw_only=True):
    """An object or a resource that a job needs, and that the cluster lacks."""

    kind: str
    """The kind of the object, or `resource`."""
    name: str
    """Its name, such as `gpu`."""

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


class SubmittedJob(WhatIfPart, frozen=True, kw_only=True):
    """A job among the manifests of the change."""

    kind: str
    namespace: str
    name: str
    starts: bool | None
    """Whether the job would start. None if ganger cannot tell."""
    findings: tuple[ShownFinding, ...]
    """What ganger finds for the job. The first finding is the headline."""
    not_judged: str = ""
    """If `starts` is None, the reason."""
    assumed: tuple[str, ...] = ()
    """Sentences about what the cluster is assumed to do."""
    would_help: tuple[HelpfulChange, ...] = ()
    """If the job would not start, the remedies, as for `why`."""
    would_help_cut_off: bool = False
    """Whether the search for remedies ended at its limit."""
    would_help_failures: tuple[str, ...] | UnsetType = UNSET
    """A sentence for each search for remedies that has failed. Left out if none has."""
    outlook: Outlook | UnsetType = UNSET
    """If the job would not start, whether waiting can be enough. Left out if no remedy was searched for."""
    listed_as: tuple[str, ...] = ()
    """The groups and Pods by which the other lists of the answer name the job."""
    root_group: str | UnsetType = UNSET
    """The subject of the gang or tree of its Pods, which other jobs may share. Left out if it has none."""
    warnings: tuple[str, ...] = ()
    """Warnings about its manifest."""
    lacks: tuple[str, ...] | UnsetType = UNSET
    """The missing objects or resources, such as `DeviceClass gpu`. Left out unless only these stop it."""
    absent: tuple[AbsentThing, ...] | UnsetType = UNSET
    """The items of `lacks`, in parts."""

    @property
    def subject(self) -> str:
        return f"{self.kind}/{self.namespace}/{self.name}"

    @property
    def names(self) -> set[str]:
        """Return the job's subject, and the groups and Pods by which other lists name it."""
        return {self.subject, *self.listed_as}

    @property
    def cause(self) -> str:
        """Return why the job would not start, or why ganger cannot tell."""
        causes = (each.summary for each in self.findings if each.status is not Effect.UNKNOWN)
        return self.not_judged or next(causes, "")

    def with_dry_run(self, dry_run: DryRun) -> SubmittedJob:
        """Return the job with the warnings of the API server's dry run.

        It becomes "cannot tell" if the server did not check it, or if it would start but another object is
        unchecked.
        """
        own = (why for name, why in dry_run.unchecked.items() if self.subject == name)
        others = (f"{name} was not checked: {why}" for name, why in dry_run.unchecked.items() if self.starts)
        job = replace(self, warnings=(*self.warnings, *dry_run.warnings.get(self.subject, ())))
        if doubt := next(own, "") or next(others, ""):
            return replace(job, starts=None, not_judged=doubt)
        return job

    def with_deadline_exceeded(self) -> SubmittedJob:
        """Return the job after a timed-out simulation: "cannot tell" if only scheduling blocks it."""
        stages = {each.stage for each in self.findings if each.status is Effect.WOULD_BLOCK}
        if self.starts is not False or stages - {Stage.SCHEDULING}:
            return self
        return replace(self, starts=None, not_judged=STOPPED_BY_DEADLINE)
