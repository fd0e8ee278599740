"""The objects of a deleted job are found, with work that does not grow with the number of other jobs."""

from collections.abc import Callable

import pytest
from sqlalchemy import Connection, Engine, event

from ganger.domain.errors import NotFound
from ganger.domain.kube.phrase import Ref
from ganger.history.job_subjects import subjects_of_job
from ganger.history.lookup.named_jobs import JobFinder
from ganger.store.engine import Store
from support.objects.build import Manifest, group, node, pod
from support.running.advising import Advising

TRAIN = Ref("Job", "default", "train")


def job(name: str) -> Manifest:
    metadata = {"name": name, "namespace": "default", "uid": f"uid-{name}"}
    spec = {"template": {"spec": pod("template")["spec"]}}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}


def owned(child: Manifest, owner: str = "train", kind: str = "Job") -> Manifest:
    reference = {"apiVersion": "batch/v1", "kind": kind, "name": owner, "uid": f"uid-{owner}"}
    child["metadata"]["ownerReferences"] = [{**reference, "controller": True}]
    return child


def create_and_delete(record: Advising, *objects: Manifest) -> None:
    record.see(*objects)
    record.write([{"type": "DELETED", "object": each} for each in reversed(objects)])


def count_sqlite_steps(question: Callable[[], object]) -> int:
    steps: list[None] = []

    def count_on(connection: Connection, *_: object) -> None:
        connection.connection.set_progress_handler(lambda: steps.append(None), 1)

    event.listen(Engine, "before_cursor_execute", count_on)
    try:
        question()
    finally:
        event.remove(Engine, "before_cursor_execute", count_on)
    return len(steps)


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    "children",
    [
        pytest.param([owned(pod("train-x7k2p"))], id="a Pod"),
        pytest.param(
            [owned(pod("train-0")), owned(pod("tg-train-workers-1f"), "train-0", "Pod")], id="a placeholder"
        ),
        pytest.param(
            [owned(group(name, 1)) for name in ("train-1f", "job-train-1f", "pg-train-1f", "ray-train-pg")],
            id="groups without Pods",
        ),
        pytest.param(
            [owned(pod("train-0")), owned(group("pod-train-0-1f", 1), "train-0", "Pod")], id="a Pod's group"
        ),
        pytest.param(
            [
                owned(job("db-train") | {"apiVersion": "apps/v1", "kind": "StatefulSet"}),
                owned(pod("db-train-0"), "db-train", "StatefulSet"),
            ],
            id="unusual names",
        ),
    ],
)
def test_deleted_children_are_found(store: Store, children: list[Manifest]) -> None:
    record = Advising(store, node("n1"))
    strangers = [pod("train-alone"), owned(pod("train-0", namespace="default-2"))]
    create_and_delete(record, job("train"), *children, *strangers)
    expected = {f"{each['kind']}/default/{each['metadata']['name']}" for each in children}
    assert set(subjects_of_job(record.cluster, TRAIN)) == {TRAIN.subject, *expected}


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("kind", ["SparkApplication", "Experiment"])
def test_some_kinds_may_have_their_name_anywhere_in_that_of_a_pod(store: Store, kind: str) -> None:
    record = Advising(store, node("n1"))
    create_and_delete(record, owned(pod("my-big-train-1"), kind=kind))
    assert subjects_of_job(record.cluster, Ref(kind, "default", "train")) == ["Pod/default/my-big-train-1"]


def test_finding_a_job_and_its_objects_reads_no_other_names(sqlite_store: Store) -> None:
    record = Advising(sqlite_store, node("n1"), job("live"))
    create_and_delete(record, job("train"), owned(pod("train-0")))

    def ask() -> None:
        cluster = record.cluster
        finder = JobFinder(cluster, cluster.state, "default", only=False)
        assert finder.find_of_kind("job", "train") == finder.find_of_any_kind("train") == TRAIN
        assert subjects_of_job(cluster, TRAIN) == [TRAIN.subject, "Pod/default/train-0"]
        with pytest.raises(NotFound):
            JobFinder(cluster, cluster.state, "quiet", only=True).find_of_kind("job", "train")

    ask()  # fills the caches
    young_steps = count_sqlite_steps(ask)
    names = [f"other-{number}" for number in range(100)]
    create_and_delete(record, *map(job, names), *(owned(pod(f"{name}-0"), name) for name in names))
    assert 0 < count_sqlite_steps(ask) < young_steps + len(names)
