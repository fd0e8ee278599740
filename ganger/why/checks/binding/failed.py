"""The scheduler chose a node for a Pod, and then failed to bind it."""

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from ganger.domain.findings.finding import Effect, Finding, Quoted, Remedy
from ganger.domain.state.conditions import was_binding_refused
from ganger.domain.state.objects import Pod
from ganger.domain.workloads.reporters.binder import bind_failure
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.common.pod_faults import PodFault, advice, findings_for, unbound_pods
from ganger.why.checks.common.program_logs import reading_program_log, scheduler_called, stalled_us

_PLUGINS: Final = {
    "VolumeBinding": ("its volumes did not become ready", "check the claims and their provisioner"),
    "DynamicResources": ("its devices did not become ready", "check the ResourceClaims and their driver"),
}
_AGAIN: Final = "wait for the next attempt; if it fails again, "


class FailedBinding(Check):
    codes = ("binding.failed",)

    def run(self, case: Case) -> Iterable[Finding]:
        faults = ((pod, self._fault(case, pod)) for pod in unbound_pods(case) if pod.node is None)
        return findings_for(case, ((pod, fault) for pod, fault in faults if fault is not None))

    def _fault(self, case: Case, pod: Pod) -> PodFault | None:
        """The condition is that of the last attempt, so a later refusal ends this fault."""
        last = pod.condition
        if last is None or (failure := bind_failure(last.message, is_known=was_binding_refused(pod))) is None:
            return None
        why, remedy = _PLUGINS.get(failure.plugin, ("the binding failed", ""))
        if failure.webhook:
            why, remedy = (
                f"webhook {failure.webhook} did not allow the binding",
                "check that webhook and its rules",
            )
        elif failure.policy:
            why, remedy = (
                f"ValidatingAdmissionPolicy {failure.policy} did not allow the binding",
                "check that policy and its rules",
            )
        elif failure.is_denied:
            why, remedy = "the API server denied the binding", "allow the scheduler to create pods/binding"
        said = Quoted(
            by=pod.spec.scheduler, reason=last.reason, message=last.message, since=last.since, last=last.since
        )
        return PodFault(
            self.codes[0],
            "could not be bound",
            ((f"a node was chosen, but {why}",),),
            advice("fixBinding", remedy) if remedy else (_reading_log(case, said),),
            said,
            Effect.BLOCKS if failure.is_denied else Effect.WAITS,
        )


def _reading_log(case: Case, said: Quoted) -> Remedy:
    when = "" if case.once(stalled_us) else _AGAIN
    return replace(reading_program_log(case, scheduler_called(said.by), when), kind="fixBinding")
