"""The period of `changes`, and what the answer says about the parts that it could not examine."""

import pytest

from ganger.changes.listing import ChangesSearch, list_changes
from ganger.counterfactuals import search_budget
from ganger.domain.errors import BadRequest, NotFound
from ganger.domain.events import NotWatched
from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import prune
from ganger.history.times.moments import Moment
from ganger.interpreting.describing.hints import FLAGS
from ganger.testing.manifests import node, pod
from ganger.why.doors import changes as door
from support.commands.cli_world import Ganger
from support.objects.job_objects import owned
from support.paths import DATA
from support.questions.creating import thing
from support.running.changing_cluster import DAY_US, ChangingCluster

HOUR_US = 3600 * SECOND


@pytest.fixture
def record(sqlite_store):
    """A node loses the GPU that `whole` needs. `huge` has never fitted, and a label does no harm."""
    record = ChangingCluster(sqlite_store, node("n1", gpu=8), node("n2"))
    record.loss = record.put(node("n1", gpu=7))
    record.put(node("n2", labels={"owner": "ops"}))
    record.put(pod("whole", gpu=8), pod("huge", gpu=9, namespace="other"))
    return record


def victims(operations):
    return [(each.position, [job.job for job in each.hurt]) for each in operations]


def test_harmless_operations_are_only_counted_unless_asked_for(record):
    answer = list_changes(record.cluster)
    assert victims(answer.operations) == [(record.loss, ["Pod/default/whole"])]
    assert [each.job for each in answer.unexplained] == ["Pod/other/huge"]
    assert (answer.any_hurt, answer.other_operations, answer.unexamined) == (True, 1, ())

    everything = list_changes(record.cluster, with_harmless=True)
    assert (len(everything.operations), everything.other_operations) == (2, 0)


def test_job_that_an_earlier_operation_blocks_is_not_called_unexplained(record):
    record.wait(2 * DAY_US)

    answer = list_changes(record.cluster)
    assert (answer.operations, answer.any_hurt) == ((), False)
    assert victims(answer.earlier_operations) == [(record.loss, ["Pod/default/whole"])]
    assert [each.job for each in answer.unexplained] == ["Pod/other/huge"]


def test_dip_does_not_hurt_a_job_that_the_earlier_loss_blocks(record):
    for gpus in (0, 7):
        record.wait(600 * SECOND)
        record.put(node("n1", gpu=gpus))

    assert victims(list_changes(record.cluster).operations) == [(record.loss, ["Pod/default/whole"])]


def test_earlier_operation_has_the_victim_that_was_deleted_in_the_period(record):
    record.wait(2 * DAY_US)
    record.delete(pod("whole", gpu=8))

    assert victims(list_changes(record.cluster).earlier_operations) == [(record.loss, ["Pod/default/whole"])]


def test_one_operation_has_its_changes_and_remedies_whatever_its_age(record):
    record.wait(2 * DAY_US)

    (operation,) = list_changes(record.cluster, position=record.loss).operations
    assert [(each.object, each.before, each.after) for each in operation.changes] == [("Node/n1", "8", "7")]
    assert operation.hurt[0].remedy.proved


def test_position_of_no_operation_and_a_negative_period_are_refused(record):
    with pytest.raises(NotFound, match="no change at position 1;"):
        list_changes(record.cluster, position=1)
    now = record.clock.now()
    with pytest.raises(NotFound, match="position 5 is after the end of the period, at position 4"):
        list_changes(record.cluster, until=Moment(4, now), position=5)
    with pytest.raises(BadRequest, match="must not be after the end of the period"):
        list_changes(record.cluster, Moment(5, now), Moment(4, now))


def test_reader_gets_no_job_of_a_hidden_namespace(record):
    answer = list_changes(record.cluster, sees=lambda subject: "/default/" not in subject)
    assert not answer.any_hurt
    assert "whole" not in repr(answer)


def test_deadline_is_never_taken_for_no_harm(record):
    answer = list_changes(record.cluster, deadline=0)
    assert answer.unexamined[0].startswith("The deadline passed before ganger examined the changes,")
    assert answer.unexplained == ()


@pytest.mark.parametrize("is_about_one", [False, True], ids=["a period", "one operation"])
def test_answer_so_far_has_the_victims_found_and_calls_nothing_harmless(record, is_about_one):
    asked = {"position": record.loss if is_about_one else None, "with_harmless": True}
    search = ChangesSearch(record.cluster, **asked)
    partial = [search.answer_so_far().worded(FLAGS)]
    whole = search.run(lambda: False, lambda *_: partial.append(search.answer_so_far().worded(FLAGS))).worded(
        FLAGS
    )

    assert whole == list_changes(record.cluster, **asked)
    assert partial[0].operations == ()
    assert victims(partial[-1].operations) == victims(whole.operations)
    for answer in partial:
        assert answer.is_cut_short
        assert answer.unexamined[0].startswith("The search has not finished")
        assert not any(each.tested for each in answer.operations if not each.hurt)


def test_failed_search_costs_one_job_and_is_named(record, monkeypatch):
    blame_of = door.blame_of
    monkeypatch.setattr(search_budget, "SURVIVED_ERRORS", (KeyError,))
    monkeypatch.setattr(door, "blame_of", lambda case, *rest: {"whole": blame_of}[case.ref.name](case, *rest))

    answer = list_changes(record.cluster)
    assert (answer.any_hurt, answer.unexplained) == (True, ())
    assert answer.unexamined == (
        "A change that affected other/huge may be missing: ganger's check failed with KeyError.",
    )


@pytest.mark.parametrize(("lost", "is_open"), [(False, False), (True, False), (False, True)])
def test_gap_is_only_a_note_if_its_changes_were_recorded_late(record, lost, is_open):
    since = record.clock.now()
    record.wait(HOUR_US)
    until = None if is_open else record.clock.now()
    gap = NotWatched(cause="unreachable", kinds=("nodes",), lost=lost, since=since, until=until)
    record.cluster.append_observed([gap])

    answer = list_changes(record.cluster)
    named = [sum("has a gap" in each for each in part) for part in (answer.unexamined, answer.notes)]
    assert named == ([1, 0] if lost or is_open else [0, 1])


def test_prune_in_the_period_is_named(record):
    prune(record.cluster, record.loss)

    assert "were pruned" in " ".join(list_changes(record.cluster).unexamined)


@pytest.mark.parametrize(("kind", "is_hurt"), [("DaemonSet", False), ("StatefulSet", True)])
def test_daemon_set_is_not_hurt_by_the_loss_of_a_node(sqlite_store, kind, is_hurt):
    agent = pod("agent-0", node="n1") | {"status": {"phase": "Running"}}
    record = ChangingCluster(
        sqlite_store, node("n1"), node("n2"), owned(agent, thing(kind, "agent", api="apps/v1"))
    )
    record.delete(node("n1"))

    answer = list_changes(record.cluster)
    assert (answer.any_hurt, answer.unexplained) == (is_hurt, ())


def test_job_that_why_cannot_judge_is_named_in_a_note(record):
    record.put(pod("odd", resourceClaims=[{"name": "gpu", "resourceClaimName": "unread"}]))

    assert "cannot tell whether default/odd can start" in list_changes(record.cluster).notes[0]


def test_gang_that_lost_a_pod_with_its_node_is_not_said_to_be_unexplained(capsys, monkeypatch):
    printed = Ganger(capsys, monkeypatch)("changes", "-f", str(DATA / "lives/tree-node-lost.jsonl.zst")).out
    assert "lab/job was stopped" in printed
    assert "Now lab/job cannot start, and ganger found no change that it would help to undo." in printed
    assert "No change explains" not in printed
