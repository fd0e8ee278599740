"""Why a gang is below its minimum: because one of ganger's bindings has failed, or for another reason.

The first reason counts, until the gang has its minimum with confirmed bindings or begins anew. So a running
gang that loses a Pod, or whose minimum is raised, is not short by a binding, even if a binding fails later.

`GpuPolicyState.short_by_binding` has the time of the failed binding, or None for another reason. By default,
only a gang with such a time is released (`scheduling/gpu/release`), since ganger has caused its harm.
"""

from ganger.domain.objects import Group
from ganger.domain.state.gpu.job_records import is_being_bound
from ganger.domain.state.state import State


def note_gang_before_binding(state: State, group: str) -> None:
    """Record whether the gang of `group` is short already. Call it before a member is assumed."""
    root = _gang_of(state, group)
    if root is None:
        return
    if is_being_bound(state, root.subject):
        return  # the members that were assumed before this one would make the gang look short
    # Terminating members do not count toward the minimum, so a gang with only such members is not short.
    begins_anew = all(pod.deletion for pod in state.bound_pods_below(root.kind, root.key))
    if begins_anew:
        state.gpu.short_by_binding.pop(root.subject, None)
    elif not state.has_lasting_minimum(root):
        state.gpu.short_by_binding.setdefault(root.subject, None)


def note_failed_binding(state: State, group: str, at: int) -> None:
    """Record the time if the failure has left the gang of `group` short."""
    root = _gang_of(state, group)
    if root is not None and not state.has_lasting_minimum(root):
        state.gpu.short_by_binding.setdefault(root.subject, at)


def drop_gangs_no_longer_short(state: State) -> None:
    for name in list(state.gpu.short_by_binding):
        root = state.group_of(name)
        if root is None or not state.has_bound_pods(root) or _has_confirmed_minimum(state, root):
            del state.gpu.short_by_binding[name]


def _gang_of(state: State, group: str) -> Group | None:
    root = state.group_of(state.forest.root_entity_name(group))
    return root if root is not None and root.policy == "gang" else None


def _has_confirmed_minimum(state: State, root: Group) -> bool:
    # The first test reads no Pods, and this runs after every event.
    return state.has_minimum(root) and state.forest.tree(root).has_minimum(state.member_counts().staying)
