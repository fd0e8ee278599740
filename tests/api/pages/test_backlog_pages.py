"""The pages of a cluster in which Kueue keeps many jobs waiting."""

import gzip
import json
import re
from html import unescape
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.api.pages import job_list, quota, story
from ganger.api.pages.paging import paginate
from ganger.api.pages.routes import MEMBERS_PER_PAGE
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.report.projection import ProjectionStopped, build_projection
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.store.files.compression import open_archive
from ganger.store.files.importing import import_log
from ganger.why.waiting.time_limit import CheckTimeLimit
from support.objects.build import node, pod
from support.pages.html_pages import Page
from support.paths import DATA
from support.running.api_world import GANGER_V1, Api
from support.running.observed import added, as_listed, observed
from support.running.tokens import bearer, require_tokens

SAVED = DATA / "saved_clusters"
TRAIN = "/ui/namespaces/n04/jobs/train"
COPIES = 6


def _backlog_objects() -> list[dict]:
    """`old` has the whole quota of 16 GPUs. `train` and its copies, a minute apart, each wait for 8."""
    found = json.loads(gzip.decompress((SAVED / "quota/named/lent-no-reclaim/after.json.gz").read_bytes()))[
        "items"
    ]
    own = [
        each for each in found if each["kind"] in ("Job", "Workload") and "train" in each["metadata"]["name"]
    ]
    for number in range(1, COPIES + 1):
        text = (
            json.dumps(own)
            .replace('"train"', f'"sweep-{number}"')
            .replace("job-train", f"job-sweep-{number}")
        )
        for each in own:
            text = text.replace(each["metadata"]["uid"], f"{each['metadata']['uid']}-{number}")
        for each in json.loads(text):
            created = parse_rfc3339(each["metadata"]["creationTimestamp"]) + number * 60 * SECOND
            each["metadata"]["creationTimestamp"] = rfc3339(created)
            found.append(each)
    return found


def _load_cluster(api: Api, folder: Path, objects: list[dict], *, listed: bool = False) -> Api:
    file, changes = folder / "cluster.json", added(*objects)
    file.write_text(json.dumps(as_listed(changes)) if listed else "\n".join(map(json.dumps, changes)))
    with open_file_source(file, file.name, ReadTally()) as source:
        assert write_sources_to_log(api.served.requests.cluster, api.clock, [source]) == []
    api.served.pages.patience_s = 600
    return api


@pytest.fixture(params=["record", "dump"])
def either(api: Api, tmp_path: Path, request: pytest.FixtureRequest) -> Api:
    return _load_cluster(api, tmp_path, _backlog_objects(), listed=request.param == "dump")


@pytest.fixture
def backlog(api: Api, tmp_path: Path) -> Api:
    return _load_cluster(api, tmp_path, _backlog_objects())


def _page(api: Api, path: str, user: str = "") -> Page:
    return Page(_html(api, path, user))


def _html(api: Api, path: str, user: str = "") -> str:
    return api.client.get(path, headers=bearer(user) if user else {}).raise_for_status().text


def _link(text: str, words: str) -> str:
    return unescape(re.findall(rf'href="([^"#]*)[^>]*>{words}</a>', text)[0])


def _on_all_pages(api: Api, path: str, pattern: str) -> list[str]:
    text = _html(api, path)
    later = _on_all_pages(api, _link(text, "next"), pattern) if ">next</a>" in text else []
    return re.findall(pattern, text) + later


@given(st.integers(0, 40), st.integers(1, 7), st.integers(0, 50))
def test_the_links_of_a_pager_reach_each_item_once(total: int, step: int, after: int) -> None:
    items, seen, begin = range(total), [], 0
    while begin is not None:
        shown, pages = paginate(items, begin, step)
        seen += shown
        begin = dict(pages.moves).get("next")
    assert seen == list(items)
    shown, pages = paginate(items, after, step)
    assert list(shown) == list(range(pages.after, pages.until))
    assert bool(shown) is bool(total)
    assert all(0 <= target < total and target != pages.after for _, target in pages.moves)


def test_chart_counts_jobs_and_gpus_not_yet_admitted_by_kueue(either: Api) -> None:
    gpus = 8 * (COPIES + 1)
    cards, jobs = _html(either, "/ui"), _html(either, "/ui?resource=jobs")
    assert f"16 of 32 GPU cards in use, {gpus} waiting ({gpus} not yet admitted)" in cards
    assert "16 waiting (16 not yet admitted)" in cards
    assert f"1 job started, {COPIES + 1} waiting ({COPIES + 1} not yet admitted)" in jobs


def test_cpu_chart_warns_that_queued_jobs_mostly_have_no_pods(backlog: Api) -> None:
    assert "waiting in a queue have no Pods yet" in _page(backlog, "/ui?resource=cpu").text


@pytest.mark.slow
def test_paging_and_sorting_the_job_list_reuse_one_cached_check(
    backlog: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    checks, check = [], job_list.visible_unstarted_jobs
    monkeypatch.setattr(job_list, "JOBS_PER_PAGE", 3)
    monkeypatch.setattr(job_list, "visible_unstarted_jobs", lambda *given: checks.append(1) or check(*given))
    names = _on_all_pages(backlog, "/ui", r'<td data-of="job"><a [^>]*>([^<]+)')
    assert names == ["train", *(f"sweep-{number + 1}" for number in range(COPIES)), "old"]
    backlog.clock.advance_to(backlog.clock.now() + 30 * SECOND)
    _html(backlog, "/ui?sort=age")
    assert len(checks) == 1
    backlog.clock.advance_to(backlog.clock.now() + 600 * SECOND)
    _html(backlog, "/ui?after=3")
    assert len(checks) == 2


def test_cached_job_list_is_refreshed_after_a_new_pod(api: Api) -> None:
    for count in (1, 2):
        api.served.requests.cluster.apply([pod(f"p{count}", cpu="1")])
        assert f" {count} job" in _page(api, "/ui?after=0").text


def test_running_link_on_home_page_lists_only_running_jobs(backlog: Api) -> None:
    text = _html(backlog, _link(_html(backlog, "/ui"), "Running <span[^/]*/span>"))
    assert re.findall(r'<td data-of="job"><a [^>]*>([^<]+)', text) == ["old"]


@pytest.mark.slow(one_in=2)
def test_timed_out_page_names_omitted_parts_and_links_to_full_check(either: Api) -> None:
    either.served.pages.patience_s = 0
    text = _html(either, "/ui")
    for said in (
        "Cannot tell whether a job is waiting: not all jobs were checked",
        f"{COPIES + 1} jobs that may be waiting were not checked in time",
        "1+ job is running",
        "The chart leaves out the jobs that are waiting in a queue",
    ):
        assert said in Page(text).text
    assert "for the report took too long" in _page(either, "/ui/report").text
    whole = _page(either, _link(text, "Check all jobs")).text
    assert f"{COPIES + 1} jobs have not started" in whole
    assert "not yet admitted" in whole
    assert "checked in time" not in _page(either, "/ui").text
    assert not re.search("checked in time|took too long", whole)


def test_totals_of_partly_checked_jobs_are_shown_as_lower_bounds(
    backlog: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    allows = CheckTimeLimit.allows_another
    turns = iter((True, True))
    monkeypatch.setattr(CheckTimeLimit, "allows_another", lambda limit: next(turns, None) or allows(limit))
    backlog.served.pages.patience_s = 0
    text = _page(backlog, "/ui").text
    assert f"At least 2 jobs have not started. {COPIES - 1} more may be waiting." in text
    assert "16+ GPUs requested and waiting" in text


@pytest.mark.slow
def test_pod_lists_on_node_and_pending_pod_pages_are_paginated(api: Api) -> None:
    names = [f"p{number:02}" for number in range(MEMBERS_PER_PAGE + 1)]
    api.served.requests.cluster.apply(
        [node("n", cpu=str(len(names))), *(pod(name, cpu="1", node="n") for name in names)]
    )
    api.served.requests.cluster.apply([pod("waits", cpu="1")])
    api.settle()
    assert _on_all_pages(api, "/ui/nodes/n", r'pods/(p\d+)">Pod default/\w+</a>,?\n') == names
    holders = _on_all_pages(api, "/ui/namespaces/default/pods/waits", r'"object"><a [^>]*>Pod default/(\w+)')
    assert sorted(holders) == names


@pytest.mark.slow
def test_interrupted_report_projection_resumes_to_the_same_result(backlog: Api, tmp_path: Path) -> None:
    cluster, tries = backlog.served.requests.cluster, 0
    with observed(tmp_path, added(*_backlog_objects())) as other:
        whole = build_projection(other)
    while True:
        tries += 1
        try:
            found = build_projection(cluster, stop=lambda: True)
            break
        except ProjectionStopped:
            assert tries < cluster.position
    assert tries > 1
    assert (found.jobs, found.capacity) == (whole.jobs, whole.capacity)


@pytest.mark.slow
def test_page_of_job_without_pods_has_chart_node_map_and_links(either: Api) -> None:
    text = _html(either, TRAIN)
    assert 'class="plot"' in text
    assert re.search(r"Where its Pods would fit.* The nodes can take 2", Page(text).text)
    assert "used by old" in text
    assert _link(text, "Job old") == _link(text, "Job n04/old") == "/ui/namespaces/n04/job/old"
    assert "Job n04/sweep-1" in _page(either, _link(text, "ClusterQueue n04-a")).text
    assert "old Job in n04" in _page(either, _link(text, "Job old")).text


@pytest.mark.slow
def test_no_page_labels_a_kueue_workload_as_a_podgroup(backlog: Api) -> None:
    workload = _link(_html(backlog, TRAIN), "Workload n04/job-train[^<]*")
    old_pod = next(each for each in _page(backlog, "/ui/pods").links if "/pods/old" in each)
    for path in ("/ui", TRAIN, workload, old_pod, "/ui/podgroups", "/ui/quota", "/ui/find?object=job-"):
        text = (
            _page(backlog, path).text.replace("CompositePodGroups", "").replace("Workloads and PodGroups", "")
        )
        assert not re.findall(r".{,60}PodGroup.{,40}", text), path
    told = backlog.get(f"{GANGER_V1}/namespaces/n04/jobs/train/history?view=story")["items"]
    assert "says of Workload job-train" in " ".join(each.get("details", "") for each in told)


def test_sentence_links_the_cluster_queue_that_it_names(backlog: Api) -> None:
    assert '<a class="named" href="/ui/quota?queue=n04-a">ClusterQueue n04-a</a>' in _html(backlog, TRAIN)


def test_quota_page_paginates_its_queues_and_their_waiting_jobs(
    backlog: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(quota, "JOBS_PER_PAGE", 3)
    every = _link(_html(backlog, "/ui/quota"), f"All {COPIES + 1} jobs that are waiting")
    names = _on_all_pages(backlog, every, r">Job n04/([^<]+)")
    assert names == ["train", *(f"sweep-{number + 1}" for number in range(COPIES))]
    monkeypatch.setattr(quota, "QUEUES_PER_PAGE", 2)
    assert _on_all_pages(backlog, "/ui/quota", r'rowgroup".*?<a [^>]*>([^<]+)') == [
        "n04-org",
        "n04-a",
        "n04-b",
    ]


@pytest.mark.slow
def test_tenant_sees_only_queued_jobs_of_its_own_namespaces(backlog: Api, tmp_path: Path) -> None:
    for namespace, waits in (("n04", True), ("idle", False), ("n04", True)):
        require_tokens(backlog, tmp_path, ada={"namespaces": [namespace]})
        text = _html(backlog, "/ui?after=0", "ada")
        assert ["sweep-1" in text, "n04" in text, "not yet admitted" in text] == [waits] * 3
        assert "Only the waiting jobs of your namespaces are counted" in text


@pytest.fixture
def waited(api: Api) -> Api:
    """`late` of the namespace `zzteam` has waited an hour for its node, and runs."""
    api.served.requests.cluster.apply([pod("late", gpu=8, namespace="zzteam")])
    api.settle()
    api.clock.advance_to(api.clock.now() + 3_600 * SECOND)
    assert "The longest waits" not in _html(api, "/ui")
    api.served.requests.cluster.apply([node("n", gpu=8)])
    api.settle()
    return api


def test_longest_waits_respect_namespace_filter_and_tenant_access(waited: Api, tmp_path: Path) -> None:
    assert "30m waiting" in _page(waited, _link(_html(waited, "/ui"), "zzteam/late")).text
    assert "The longest waits" not in _html(waited, "/ui?namespace=default")
    require_tokens(waited, tmp_path, ada={"namespaces": ["default"]})
    assert not re.search("zzteam|The longest waits", _html(waited, "/ui", "ada"))


def test_timed_out_home_page_notes_that_longest_waits_are_omitted(api: Api) -> None:
    for name in "ab":
        api.served.requests.cluster.apply([node(name)])
        api.clock.advance_to(api.clock.now() + SECOND)
    api.served.pages.patience_s = 0
    assert "Finding the longest waits took too long" in _page(api, "/ui").text


@pytest.mark.slow
def test_home_page_of_recorded_kueue_day_links_to_ten_longest_waits(
    api: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    with open_archive(SAVED / "day" / "reclaim.jsonl.zst", "r") as log:
        import_log(api.clusters.store, "day", log)
    api.clusters.open("day").pages.patience_s = 600
    links = [each for each in _page(api, "/clusters/day/ui").links if "/namespaces/" in each]
    assert len(links) == 10
    text = _html(api, links[0])
    assert ">Waiting" in text
    rivals = re.findall(
        pattern := r'<li><a href="[^"]*">(Job [^<]+)</a>(?: <span class="faint">overtook|</li>)', text
    )
    monkeypatch.setattr(story, "RIVALS_PER_PAGE", len(rivals) - 1)
    assert _on_all_pages(api, links[0], pattern)[: len(rivals)] == rivals


@pytest.mark.slow(one_in=2)
def test_home_page_warns_that_a_filtered_namespace_does_not_exist(either: Api) -> None:
    text = _html(either, "/ui?namespace=n4")
    assert 'there is no namespace "n4" among those that were read' in unescape(text)
    assert "No job in namespace n4 is known to be waiting." in text
    assert f"{COPIES + 1} jobs</b> in namespace n04" in _html(either, "/ui?namespace=n04+")
