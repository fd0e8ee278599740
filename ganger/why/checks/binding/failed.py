"""The scheduler chose a node for a Pod, and then failed to bind it."""

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, QuotedText, phrase
from ganger.domain.objects import Pod
from ganger.domain.state.conditions import was_binding_refused
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Quoted, Remedy
from ganger.interpreting.workloads.reporters.binder import parse_bind_failure
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.common.pod_faults import (
    PodFault,
    findings_from_pod_faults,
    unbound_pods,
    untested_remedy,
)
from ganger.why.checks.common.program_logs import (
    read_program_log_remedy,
    scheduler_component,
    time_without_progress_us,
)

_TEXTS_BY_PLUGIN: Final = {
    "VolumeBinding": (
        "the binding failed because its volumes did not become ready",
        "check the claims and their provisioner",
    ),
    "DynamicResources": (
        "the binding failed because its devices did not become ready",
        "check the ResourceClaims and their driver",
    ),
}
_RETRY_PREFIX: Final = "wait for the next attempt, and if that fails too, "


class FailedBindingCheck(Check):
    """The last binding or its dry run failed.

    Retries do not help if a webhook or an admission policy denied it. Under `ganger schedule`, one refused
    member leaves its whole gang unbound.
    """

    codes = (Code.BINDING_FAILED,)

    def run(self, case: Case) -> Iterable[Finding]:
        faults = (
            (pod, self._find_binding_failure(case, pod)) for pod in unbound_pods(case) if pod.node is None
        )
        return findings_from_pod_faults(case, ((pod, fault) for pod, fault in faults if fault is not None))

    def _find_binding_failure(self, case: Case, pod: Pod) -> PodFault | None:
        """Return a fault if the Pod's condition shows that its last attempt failed to bind; else None."""
        last = pod.condition
        if (
            last is None
            or (failure := parse_bind_failure(last.message, is_known=was_binding_refused(pod))) is None
        ):
            return None
        why: str | Phrase
        why, remedy = _TEXTS_BY_PLUGIN.get(
            failure.plugin, ("the scheduler chose a node, but the binding failed", "")
        )
        if failure.webhook:
            why, remedy = (
                ("webhook ", QuotedText(failure.webhook), " did not allow the binding to a node"),
                "check that webhook and its rules",
            )
        elif failure.policy:
            why, remedy = (
                (
                    "ValidatingAdmissionPolicy ",
                    QuotedText(failure.policy),
                    " did not allow the binding to a node",
                ),
                "check that policy and its rules",
            )
        elif failure.is_denied:
            why, remedy = (
                "the API server denied the binding to a node",
                "allow the scheduler to create pods/binding",
            )
        quote = Quoted(
            by=pod.spec.scheduler, reason=last.reason, message=last.message, since=last.since, last=last.since
        )
        return PodFault(
            self.codes[0],
            phrase(why),
            (),
            untested_remedy(Fix.FIX_BINDING, remedy)
            if remedy
            else (_read_scheduler_log_remedy(case, quote),),
            quote,
            Effect.BLOCKS if failure.is_denied else Effect.WAITS,
        )


def _read_scheduler_log_remedy(case: Case, said: Quoted) -> Remedy:
    when = "" if case.cached(time_without_progress_us) else _RETRY_PREFIX
    return replace(
        read_program_log_remedy(case, scheduler_component(case.state, said.by), when), kind=Fix.FIX_BINDING
    )
