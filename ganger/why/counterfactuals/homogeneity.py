"""Fixes Pods and groups that differ from the rest of their tree, which makes every attempt an error."""

from collections.abc import Iterable, Iterator

from ganger.domain.findings.edits import DeleteObject, Manifest, RecreateObjects, Rewrite
from ganger.domain.findings.finding import Remedy
from ganger.domain.kube.wording import named, number_of, pods_named
from ganger.domain.state.objects import POD_GROUP, Group, Pod
from ganger.domain.state.queue import LastOutcome
from ganger.why.counterfactuals.node_labels import with_labels
from ganger.why.counterfactuals.search_context import SearchContext, subject_of
from ganger.why.counterfactuals.trials import Prover
from ganger.why.explaining.members_that_differ import differing_groups, differing_pods, places_of
from ganger.why.explaining.topology_domains import kind_of_domain


def agree(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Recreate the Pods or groups that differ, or move or delete those that run in another topology
    domain."""
    if context.entity.verdict is not LastOutcome.ERROR or not context.groups or not context.waiting:
        return
    for candidate in (*_like_the_root(context), *_together(context)):
        proved = prover.prove(candidate)
        if proved is not None:
            yield proved


def _like_the_root(context: SearchContext) -> Iterator[Remedy]:
    root = context.groups[0]
    groups = differing_groups(context.state, root)
    if groups:
        yield from _recreated_groups(context, root, groups)
        return
    pods = differing_pods(context.state, root, context.waiting)
    if pods:
        yield _recreated_pods(context, root, pods)


def _recreated_pods(context: SearchContext, root: Group, pods: list[Pod]) -> Remedy:
    """Recreate waiting Pods, and delete those on nodes."""
    waiting = [pod for pod in pods if pod.node is None]
    running = [pod for pod in pods if pod.node is not None]
    scheduler = context.waiting[0].spec.scheduler
    parts = []
    if waiting:
        parts.append(f"recreate {pods_named(waiting)} with {_words(context, root, waiting, scheduler)}")
    if running:
        parts.append(f"delete {pods_named(running)}, which {number_of(len(running), 'runs', 'run')}")

    def alike(pod: Manifest) -> None:
        _take_class(pod, _class_of(context, root))
        pod["spec"]["schedulerName"] = scheduler

    recreated = (context.recreated_pods(waiting, alike),) if waiting else ()
    return Remedy(
        kind="agree",
        phrase=(", and ".join(parts),),
        edits=(*recreated, *(DeleteObject("Pod", pod.key) for pod in running)),
        subjects=tuple(pod.subject for pod in pods),
    )


def _words(context: SearchContext, root: Group, pods: Iterable[Pod], scheduler: str) -> str:
    """The values that the recreated Pods get."""
    specs = [pod.spec for pod in pods]
    rank = (root.priority, root.preemption_policy)
    parts = (
        [_class_words(context, root)] if any((s.priority, s.preemption_policy) != rank for s in specs) else []
    )
    parts += [f"schedulerName {scheduler}"] if any(spec.scheduler != scheduler for spec in specs) else []
    return " and ".join(parts)


def _class_words(context: SearchContext, root: Group) -> str:
    name = _class_of(context, root)
    return "no priorityClassName" if name is None else f"priorityClassName {name}"


def _class_of(context: SearchContext, root: Group) -> str | None:
    name = context.stored(root.kind, root.key)["spec"].get("priorityClassName")
    return None if name is None else str(name)


def _take_class(manifest: Manifest, name: str | None) -> None:
    spec = manifest["spec"]
    for field in ("priorityClassName", "priority", "preemptionPolicy"):
        spec.pop(field, None)
    if name is not None:
        spec["priorityClassName"] = name


def _recreated_groups(context: SearchContext, root: Group, odd: list[Group]) -> Iterator[Remedy]:
    """Recreate groups with the PriorityClass of the root: PodGroups with their Pods, composites with the
    whole tree."""
    subjects = {group.subject for group in odd}

    def alike(manifest: Manifest) -> None:
        if manifest["kind"] == "Pod" or subject_of(manifest) in subjects:
            _take_class(manifest, _class_of(context, root))

    leaves = all(group.kind == POD_GROUP for group in odd)
    recreated = _recreated_leaves(context, odd, alike) if leaves else context.all_recreated(alike)
    if recreated is None:
        return
    names = named(f"{group.kind} {group.key}" for group in odd)
    what = "the whole tree" if not leaves else "its Pods" if len(odd) == 1 else "their Pods"
    yield Remedy(
        kind="agree",
        phrase=(f"recreate {names} and {what} with {_class_words(context, root)}",),
        edits=(recreated,),
        subjects=tuple(group.subject for group in odd),
    )


def _recreated_leaves(
    context: SearchContext, leaves: list[Group], rewrite: Rewrite
) -> RecreateObjects | None:
    """The edit that recreates PodGroups with their Pods; None if some of them run."""
    members = [context.state.members_of(leaf.key) for leaf in leaves]
    if any(each.bound or each.foreign for each in members):
        return None
    pods = tuple(key for each in members for key in each.pending)
    return RecreateObjects(pods, tuple((leaf.kind, leaf.key) for leaf in leaves), rewrite)


def _together(context: SearchContext) -> Iterator[Remedy]:
    """Bring running members into the topology domain that has most of them: label their nodes, or delete
    them."""
    for group in context.groups:
        if group.topology_key is None:
            continue
        places = places_of(context.state, group)
        if len(places) < 2:
            continue
        (home, _), *others = places.items()
        apart = [pod for _, pods in others for pod in pods]
        nodes = sorted({str(pod.node) for pod in apart if pod.node in context.state.node_records})
        if home is not None and nodes:
            yield with_labels({group.topology_key: home}, nodes)
        run, domain = number_of(len(apart), "runs", "run"), kind_of_domain(group.topology_key)
        yield Remedy(
            kind="delete",
            phrase=(f"delete {pods_named(apart)}, which {run} in another {domain} than the rest",),
            edits=tuple(DeleteObject("Pod", pod.key) for pod in apart),
            subjects=tuple(pod.subject for pod in apart),
        )
