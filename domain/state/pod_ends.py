"""Whether a Pod will end. The policy `gpu` and `why` both go by this.

The kind of its job decides first: the Pods of a RayJob end although they restart always, and those of a
RayCluster are replaced although they never restart. Of several owners, the highest that declares it decides.
Without such an owner, the Pod's restartPolicy decides.
"""

from collections.abc import Callable
from typing import Final

from ganger.domain.objects import Pod
from ganger.domain.state.deadlines import max_run_seconds
from ganger.domain.state.read_objects import ReadObjects
from ganger.domain.state.state import State
from ganger.domain.state.wanted_pods import controller_of, end_and_operator_of, find_job, operator_job_of

_MAX_OWNERS: Final = 16
"""Owner references can form a cycle."""

type EndOfKind = Callable[[str], bool | None]
"""Returns what a kind, such as `RayJob.ray.io`, declares about its end. An older log does not have that."""


def ends_by_itself(state: State, pod: Pod, of_kind: EndOfKind = lambda _: None) -> bool:
    """Whether `pod` finishes its work some day, or is being deleted. A time limit of its job is left out."""
    if pod.run_us is not None or pod.deletion is not None:
        return True
    declared = _declared_end(state.read_objects, pod, of_kind) if state.read_objects else None
    return pod.spec.ends if declared is None else declared


def will_end(state: State, pod: Pod, of_kind: EndOfKind = lambda _: None) -> bool:
    """Whether `pod` ends by itself or by a time limit."""
    return ends_by_itself(state, pod, of_kind) or max_run_seconds(state, pod) is not None


def _declared_end(objects: ReadObjects, pod: Pod, of_kind: EndOfKind) -> bool | None:
    """Return whether the Pod ends, by the highest of its owners that declares it; None if none does."""
    job = pod.operator_job or controller_of(pod)
    if pod.operator_job and find_job(objects, pod.operator_job) is None:
        job = operator_job_of(objects, pod)  # a label can name a job further up
    declared: bool | None = None
    for _ in range(_MAX_OWNERS):
        if not job or (found := find_job(objects, job)) is None:
            break
        ends, owner = end_and_operator_of(found)
        if ends is None:  # an older log does not have the declaration
            ends = of_kind(job.partition("/")[0])
        if ends is not None:
            declared = ends
        job = owner
    return declared
