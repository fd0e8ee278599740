"""The answer of `whatif` for a job among the manifests of its change."""

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from ganger.domain.findings.finding import Effect, Stage
from ganger.domain.findings.shown import ShownFinding
from ganger.whatif.forking.outcomes import WhatIfPart
from ganger.why.answer.explanation import HelpfulChange


class DryRun(WhatIfPart, frozen=True, kw_only=True):
    """Whether the API server was `asked` about the manifests. Objects are named as `Kind/namespace/name`.

    `unchecked` says why the server has not judged an object, and `warnings` are those of the server.
    """

    asked: bool = False
    accepted: tuple[str, ...] = ()
    unchecked: Mapping[str, str] = {}
    warnings: Mapping[str, tuple[str, ...]] = {}


NOT_ASKED: Final = DryRun()


class SubmittedJob(WhatIfPart, frozen=True, kw_only=True):
    """A job of the change. `starts` is None if ganger cannot tell, and `not_judged` then says why.

    The first of `findings` is the headline. `assumed` are sentences on what the cluster is taken to do.
    `would_help` and `would_help_cut_off` are as for `why`, if it would not start. `listed_as` are the groups
    and Pods by which the other lists of the answer name it. `warnings` are about its manifest.
    """

    kind: str
    namespace: str
    name: str
    starts: bool | None
    findings: tuple[ShownFinding, ...]
    not_judged: str = ""
    assumed: tuple[str, ...] = ()
    would_help: tuple[HelpfulChange, ...] = ()
    would_help_cut_off: bool = False
    listed_as: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()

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

    def with_dry_run(self, dry_run: DryRun) -> "SubmittedJob":
        """Return the job with the warnings of the API server's dry run.

        It becomes "cannot tell" if the server did not check it, or if it would start but another object is
        unchecked.
        """
        own = (why for name, why in dry_run.unchecked.items() if self.subject == name)
        others = (f"{name} is not checked: {why}" for name, why in dry_run.unchecked.items() if self.starts)
        job = replace(self, warnings=(*self.warnings, *dry_run.warnings.get(self.subject, ())))
        if doubt := next(own, "") or next(others, ""):
            return replace(job, starts=None, not_judged=doubt)
        return job

    def with_deadline_exceeded(self) -> "SubmittedJob":
        """Return the job after a timed-out simulation: "cannot tell" if only scheduling blocks it."""
        stages = {each.stage for each in self.findings if each.status is Effect.WOULD_BLOCK}
        if self.starts is not False or stages - {Stage.SCHEDULING}:
            return self
        return replace(self, starts=None, not_judged="the deadline stopped the simulation before an answer")
