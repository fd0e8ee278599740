"""Finds the operators, schedulers and other programs of a cluster, by the names of Deployments and Pods."""

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Any, Final, NamedTuple

from ganger.advising.unread_objects import is_pod_list_trustworthy
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.operators import WATCHED, looks_like_operator
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.jobs.readers.apps import DeploymentReader
from ganger.interpreting.workloads.read_scope import has_unreadable, lacks_other_namespaces
from ganger.why.case.case import Case

_OTHER_PROGRAMS: Final = re.compile(r"scheduler|binder|pod-grouper")


class Installation(NamedTuple):
    """An installed program: a Deployment with its Pods, or a lone Pod. `watched` lists its namespaces.

    An empty `watched` means all namespaces; None means unknown. `reports_pods` means that the status of the
    Deployment counts some Pods.
    """

    ref: Ref
    pods: Sequence[Pod]
    watched: Sequence[str] | None = None
    is_scaled_to_zero: bool = False
    reports_pods: bool = False

    def ignores_namespace(self, namespace: str) -> bool:
        return bool(self.watched and namespace not in self.watched)


@once_per_state
def installations_in(state: State) -> list[Installation]:
    named = map(state.pods.__getitem__, filter(_is_key_of_program, state.pods))
    pods = {pod.key: pod for pod in named if not pod.terminal}
    deployments = state.read_objects.get(DeploymentReader.declared.name, {})
    found = []
    for key in sorted(deployments, reverse=True):  # `a-b` takes its Pods before `a` can
        if _is_key_of_program(key):
            ref = Ref.parse(f"Deployment/{key}")
            start = f"{ref.namespace}/{f'{ref.name}-'[:58]}"  # a generated name retains 58 characters
            own = (pods.pop(each) for each in sorted(pods) if each.startswith(start))
            found.append(_deployment_installation(ref, deployments[key].manifest, own))
    return [
        *reversed(found),
        *(Installation(Ref.parse(pods[key].subject), [pods[key]]) for key in sorted(pods)),
    ]


@lru_cache(maxsize=8192)
def _is_key_of_program(key: str) -> bool:
    """Each past moment and each copy of a State has mostly the same Pods."""
    name = key.partition("/")[2]
    return looks_like_operator(name) or _OTHER_PROGRAMS.search(name) is not None


def _deployment_installation(ref: Ref, manifest: Mapping[str, Any], pods: Iterable[Pod]) -> Installation:
    watched, spec, status = manifest.get(WATCHED), manifest.get("spec"), manifest.get("status")
    return Installation(
        ref,
        list(pods),
        watched=list(map(str, watched)) if isinstance(watched, list) else None,
        is_scaled_to_zero=isinstance(spec, dict) and spec.get("replicas") == 0,
        reports_pods=isinstance(status, dict) and bool(status.get("replicas")),
    )


def were_all_pods_read(case: Case) -> bool:
    return _were_all_namespaces_read(case.state) and is_pod_list_trustworthy(case.cluster, case.state)


@once_per_state
def _were_all_namespaces_read(state: State) -> bool:
    """Return True if the Pods of all namespaces were read. An audit log has only those that changed."""
    is_audited = state.observed is None or "audit" in state.observed.source.split()
    return not (is_audited or lacks_other_namespaces(state) or has_unreadable(state, POD.name))
