"""A Workload requests a resource for which its ClusterQueue has no quota at all."""

from collections.abc import Iterator

from ganger.domain.findings.finding import Finding
from ganger.domain.findings.phrase import Phrase, Ref
from ganger.domain.kube.readable_amounts import readable, round_quota
from ganger.domain.kube.resources import quantity_of
from ganger.domain.quota.objects import total_request
from ganger.domain.workloads.read_kinds.policies import LIMIT_RANGE
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.checks.check import Check
from ganger.why.checks.queue.kueue.changes import other_queues, regrouped, resource_groups
from ganger.why.checks.queue.kueue.finding import kueue_finding


class QueueCoverageCheck(Check):
    codes = ("queue.resourceNotCovered",)

    def run(self, case: Case) -> Iterator[Finding]:
        queued = queued_workload(case)
        if queued is None or (queue := queued.queue) is None or not (names := queued.admission.uncovered):
            return
        needs = {name: round_quota(name, total_request(queued.workload.pod_sets, name)) for name in names}
        clauses: list[Phrase] = [
            (f"ClusterQueue {queue.name} has no {', '.join(names)} in its coveredResources",)
        ]
        clauses += _defaults(case, names)
        remedies = list(other_queues(queued))
        if groups := resource_groups(queued, queue.node):
            groups[0]["coveredResources"] += names
            for flavor in groups[0]["flavors"]:
                flavor["resources"] += (
                    {"name": name, "nominalQuota": quantity_of(name, needs[name])} for name in names
                )
            amounts = " and ".join(f"{readable(name, amount)} {name}" for name, amount in needs.items())
            phrase = (f"give ClusterQueue {queue.name} a nominalQuota of {amounts}",)
            remedies.append(regrouped("coverResource", phrase, queue.node, groups))
        yield kueue_finding(queued, "queue.resourceNotCovered", clauses, remedies)


def _defaults(case: Case, names: tuple[str, ...]) -> Iterator[Phrase]:
    for manifest in case.objects(LIMIT_RANGE):
        limits = (manifest.get("spec") or {}).get("limits") or ()
        given = {
            name
            for each in limits
            for field in ("default", "defaultRequest")
            for name in each.get(field) or ()
        }
        if added := sorted(given.intersection(names)):
            ref = Ref(LIMIT_RANGE.kind.name, case.ref.namespace, manifest["metadata"]["name"])
            yield ref, f" gives each container a default request for {', '.join(added)}"
