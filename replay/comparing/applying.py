"""Applies manifests to a fork, also those of kinds that ganger only reads."""

from collections.abc import Sequence
from typing import Any

from ganger.domain.findings.edits import PutObject
from ganger.queries.why.trial.read_edits import declared_for, read_edit, ref_of
from ganger.queries.why.trial.trial import Trial
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import USER, Cluster


def apply_any(cluster: Cluster, manifests: Sequence[dict[str, Any]]) -> list[RequestOutcome]:
    """Apply `manifests` to a fork, also those of kinds that are only read. Raises a Refused."""
    outcomes = cluster.apply([each for each in manifests if declared_for(each) is None])
    for manifest in manifests:
        if (declared := declared_for(manifest)) is None:
            continue
        state, key = cluster.state, ref_of(declared, manifest).key
        change = "configured" if key in state.read_objects.get(declared.name, {}) else "created"
        uid = Trial(cluster, state, cluster.clock.now()).new_uid()
        cluster.append(read_edit(state, cluster.manifests_at, declared, PutObject(manifest), uid), actor=USER)
        outcomes.append(RequestOutcome(declared.kind, key, change, manifest))
    return outcomes
