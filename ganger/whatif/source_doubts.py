"""Turns the verdict on a submitted job into "cannot tell", if the cluster's source does not support it.

It also refuses a manifest that the cluster is known not to serve.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from msgspec.structs import astuple, replace

from ganger.advising.scheduler_verdicts import gang_system_adapter
from ganger.domain.kube.kinds import NAMESPACE, NODE, POD, Kind
from ganger.domain.state.state import State
from ganger.interpreting.redaction.pseudonyms import is_like_pseudonym
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.kubectl_apply import find_crd
from ganger.interpreting.workloads.read_kinds.policies import LIMIT_RANGE, RESOURCE_QUOTA
from ganger.interpreting.workloads.read_scope import (
    describe_unreadable,
    is_redacted,
    may_lack_crd,
    scope_of,
    unreadable_kinds_affecting,
)
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind
from ganger.interpreting.workloads.validation.manifest_faults import raise_if_invalid
from ganger.interpreting.workloads.validation.served_apis import find_unserved_uses
from ganger.whatif.applied_gangs import is_third_party_pod_group
from ganger.whatif.submitted_jobs import DryRun, SubmittedJob
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster_view import ClusterView

_UNKNOWN_SCOPE: Final = (
    "an earlier release redacted which parts of the cluster were read, so export the log again"
)


class DoubtedOutcome(RequestOutcome, frozen=True, kw_only=True):
    """The outcome of a manifest with a kind or a field that the cluster may not serve, as `doubt` says."""

    doubt: str


def check_cluster_serves(
    state: State, manifest: Mapping[str, Any], outcome: RequestOutcome, *, is_accepted: bool
) -> RequestOutcome:
    """Return `outcome`, with a doubt if the cluster may not serve all of `manifest`.

    Raises BadRequest if it certainly does not. A passed dry run (`is_accepted`) settles the question for
    Kubernetes' own kinds, but says nothing about the groups and Pods that an operator will create.
    """
    if is_accepted and not _is_custom_resource(outcome.kind):
        return outcome
    unserved = list(find_unserved_uses(_with_named_objects(state, manifest, outcome), state))
    if not unserved:
        return outcome
    if not is_accepted:
        raise_if_invalid(manifest, [each.fault for each in unserved if each.is_certain][:1])
    return DoubtedOutcome(*astuple(outcome), doubt=unserved[0].doubt)


def find_unserved_objects(
    cluster: ClusterView,
    outcomes: Sequence[RequestOutcome],
    dry_run: DryRun,
    skipped: Sequence[Mapping[str, Any]],
) -> dict[str, str]:
    """Return each applied object that the cluster may not serve, with the rest of a sentence about it.

    A custom resource counts as served if its CRD is in `skipped`, or if `cluster` has one of its kind.
    """
    unserved = {}
    for outcome in outcomes:
        subject = f"{outcome.kind.name}/{outcome.key}"
        if isinstance(outcome, DoubtedOutcome):
            unserved[subject] = outcome.doubt
        elif outcome.object is not None and _is_custom_resource(outcome.kind):
            is_served = subject in dry_run.accepted or find_crd(outcome.object, skipped)
            if is_served or not may_lack_crd(cluster.state, outcome.kind):
                continue
            if not (is_third_party_pod_group(outcome.object) and _has_gang_of_kind(cluster, outcome.kind)):
                unlisted = f"the cluster did not list {outcome.kind.resource}"
                unserved[subject] = f"is of a kind that may not be installed ({unlisted})"
    return unserved


def with_source_doubt(job: SubmittedJob, state: State, unserved: Mapping[str, str]) -> SubmittedJob:
    """Return `job`, with "cannot tell" if there is a doubt. `unserved` is from `find_unserved_objects`.

    Any unserved object puts a start in doubt: `kubectl apply` would fail, and the job may depend on it.
    """
    if job.starts is not False and scope_of(state).unknown:
        doubt = _UNKNOWN_SCOPE
    elif job.starts is not None and (kinds := _unreadable_kinds_that_may_decide(job, state)):
        doubt = describe_unreadable(kinds)
    elif job.starts and job.subject in unserved:
        doubt = f"it fits, but it {unserved[job.subject]}"
    elif job.starts and unserved:
        other = next(iter(unserved))
        doubt = f"it fits, but {other.replace('/', ' ', 1)} {unserved[other]}"
    elif job.starts is not None and _may_depend_on_real_names(job, state):
        doubt = f"the log is redacted, so use its pseudonyms for namespace {job.namespace} and other names"
    else:
        return job
    return replace(job, starts=None, not_judged=doubt)


def _has_gang_of_kind(cluster: ClusterView, kind: Kind) -> bool:
    """Whether a gang was read from an object of `kind`. Such objects are not among the read objects."""
    groups = (*cluster.state.groups.values(), *cluster.state.composites.values())
    adapters = (gang_system_adapter(cluster, group) for group in groups)
    return any(each is not None and (kind.group, kind.name) in each.kinds for each in adapters)


def _is_custom_resource(kind: Kind) -> bool:
    """Kubernetes' own API groups have no dot, or end in `.k8s.io`. A user's kind of job can end so too."""
    if "." not in kind.group:
        return False
    return not kind.group.endswith(".k8s.io") or is_job_kind(kind.qualified_name)


def _with_named_objects(
    state: State, manifest: Mapping[str, Any], outcome: RequestOutcome
) -> Mapping[str, Any]:
    """Return the manifest of a job with the objects that it names, such as the runtime of a TrainJob."""
    reader = readers_in(state).get(outcome.kind.qualified_name)
    if reader is None or not reader.named_kinds:
        return manifest
    stored = state.read_objects[reader.declared.name][outcome.key].manifest
    try:
        return {**reader.with_referenced_objects(stored, state), **manifest}
    except ValueError:  # the answer for the job names the invalid field
        return manifest


def _unreadable_kinds_that_may_decide(job: SubmittedJob, state: State) -> list[str]:
    """Leave out other jobs, whose Pods stand for them. A further Node can only help, and a Pod only harm."""
    harmless = {each.declared.kind.name for each in readers_in(state).values()}
    harmless.add(NODE.name if job.starts else POD.name)
    return [kind for kind in unreadable_kinds_affecting(state, job.namespace) if kind not in harmless]


def _may_depend_on_real_names(job: SubmittedJob, state: State) -> bool:
    """Return True if a job with real names may miss its nodes or its namespace's rules in a redacted log."""
    if not is_redacted(state) or is_like_pseudonym(job.namespace):
        return False
    has_limits = any(state.read_objects.get(kind.name) for kind in (LIMIT_RANGE, RESOURCE_QUOTA))
    return not job.starts or has_limits or bool(state.other_objects.get(NAMESPACE.name))
