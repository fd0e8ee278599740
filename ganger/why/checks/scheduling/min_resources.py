"""A gang that Coscheduling does not try, because the nodes do not have its `minResources` free."""

from collections.abc import Iterator, Sequence
from typing import Final

from ganger.advising.unread_objects import find_unread_nodes
from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.readable_amounts import format_amount, gpus_first_key
from ganger.domain.objects import Group, Pod
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl_set_field
from ganger.interpreting.findings.edits import Manifest, RewriteGroup
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Refusal, Remedy
from ganger.interpreting.workloads.gang_systems.coscheduling import (
    POD_GROUP_LABEL,
    RESOURCE_GAP,
    Coscheduling,
)
from ganger.interpreting.workloads.gang_systems.groups import MIN_RESOURCES
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.trial.min_resources import ResourceGap, find_resource_gaps, min_resources_of, total_requests
from ganger.why.case.case import Case
from ganger.why.case.group_names import third_party_group_ref
from ganger.why.checks.check import Check
from ganger.why.checks.scheduling.unplaced_pods import UnplacedPods, unplaced_pods

_RULE: Final = "Coscheduling places no Pod of the gang, and preempts no Pod for it, until that much is free"


class MinResourcesCheck(Check):
    """All nodes together have less free than `spec.minResources` of the job's PodGroup. The plugin
    Coscheduling of scheduler-plugins then refuses the Pods even if they fit, and preempts no Pod for them.
    """

    codes = (Code.SCHEDULING_MIN_RESOURCES,)

    def applies(self, case: Case) -> bool:
        return case.state.observed is not None and bool(case.cached(_gangs_with_min_resources))

    def run(self, case: Case) -> list[Finding]:
        return case.cached(lambda _: list(_gap_findings(case)), MinResourcesCheck)


def _gangs_with_min_resources(case: Case) -> list[Group]:
    manifests = case.trial() if case.shared is None else case.shared.log
    groups = {group.key: group for group in (*case.gangs, *_gangs_of_missing_pods(case))}
    return [group for group in groups.values() if min_resources_of(manifests, group)]


def _gangs_of_missing_pods(case: Case) -> Iterator[Group]:
    """Yield the existing PodGroups that the job's Pods will join once they are created."""
    for role in case.job.missing:
        labels = ManifestSection(role.template or {}).at("metadata", "labels").fields
        if POD_GROUP_LABEL in labels:
            group = case.state.groups.get(f"{case.ref.namespace}/{labels[POD_GROUP_LABEL]}")
            yield from () if group is None else (group,)


def _gap_findings(case: Case) -> Iterator[Finding]:
    state = case.state
    for group in case.cached(_gangs_with_min_resources):
        # A copy shows what happens next, and by then the terminating Pods are gone.
        gaps = find_resource_gaps(case.trial(), state, group, after_terminations=case.forked_at is not None)
        if not gaps or (waiting := _waiting_members(case, group)) is None:
            continue
        if find_unread_nodes(case.cluster, state) is None and _decides(case, group, waiting.pods, gaps):
            yield _gap_finding(case, group, waiting, gaps)
            return


def _waiting_members(case: Case, group: Group) -> UnplacedPods | None:
    """Return the gang's unplaced Pods; None if ganger schedules them, since it ignores the field."""
    for batch in unplaced_pods(case):
        members = [pod for pod in batch.pods if pod.group == group.key or pod.key not in case.state.pods]
        if members and members[0].spec.scheduler not in case.state.schedules:
            return batch._replace(pods=members)
    return None


def _decides(case: Case, group: Group, pods: Sequence[Pod], gaps: Sequence[ResourceGap]) -> bool:
    """Whether the field adds an obstacle. If it repeats the Pods' requests, it only stops a preemption."""
    requested = total_requests([*pods, *case.state.bound_pods_below(group.kind, group.key)])
    if any(gap.needed > requested[gap.resource] for gap in gaps):
        return True
    unit = case.unit
    opinion = unit.dry_run.opinion if unit is not None and unit.pods else None
    return opinion is not None and (not opinion.refuses or bool(opinion.decision.attempt.victims))


def _gap_finding(case: Case, group: Group, waiting: UnplacedPods, gaps: Sequence[ResourceGap]) -> Finding:
    ref = third_party_group_ref(case, group) or Ref.parse(group.subject)
    first, *others = sorted(gaps, key=lambda gap: gpus_first_key(gap.resource))
    clauses: list[Phrase] = [(f"it also {_describe_gap(gap)}",) for gap in others]
    clauses.append((_RULE,))
    said = None if case.unit is None else case.unit.reported.refusal_quote
    is_confirmed = said is not None and RESOURCE_GAP in said.message
    scheduler = waiting.pods[0].spec.scheduler
    if not is_confirmed and scheduler not in Coscheduling.schedulers:
        clauses.append((f"ganger assumes that {scheduler} runs the plugin Coscheduling",))
    totals = case.state.nodes.allocatable_and_used_totals()
    exceeds_cluster = any(gap.needed > totals.get(gap.resource, (0, 0))[0] for gap in gaps)
    return Finding(
        code=Code.SCHEDULING_MIN_RESOURCES,
        status=waiting.status,
        summary=("spec.minResources of ", ref, f" {_describe_gap(first)}"),
        clauses=tuple(clauses),
        said=said if waiting.status is Effect.BLOCKS else None,
        agrees=is_confirmed or None,
        resource=first.resource,
        refusal=Refusal.BY_NODES,
        never=exceeds_cluster,
        remedies=(_removal_remedy(case, group, ref),),
    )


def _describe_gap(gap: ResourceGap) -> str:
    needed, free = (format_amount(gap.resource, amount) for amount in (gap.needed, gap.free))
    return f"requires {needed} {gap.resource}, and all nodes together have {free} free"


def _removal_remedy(case: Case, group: Group, ref: Ref) -> Remedy:
    """Return the remedy that removes the field. The owner of a PodGroup may write it back."""

    def remove(manifest: Manifest) -> None:
        manifest["spec"].pop(MIN_RESOURCES, None)

    phrase: Phrase = ("remove spec.minResources from ", ref)
    commands = [kubectl_set_field(ref, ("spec", MIN_RESOURCES), None, group="scheduling.x-k8s.io")]
    if case.trial().manifest_at(group.manifest)["metadata"].get("ownerReferences"):
        phrase, commands = ("submit the job again without minResources for ", ref), []
    return Remedy(
        kind=Fix.DROP_MIN_RESOURCES,
        phrase=phrase,
        edits=(RewriteGroup(group.kind, group.key, remove),),
        subjects=(group.subject,),
        commands=tuple(commands),
    )
