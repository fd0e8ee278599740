"""Turns the verdict on a submitted job into "cannot tell", if the cluster's source does not support it."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from ganger.domain.kube.kinds import NAMESPACE, NODE, POD
from ganger.domain.redaction.pseudonyms import is_like_pseudonym
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.registry import readers_in
from ganger.domain.workloads.kubectl_apply import find_crd
from ganger.domain.workloads.read_kinds.policies import LIMIT_RANGE, RESOURCE_QUOTA
from ganger.domain.workloads.read_scope import (
    describe_unreadable,
    is_redacted,
    may_lack_crd,
    scope_of,
    unreadable_kinds_affecting,
)
from ganger.whatif.submitted_jobs import DryRun, SubmittedJob
from ganger.worker.batch import RequestOutcome

_UNKNOWN_SCOPE: Final = (
    "an earlier release has redacted which parts of the cluster were not read: export the log again"
)


def with_source_doubt(job: SubmittedJob, state: State, unserved: Mapping[str, str]) -> SubmittedJob:
    """Return `job`, with "cannot tell" if there is a doubt. `unserved` is from `find_unserved_objects`."""
    if job.starts is not False and scope_of(state).unknown:
        doubt = _UNKNOWN_SCOPE
    elif job.starts is not None and (kinds := _unreadable_kinds_that_may_decide(job, state)):
        doubt = describe_unreadable(kinds)
    elif job.starts and job.subject in unserved:
        doubt = (
            f"it fits, but its kind may not be installed: the cluster did not list {unserved[job.subject]}"
        )
    elif job.starts is not None and _may_depend_on_real_names(job, state):
        doubt = (
            f"the log is redacted: use its pseudonyms for the namespace {job.namespace} and for other names"
        )
    else:
        return job
    return replace(job, starts=None, not_judged=doubt)


def find_unserved_objects(
    state: State,
    outcomes: Sequence[RequestOutcome],
    dry_run: DryRun,
    skipped: Sequence[Mapping[str, Any]],
) -> dict[str, str]:
    """Return the resource of each applied object whose CRD may be neither installed nor in `skipped`."""
    unserved = {}
    for outcome in outcomes:
        subject = f"{outcome.kind.name}/{outcome.key}"
        if outcome.object is None:
            continue
        is_served = subject in dry_run.accepted or find_crd(outcome.object, skipped)
        if not is_served and may_lack_crd(state, outcome.kind):
            unserved[subject] = outcome.kind.resource
    return unserved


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
