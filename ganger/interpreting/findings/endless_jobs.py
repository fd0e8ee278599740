"""Words for the gangs and Pods without an owner that are in a job's way, and restart always."""

from typing import Final, NamedTuple

from ganger.domain.kube.phrase import Phrase, Ref, RefList

RESTART_POLICY_ADVICE: Final[Phrase] = (
    "by default, Pods run until they are deleted; give batch Pods restartPolicy: Never",
)


class EndlessJobs(NamedTuple):
    """Jobs whose end would lift a cause. With `has_others`, further such jobs would have to end, too."""

    named: tuple[Ref, ...]
    has_others: bool

    def describe(self) -> Phrase:
        is_one = len(self.named) == 1 and not self.has_others
        predicate = "is in the way, and does not end" if is_one else "are in the way, and do not end"
        return (*self._names(), f" {predicate} (restartPolicy: Always)")

    def _names(self) -> Phrase:
        if not self.named:
            return ("Pods without an owner",)
        if self.has_others:
            return RefList(self.named), ", among others,"
        return (RefList(self.named),)
