"""Whenever a scheduler refuses something in a recording, ganger refuses it on what there was, too."""

from pathlib import Path

import pytest

from ganger.domain.kube.kinds import POD, kind_named
from ganger.domain.log.events import VerdictObserved
from ganger.queries.why import why
from ganger.worker.cluster import Cluster
from observed import FOREIGN, NATIVE, RECORDINGS, first_refusals, observed, read_changes

ALL = sorted([*NATIVE, *FOREIGN.glob("*/*")])


def _refusals(cluster: Cluster) -> list[tuple[int, VerdictObserved]]:
    """What was refused for the first time, and where."""
    events = (cluster.event(position) for position in range(1, cluster.state.position + 1))
    return [
        (event.position, event.payload)
        for event in events
        if isinstance(event.payload, VerdictObserved)
        and event.payload.status == "False"
        and event.payload.attempts < 2
    ]


@pytest.mark.parametrize("path", ALL, ids=lambda path: path.relative_to(RECORDINGS).as_posix())
def test_ganger_refuses_what_the_scheduler_refuses(path: Path, tmp_path: Path) -> None:
    disagreements = []
    with observed(tmp_path, read_changes(path)) as cluster:
        for position, said in _refusals(cluster):
            kind, _, key = said.subject.partition("/")
            told = why(cluster, kind_named(kind), key, position=position, level=0)
            if told.agrees is False:
                disagreements.append((position, said.message, told.finding))
    assert disagreements == []


def test_why_has_both_opinions_of_every_refused_pod(tmp_path: Path) -> None:
    count = 0
    for path in NATIVE:
        changes = read_changes(path)
        for refused in first_refusals(changes):
            with observed(tmp_path, changes[: refused.changes]) as cluster:
                told = why(cluster, POD, refused.pod, level=0)
            assert told.scheduler is not None
            assert told.scheduler.message == refused.message
            assert told.finding, refused
            assert told.agrees, refused
            count += 1
    assert count == 47
