"""The manual's SQL finds the rejections that ganger lists, and answers questions about periods."""

import re
from uuid import uuid4

import pytest
from sqlalchemy import text

from ganger.audit.all_periods.upkeep import update_period_table
from ganger.audit.rejections import RejectionFilter, list_rejections
from ganger.exporting.retention import prune
from ganger.store.tables import metadata
from ganger.testing.manifests import group_with_pods
from support.objects.build import node, pod
from support.paths import REPO
from support.questions.story_world import HIGH, World

PAGES = {"sqlite": "docs/audit.md", "postgresql": "docs/reference/log-format.md"}


def found_by_query(store):
    with store.read_transaction() as connection:
        page = (REPO / PAGES[connection.dialect.name]).read_text()
        (query,) = re.findall(r"^```sql\n(.*?)^```$", page, re.DOTALL | re.MULTILINE)
        return [tuple(row) for row in connection.execute(text(query))]


@pytest.mark.parametrize("is_pruned", [False, True])
def test_query_finds_the_rejections_of_every_outcome(store, is_pruned):
    world = World(store)
    world.apply(node("n", cpu="2"), HIGH, pod("low", cpu="2"), *group_with_pods("large", 1, [9]), wait=10)
    before = world.cluster.log.head().position
    world.apply(pod("urgent", cpu="2", priorityClassName=HIGH["metadata"]["name"]), wait=60)
    if is_pruned:
        prune(world.cluster, before + 1)
        assert "GroupAttempted" in {each.type for each in world.cluster.log.retained_old_events()}

    listed = list_rejections(world.cluster, RejectionFilter()).items

    assert "waitingOnPreemption" in {each.outcome for each in listed}
    assert is_pruned or "unschedulable" in {each.outcome for each in listed}
    assert found_by_query(store) == [(each.position, each.gang) for each in listed]


def statements_on_periods():
    page = (REPO / "docs/reference/periods.md").read_text()
    return re.findall(r"^```sql\n(.*?)^```$", page, re.DOTALL | re.MULTILINE)


def test_queries_on_periods_find_the_waits(store):
    world = World(store)
    world.apply(node("n", gpu=8), pod("holder", gpu=8), wait=10)
    world.apply(pod("next", gpu=8), pod("huge", gpu=16), wait=3_600)
    update_period_table(world.cluster)

    with store.read_transaction() as connection:
        queries = statements_on_periods()[:3]
        if connection.dialect.name == "sqlite":
            queries = [each.replace("json_array_elements_text", "json_each") for each in queries]
        costs, stuck, blockers = (connection.execute(text(each)).all() for each in queries)

    assert sum(each.hours for each in costs) == pytest.approx(2, abs=0.01)
    assert sum(each.gpu_hours for each in costs) == pytest.approx(24, abs=0.1)
    assert "huge" in {each.name for each in stuck}
    assert [(each.job, round(each.hours)) for each in blockers] == [("Pod/default/holder", 1)]


def test_the_role_for_periods_may_read_nothing_else(postgres_store):
    role = f"grafana_{uuid4().hex}"
    with postgres_store.engine.connect() as connection:  # it never commits
        connection.exec_driver_sql(statements_on_periods()[3].replace("grafana", role))
        may_read = text("SELECT has_table_privilege(:role, :table, 'SELECT')")
        readable = {
            each for each in metadata.tables if connection.scalar(may_read, {"role": role, "table": each})
        }
    assert readable == {"job_periods", "job_periods_progress"}
