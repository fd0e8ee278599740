"""The tree of queues, a job's admissions, and what a tenant reads of both."""

import gzip
import json
import re
from copy import deepcopy

import pytest

from ganger.domain.kube.phrase import Ref
from ganger.history.excerpt import Excerpt
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from support.pages.html_pages import Page
from support.paths import DATA
from support.running.api_world import GANGER_V1
from support.running.observed import added
from support.running.tokens import bearer, require_tokens

NAMED = DATA / "saved_clusters" / "quota" / "named"
READER, ADMIN = bearer("ada"), bearer("root")
GPU = "nvidia.com/gpu"


def _objects(case, moment="after"):
    return json.loads(gzip.decompress((NAMED / case / f"{moment}.json.gz").read_bytes()))["items"]


def _load_changes(api, tmp_path, changes):
    file = tmp_path / "cluster.jsonl"
    file.write_text("\n".join(map(json.dumps, changes)))
    with open_file_source(file, file.name, ReadTally()) as source:
        assert write_sources_to_log(api.served.requests.cluster, api.clock, [source]) == []


def _gpus(answer):
    """By queue: quota, limit, used, borrowed, lent, waiting."""
    names = "quota", "limit", "used", "borrowed", "lent", "waiting"
    return {
        queue["name"]: " ".join(each[name] or "-" for name in names)
        for queue in answer["queues"]
        for each in queue["figures"]
        if each["resource"] == GPU
    }


def _split_tenants(objects):
    """All jobs but `train` move to the namespace `zzteam`, and get names that begin with `zz`."""
    home = next(each["metadata"]["name"] for each in objects if each["kind"] == "Namespace")
    text = re.sub(r'\b(old|older|big)\b(?=["-])', r"zz\1", json.dumps(objects))
    found = json.loads(re.sub(rf"{home}/(?=(?:job-)?zz)", "zzteam/", text))
    for each in list(found):
        if each["kind"] in ("Namespace", "LocalQueue"):
            found.append(each := deepcopy(each))
            each["metadata"] |= {"uid": f"copy-{each['metadata']['uid']}"}
            each["metadata"]["name" if each["kind"] == "Namespace" else "namespace"] = "zzteam"
        elif "zz" in each["metadata"]["name"]:
            each["metadata"]["namespace"] = "zzteam"
            each.get("involvedObject", {})["namespace"] = "zzteam"
    return home, found


@pytest.mark.slow
@pytest.mark.parametrize("moment", ["after", "after-v1beta1"])
def test_quota_route_and_page_show_usage_borrowing_and_jobs_per_queue(api, tmp_path, moment):
    _load_changes(api, tmp_path, added(*_objects("lent-no-reclaim", moment)))
    answer = api.get(f"{GANGER_V1}/quota")
    assert list(_gpus(answer).items()) == [
        ("n04-org", "16 16 16 0 0 8"),
        ("n04-a", "8 16 0 0 8 8"),
        ("n04-b", "8 16 16 8 0 0"),
    ]
    _, lender, borrower = answer["queues"]
    assert [each["job"] for each in lender["waiters"]] == ["Job/n04/train"]
    assert [each["job"] for each in borrower["holders"]] == ["Job/n04/old"]
    assert list(_gpus(api.get(f"{GANGER_V1}/quota?queue=n04-b"))) == ["n04-org", "n04-b"]
    assert api.client.get(f"{GANGER_V1}/quota?queue=other").status_code == 404
    assert 'href="/ui/quota"' in api.client.get("/ui").text
    bars = re.findall(r'<svg role="img" aria-label="([^"]*)"', api.client.get("/ui/quota").text)
    assert bars[::2] == ["100% used", "100% lent", "50% used, 50% borrowed"]
    assert bars[1::2] == ["1% used, 99% idle", "100% idle", "2% used, 98% idle"]
    page = api.client.get("/ui/quota?queue=n04-b").text
    assert ("Job n04/old" in Page(page).text, "train" in page) == (True, False)
    assert api.client.get(re.search(r'href="([^"]*/old)"', page)[1]).status_code == 200


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("case", sorted(each.name for each in NAMED.iterdir()))
def test_used_and_borrowed_quota_match_the_cluster_queue_status(api, tmp_path, case):
    objects = _objects(case)
    _load_changes(api, tmp_path, added(*objects))
    found = {
        (queue["name"], each["flavor"], each["resource"]): (each["used"], each["borrowed"])
        for queue in api.get(f"{GANGER_V1}/quota")["queues"]
        for each in queue["figures"]
    }
    counted = {
        (queue["metadata"]["name"], flavor["name"], each["name"]): (each["total"], each["borrowed"])
        for queue in objects
        if queue["kind"] == "ClusterQueue"
        for flavor in queue["status"]["flavorsReservation"]
        for each in flavor["resources"]
    }
    assert counted
    assert {key: found[key] for key in counted} == counted


def test_simulated_cluster_has_a_no_queues_note_and_no_quota_link(api):
    api.served.requests.cluster.apply([{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}}])
    assert api.get(f"{GANGER_V1}/quota")["notes"] == [
        "This cluster is simulated, so it has no queues of Kueue, Volcano or KAI."
    ]
    assert "/ui/quota" not in api.client.get("/ui").text


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("left_out", "note", "figures"),
    [
        ({"ClusterQueue"}, "its ClusterQueues were not read", None),
        ({"ClusterQueue", "LocalQueue", "Workload"}, "No queue of Kueue, Volcano or KAI was read", None),
        ({"Workload"}, "cannot tell what is used", "8 16 - - - -"),
        ({"LocalQueue"}, "1 Workload is not counted", "8 16 0 0 8 0"),
    ],
)
def test_quota_notes_name_the_kueue_kinds_that_were_not_read(api, tmp_path, left_out, note, figures):
    _load_changes(
        api, tmp_path, added(*(one for one in _objects("lent-no-reclaim") if one["kind"] not in left_out))
    )
    answer = api.get(f"{GANGER_V1}/quota")
    assert note in " ".join(answer["notes"])
    assert _gpus(answer).get("n04-a") == figures


def test_cohorts_with_a_parent_cycle_get_a_note_and_no_quota_numbers(api, tmp_path):
    cohorts = [
        {
            "apiVersion": "kueue.x-k8s.io/v1beta2",
            "kind": "Cohort",
            "metadata": {"name": name, "uid": name},
            "spec": {"parentName": parent},
        }
        for name, parent in (("n04-org", "top"), ("top", "n04-org"))
    ]
    _load_changes(api, tmp_path, added(*_objects("lent-no-reclaim"), *cohorts))
    answer = api.get(f"{GANGER_V1}/quota")
    (note,) = answer["notes"]
    assert "cohort n04-org and top forms a cycle" in note
    assert (len(answer["queues"]), _gpus(answer)) == (4, {})
    assert "no figures" in Page(api.client.get("/ui/quota").text).text


def test_deleted_jobs_preemption_and_earlier_quota_use_remain_queryable(api, tmp_path):
    before, after = (_objects("preempts-newest", moment) for moment in ("before", "after"))
    jobs = [each for each in after if each["kind"] in ("Job", "Workload")]
    changes = [{"type": change, "object": each} for change in ("MODIFIED", "DELETED") for each in jobs]
    _load_changes(api, tmp_path, [*added(*before), *changes])
    history = f"{GANGER_V1}/namespaces/n41/jobs/old/history"
    for told, stop in (
        (
            [
                each.summary
                for each in Excerpt(api.served.cluster, Ref("Job", "n41", "old")).history_entries()
            ],
            "",
        ),
        (
            [each["text"] for each in api.get(f"{history}?view=story")["items"]],
            "; that was stop 1",
        ),
    ):
        assert [each for each in told if each.startswith("Workload") and " created" not in each] == [
            "Workload job-old-75832 admitted in ClusterQueue n41-a with flavor n41-h100",
            "Workload job-old-75832 preempted by Job train, which has priority in the same ClusterQueue"
            + stop,
            "Workload job-old-75832 deleted",
        ]
    story = api.get(f"{history}?view=story")["items"]
    earlier = next(each["position"] for each in story if "preempted by" in each["text"]) - 1
    holders = [api.get(f"{GANGER_V1}/quota{at}")["queues"][0]["holders"] for at in (f"?at={earlier}", "")]
    assert [[each["job"] for each in found] for found in holders] == [["Job/n41/older", "Job/n41/old"], []]


def test_tenant_sees_only_its_own_queues_and_their_cohorts(api, tmp_path):
    home, objects = _split_tenants(_objects("lent-no-reclaim"))
    require_tokens(
        api, tmp_path, ada={"namespaces": [home]}, bob={"namespaces": ["idle"]}, root={"namespaces": ["*"]}
    )
    own = [
        each
        for each in objects
        if (each["metadata"].get("namespace"), each["metadata"]["name"]) != (home, "b")
    ]
    _load_changes(api, tmp_path, added(*own))
    whole = _gpus(api.get(f"{GANGER_V1}/quota", **ADMIN))
    assert _gpus(api.get(f"{GANGER_V1}/quota", **READER)) == {
        name: whole[name] for name in ("n04-org", "n04-a")
    }
    assert api.client.get(f"{GANGER_V1}/quota?queue=n04-b", headers=READER).status_code == 404
    nothing = api.get(f"{GANGER_V1}/quota", **bearer("bob"))
    assert nothing["queues"] == []
    assert "Your namespaces use none of the queues" in nothing["notes"][0]


@pytest.mark.slow
def test_a_tenant_does_not_learn_which_job_has_preempted_its_own(api, tmp_path):
    _, objects = _split_tenants(_objects("preempts-newest"))
    require_tokens(api, tmp_path, ada={"namespaces": ["zzteam"]}, root={"namespaces": ["*"]})
    _load_changes(api, tmp_path, added(*objects))
    history = f"{GANGER_V1}/namespaces/zzteam/jobs/zzold/history"
    assert "preempted by Job n41/train" in api.client.get(f"{history}?view=story", headers=ADMIN).text
    story, events = (api.client.get(history + view, headers=READER).text for view in ("?view=story", ""))
    assert "preempted by a Job in another namespace" in story
    assert "Preempted to" in events
    assert not re.findall(r"n41/train|job-train|b61bee52|b836c258", story + events)


WITH_OTHERS = [
    each.name
    for each in sorted(NAMED.iterdir())
    if any(one["kind"] == "Job" and one["metadata"]["name"] == "old" for one in _objects(each.name))
]


@pytest.mark.slow(ci_one_in=8)
@pytest.mark.parametrize("case", WITH_OTHERS)
def test_tenant_gets_quota_numbers_and_causes_but_no_foreign_job_names(api, tmp_path, case):
    home, objects = _split_tenants(_objects(case))
    require_tokens(api, tmp_path, ada={"namespaces": [home]}, root={"namespaces": ["*"]})
    _load_changes(api, tmp_path, added(*objects))
    kind, name = json.loads((NAMED / case / "truth.json").read_text())["probe"].split("/")
    job = f"/namespaces/{home}/{kind}s/{name}"
    for url in (
        f"{GANGER_V1}/quota",
        "/ui/quota",
        f"{GANGER_V1}{job}/why",
        f"{GANGER_V1}{job}/history",
        f"/ui{job}",
    ):
        reply = api.client.get(url, headers=READER)
        assert reply.status_code == 200, (url, reply.text)
        assert not re.findall(r".{,80}zz[a-z]+", reply.text), url
    whole, shown = (api.get(f"{GANGER_V1}/quota", **user) for user in (ADMIN, READER))
    assert "zzold" in json.dumps(whole)
    assert [each["figures"] for each in shown["queues"]] == [each["figures"] for each in whole["queues"]]
    whole, shown = (api.get(f"{GANGER_V1}{job}/why", **user)["findings"] for user in (ADMIN, READER))
    assert [each["code"] for each in shown] == [each["code"] for each in whole]
    assert not [each["text"] for each in shown if "(hidden)" in each["text"]]
