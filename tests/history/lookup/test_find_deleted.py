"""A record tells why a job did not start, also after the job was deleted."""

import pytest

from ganger.cli.text.whatif import render_whatif
from ganger.domain.errors import NotFound
from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.domain.kube.times import rfc3339
from ganger.exporting.retention import prune
from ganger.history.lookup.made_by import find_gangs_and_pods_of_job
from ganger.history.lookup.partial_names import find_by_partial_name
from ganger.history.times.moments import Moment
from ganger.store.engine import Store
from ganger.whatif.whatif import whatif
from ganger.why.answer.headline import headline_of
from ganger.why.question import why
from support.objects.build import Manifest, group, node, pod
from support.running.advising import NO_CPU, Advising, bound, refused


def _owned_by_job(job: str, made: Manifest) -> Manifest:
    made["metadata"]["ownerReferences"] = [{"apiVersion": "batch/v1", "kind": "Job", "name": job, "uid": "u"}]
    return made


@pytest.fixture
def record(sqlite_store: Store) -> Advising:
    """Jobs which are deleted as an API server does it: first each object is marked."""
    record = Advising(sqlite_store, node("n1"), pod("holder", cpu="6", node="n1"))
    objects = [
        refused(_owned_by_job("etl", pod("etl-a", cpu="4"))),
        bound(_owned_by_job("etl", pod("etl-b")), "n1"),
        _owned_by_job("etl-report", pod("etl-report-a")),
        _owned_by_job("etl", pod("etl-c", namespace="far")),
        _owned_by_job("sync", pod("sync-a", namespace="far")),
        *(refused(_owned_by_job("llama", pod(f"llama-{each}", cpu="4", group="gang"))) for each in "ab"),
        group("gang", 2),
    ]
    record.see(*reversed(objects))
    for each in objects:
        each["metadata"]["deletionTimestamp"] = rfc3339(record.clock.now())
        record.see(each)
        record.write([{"type": "DELETED", "object": each}])
    return record


def _look_up(record: Advising, text: str, *, only: bool = False, position: int | None = None) -> list[str]:
    cluster, (kind, _, name) = record.cluster, text.rpartition("/")
    state = cluster.state_at(position or cluster.position)
    if kind:
        return [
            each.key for each in find_gangs_and_pods_of_job(cluster, state, kind, name, "default", only=only)
        ]
    return [each.key for each in find_by_partial_name(cluster, state, name, "default", only=only)]


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("texts", "keys"),
    [
        ("etl job/etl", ["default/etl-a", "default/etl-b"]),
        ("etl-report-a report job/etl-report", ["default/etl-report-a"]),
        ("gang llama job/llama", ["default/gang"]),
        ("sync job/sync", ["far/sync-a"]),
    ],
)
def test_deleted_objects_are_found_by_own_partial_or_job_name(
    record: Advising, texts: str, keys: list[str]
) -> None:
    for text in texts.split():
        assert _look_up(record, text) == keys
        with pytest.raises(NotFound):
            _look_up(record, text, position=1)


@pytest.mark.parametrize(
    ("text", "error"),
    [("et", "give one of them"), ("sync", "nothing in"), ("job/sync", "no Pod"), ("deploy/etl", "no Pod")],
)
def test_ambiguous_name_wrong_kind_or_wrong_namespace_raises_not_found(
    record: Advising, text: str, error: str
) -> None:
    with pytest.raises(NotFound, match=error):
        _look_up(record, text, only=True)


def test_lookup_prefers_existing_job_to_deleted_one_of_same_name(record: Advising) -> None:
    record.see(_owned_by_job("etl", pod("etl-new")))
    assert _look_up(record, "etl") == _look_up(record, "job/etl") == ["default/etl-new"]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("text", ["etl", "etl-a", "gang", "llama", "sync"])
def test_lookup_prefers_exact_deleted_name_to_partial_existing_name(record: Advising, text: str) -> None:
    deleted = _look_up(record, text)
    for name in (f"{text}2", f"{text}3"):
        record.see(_owned_by_job(name, pod(f"{name}-a", namespace=deleted[0].partition("/")[0])))
        assert _look_up(record, text) == deleted


@pytest.mark.parametrize("text", ["report", "sync"], ids=["a part", "another namespace"])
def test_lookup_prefers_partial_existing_name_to_inexact_deleted_match(record: Advising, text: str) -> None:
    record.see(pod(f"{text}2"))
    assert _look_up(record, text) == [f"default/{text}2"]


def test_whatif_shows_simulated_start_and_later_deletion_of_a_pod(record: Advising) -> None:
    start = record.cluster.position
    record.see(waiting := refused(pod("late", cpu="4")))
    record.see()
    record.write([{"type": "DELETED", "object": waiting}])
    at = Moment(start, record.cluster.event(start).at)
    found = whatif(record.cluster, lambda fork: fork.apply([node("n2")]), at=at)
    assert "Scheduled immediately, then Deleted, on n2" in render_whatif(found).plain


def test_why_of_deleted_job_gives_the_reason_from_before_its_deletion(record: Advising) -> None:
    for kind, key in ((POD, "default/etl-a"), (POD_GROUP, "default/gang")):
        answer = why(record.cluster, kind, key)
        assert answer.before is not None
        assert (answer.before.summary, answer.before.agrees) == (NO_CPU, True)
        assert "Pod/default/holder" in [each.object for each in answer.before.holders]
        assert headline_of(answer).state == "is Deleted, and could not start"


def test_why_explains_deleted_pod_after_log_is_pruned_before_deletion(record: Advising) -> None:
    *earlier, _ = record.cluster.log.history("Pod/default/etl-a")
    for stored in earlier:
        prune(record.cluster, stored.position)
        assert why(record.cluster, POD, _look_up(record, "job/etl")[0], level=3).before is not None
