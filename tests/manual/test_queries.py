"""The manual's SQL finds the rejections that ganger lists."""

import re

import pytest
from sqlalchemy import text

from ganger.audit.rejections import RejectionFilter, list_rejections
from ganger.exporting.retention import prune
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
