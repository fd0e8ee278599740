"""`changes` tests a waiting job at few moments. The judge asks `why` about each job after each step."""

from random import Random

import pytest

from ganger.changes.listing import list_changes
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Ref
from ganger.why.question import search_budget, why
from support.running.breaking_pools import POOLS, node_of, play
from support.running.changing_cluster import ChangingCluster
from support.suite.rounds import rounds


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(rounds(1, full=30)))
def test_victims_are_the_jobs_for_which_why_ever_named_the_operation(sqlite_store, seed):
    record = ChangingCluster(sqlite_store, *map(node_of, POOLS))
    blamed = set()
    for pods in play(record, Random(seed)):
        for name in pods:
            answer = why(record.cluster, POD, f"default/{name}", budget=search_budget(None))
            blamed |= {(name, change.position) for change in answer.changes or ()}

    listed = list_changes(record.cluster)

    operation_of = {
        position: list_changes(record.cluster, position=position).operations[0].position
        for position in {position for _, position in blamed}
    }
    victims = {(Ref.parse(job.job).name, each.position) for each in listed.operations for job in each.hurt}
    assert victims == {(name, operation_of[position]) for name, position in blamed}
    assert listed.any_hurt == bool(blamed)
    assert not listed.unexamined
