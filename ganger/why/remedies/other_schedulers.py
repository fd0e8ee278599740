"""The search follows kube-scheduler. These rules correct its remedies for the Pods of another scheduler."""

from msgspec.structs import replace

from ganger.domain.findings.finding import Remedy
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.workloads.jobs.viewing import root_of
from ganger.why.case.case import Case
from ganger.why.counterfactuals.protected_pods import HIGHEST_USER_PRIORITY


def drops_unjudged(case: Case, remedy: Remedy) -> bool:
    """Whether the job would start without something that only its own scheduler gives to it.

    That is a part of a GPU in an annotation, or a resource that no node lists, which an extender may serve.
    """
    if remedy.kind not in ("changeScheduler", "dropRequest") or case.state.observed is None:
        return False
    from ganger.domain.workloads.foreign.registry import ADAPTERS
    from ganger.why.case.planned_pods import planned

    plan, state = planned(case), case.state
    pods = {pod.spec: pod for pod in (*case.job.pending, *plan.pods)}.values()
    pods_of_others = [pod for pod in pods if pod.spec.scheduler not in (DEFAULT_SCHEDULER, *state.schedules)]
    if remedy.kind == "dropRequest":
        return bool(pods_of_others)
    annotations = {name for system in ADAPTERS for name in system.requests_in}
    return any(
        not annotations.isdisjoint(plan.trial.manifest_at(pod.manifest)["metadata"].get("annotations") or ())
        or any("/" in name and name not in state.nodes.totals() for name, _ in pod.spec.shape.requests)
        for pod in pods_of_others
    )


def within_its_queue(case: Case, remedy: Remedy) -> Remedy | None:
    """A `remedy` of the search by the rules of Volcano and KAI; None if it cannot work there.

    Both preempt only within a Queue, and compare the priorities of PodGroups, which their Pods need not have.
    KAI spares jobs that are not preemptible. Source: `actions/preempt` of both.
    """
    unit, state, raises = case.unit, case.state, "raisePriority" in remedy.kind.split("+")
    if not (raises or remedy.evicts) or unit is None or unit.group is None or unit.reported.system is None:
        return remedy
    from ganger.domain.quota.kai import is_preemptible, kai_overruns
    from ganger.domain.workloads.queues.kai import KAI_QUEUES
    from ganger.domain.workloads.queues.volcano import VOLCANO_QUEUES
    from ganger.why.counterfactuals.higher_priority import higher_priority_words

    reader = {each.system: each for each in (KAI_QUEUES, VOLCANO_QUEUES)}.get(unit.reported.system.system)
    if reader is None or any(pod.spec.scheduler in state.schedules for pod in unit.pods):
        return remedy
    tree = reader.read(state, case.manifests_at)
    if (own := tree.gangs.get((root_of(state, unit.group) or unit.group).uid)) is None:
        return remedy
    roots = (root_of(state, state.pods[key]) for key in remedy.evicts if key in state.pods)
    victims = []
    for root in roots:
        gang = None if root is None else tree.gangs.get(root.uid)
        if gang is None or gang.queue != own.queue or not gang.preemptible:
            return None
        victims.append(gang)
    if not raises:
        return remedy if all(each.priority < own.priority for each in victims) else None

    # The priority must be above that of the victims, and above the one that the PodGroup has already.
    floor = max(each.priority for each in (own, *victims))
    if remedy.parts or (victims and all(each.priority < own.priority for each in victims)):
        return None
    classes = ((each.value, f"PriorityClass {name}") for name, each in state.priority_classes.items())
    higher = (each for each in classes if floor < each[0] <= HIGHEST_USER_PRIORITY)
    value, example = min(higher, default=(floor + 1, str(floor + 1)))
    if reader is KAI_QUEUES and kai_overruns(tree, own._replace(preemptible=is_preemptible("", value))):
        return None  # with that priority it is not preemptible, and must fit the quota
    if str(value) == remedy.after:
        return remedy
    phrase = (higher_priority_words(example), *remedy.phrase[1:])
    return replace(remedy, phrase=phrase, edits=(), before=str(own.priority), after=str(value))
