"""Pods that were tried and refused: no node has room, the attempt failed, or victims have to end first."""

from bisect import bisect_left, insort
from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from ganger.domain.describing.contention import Contention, contention_of, started
from ganger.domain.describing.figures import CauseKind, VerdictKind
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Remedy
from ganger.domain.findings.harm import USE_POLICY
from ganger.domain.findings.phrase import Ref, few_of
from ganger.domain.kube.gpu_names import is_gpu
from ganger.domain.kube.wording import so_many
from ganger.domain.scheduling.gpu.followers import with_stand_ins
from ganger.domain.scheduling.gpu.holds import fits_when_others_end
from ganger.domain.state.conditions import was_binding_refused
from ganger.domain.state.objects import POD_GROUP, Pod
from ganger.domain.state.queue import LastOutcome
from ganger.domain.workloads.jobs.reader import OwnDomains
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.scheduling_unit import SchedulingUnit, Standing
from ganger.why.checks.awaited.examined import with_node_users
from ganger.why.checks.check import Check
from ganger.why.checks.common.free_room import (
    FreeRoom,
    never_fits,
    never_fits_whole,
    too_large_for_domains,
)
from ganger.why.checks.scheduling.evictions import is_preemption_withheld
from ganger.why.checks.scheduling.faulty_nodes import waits_for_avoided_nodes
from ganger.why.checks.scheduling.kept_off import is_kept_off
from ganger.why.checks.scheduling.unplaced_pods import about_cause, cause_clauses, its_pods

_OF_GATES = (CauseKind.GATES, CauseKind.MINIMUM, CauseKind.MISSING_GROUP, CauseKind.QUOTA)


class NoRoom(Check):
    codes = (
        *(f"scheduling.{kind}" for kind in CauseKind if kind not in _OF_GATES),
        Code.SCHEDULING_ERROR,
        Code.SCHEDULING_PREEMPTION,
    )

    def run(self, case: Case) -> Iterator[Finding]:
        unit = case.unit
        if unit is None or unit.standing is not Standing.REFUSED:
            return
        if any(map(was_binding_refused, unit.pods)) or unit.reported.names_refused_binding:
            return  # there was room: the stage `binding` has the cause
        if case.once(is_kept_off) or case.once(waits_for_avoided_nodes):
            return
        if is_preemption_withheld(case) or unit.lacks_needed_member:
            return
        told, number = unit.analysis, _refused_pods(case, unit)
        if told.cause is not None and told.cause.resource in unit.reported.left_to_extender:
            return  # the check `fits` says that this is not known
        code = Code.SCHEDULING_PLUGIN if told.cause is None else f"scheduling.{told.cause.kind}"
        status = Effect.BLOCKS
        summary, clauses = its_pods(case, number, "does not fit", "do not fit"), cause_clauses(told)
        victims = () if told.preemption is None else told.preemption.victims
        if told.verdict is VerdictKind.SCHEDULER_ERROR:
            code = Code.SCHEDULING_ERROR if code == Code.SCHEDULING_PLUGIN else code
            summary = its_pods(case, number, "cannot be scheduled", "cannot be scheduled")
        elif _preempts(unit):
            code, status = Code.SCHEDULING_PREEMPTION, Effect.WAITS
            summary = its_pods(case, number, "waits for a preemption", "wait for a preemption")
            which = " of lower priority" if _are_lower(unit, victims) else ""
            lower = f"it fits after evicting {so_many(len(victims), 'Pod')}{which}"
            awaited = "its victims have not ended yet" if told.awaited else lower
            clauses = (*clauses, (awaited,)) if victims else clauses
        if (system := unit.reported.system) is not None and not system.schedules and unit.reported.admitted:
            clauses = (*clauses, (f"{system.system} has admitted it{_to_flavors(case)}",))
        never = never_fits(case.state, unit.pods, unit.group) or never_fits_whole(case)
        if never and (too_large := too_large_for_domains(case.state, unit.pods, unit.group)):
            clauses = (too_large, *clauses)
        found = Finding(
            code=code,
            status=status,
            summary=summary,
            clauses=clauses,
            said=unit.reported.said,
            agrees=None if unit.is_logged else _agrees(unit),
            is_used_by_others=_is_used_by_others(unit, never=never),
            never=never and status is Effect.BLOCKS,
        )
        if found.is_used_by_others and status is Effect.BLOCKS:
            found = replace(found, remedies=(*_if_policy_gpu(unit), *_for_part_of_gpu(unit)))
        found = _with_followers(unit, found)
        found = about_cause(_with_domains(case, unit.pods[0], found) if unit.pods else found, told)
        yield with_node_users(case, found, case.job.pending)


def _agrees(unit: SchedulingUnit) -> bool | None:
    """A dry run knows no avoided nodes, so it cannot disagree with a refusal that counts them as full."""
    return unit.dry_run.agrees or (None if unit.reported.names_avoided_nodes else unit.dry_run.agrees)


def _for_part_of_gpu(unit: SchedulingUnit) -> Iterator[Remedy]:
    """The search finds nothing for a part of a GPU, since it sees no request."""
    if unit.is_logged or (opinion := unit.dry_run.opinion) is None or not opinion.rule:
        return
    from ganger.why.trial.own_rules import NO_SHARED_GPU

    if NO_SHARED_GPU in opinion.rule:
        yield Remedy(
            kind="waitForJobs", phrase=("wait until other Pods free a GPU, or enough of a shared one",)
        )
        yield Remedy(kind="addNodes", phrase=("add a node with a GPU",))


def _to_flavors(case: Case) -> str:
    """The flavors from which Kueue has put a selector into its Pods."""
    if (queued := queued_workload(case)) is None:
        return ""
    from ganger.why.case.kueue.placing import narrowing_flavors

    return " and".join(
        f" to flavor {name}, which sets the selector {', '.join(map('='.join, labels.items()))}"
        for name in narrowing_flavors(queued)
        if name in queued.objects.flavors and (labels := queued.objects.flavors[name].node_labels)
    )


def _are_lower(unit: SchedulingUnit, victims: Iterable[str]) -> bool:
    """Those of a gang that is released need not be."""
    pods, entity = (unit.state.pods[key] for key in victims if key in unit.state.pods), unit.entity
    if unit.state.policy is None or entity is None:
        return True
    return all(pod.spec.priority < entity.priority for pod in pods)


def _preempts(unit: SchedulingUnit) -> bool:
    if unit.is_logged:
        return unit.entity is not None and unit.entity.verdict is LastOutcome.WAITING
    return unit.analysis.verdict is VerdictKind.WAITING_ON_PREEMPTION


def _is_used_by_others(unit: SchedulingUnit, *, never: bool) -> bool | None:
    cause = unit.analysis.cause
    if cause is None or cause.kind is CauseKind.PLUGIN:
        return None
    return not (never or cause.kind in (CauseKind.MEMBERS, CauseKind.VOLUMES))


def _refused_pods(case: Case, unit: SchedulingUnit) -> int:
    """The Pods that wait with it. Of single Pods, the equal ones and those that were refused, too."""
    own, shapes = {pod.key for pod in unit.pods}, {pod.spec.shape for pod in unit.pods}
    return sum(
        pod.key in own or (not pod.spec.gates and (pod.spec.shape in shapes or pod.condition is not None))
        for pod in case.job.pending
    )


def _with_followers(unit: SchedulingUnit, found: Finding) -> Finding:
    """`found`, a refusal, which says so if its figures count Pods that do not exist yet.

    Under the policy `gpu`, a leader is tried with the Pods that its operator makes once it has a node.
    """
    every = with_stand_ins(unit.state, unit.group, unit.pods)
    if len(every) == len(unit.pods):
        return found
    followers = so_many(len(every) - len(unit.pods), "Pod")
    could_fit = unit.entity is not None and fits_when_others_end(unit.state, unit.entity)
    has_places = FreeRoom(unit.state, is_empty=True).places(every) >= len(every)
    return replace(
        found,
        summary=("its leader and the Pods that follow it do not fit",),
        clauses=(*found.clauses, (f"this counts {followers} to be created once the leader has a node",)),
        is_used_by_others=could_fit or (None if has_places else False),
    )


# Words for a Pod that an operator keeps in one domain with its unit, and apart from other units.
#
# Its affinity names a hash that its user has never seen.


def _with_domains(case: Case, pod: Pod, finding: Finding) -> Finding:
    """The `finding` that `pod` is refused, with what the rule of its operator adds."""
    if (found := _rule_of(case, pod)) is None:
        return finding
    rule, own = found
    nodes = case.state.nodes
    domain_of = {
        name: labels[rule.topology]
        for name in nodes.names()
        if rule.topology in (labels := nodes.facts(name).labels)
    }
    needs = (f"each {rule.unit} needs a {rule.topology} of its own (exclusive-topology)",)
    if not domain_of:
        return replace(finding, clauses=(needs, (f"no node has the label {rule.topology}",)))
    holders: dict[str, Pod] = {}
    for other in case.state.pods.values():
        labels = dict(other.labels)
        if other.terminal or (domain := domain_of.get(other.node or "")) is None or rule.label not in labels:
            continue
        if labels[rule.label] == own[rule.label]:
            near = (
                f"it must run in the same {rule.topology} as ",
                Ref.of(other.subject),
                " (exclusive-topology)",
            )
            return replace(finding, clauses=(*finding.clauses, near))
        if rule.priority_label:
            excludes = labels.get(rule.priority_label) == own.get(rule.priority_label)
        else:
            excludes = other.key.startswith(f"{case.ref.namespace}/")
        if excludes:
            holders.setdefault(domain, other)
    if finding.code != Code.SCHEDULING_AFFINITY or len(holders) < len(set(domain_of.values())):
        return finding
    taken = few_of((Ref.of(holders[domain].subject),) for domain in sorted(holders))
    more = Remedy(kind="addNodes", phrase=(f"add nodes with a new value of the label {rule.topology}",))
    return replace(
        finding, clauses=(needs, (f"each {rule.topology} is taken: by ", *taken)), remedies=(more,)
    )


def _rule_of(case: Case, pod: Pod) -> tuple[OwnDomains, dict[str, str]] | None:
    """With the labels of `pod`."""
    labels = dict(pod.labels)
    for role in (role for part in case.job.parts if part.facts for role in part.facts.roles):
        if role.domains and role.domains.label in labels and set(role.marks) <= labels.items():
            return role.domains, labels
    return None


# Whether the policy `gpu` would have left room for a job that ganger refuses under `kube-scheduler`.
#
# It is about the past, so no copy of the cluster can test it.


def _if_policy_gpu(unit: SchedulingUnit) -> Iterator[Remedy]:
    """For a `unit` that empty nodes would have room for."""
    state, entity, cause = unit.state, unit.entity, unit.analysis.cause
    if state.policy is not None or not unit.is_logged or not unit.level or entity is None:
        return
    if cause is None or cause.kind is not CauseKind.RESOURCES or cause.topology_key is not None:
        return
    if state.has_claims(unit.pods) or (contention := contention_of(state, entity)) is None:
        return
    if is_gpu(contention.resource) and _fits_if_packed(unit, contention):
        why = "with small Pods packed, the free GPUs would be enough"
        yield Remedy(kind=USE_POLICY, phrase=(f"use --policy gpu: {why}",))


def _fits_if_packed(unit: SchedulingUnit, contention: Contention) -> bool:
    """Whether it lacks GPUs now, but not if each Pod had gone to the node with the fewest free."""
    state, resource, group = unit.state, contention.resource, unit.group
    if group is not None and (group.kind != POD_GROUP or group.parent is not None):
        return False
    needed = 1 if group is None else max(group.min_count - len(state.members_of(group.key).bound), 1)
    asked = max(pod.spec.shape.requested(resource) for pod in unit.pods)
    sizes = {node: int(state.nodes.facts(node).allocatable.get(resource, 0)) for node in contention.nodes}
    now = [max(size - state.nodes.used(node).get(resource, 0), 0) for node, size in sizes.items()]
    if sum(each // asked for each in now) >= needed or sum(now) < asked * needed:
        return False
    free = sorted(sizes.values())
    for pod in sorted(
        (pod for pod in state.pods.values() if pod.node in sizes and not pod.terminal), key=started
    ):
        if taken := pod.spec.shape.requested(resource):
            if (index := bisect_left(free, taken)) == len(free):
                return False
            insort(free, free.pop(index) - taken)
    return sum(each // asked for each in free) >= needed
