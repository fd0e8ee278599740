"""KAI has evicted the Pods of a job, and the job has not started again.

KAI deletes Pods without a condition. Only the Event Evict of their PodGroup tells why, and for which gang.
Source: KAI 0.17.0, pkg/scheduler/cache/status_updater/default_status_updater.go.
"""

from collections.abc import Iterator
from typing import Final

from ganger.domain.findings.finding import Effect, Finding
from ganger.domain.findings.phrase import Phrase, Ref
from ganger.domain.kube.times import rfc3339
from ganger.domain.workloads.read_kinds.events import kept_events
from ganger.domain.workloads.reporters.kai import EVICT
from ganger.why.case.case import Case
from ganger.why.case.kai_gangs import kai_gangs, last_start
from ganger.why.checks.check import Check
from ganger.why.checks.started import enough_are_bound

_ACTIONS: Final = {
    "reclaim": "it was a reclaim, since its Queue used more than its quota or its fair share",
    "preempt": "it was a preemption by a more important job of the same Queue",
    "consolidation": "it was a consolidation, since KAI found room for these Pods on other nodes",
    "stalegangeviction": "the gang had fewer Pods than its minimum for too long",
}


class KaiEviction(Check):
    codes = ("scheduling.evicted",)

    def run(self, case: Case) -> Iterator[Finding]:
        if case.forked_at is not None:  # no change undoes the past, so this must not fail its test
            return
        for gang in kai_gangs(case):
            uid = gang["metadata"]["uid"]
            said = next((each for each in case.said(uid) if each.reason == EVICT), None)
            if said is None or said.last < last_start(gang) or not _lacks_pods(case):
                continue
            events = kept_events(case.state, case.ref.namespace, uid)
            eviction = next(each for each in events if each["message"] == said.message).get("eviction", {})
            why = _ACTIONS.get(eviction.get("action"))
            yield Finding(
                code=self.codes[0],
                status=Effect.WAITS,
                summary=("KAI evicted its Pods", *_for_whom(case, eviction), f" at {rfc3339(said.last)}"),
                clauses=((why or "its Event says why",),),
                said=said,
                is_used_by_others=True,
            )
            return


def _lacks_pods(case: Case) -> bool:
    facts = case.job.parts[0].facts if case.job.parts else None
    return not enough_are_bound(case) and not (facts and facts.succeeded is not None)


def _for_whom(case: Case, eviction: dict[str, str]) -> Phrase:
    if not eviction.get("name"):
        return ()
    gang = Ref("PodGroup", eviction.get("namespace", ""), eviction["name"])
    group = case.state.groups.get(gang.key) or case.state.composites.get(gang.key)
    return (" for ", gang if group is None else case.job_of(group))
