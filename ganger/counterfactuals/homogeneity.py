"""Fixes Pods and groups that differ from the rest of their tree, which makes every attempt an error."""

from collections.abc import Callable, Iterable, Iterator

from msgspec.structs import replace

from ganger.counterfactuals.node_labels import label_nodes_remedy
from ganger.counterfactuals.search_context import SearchContext, manifest_subject
from ganger.counterfactuals.trials import Prover
from ganger.domain.kube.phrase import Phrase, join_phrases
from ganger.domain.kube.wording import by_count, first_few, format_pod_names
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.domain.queue.queue import LastOutcome
from ganger.domain.scheduling.homogeneity import (
    is_basic_below_gang,
    is_single_below_all,
    names_other_workload,
)
from ganger.explaining.members_that_differ import bound_pods_by_domain, differing_groups, differing_pods
from ganger.explaining.topology_domains import domain_noun
from ganger.interpreting.admission.priority import NO_CLASS
from ganger.interpreting.findings.edits import DeleteObject, Manifest, RecreateObjects, Rewrite
from ganger.interpreting.findings.finding import RECREATE, Fix, Remedy


def search_mismatch_fixes(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield remedies for members that differ from their gang in priority, scheduler or topology domain."""
    if not context.groups or not context.waiting_pods:
        return
    candidates = list(_remedies_for_forbidden_children(context))
    if context.entity.verdict is LastOutcome.ERROR:
        candidates += _remedies_to_match_root_group(context)
        candidates += _remedies_for_split_domains(context)
    for candidate in candidates:
        proved = prover.prove(candidate)
        if proved is not None:
            yield proved


def _remedies_for_forbidden_children(context: SearchContext) -> Iterator[Remedy]:
    """Yield a remedy that recreates the tree as Kubernetes 1.38 demands.

    A basic group becomes a gang with the minimum 1, which its parent counts in the same way.
    """
    root = context.groups[0]
    if root.foreign or not context.state.kubernetes_version.has_beta_trees:
        return
    basic = _groups_at_odds_with_an_ancestor(context, is_basic_below_gang)
    single = _groups_at_odds_with_an_ancestor(context, is_single_below_all)
    of_other_workloads = {
        each.subject: each.name for each in context.groups if names_other_workload(each, root)
    }

    def correct_group(manifest: Manifest) -> None:
        subject = manifest_subject(manifest)
        if subject in basic:
            minimum = "minCount" if manifest["kind"] == POD_GROUP else "minGroupCount"
            manifest["spec"]["schedulingPolicy"] = {"gang": {minimum: 1}}
        if subject in single:
            manifest["spec"]["disruptionMode"] = {"all": {}}
        if subject in of_other_workloads:
            manifest["spec"]["workloadRef"]["workloadName"] = root.workload

    corrections = (
        ("the policy gang (minimum 1)", basic),
        ('the disruptionMode "all"', single),
        (f"the workloadName {root.workload}", of_other_workloads),
    )
    changes = [f"{value} for {first_few(groups.values())}" for value, groups in corrections if groups]
    if changes and (recreated := context.recreate_entity_edit(correct_group)) is not None:
        yield Remedy(
            kind=Fix.AGREE,
            phrase=(
                RECREATE,
                f"the tree of {root.kind} {root.key} with {', and '.join(changes)}",
            ),
            edits=(recreated,),
            subjects=tuple(basic | single | of_other_workloads),
        )


def _groups_at_odds_with_an_ancestor(
    context: SearchContext, breaks_rule: Callable[[Group, Group], bool]
) -> dict[str, str]:
    """Return their names by subject. Parents are not enough: a corrected group passes the rule down."""
    return {
        group.subject: group.name
        for ancestor in context.groups
        for group in context.state.forest.tree(ancestor).groups()
        if breaks_rule(group, ancestor)
    }


def _remedies_to_match_root_group(context: SearchContext) -> Iterator[Remedy]:
    root = context.groups[0]
    groups = differing_groups(context.state, root)
    if groups:
        yield from _recreate_groups_remedies(context, root, groups)
        return
    root = _with_policy_of_its_class(context, root)
    pods = differing_pods(context.state, root, context.waiting_pods)
    if pods:
        yield _recreate_pods_remedy(context, root, pods)


def _with_policy_of_its_class(context: SearchContext, root: Group) -> Group:
    """Fill in a missing preemption policy, since the remedy gives Pods the PriorityClass of `root`."""
    if not root.lacks_preemption_policy:
        return root
    facts = context.state.priority_classes.get(_priority_class_name_of(context, root) or "", NO_CLASS)
    return replace(root, preemption_policy=facts.preemption_policy, lacks_preemption_policy=False)


def _recreate_pods_remedy(context: SearchContext, root: Group, pods: list[Pod]) -> Remedy:
    """Return a remedy that recreates pending Pods to match their root group, and deletes bound ones."""
    waiting = [pod for pod in pods if pod.node is None]
    running = [pod for pod in pods if pod.node is not None]
    scheduler = context.waiting_pods[0].spec.scheduler
    parts: list[Phrase] = []
    if waiting:
        values = _describe_priority_and_scheduler(context, root, waiting, scheduler)
        parts.append((RECREATE, f"{format_pod_names(waiting)} with {values}"))
    if running:
        parts.append((f"delete {format_pod_names(running)}, which {by_count(len(running), 'runs', 'run')}",))

    def match_root(pod: Manifest) -> None:
        _set_priority_class(pod, _priority_class_name_of(context, root))
        pod["spec"]["schedulerName"] = scheduler

    recreated = (context.recreate_pods_edit(waiting, match_root),) if waiting else ()
    return Remedy(
        kind=Fix.AGREE,
        phrase=join_phrases(parts, ", and "),
        edits=(*recreated, *(DeleteObject("Pod", pod.key) for pod in running)),
        subjects=tuple(pod.subject for pod in pods),
    )


def _describe_priority_and_scheduler(
    context: SearchContext, root: Group, pods: Iterable[Pod], scheduler: str
) -> str:
    specs = [pod.spec for pod in pods]
    rank = (root.priority, root.preemption_policy)
    parts = (
        [_describe_priority_class(context, root)]
        if any((s.priority, s.preemption_policy) != rank for s in specs)
        else []
    )
    parts += [f"schedulerName {scheduler}"] if any(spec.scheduler != scheduler for spec in specs) else []
    return " and ".join(parts)


def _describe_priority_class(context: SearchContext, root: Group) -> str:
    name = _priority_class_name_of(context, root)
    return "no priorityClassName" if name is None else f"priorityClassName {name}"


def _priority_class_name_of(context: SearchContext, root: Group) -> str | None:
    name = context.stored(root.kind, root.key)["spec"].get("priorityClassName")
    return None if name is None else str(name)


def _set_priority_class(manifest: Manifest, name: str | None) -> None:
    spec = manifest["spec"]
    for field in ("priorityClassName", "priority", "preemptionPolicy"):
        spec.pop(field, None)
    if name is not None:
        spec["priorityClassName"] = name


def _recreate_groups_remedies(context: SearchContext, root: Group, odd: list[Group]) -> Iterator[Remedy]:
    """Yield a remedy that recreates the differing groups with their root group's PriorityClass.

    A PodGroup is recreated with its Pods, a CompositePodGroup with the whole tree.
    """
    subjects = {group.subject for group in odd}

    def match_root(manifest: Manifest) -> None:
        if manifest["kind"] == "Pod" or manifest_subject(manifest) in subjects:
            _set_priority_class(manifest, _priority_class_name_of(context, root))

    leaves = all(group.kind == POD_GROUP for group in odd)
    recreated = (
        _recreate_leaves_edit(context, odd, match_root)
        if leaves
        else context.recreate_entity_edit(match_root)
    )
    if recreated is None:
        return
    names = first_few(f"{group.kind} {group.key}" for group in odd)
    what = "the whole tree" if not leaves else "its Pods" if len(odd) == 1 else "their Pods"
    yield Remedy(
        kind=Fix.AGREE,
        phrase=(
            RECREATE,
            f"{names} and {what} with {_describe_priority_class(context, root)}",
        ),
        edits=(recreated,),
        subjects=tuple(group.subject for group in odd),
    )


def _recreate_leaves_edit(
    context: SearchContext, leaves: list[Group], rewrite: Rewrite
) -> RecreateObjects | None:
    """The edit that recreates PodGroups with their Pods; None if some of them run."""
    members = [context.state.members_of(leaf.key) for leaf in leaves]
    if any(each.bound or each.foreign for each in members):
        return None
    pods = tuple(key for each in members for key in each.pending)
    return RecreateObjects(pods, tuple((leaf.kind, leaf.key) for leaf in leaves), rewrite)


def _remedies_for_split_domains(context: SearchContext) -> Iterator[Remedy]:
    """Yield remedies for a gang that runs in several topology domains: relabel nodes, or delete Pods."""
    for group in context.groups:
        if group.topology_key is None:
            continue
        places = bound_pods_by_domain(context.state, group)
        if len(places) < 2:
            continue
        (home, _), *others = places.items()
        apart = [pod for _, pods in others for pod in pods]
        nodes = sorted({str(pod.node) for pod in apart if pod.node in context.state.node_records})
        if home is not None and nodes:
            yield label_nodes_remedy({group.topology_key: home}, nodes)
        run, domain = by_count(len(apart), "runs", "run"), domain_noun(group.topology_key)
        yield Remedy(
            kind=Fix.DELETE,
            phrase=(f"delete {format_pod_names(apart)}, which {run} in another {domain} than the rest",),
            edits=tuple(DeleteObject("Pod", pod.key) for pod in apart),
            subjects=tuple(pod.subject for pod in apart),
        )
