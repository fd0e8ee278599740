"""The page "Report": its chart, its table, its periods and its links."""

import re
from itertools import pairwise
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.api.pages.report import ROWS_PER_PAGE, gpu_chart
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.interpreting.gpus.cards import CARD
from ganger.report.gpu_time_series import mean_gpu_series
from ganger.report.rows import CapacityStep, GpuPeriod, JobRow, Projection
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from support.objects.build import node, pod
from support.objects.job_objects import batch_job
from support.pages.html_pages import Page
from support.paths import REPO
from support.running.advising import Advising
from support.running.api_world import Api
from support.running.tokens import bearer, require_tokens

HOUR = 3_600 * SECOND


def _page(api: Api, path: str) -> Page:
    return Page(api.client.get(path).raise_for_status().text)


def _job(namespace: str, **periods: tuple[GpuPeriod, ...]) -> JobRow:
    return JobRow(namespace, "Pod", namespace, "p", "", 1, 0, **periods)


@given(
    st.lists(st.tuples(st.integers(0, 30), st.none() | st.integers(0, 30), st.integers(1, 8)), max_size=5),
    st.sets(st.integers(5, 25), min_size=2).map(sorted),
)
def test_gpu_series_value_is_the_time_weighted_mean_of_its_interval(
    drawn: list[tuple[int, int | None, int]], edges: list[int]
) -> None:
    periods = tuple(
        GpuPeriod(at, None if length is None else at + length, gpus * CARD) for at, length, gpus in drawn
    )
    jobs = [_job(name, allocated=periods, waiting=periods) for name in ("ours", "theirs")]
    found = mean_gpu_series(Projection(0, 30, jobs, []), edges, "ours".__eq__)
    gpus = [
        sum(p.gpus for p in periods if p.begin <= at and (p.end is None or at < p.end)) for at in range(30)
    ]
    means = [sum(gpus[begin:end]) / ((end - begin) * CARD) for begin, end in pairwise(edges)]
    assert (found.waiting, found.allocated) == (means, {"ours": means} if any(means) else {})


def test_gpu_chart_clips_a_huge_backlog_and_merges_small_namespaces() -> None:
    jobs = [_job(f"n{gpus}", allocated=(GpuPeriod(0, None, gpus * CARD),)) for gpus in range(1, 10)]
    jobs.append(_job("queued", waiting=(GpuPeriod(0, None, 90_000 * CARD),)))
    chart = gpu_chart(Projection(0, HOUR, jobs, [CapacityStep(0, 45 * CARD)]), 0, HOUR, lambda _: True)
    assert chart is not None
    assert [each.name for each in chart.layers] == ["n9", "n8", "n7", "n6", "n5", "n4", "3 others"]
    assert chart.layers[-1].path == chart.allocatable == chart.waiting == "M0 7.4V7.4H100"
    assert chart.columns[0][2].startswith("1 Jan 00:00:00: 45 of 45 GPUs allocated, 90,000 waiting\nn9: 9\n")


@pytest.fixture
def busy(api: Api) -> Api:
    """`a` has the node for three hours. From the second hour on, 25 Pods of `b` wait."""
    waiters = [pod(f"w{number:02}", gpu=8, namespace="b") for number in range(25)]
    for objects, hours in (([node("n", gpu=8), pod("runs", gpu=8, namespace="a")], 1), (waiters, 2)):
        api.served.requests.cluster.apply(objects)
        api.settle()
        api.clock.advance_to(api.clock.now() + hours * HOUR)
    return api


def test_report_page_shows_the_same_numbers_as_its_json_link(busy: Api) -> None:
    page = _page(busy, "/ui/report?since=-150m")
    assert "a 20.0 0 0 0 - - - - - - - b 0 25 25 0 2h 2h 2h 2h 0s 2h 0s total 20.0 25" in page.text
    report = busy.get(next(each for each in page.links if each.startswith("/ganger")))
    assert [(each["name"], each["gpuHours"], each["jobs"]) for each in report["groups"]] == [
        ("a", 20, 0),
        ("b", 0, 25),
    ]


def test_report_groups_by_gpu_model_or_label_and_escapes_label_values(api: Api) -> None:
    runs = pod("runs", gpu=2, nodeName="n1")
    runs["metadata"]["labels"] = {"team": "<b>x</b>"}
    record = Advising(
        api.served.cluster.log.store, node("n1", gpu=8, labels={"nvidia.com/gpu.product": "L4"})
    )
    record.see(runs)
    record.clock.advance_to(record.clock.now() + HOUR)
    record.see(node("n2"))
    api.clock.advance_to(record.clock.now())
    assert "L4 2.00 8.01 1 " in _page(api, "/ui/report?by=model").text
    page = _page(api, "/ui/report?label=team")
    assert "By label team" in page.text
    assert "<b>x</b> 2.00 1 " in page.text
    assert "<b>x</b> 2.00 1 " in _page(api, next(each for each in page.links if "sort=p95" in each)).text


def test_a_tenant_sees_no_gpus_of_others_in_the_chart(busy: Api, tmp_path: Path) -> None:
    require_tokens(busy, tmp_path, a={"namespaces": ["a"]}, b={"namespaces": ["b"]})
    a, b = (Page(busy.client.get("/ui/report?since=-1h", headers=bearer(each)).text) for each in "ab")
    assert set(re.findall(r"(\S+) of 8 GPUs allocated, (\S+) waiting", a.text)) == {("8", "0")}
    assert set(re.findall(r"(\S+) of 8 GPUs allocated, (\S+) waiting", b.text)) == {("0", "200")}
    assert busy.client.get("/ui/report?namespace=b", headers=bearer("a")).status_code == 403


def test_the_table_is_sorted_and_cut_into_pages(busy: Api) -> None:
    def names(query: str) -> list[str]:
        table = re.search("<tbody>.*</tbody>", busy.client.get(f"/ui/report?{query}").text, re.DOTALL)
        return re.findall(r">([\w/]+)</a>", table[0])

    assert [names(f"sort={each}") for each in ("p95", "-p95", "gpuHours")] == [["b", "a"], *[["a", "b"]] * 2]
    first, second = (names(f"by=job&sort=-name&after={each}") for each in (0, ROWS_PER_PAGE))
    assert (len(first), first + second) == (
        ROWS_PER_PAGE,
        [*(f"b/w{n:02}" for n in range(24, -1, -1)), "a/runs"],
    )


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("query", "code", "text"),
    [
        ("since=-1h&until=-1h", 200, "There is nothing to report. The window is empty"),
        ("until=2001-01-01", 200, "the window is outside of that time"),
        ("since=-1h&until=-2h", 400, "must not be after until"),
        ("since=soon", 400, 'since: Invalid value: "soon": must be a time'),
        ("label=<b>", 400, "by: Invalid value: 'label=<b>': must have the key of a label"),
        ("sort=size", 400, "must be one of name, gpuHours"),
    ],
)
def test_empty_time_window_or_invalid_parameter_gets_an_explanation(
    busy: Api, query: str, code: int, text: str
) -> None:
    reply = busy.client.get(f"/ui/report?{query}")
    assert reply.status_code == code
    assert text in Page(reply.text).text


def test_report_links_a_deleted_podless_job_to_the_time_it_waited(api: Api) -> None:
    record = Advising(api.served.cluster.log.store, node("n1", gpu=8))
    job = batch_job(suspend=True, labels={"kueue.x-k8s.io/queue-name": "q"})
    job["metadata"]["creationTimestamp"] = rfc3339(record.clock.now())
    record.see(job)
    record.clock.advance_to(record.clock.now() + HOUR)
    record.write([{"type": "DELETED", "object": job}])
    api.clock.advance_to(record.clock.now() + HOUR)
    (link,) = (each for each in _page(api, "/ui/report").links if "/namespaces/" in each)
    assert "was deleted" in _page(api, link.partition("?")[0]).text
    assert "Has not started: it is suspended until Kueue admits it" in _page(api, link).text


@pytest.mark.slow
def test_in_a_saved_cluster_only_a_job_that_still_waits_has_a_link(api: Api) -> None:
    dump = REPO / "examples" / "clusters" / "kueue-lent.json"
    with open_file_source(dump, dump.name, ReadTally()) as source:
        assert write_sources_to_log(api.served.requests.cluster, api.clock, [source]) == []
    page = _page(api, "/ui/report")
    (link,) = (each for each in page.links if "/namespaces/" in each)
    assert "research/old" in page.text
    assert "Waiting: " in _page(api, link).text
