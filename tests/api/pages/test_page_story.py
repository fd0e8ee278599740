"""The story on a page: the headline, the large numbers, and the jobs that had the nodes."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.api.pages.bars import BarChart, BarPeriod, BarRow
from ganger.api.pages.formatting import shorten_gpu_amounts, wrap_times_in_html
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import SECOND
from support.objects.build import group, node, pod
from support.pages.html_pages import Page
from support.running.api_world import GANGER_V1, GROUPS, NODES, PODS, Api

GANG = "/ui/namespaces/default/podgroups/g"
HOUR = 3_600 * SECOND


def _text(api: Api, path: str = GANG) -> str:
    reply = api.client.get(path)
    assert reply.status_code == 200
    return Page(reply.text).text


def _bars(api: Api, path: str = GANG) -> dict[str, str]:
    """Return the ARIA label of each row of the Gantt chart, without the dates."""
    rows = re.findall(
        r'>([\w-]+)</a> <span[^\n]*\n<svg role="img" aria-label="([^"]*)', api.client.get(path).text
    )
    return {name: re.sub(r" (from|since) [^,]*", "", said) for name, said in rows}


def _advance_hours(api: Api, hours: int) -> None:
    api.clock.advance_to((api.clock.now() // HOUR + hours) * HOUR)


def _end_pods(api: Api, **phases: str) -> None:
    for name, phase in phases.items():
        body = api.get(f"{PODS}/{name}") | {"status": {"phase": phase}}
        assert api.client.put(f"{PODS}/{name}/status", json=body).status_code == 200
    api.settle()


def _delete_gang(api: Api) -> None:
    for path in (f"{PODS}/a", f"{PODS}/b", f"{GROUPS}/g"):
        assert api.client.delete(path).status_code == 200
    api.settle()


@pytest.fixture
def waiting(api: Api) -> Api:
    """A gang has waited five hours. `early` had a node before it came, and `late` took the other one."""
    _advance_hours(api, 1)
    api.post(NODES, node("n1", cpu="1"), node("n2", cpu="1"))
    api.post(PODS, pod("early", cpu="1"))
    api.settle()
    _advance_hours(api, 1)
    api.post(GROUPS, group("g", min_count=2))
    api.post(PODS, pod("a", cpu="1", group="g"), pod("b", cpu="1", group="g"))
    api.settle()
    _advance_hours(api, 2)
    api.post(PODS, pod("late", cpu="1"))
    api.settle()
    _advance_hours(api, 3)
    return api


@pytest.fixture
def started(waiting: Api) -> Api:
    """The same gang has run for four hours."""
    _end_pods(waiting, early="Succeeded", late="Succeeded")
    _advance_hours(waiting, 4)
    return waiting


@pytest.mark.slow
def test_waiting_gang_page_shows_size_wait_time_and_competing_jobs(waiting: Api) -> None:
    text = _text(waiting)
    for said in (
        "2 Pods · 2 cpu",
        "5h waiting",
        "2 jobs are using cpu",
        "1 job came later but started first",
    ):
        assert said in text
    assert _bars(waiting) == {"g": "waiting", "early": "running", "late": "running"}


@pytest.mark.slow
def test_gantt_chart_shows_the_whole_wait_even_at_a_past_position(waiting: Api) -> None:
    during = waiting.served.log.head().position
    _end_pods(waiting, early="Succeeded", late="Succeeded")
    whole = {"g": "waited for 5h", "early": "ran for 6h", "late": "ran for 3h"}
    assert _bars(waiting, f"{GANG}?at={during}") == _bars(waiting) == whole


def test_a_gang_that_was_deleted_while_it_waited_shows_which_jobs_had_the_nodes(waiting: Api) -> None:
    _delete_gang(waiting)
    _advance_hours(waiting, 9)
    assert _bars(waiting) == {"g": "waited for 5h", "early": "running", "late": "running"}


def test_running_gang_page_shows_its_wait_time_and_run_time(started: Api) -> None:
    text = _text(started)
    for said in (
        "Scheduled: 2 members running",
        "5h waited",
        "1 of these jobs was created after it",
        "4h running on 2 nodes",
    ):
        assert said in text


@pytest.mark.slow(ci_one_in=6)
@pytest.mark.parametrize("deleted", [False, True], ids=["kept", "deleted"])
@pytest.mark.parametrize(
    ("a", "b", "said"),
    [
        ("Succeeded", "Succeeded", "2 Pods succeeded"),
        ("Succeeded", "Failed", "1 Pod failed 1 Pod succeeded"),
        ("Failed", "Failed", "2 Pods failed"),
    ],
)
def test_finished_gang_page_counts_succeeded_and_failed_pods(
    started: Api, a: str, b: str, said: str, deleted: bool
) -> None:
    _end_pods(started, a=a, b=b)
    _advance_hours(started, 7)
    assert "4h ran on 2 nodes" in _text(started)
    if deleted:
        _delete_gang(started)
    assert said in _text(started)


def test_with_gpus_abbreviates_only_the_nvidia_com_gpu_resource() -> None:
    others = "2 nvidia.com/gpu.shared, 3 nvidia.com/gpumem, 4 amd.com/gpu"
    assert (
        shorten_gpu_amounts(f"1 nvidia.com/gpu, 11 nvidia.com/gpu. {others}") == f"1 GPU, 11 GPUs. {others}"
    )


def test_with_times_leaves_an_invalid_timestamp_unchanged() -> None:
    assert wrap_times_in_html("at 2026-13-45T00:00:00Z").striptags() == "at 2026-13-45T00:00:00Z"


@given(st.integers(-50, 150), st.none() | st.integers(0, 200), st.integers(0, 100))
def test_gantt_bar_has_positive_width_and_stays_within_the_axis(
    begin: int, length: int | None, end: int
) -> None:
    row = BarRow("job", "", "", [BarPeriod("runs", begin, None if length is None else begin + length)])
    for bar in BarChart([row], 0, end).bars(row):
        assert 0 <= bar.left < bar.left + bar.width <= 100.01


@pytest.mark.slow
def test_page_warns_when_the_log_has_had_no_event_for_days(waiting: Api) -> None:
    said = "The simulation has had no event since"
    assert said not in _text(waiting)
    _advance_hours(waiting, 48)
    assert said in _text(waiting)
    assert said not in _text(waiting, f"{GANG}?at={waiting.served.log.head().position}")


@pytest.mark.slow
def test_node_map_notes_that_it_is_newer_than_the_last_attempt(api: Api) -> None:
    """A node has become free since the last attempt. The headline and the map both count it."""
    nodes = [node(f"n{index}", gpu=8) for index in range(4)]
    holders = [pod(f"holder-{index}", gpu=8, node=f"n{index}") for index in range(2)]
    members = [pod(f"m{index}", gpu=8, group="g") for index in range(4)]
    api.served.requests.cluster.apply([*nodes, *holders, group("g", 4), *members])
    api.settle()
    api.served.requests.cluster.delete([(POD, "default/holder-0")], grace=0)
    text = _text(api)
    told = api.get(f"{GANGER_V1}/namespaces/default/podgroups/g/why")
    assert shorten_gpu_amounts(told["findings"][0]["clauses"][0]) in text
    assert told["findings"][0]["summary"].startswith(
        "it needs 4 nodes with 8 nvidia.com/gpu free, and only 3"
    )
    assert f"as of position {api.served.log.head().position}; its last attempt was at position" in text
    assert "The nodes can take 3." in text
