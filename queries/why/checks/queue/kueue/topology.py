"""The quota is there, but Kueue finds no topology domain with room for the Pods."""

from collections.abc import Iterator

from ganger.domain.findings.finding import Finding
from ganger.domain.findings.phrase import Phrase
from ganger.domain.kube.wording import so_many
from ganger.queries.why.case.case import Case
from ganger.queries.why.case.kueue.lookup import queued_workload
from ganger.queries.why.checks.check import Check
from ganger.queries.why.checks.queue.kueue.finding import kueue_finding
from ganger.queries.why.checks.queue.kueue.jobs_ahead import jobs_ahead


class QueueTopologyCheck(Check):
    codes = ("queue.topology",)

    def run(self, case: Case) -> Iterator[Finding]:
        if (queued := queued_workload(case)) is None or not queued.admission.no_topology:
            return
        from ganger.queries.why.case.job_size import fewer_pods
        from ganger.queries.why.checks.queue.kueue.closed_nodes import about_closed_nodes

        sets = {each.name: each for each in queued.workload.pod_sets}
        clauses: list[Phrase] = []
        remedies = []
        for chosen in queued.admission.grades:
            if not chosen.chosen or queued.objects.flavors[chosen.flavor].topology is None:
                continue
            pods, flavor = sets[chosen.pod_set], chosen.flavor
            domains = queued.room.domains(queued.workload, pods, flavor)
            best = max(sorted(domains), key=domains.__getitem__, default="")
            if (room := domains.get(best, 0)) >= pods.count:
                continue
            level = pods.required_topology
            where = f"{level}={best}" if level and best else f"flavor {flavor}"
            if level:
                clauses.append(
                    (f"pod set {pods.name} requires one {level} for its {so_many(pods.count, 'Pod')}",)
                )
            clauses.append((f"there is room for at most {room} of {pods.count}, in {where}",))
            closed, reopening = about_closed_nodes(queued, pods, flavor)
            clauses += closed
            remedies += reopening
            if len(sets) == 1 and (smaller := fewer_pods(case, by=pods.count - room)):
                remedies.append(smaller)
        together = ("its pod sets do not fit together into the topology of their flavors",)
        clauses = clauses or [together]
        if queued.wants_remedies and queued.queue is not None:
            clauses += jobs_ahead(queued, queued.queue)
        yield kueue_finding(queued, "topology", clauses, remedies, is_used_by_others=True)


CHECK = QueueTopologyCheck()
