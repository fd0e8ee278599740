"""Decides which runs are of the same job: those with the same name, or with the same `generateName`."""

from collections.abc import Mapping
from typing import Any, Final

from ganger.domain.kube.phrase import Ref
from ganger.history.lives import log_subject_of_job
from ganger.interpreting.admission.api_types.meta import (
    MAX_GENERATED_PREFIX,
    generated_prefix,
    is_generated_suffix,
)
from ganger.interpreting.redaction.pseudonyms import is_like_pseudonym
from ganger.why.case.case import Case

MAX_RUNS: Final = 50
"""The most runs of which ganger finds out whether they started."""
_FIRST_WINDOW: Final = 4_096


def series_of(ref: Ref, manifest: Mapping[str, Any] | None) -> Ref:
    """Return a key that is equal for all runs of a job: `ref`, with only the prefix of a generated name.

    Older logs lack `generateName`. Without it, or without a `manifest`, the form of the name decides.
    """
    recorded = ((manifest or {}).get("metadata", {}).get("generateName") or "")[:MAX_GENERATED_PREFIX]
    if recorded and _may_come_from(recorded, ref.name):
        return Ref(ref.kind, ref.namespace, recorded)
    guessed = None if is_like_pseudonym(ref.name) else generated_prefix(ref.name)
    return Ref(ref.kind, ref.namespace, guessed or ref.name)


def _may_come_from(prefix: str, name: str) -> bool:
    """Whether `name` is `prefix` with one more word. An API server ignores `generateName` beside a name."""
    return name.startswith(prefix) and name.removeprefix(prefix).isalnum()


def names_of_runs(case: Case, ref: Ref, manifest: Mapping[str, Any] | None) -> list[Ref]:
    """Return `ref`, and then up to `MAX_RUNS` other names with its generated prefix, the newest first."""
    series = series_of(ref, manifest)
    if series == ref:
        return [ref]
    log = case.cluster.log
    siblings = {
        subject
        for subject in log.subjects_with_prefix(log_subject_of_job(series))
        if _is_sibling(series.name, ref.name, Ref.parse(subject).name)
    }
    return [ref, *_newest_names(case, ref, siblings)]


def names_in_namespace(case: Case, ref: Ref) -> list[Ref]:
    """Return up to `MAX_RUNS` names of jobs with the kind and the namespace of `ref`, the newest first."""
    prefix = log_subject_of_job(ref).removesuffix(ref.name)
    return _newest_names(case, ref, set(case.cluster.log.subjects_with_prefix(prefix)))


def _newest_names(case: Case, ref: Ref, subjects: set[str]) -> list[Ref]:
    log = case.cluster.log
    unseen = set(subjects)
    first_positions: dict[str, int] = {}
    until = (case.original or case).state.position
    window = _FIRST_WINDOW
    while unseen and until and len(first_positions) < MAX_RUNS:
        after = max(until - window, 0)
        for subject, stored in log.events_with_their_subject(sorted(unseen), after=after, until=until):
            first_positions.setdefault(subject, stored.position)
        unseen -= first_positions.keys()
        until = after
        window *= 4
    newest = sorted(first_positions, key=first_positions.__getitem__, reverse=True)[:MAX_RUNS]
    return [Ref(ref.kind, ref.namespace, Ref.parse(subject).name) for subject in newest]


def _is_sibling(prefix: str, name: str, other: str) -> bool:
    if other == name or not _may_come_from(prefix, other):
        return False
    return is_like_pseudonym(other) or is_generated_suffix(other.removeprefix(prefix))
