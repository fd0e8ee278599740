"""What `whatif` says of a job among the manifests of its change."""

from ganger.domain.findings.finding import Effect
from ganger.domain.findings.shown import ShownFinding
from ganger.replay.forking.outcomes import WhatIfPart


class SubmittedJob(WhatIfPart, frozen=True, kw_only=True):
    """A job of the change. `starts` is None if ganger cannot tell, and `not_judged` then says why.

    The first of `findings` is the headline. `assumed` are sentences on what the cluster is taken to do.
    """

    kind: str
    namespace: str
    name: str
    starts: bool | None
    findings: tuple[ShownFinding, ...]
    not_judged: str = ""
    assumed: tuple[str, ...] = ()

    @property
    def cause(self) -> str:
        """Why it would not start, or why ganger cannot tell."""
        causes = (each.summary for each in self.findings if each.status is not Effect.UNKNOWN)
        return self.not_judged or next(causes, "")
