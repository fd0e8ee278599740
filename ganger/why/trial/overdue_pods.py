"""Which terminating Pods are stuck. No remedy counts on their end."""

from typing import Final

from ganger.domain.kube.times import SECOND
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.workloads.read_kinds.events import events_about

_PATIENCE_US: Final = 60 * SECOND
"""How long after the grace period a kubelet may need."""


def is_overdue(state: State, pod: Pod, now: int) -> bool:
    """Whether ganger has given up on `pod`, or it is past its grace period by a minute."""
    if (deletion := pod.deletion) is None:
        return False
    return now > deletion.at + deletion.grace * SECOND + _PATIENCE_US or is_given_up(state, pod)


def is_given_up(state: State, pod: Pod) -> bool:
    """Whether the policy `gpu` has found `pod` stuck. Without its store, the Event PodStuck tells that."""
    if pod.key in state.gpu.setbacks.stuck:
        return True
    if pod.deletion is None or not state.others_decide:
        return False
    return any(each.reason == "PodStuck" for each in events_about(state, pod.namespace, pod.uid))
