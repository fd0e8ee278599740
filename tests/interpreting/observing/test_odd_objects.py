"""Objects which an API server accepts, and which must not harm the record or the answers about others."""

from unittest.mock import Mock

import pytest

from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.resources import parse_amounts
from ganger.domain.state import stored_manifests
from ganger.store.engine import Store
from ganger.store.recorder_pages import RecorderResumeState
from ganger.why.question import why
from support.objects.build import Manifest, node, pod
from support.running.advising import Advising, refused


def _workload(name: str) -> Manifest:
    owner = {"kind": "Job", "name": "j", "uid": "job"}
    template = {"spec": {"containers": [{"name": "c"}]}}
    return {
        "apiVersion": "kueue.x-k8s.io/v1beta2",
        "kind": "Workload",
        "metadata": {"name": name, "namespace": "default", "ownerReferences": [owner]},
        "spec": {"podSets": [{"name": "main", "template": template}]},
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
    monkeypatch.setattr(stored_manifests, "parse_amounts", parse := Mock(wraps=parse_amounts))
    requests = {f"example.com/r{number}": "1" for number in range(50)}
    spec = stored_manifests.parse_pod_template_spec(
        canonical_json({"containers": [{"resources": {"requests": requests}}]})
    )
    assert (len(spec.extended), parse.call_count) == (50, 1)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("field", ["limits", "requests"])
@pytest.mark.parametrize("amount", ["1e64", "1e400", "9" * 70])
def test_pod_with_huge_quantity_still_counts_toward_node_usage(
    sqlite_store: Store, field: str, amount: str
) -> None:
    huge = pod("huge", cpu="6", node="n1")
    huge["spec"]["containers"][0]["resources"].setdefault(field, {})["memory"] = amount
    record = Advising(sqlite_store, node("n1"), huge, refused(pod("p", cpu="4", memory=amount)))
    assert record.cluster.state.nodes.used("n1")["cpu"] == 6000
    assert why(record.cluster, POD, "default/p", level=3).agrees


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(("deleted", "left"), [("old", "new"), ("new", "old")])
def test_pod_is_grouped_under_newest_kueue_workload_of_its_job(
    sqlite_store: Store, deleted: str, left: str, restarts: bool
) -> None:
    member, old, new = pod("p"), _workload("old"), _workload("new")
    member["metadata"]["ownerReferences"] = [{"kind": "Job", "name": "j", "uid": "job", "controller": True}]
    old["metadata"]["creationTimestamp"] = "2025-01-01T00:00:00Z"
    new["metadata"]["creationTimestamp"] = "2025-01-02T00:00:00Z"
    record = Advising(sqlite_store, old, new, member)
    if restarts:
        record = Advising(sqlite_store)
    record.see(old)
    assert record.cluster.state.pods["default/p"].group == "default/new"
    for name, group in ((deleted, f"default/{left}"), (left, None)):
        record.write([{"type": "DELETED", "object": _workload(name)}])
        assert record.cluster.state.pods["default/p"].group == group


@pytest.mark.parametrize("is_early", [False, True])
@pytest.mark.parametrize(
    ("home", "about"), [("default", "default"), ("other", "default"), ("other", "other")]
)
def test_event_about_pod_of_another_namespace_is_ignored(
    sqlite_store: Store, home: str, about: str, is_early: bool
) -> None:
    target, event = pod("p"), _event(home, about)
    target["metadata"]["uid"] = "u"
    record = Advising(sqlite_store, *((event, target) if is_early else (target, event)))
    assert any(record.cluster.log.events_of_type("VerdictObserved")) is (home == "default")


@pytest.mark.parametrize("field", ["message", "note", "reportingComponent", "uid"])
def test_recorder_state_stays_small_after_event_with_huge_field(sqlite_store: Store, field: str) -> None:
    Advising(sqlite_store, _event("default", "default", **{field: "x" * 100_000}))
    pages = RecorderResumeState(sqlite_store, "default")
    pages.fence_earlier_recorders()
    assert sum(map(len, pages.read_pages())) < 6_000
