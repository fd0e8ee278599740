"""Words for the gangs and Pods without an owner that are in a job's way, and restart always."""

from typing import Final, NamedTuple

from ganger.domain.kube.phrase import Phrase, Ref, RefList
from ganger.domain.kube.wording import by_count
from ganger.interpreting.findings.shortage_words.holders import runs_until_deleted

RESTART_POLICY_ADVICE: Final[Phrase] = (
    "a Pod finishes by itself only with restartPolicy Never or OnFailure",
)


class EndlessJobs(NamedTuple):
    """Jobs whose end would lift a cause. With `has_others`, further such jobs would have to end, too."""

    named: tuple[Ref, ...]
    has_others: bool

    def describe(self) -> Phrase:
        count = 1 if len(self.named) == 1 and not self.has_others else 2
        verb = by_count(count, "is", "are")
        return (*self._names(), f" {verb} in the way, and {runs_until_deleted(count)}")

    def _names(self) -> Phrase:
        if not self.named:
            return ("Pods without an owner",)
        if self.has_others:
            return RefList(self.named), ", among others,"
        return (RefList(self.named),)
