"""On which other kinds the meaning of a change depends, so that a scheduler need not wait for all of them.

A Pod that is seen before its PodGroup, its Job or its Workload can be bound alone, or with too low a minimum.
A Pod that is seen before its claim gets a false Event. A Pod's end that is seen before the cordon of its node
offers that node to a gang. So a change depends on all kinds, unless it is known not to.

Each new Pod also depends on the Nodes. But a Node can just as well change after the Pod was created, so no
wait makes that safe. The binder checks the node once more.
"""

import enum
from typing import Final

import msgspec

from ganger.domain.observing.gangs.memberships import namings_of
from ganger.domain.observing.observer import UNREADABLE, Observation
from ganger.domain.state.objects import TERMINAL_PHASES
from ganger.domain.workloads.foreign.labelled import Labelled
from ganger.domain.workloads.jobs.readers.batch import BatchJobReader
from ganger.domain.workloads.kept.kept_objects import KeptObject, KeptPod
from ganger.domain.workloads.kept.observed_manifests import read_as
from ganger.domain.workloads.needed_kinds import BUILT_IN, OWN
from ganger.record.advising import is_decided_on
from ganger.record.arrivals import Changed, Scope

_JOB: Final = BatchJobReader.declared.kind
JOBS: Final = Scope(_JOB.resource, _JOB.name)
_BUILT_IN: Final = frozenset((*OWN, *((kind.group, kind.name) for kind in BUILT_IN)))


class DependsOn(enum.Enum):
    NOTHING = enum.auto()
    JOB_KINDS = enum.auto()
    """The kinds for which `is_job_kind` holds."""
    ALL = enum.auto()


def is_job_kind(scope: Scope) -> bool:
    """Whether objects of `scope` can make a gang of the Pods of a Job: Jobs, and custom jobs and gangs."""
    return scope == JOBS or ((scope.api_group, scope.kind) not in _BUILT_IN and is_decided_on(scope))


def is_new_pod(change: Changed) -> bool:
    return change.seen is not None and change.seen.pod is not None and change.seen.change == "ADDED"


def depends_on(change: Changed) -> DependsOn:
    if (seen := change.seen) is None or not is_decided_on(change.scope):
        return DependsOn.NOTHING
    if change.scope == JOBS:
        return DependsOn.JOB_KINDS if _has_no_owner(seen) else DependsOn.ALL
    if seen.pod is None or seen.change == "DELETED" or seen.pod.metadata.deletion_timestamp:
        return DependsOn.ALL
    if seen.change == "ADDED":
        return _of_new_pod(seen.pod)
    return DependsOn.NOTHING if _stays_on_its_node(seen.pod) else DependsOn.ALL


def _has_no_owner(job: Observation) -> bool:
    try:
        return not read_as(job.object, KeptObject).metadata.owner_references
    except UNREADABLE:
        return False  # the observer reports it


def _stays_on_its_node(pod: KeptPod) -> bool:
    """A binding or a start frees nothing. A watch keeps a bound Pod's conditions only at a disruption."""
    return bool(pod.spec.node_name) and pod.status.phase not in TERMINAL_PHASES and not pod.status.conditions


def _of_new_pod(pod: KeptPod) -> DependsOn:
    if pod.spec.node_name or _names_objects(pod):
        return DependsOn.ALL
    owners = [(each.api_version, each.kind) for each in pod.metadata.owner_references or ()]
    others = [each for each in namings_of(pod) if each.system != Labelled.system]
    if not owners and not others:
        return DependsOn.NOTHING
    is_of_job = owners == [(f"{_JOB.group}/{_JOB.version}", _JOB.name)]
    return DependsOn.JOB_KINDS if is_of_job and all(each.owner for each in others) else DependsOn.ALL


def _names_objects(pod: KeptPod) -> bool:
    """Whether it may need a group, a topology, a claim, or the labels of Namespaces."""
    spec = pod.spec
    if pod.metadata.annotations or spec.scheduling_group or spec.volumes or spec.resource_claims:
        return True
    affinity = msgspec.json.encode(spec.affinity)  # a watch leaves it undecoded
    return b'"podAffinity"' in affinity or b'"podAntiAffinity"' in affinity
