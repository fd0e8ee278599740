"""The name of a gang without Pods means the job that declares it."""

from contextlib import closing
from copy import deepcopy
from urllib.parse import urljoin

import pytest

from ganger.api.access import UserAccess, job_rights
from ganger.domain.errors import NotFound
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.state.gating import GANG_NAME
from ganger.history.times.moments import resolve_moment
from ganger.interpreting.workloads.gang_systems.kai import KAI_GROUP
from ganger.interpreting.workloads.gang_systems.kueue import GROUP_NAME
from ganger.interpreting.workloads.gang_systems.volcano import VOLCANO_GROUP
from ganger.questions.named_objects import Purpose, resolve_name
from ganger.questions.targets import NameQuery
from ganger.whatif.deleted_jobs import delete_from_fork
from ganger.whatif.whatif import whatif
from support.objects.job_objects import NODE, TEMPLATE, batch_job
from support.objects.labelled_recordings import deletion_of_jobs, until_refusal, with_gang
from support.objects.sample_jobs import SAMPLES
from support.running.api_world import GANGER_V1, Api
from support.running.observed import added, observed
from support.running.tokens import bearer, require_tokens


def meaning(cluster, name, purpose=Purpose.WHY, position=None):
    at = None if position is None else resolve_moment(cluster, str(position))
    return resolve_name(cluster, NameQuery((name,), "default", only=False), purpose, at).subject


def job_of_gang(name, gang, field="labels", key=GANG_NAME):
    return batch_job(name, template={**TEMPLATE, "metadata": {field: {key: gang}}})


def label_templates(value):
    if isinstance(value, dict):
        if "containers" in (value.get("spec") or {}):
            value.setdefault("metadata", {}).setdefault("labels", {})[GANG_NAME] = "ring"
        elif "gpu" in value:  # Spark has no template
            value["labels"] = {GANG_NAME: "ring"}
        value = list(value.values())
    for each in value if isinstance(value, list) else ():
        label_templates(each)


@pytest.mark.parametrize("kind", SAMPLES)
def test_each_kind_of_job_declares_a_gang(tmp_path, kind):
    sample = deepcopy(SAMPLES[kind](2, 1))
    parts = [each for each in sample.children if each["kind"] != "Pod"]
    parts = [each for each in parts if each["metadata"]["ownerReferences"][0]["kind"] != "Pod"]
    label_templates([sample.written, parts])
    job = parts[0] if kind == "CronJob.batch" else sample.written[-1]
    with observed(tmp_path, added(NODE, *sample.written, *parts), listed=True) as cluster:
        assert meaning(cluster, "pg/ring") == f"{job['kind']}/team/{job['metadata']['name']}"
        if job["kind"] == "LeaderWorkerSet":
            assert meaning(cluster, "pg/train-0") == "LeaderWorkerSet/team/train"


@pytest.mark.parametrize("is_deleted", [False, True])
def test_each_label_and_annotation_declares_a_gang(tmp_path, is_deleted):
    ways = [("labels", key) for key in (GANG_NAME, GROUP_NAME, "scheduling.x-k8s.io/pod-group")]
    ways += [("annotations", key) for key in (VOLCANO_GROUP, KAI_GROUP, GROUP_NAME)]
    jobs = [job_of_gang(f"job{index}", f"Ring{index}", *way) for index, way in enumerate(ways)]
    changes = added(NODE, *jobs, job_of_gang("other", "no-gang", key="app"))
    with observed(tmp_path, changes + (deletion_of_jobs(changes) if is_deleted else [])) as cluster:
        for index in range(len(ways)):
            for prefix in ("", "pg/", "team/", "podgroup/team/"):
                assert meaning(cluster, f"{prefix}Ring{index}") == f"Job/team/job{index}"
        for name in ("pg/no-gang", "pg/other", "pg/Ring", "pg/default/Ring0"):
            with pytest.raises(NotFound):
                meaning(cluster, name)


def test_a_whole_name_wins_over_a_part_and_two_namespaces_are_ambiguous(tmp_path):
    far = job_of_gang("far", "ring")
    far["metadata"]["namespace"] = "lab"
    with observed(tmp_path, added(NODE, job_of_gang("near", "ring"), batch_job("string"), far)) as cluster:
        assert meaning(cluster, "team/ring") == "Job/team/near"
        with pytest.raises(NotFound, match="the gang of job/far -n lab, job/near -n team"):
            meaning(cluster, "pg/ring")


def test_the_name_means_the_job_whenever_the_gang_is_absent(tmp_path):
    with observed(tmp_path, with_gang("preempted", "batch")) as cluster:
        created = next(cluster.log.history("Job/default/batch")).position
        for position in range(created, cluster.position + 1):
            exists = "default/ring" in cluster.state_at(position).groups
            expected = "PodGroup/default/ring" if exists else "Job/default/batch"
            assert meaning(cluster, "pg/ring", position=position) == expected
        assert meaning(cluster, "pg/ring", Purpose.HISTORY) == "PodGroup/default/ring"


@pytest.fixture
def refused(tmp_path):
    with observed(tmp_path, until_refusal(with_gang("not-admitted-quota", "train"))) as cluster:
        yield cluster


def test_whatif_deletes_the_job(refused):
    outcomes = []

    def delete(fork):
        outcomes.extend(delete_from_fork(fork, [(POD_GROUP, "default/ring")]))
        return outcomes

    whatif(refused, delete)
    assert {(each.kind.name, each.key) for each in outcomes} == {("Job", "default/train")}


@pytest.fixture
def api(refused):
    api = Api(refused.log.store)
    api.client.base_url = "http://localhost/clusters/observed"
    with closing(api.clusters):
        yield api


GANG = "/namespaces/default/podgroups/ring"


def test_the_routes_and_pages_answer_for_the_job(api):
    for route in ("history", "history?view=story", "rejections", "why?deadline=0"):
        reply = api.client.get(f"{GANGER_V1}{GANG}/{route}")
        assert reply.json() == api.get(f"{GANGER_V1}/namespaces/default/jobs/train/{route}")
        assert reply.json() == api.get(urljoin(str(reply.url), reply.headers["Content-Location"]))
    for route in ("log", "rejections"):
        path = f"{GANGER_V1}/{route}?object="
        assert api.get(f"{path}podgroup/default/ring") == api.get(f"{path}job/default/train")
    assert "The gang ring has no Pods" in api.client.get(f"/ui{GANG}").text
    search = api.client.get("/ui/find?object=ring", follow_redirects=False)
    assert search.headers["location"].endswith("/train")


def test_another_tenant_cannot_tell_that_the_gang_is_declared(api, tmp_path):
    users = {"ada": "default", "bob": "lab"}
    require_tokens(
        api, tmp_path, **{user: {"namespaces": [own], "clusters": ["*"]} for user, own in users.items()}
    )
    for path in ("/find?object=ring", "/find?object=pg/ring", f"{GANG}/history"):
        assert "train" in api.client.get(GANGER_V1 + path, headers=bearer("ada")).text
        hidden = api.client.get(GANGER_V1 + path, headers=bearer("bob"))
        unknown = api.client.get(GANGER_V1 + path.replace("ring", "zzzz"), headers=bearer("bob"))
        assert hidden.text == unknown.text.replace("zzzz", "ring")


def test_rights_to_podgroups_do_not_show_the_job(api, tmp_path, monkeypatch):
    require_tokens(api, tmp_path, ada={"namespaces": ["default"], "clusters": ["*"]})
    denied = job_rights("default", ["history", "why"])
    has_right = UserAccess.has_right
    monkeypatch.setattr(
        UserAccess, "has_right", lambda self, right: right not in denied and has_right(self, right)
    )
    for route in ("history", "why"):
        reply = api.client.get(f"{GANGER_V1}{GANG}/{route}", headers=bearer("ada"))
        assert reply.status_code == 404
        assert "train" not in reply.text
