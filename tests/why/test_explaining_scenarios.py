"""Every object that a scenario ever had can be explained at its end, as its conditions say."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from ganger.cli.text.history import render_history
from ganger.cli.text.why import render_why
from ganger.domain.kube.kinds import KINDS, Kind
from ganger.interpreting.describing.figures.node_overview import NodeOverview
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.simulate.scenarios import read_scenario, run_scenario
from ganger.store.engine import Store, open_store
from ganger.why.answer.explanation import Explanation
from ganger.why.question import why
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from support.paths import SCENARIOS
from support.questions.histories import object_history

PARTS = ("gang", "lifecycle", "cpg", "tas", "cpg-tas", "preemption")
FOLDERS = (SCENARIOS / "cases", *(SCENARIOS / "conformance" / part for part in PARTS))
FILES = sorted(path for folder in FOLDERS for path in folder.rglob("*.yaml"))


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    store = open_store(str(tmp_path_factory.mktemp("explained") / "ganger.db"), create=True, durable=False)
    yield store
    store.close()


def objects_of(cluster: Cluster) -> list[tuple[Kind, str]]:
    """Every object that the log ever held."""
    found: dict[tuple[str, str], None] = {}
    for stored in cluster.log.read():
        if stored.type.endswith("Added"):
            payload = cluster.event(stored.position).payload
            found[stored.type.removesuffix("Added"), payload.key] = None  # type: ignore[union-attr]
    kinds = {kind.name: kind for kind in KINDS}
    return [(kinds[kind], key) for kind, key in found]


def agrees(cluster: Cluster, kind: Kind, key: str, told: Explanation) -> bool:
    """Whether an explanation says what the object's own condition says."""
    shown = cluster.get_object(kind, key)
    if shown is None and kind.name == "PodGroup" and cluster.state.members_of(key).pending:
        return told.findings[0].code == "scheduling.missingGroup"  # the Pods that wait for it are its job
    if shown is None:
        return told.verdict is VerdictKind.DELETED and told.before is not None
    conditions = shown.get("status", {}).get("conditions", [])
    for condition in conditions:
        if condition["type"] == "PodScheduled":
            placed = condition["status"] == "True"
            refused = told.verdict in (VerdictKind.UNSCHEDULABLE, VerdictKind.SCHEDULER_ERROR)
            if placed != (told.verdict is VerdictKind.SCHEDULED):
                return False
            if refused and (condition["reason"], condition["message"]) != (told.verdict.value, told.summary):
                return False
        if (
            condition["type"].endswith("GroupInitiallyScheduled")
            and told.verdict is VerdictKind.UNSCHEDULABLE
        ):
            then = why(cluster, kind, key, position=told.attempt.position)  # the figures are of one moment
            return bool(condition["message"] == then.summary)
    return True


def chose_best_node(look: NodeOverview) -> bool:
    """Return whether the repeated attempt took the best node, or no node was feasible."""
    can = [each for each in look.nodes if not each.verdict]
    if look.chosen is None:
        return not can
    best = max(each.total or 0 for each in can)
    first = next(each.node for each in can if each.total == best)
    return look.by == "nomination" or (look.chosen.node, look.chosen.total) == (first, best)


@pytest.mark.slow(one_in=140, ci_one_in=35)
@pytest.mark.parametrize("path", FILES, ids=lambda path: path.relative_to(SCENARIOS).as_posix())
def test_why_agrees_with_conditions_for_every_object_of_scenario(store: Store, path: Path) -> None:
    scenario = read_scenario(path)
    run_scenario(store, scenario, scenario.name)
    cluster = Cluster.open(store, scenario.name, clock=SystemClock())
    for kind, key in objects_of(cluster):
        told = why(cluster, kind, key, now=cluster.state.at)
        assert agrees(cluster, kind, key, told), told
        assert told.note
        assert render_why(told).plain
        deep = why(cluster, kind, key, now=cluster.state.at, level=3)
        assert [look for look in deep.looks if not chose_best_node(look)] == []
        assert all(render_why(deep, level=level).plain for level in (2, 3))
        entries = list(object_history(cluster, kind, key))
        assert all(entry.summary for entry in entries)
        assert render_history(entries).plain
