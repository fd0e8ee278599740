"""The objects of a State give the answers of their source, and have no more than a dump."""

import json
from contextlib import closing

import pytest

from ganger.domain.events.observed_events import ClusterObserved
from ganger.interpreting.observing.observer import Observation, Observer
from ganger.questions.observing import open_saved_or_running_cluster
from ganger.questions.settings import ObservedCluster
from ganger.reproduce.objects import dump_of
from ganger.tables.object_output import format_json_or_yaml
from ganger.why.waiting.overview import unstarted_jobs_overview
from support.commands.cli_world import MemoryCluster
from support.objects.build import node, pod
from support.objects.saved import saved_cluster, saved_names
from support.paths import REPO
from support.running.observed import as_listed, recorded

LOGS = sorted(REPO.glob("examples/incidents/*.jsonl"))


def causes_and_dump(path):
    with open_saved_or_running_cluster(ObservedCluster(files=(path,))) as cluster:
        jobs = unstarted_jobs_overview(cluster, None, None).items
        causes = {
            (job.object.namespace, job.object.name): (
                job.outlook,
                [(each.code, each.summary, each.shortage) for each in job.findings[:1]],
            )
            for job in jobs
        }
        return causes, dump_of(cluster, cluster.state, cluster.clock.now())


def assert_round_trip(path, folder, output):
    causes, dump = causes_and_dump(path)
    (folder / "again").write_text(format_json_or_yaml(dump, output))
    causes_again, dump_again = causes_and_dump(folder / "again")
    assert causes_again == causes
    assert dump_again["ganger"] == {"scope": {}} | dump["ganger"]
    return causes


@pytest.mark.slow(one_in=25, ci_one_in=10)
@pytest.mark.parametrize("name", saved_names())
def test_the_objects_of_a_saved_cluster_give_its_causes(name, tmp_path):
    objects = saved_cluster(name)
    (tmp_path / "saved").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    assert_round_trip(tmp_path / "saved", tmp_path, "json")


@pytest.mark.slow(one_in=6, ci_one_in=2)
@pytest.mark.parametrize("path", LOGS, ids=lambda path: f"{path.parent.name}/{path.name}")
def test_the_objects_at_the_end_of_a_log_give_its_causes(path, tmp_path):
    assert assert_round_trip(path, tmp_path, "yaml")


@pytest.mark.parametrize(
    "name",
    [
        "coscheduling/gang-lacks-gpus",
        "kai/gang-lacks-gpus",
        "kueue/not-admitted-quota",
        "volcano/gang-lacks-gpus",
    ],
)
def test_the_objects_in_the_middle_of_a_recording_give_its_causes(name, tmp_path):
    changes = recorded(name)
    (tmp_path / "watch").write_text("\n".join(map(json.dumps, changes[: len(changes) // 2])))
    assert assert_round_trip(tmp_path / "watch", tmp_path, "yaml")


def with_secrets(value):
    """Add a secret to each metadata and container, also in templates."""
    if isinstance(value, list):
        return [with_secrets(each) for each in value]
    if not isinstance(value, dict):
        return value
    value = {field: with_secrets(each) for field, each in value.items()}
    if "metadata" in value:
        value["metadata"].setdefault("annotations", {})["token"] = "hunter2"
    for container in value.get("containers", ()):
        container.update(env=[{"name": "TOKEN", "value": "hunter2"}], command=["login", "hunter2"])
    return value


def assert_only_the_log_has_secrets(cluster):
    assert any(b"hunter2" in each.line for each in cluster.log.read(0))
    dump = dump_of(cluster, cluster.state, cluster.state.at)
    assert "Pod" in {each["kind"] for each in dump["items"]}
    assert "hunter2" not in json.dumps(dump)


@pytest.mark.parametrize("system", ["coscheduling", "kai", "kueue", "volcano"])
def test_no_secret_leaves_a_record_that_keeps_all(system, tmp_path):
    world = MemoryCluster(tmp_path)
    observer = Observer(keep="all")
    payloads = [ClusterObserved(source="watch", keep="all")]
    for each in with_secrets(as_listed(recorded(f"{system}/gang-fits"))["items"]):
        seen = Observation("ADDED", each["apiVersion"].rpartition("/")[0], each["kind"], each)
        payloads += observer.observe(seen, world.clock.now())
    with closing(world.store):
        world.cluster.append_observed(payloads)
        assert_only_the_log_has_secrets(world.cluster)


def test_no_secret_leaves_a_simulated_cluster(tmp_path):
    world = MemoryCluster(tmp_path).apply(*with_secrets([node("n1"), pod("train")]))
    with closing(world.store):
        assert_only_the_log_has_secrets(world.cluster)
