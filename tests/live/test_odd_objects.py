"""Objects which an API server accepts, and which must not harm the record or the answers about others."""

from unittest.mock import Mock

import pytest

from advising import Advising
from build import Manifest, node, pod
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.kube.resources import amounts_of
from ganger.domain.log.envelope import canonical
from ganger.domain.state import stored_manifests
from ganger.queries.why import why
from ganger.store.engine import Store
from ganger.store.recorder_pages import RecorderPages


def _workload(name: str, count: int = 1) -> Manifest:
    owner = {"kind": "Job", "name": "j", "uid": "job"}
    template = {"spec": {"containers": [{"name": "c"}]}}
    return {
        "apiVersion": "kueue.x-k8s.io/v1beta2",
        "kind": "Workload",
        "metadata": {"name": name, "namespace": "default", "ownerReferences": [owner]},
        "spec": {"podSets": [{"name": "main", "count": count, "template": template}]},
    }


def _event(namespace: str, about: str, uid: str = "u", **fields: str) -> Manifest:
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": "e", "namespace": namespace},
        "involvedObject": {"kind": "Pod", "name": "p", "namespace": about, "uid": uid},
        "reason": "Preempted",
        "note": "Preempted by another Pod",
        **fields,
    }


def test_the_requests_of_a_container_are_parsed_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stored_manifests, "amounts_of", parse := Mock(wraps=amounts_of))
    requests = {f"example.com/r{number}": "1" for number in range(50)}
    spec = stored_manifests.read_template(canonical({"containers": [{"resources": {"requests": requests}}]}))
    assert (len(spec.extended), parse.call_count) == (50, 1)


@pytest.mark.parametrize(("count", "is_judged"), [(3, True), (30_000, False)])
def test_a_huge_held_gang_gets_no_pods_in_memory(sqlite_store: Store, count: int, is_judged: bool) -> None:
    record = Advising(sqlite_store, node("n1"), _workload("w", count))
    assert ("room for it" in (why(record.cluster, POD_GROUP, "default/w").finding or "")) is is_judged


def test_pods_stay_in_the_new_workload_of_their_job_when_the_old_one_goes(sqlite_store: Store) -> None:
    member = pod("p")
    member["metadata"]["ownerReferences"] = [{"kind": "Job", "name": "j", "uid": "job", "controller": True}]
    record = Advising(sqlite_store, _workload("old"), _workload("new"), member)
    record.write([{"type": "DELETED", "object": _workload("old")}])
    assert record.cluster.state.pods["default/p"].group == "default/new"


@pytest.mark.parametrize("is_early", [False, True])
@pytest.mark.parametrize(
    ("home", "about"), [("default", "default"), ("other", "default"), ("other", "other")]
)
def test_an_event_counts_only_in_its_namespace(
    sqlite_store: Store, home: str, about: str, is_early: bool
) -> None:
    target, event = pod("p"), _event(home, about)
    target["metadata"]["uid"] = "u"
    record = Advising(sqlite_store, *((event, target) if is_early else (target, event)))
    assert any(record.cluster.log.of_type("VerdictObserved")) is (home == "default")


@pytest.mark.parametrize("field", ["message", "note", "reportingComponent", "uid"])
def test_little_is_remembered_of_a_huge_event(sqlite_store: Store, field: str) -> None:
    Advising(sqlite_store, _event("default", "default", **{field: "x" * 100_000}))
    pages = RecorderPages(sqlite_store, "default")
    pages.take_over()
    assert sum(map(len, pages.read())) < 6_000
