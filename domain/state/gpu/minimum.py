"""The rules of the policy `gpu` for a gang's minimum beyond its Pod count: leaders, tasks and ranks."""

from collections import Counter
from collections.abc import Callable, Hashable
from typing import Final

from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State

TASK_LABEL: Final = "volcano.sh/task-spec"
INDEX_LABELS: Final = frozenset(
    {
        "apps.kubernetes.io/pod-index",
        "batch.kubernetes.io/job-completion-index",
        "leaderworkerset.sigs.k8s.io/worker-index",
        "training.kubeflow.org/replica-index",
        "volcano.sh/task-index",
    }
)
POD_NAME_LABELS: Final = frozenset({"statefulset.kubernetes.io/pod-name"})
"""With INDEX_LABELS, the labels in which Pods of one template differ."""
_PER_POD_LABELS: Final = INDEX_LABELS | POD_NAME_LABELS


def has_minimum_with_followers(state: State, root: Group) -> bool:
    """Whether a gang reaches minCount only by counting follower Pods that do not exist yet.

    Followers are created only once their leader has a node. So the policy `gpu` tries such a gang anyway.
    """
    return _do_followers_complete_minimum(state, root, state.member_counts().created)


def is_tried_with_followers(state: State, group: Group) -> bool:
    """Like `has_minimum_with_followers`, but as an attempt counts: without the terminating members."""
    return _do_followers_complete_minimum(state, group, state.member_counts().lasting_or_pending)


def _do_followers_complete_minimum(state: State, group: Group, count_members: Callable[[str], int]) -> bool:
    if not group.followers or state.policy is None:
        return False
    pending = state.members_of(group.key).pending
    expected = sum(
        followers.count for followers in group.followers if f"{group.namespace}/{followers.leader}" in pending
    )
    present = count_members(group.key)
    return present < group.min_count <= present + expected


def lacks_members(state: State, root: Group) -> bool:
    """Whether a gang has too few Pods to start on any nodes. Its gate still counts the terminating ones."""
    has_enough = state.forest.tree(root).has_minimum(state.member_counts().lasting_or_pending)
    return not has_enough and not is_tried_with_followers(state, root)


def is_below_task_minimum(state: State, root: Group) -> bool:
    """Whether a gang that has not started has too few Pods for one of Volcano's `minTaskMember`."""
    members = state.members_of(root.key)
    if not root.task_minimums or state.policy is None or members.bound:
        return False
    tasks = Counter(_volcano_task_of(state.pods[key]) for key in members.pending)
    del tasks[None]  # if no Pod has the label, the tasks are unknown
    return bool(tasks) and any(tasks[task] < count for task, count in root.task_minimums)


def irreplaceable_members(state: State, group: Group) -> frozenset[str]:
    """The keys of the members of a PodGroup for which no other member can stand in.

    These are the minimum Pods of each Volcano task and, if they fit within minCount, the Pods with a unique
    template and the Pods with index 0. Empty if the group needs all its members anyway.
    """
    members = state.members_of(group.key)
    if group.policy != "gang" or (members.created_count <= group.min_count and not group.task_minimums):
        return frozenset()
    all_pods = (state.pods[key] for key in (*members.bound, *members.pending))
    pods = [pod for pod in all_pods if pod.deletion is None]
    # A task's minimum is made of the Pods that are needed anyway, and then of those that have a node already.
    pods.sort(key=lambda pod: (not _is_index_zero(pod), pod.node is None, pod.arrival))
    needed: set[str] = set()
    for task, count in group.task_minimums:
        of_task = [pod.key for pod in pods if _volcano_task_of(pod) == task]
        needed.update(of_task[:count])
    templates = Counter(map(_template_key, pods))
    alone = {pod.key for pod in pods if templates[_template_key(pod)] == 1}  # such as a launcher
    with_index_zero = {pod.key for pod in pods if _is_index_zero(pod)}
    for more in (alone, with_index_zero):
        # The gang has not asked for these, so they must not raise its minimum.
        if len(needed | more) <= group.min_count:
            needed |= more
    return frozenset(needed)


def _volcano_task_of(pod: Pod) -> str | None:
    return dict(pod.labels).get(TASK_LABEL)


def _is_index_zero(pod: Pod) -> bool:
    return any(value == "0" and key in INDEX_LABELS for key, value in pod.labels)


def _template_key(pod: Pod) -> Hashable:
    labels = tuple((key, value) for key, value in pod.labels if key not in _PER_POD_LABELS)
    return pod.spec.shape.requests, pod.spec.shape.images, labels
