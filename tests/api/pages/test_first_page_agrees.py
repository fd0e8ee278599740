"""The figures of the first page agree with its tables, its chart and the commands."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from fastapi.testclient import TestClient
from hypothesis import example, given, settings
from hypothesis import strategies as st

from ganger.api.clusters import Clusters
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.domain.kube.wording import format_gpus
from ganger.text.ages import format_duration
from support.objects.build import Manifest, group, node, pod
from support.objects.job_objects import owned
from support.objects.mixed_gpus import WAYS, job_with, node_objects
from support.pages.html_pages import Page
from support.questions.creating import CREATED, thing
from support.running.api_world import GANGER_V1, Api, application
from support.running.observed import Change, added, observed, refused
from support.suite.rounds import rounds

PHASES = {
    "runs": ("Running", "Running"),
    "starts": ("Pending", "Pending"),
    "partly": ("Running", "Unbound"),
    "pending": ("Unbound", "Unbound"),
    "unmade": (),
    "suspended": (),
    "failed": (),
}
"""The Pods of a Job that wants two, by its state."""


@contextmanager
def _serving(changes: list[Change]) -> Iterator[TestClient]:
    with TemporaryDirectory() as folder, observed(Path(folder), changes) as cluster:
        log = cluster.log
        clusters = Clusters(log.store, log.stream, clock=lambda: cluster.clock, work=False, saved=cluster)
        with TestClient(application(clusters), base_url="http://localhost") as client:
            yield client


def _hours_after_creation(hours: int) -> str:
    return rfc3339(parse_rfc3339(CREATED) + hours * 3_600 * SECOND)


def _created_after(hours: int, manifest: Manifest) -> Manifest:
    return manifest | {"metadata": manifest["metadata"] | {"creationTimestamp": _hours_after_creation(hours)}}


def _job(number: int, way: str, state: str) -> list[Manifest]:
    """Return a Job and its Pods. A higher `number` is older."""
    objects = job_with(way, f"{state}{number}", 2, *PHASES[state], suspend=state == "suspended")
    if state == "failed":
        failed = {"type": "Failed", "status": "True", "reason": "BackoffLimitExceeded"}
        objects[0]["status"] = {"failed": 2, "conditions": [failed | {"lastTransitionTime": CREATED}]}
    return [_created_after(-number, each) for each in objects]


def _names_in_table(html: str, table: str) -> set[str]:
    rows = html.partition(f'<table id="{table}">')[2].partition("</table>")[0]
    return set(re.findall(r"(\w+)</a> <span", rows))


@pytest.mark.slow
@settings(max_examples=rounds(6, full=200), deadline=None)
@given(
    st.lists(
        st.tuples(st.sampled_from(sorted(WAYS)), st.sampled_from(sorted(PHASES))), min_size=1, max_size=5
    )
)
@example([("uinput", "failed")])
@example([("whole", state) for state in PHASES])
@example([(way, "partly") for way in WAYS])
def test_figures_agree_with_tables_timeline_why_and_report(jobs: list[tuple[str, str]]) -> None:
    nodes = {(each["kind"], each["metadata"]["name"]): each for way, _ in jobs for each in node_objects(way)}
    objects = [each for number, job in enumerate(jobs, 1) for each in _job(number, *job)]
    with _serving(added(*nodes.values(), *objects, _created_after(1, node("last")))) as client:
        html = client.get("/ui").text
        gpus = client.get(f"{GANGER_V1}/timeline?gpus=true").json()["moments"][-1]["gpus"]
        unstarted = client.get(f"{GANGER_V1}/why").json()["items"]
        report = {row["name"]: row for row in client.get(f"{GANGER_V1}/report?by=job").json()["groups"]}
    text = Page(html).text

    idle = {name for name in report if name.startswith(("suspended", "failed"))}
    running = {name for name in report if name.startswith("runs")}
    waiting = report.keys() - idle - running
    tables = [_names_in_table(html, table) for table in ("waiting", "idle", "running")]
    assert tables == [waiting, idle, running]

    usage = f" {format_gpus(gpus['inUse'])} of {format_gpus(gpus['allocatable'])} GPU"
    assert (usage in text.partition("Filter")[0]) is bool(gpus["allocatable"])
    shown = re.findall(r"(\S+) GPUs? requested and waiting", text) or ["0"]
    assert shown == [format_gpus(gpus["waiting"])]
    assert sum(job["waitingGpus"] for job in unstarted) == pytest.approx(gpus["waiting"], abs=1e-3)
    for job in unstarted:
        if job["job"]["name"] in waiting:
            assert job["gpusInUse"] + job["waitingGpus"] == pytest.approx(job["exactGpus"], abs=1e-3)

    waits = sorted(int(report[name]["waitSeconds"]["max"] * SECOND) for name in waiting)
    assert re.findall(r"(\S+) is the longest wait", text) == list(map(format_duration, waits[-1:]))


@pytest.mark.parametrize("is_replaced", [False, True])
def test_job_that_lost_a_pod_waits_from_the_end_of_its_run(is_replaced: bool) -> None:
    job, kept, lost, replacement = job_with("whole", "train", 2, "Running", "Running", "Unbound")
    changes = [
        *added(*node_objects("whole"), job, kept, lost, _created_after(5, node("clock"))),
        {"type": "DELETED", "object": lost},
    ]
    if is_replaced:
        changes += added(_created_after(8, replacement))
    with _serving([*changes, *added(_created_after(9, node("last")))]) as client:
        text = Page(client.get("/ui").text).text
        gpus = client.get(f"{GANGER_V1}/timeline?gpus=true").json()["moments"][-1]["gpus"]
    assert " 4h is the longest wait" in text
    assert bool(gpus["waiting"]) is is_replaced
    assert f"({gpus['inUse']} in use, {gpus['waiting']} waiting)" in text


def test_a_suspension_before_the_first_start_is_no_wait() -> None:
    (job,) = job_with("whole", "train", 2, suspend=True)
    resumption = {"type": "Suspended", "status": "False", "lastTransitionTime": _hours_after_creation(2)}
    resumed = job | {"spec": job["spec"] | {"suspend": False}, "status": {"conditions": [resumption]}}
    changes = [
        *added(*node_objects("whole"), job, _created_after(2, node("clock"))),
        {"type": "MODIFIED", "object": resumed},
        *added(_created_after(6, node("last"))),
    ]
    with _serving(changes) as client:
        assert " 4h is the longest wait" in Page(client.get("/ui").text).text
        story = Page(client.get("/ui/namespaces/team/jobs/train").text).text
        assert "It has waited at least 4h. It was suspended for 2h." in story
        (row,) = client.get(f"{GANGER_V1}/report?by=job&until={_hours_after_creation(6)}").json()["groups"]
    assert (row["state"], row["waitSeconds"]["max"]) == ("waiting", 4 * 3_600)


def test_pod_that_another_scheduler_refused_stays_unschedulable_after_a_change() -> None:
    stuck = refused(pod("stuck", gpu=8), "0/1 nodes are available: 1 Insufficient nvidia.com/gpu.")
    changes = added(node("small", gpu=1), stuck, _created_after(1, node("new", gpu=8)), pod("untried"))
    with _serving(changes) as client:
        text = Page(client.get("/ui/pods").text).text
        queue = client.get(f"{GANGER_V1}/queue").json()["waiters"]
    assert "default/stuck unschedulable" in text
    assert "default/untried Pending" in text
    assert [each["lane"] for each in queue] == ["active", "unschedulable"]


def test_cron_job_waits_from_the_creation_of_its_job() -> None:
    (job,) = job_with("whole", "yearly-1", 2)
    spec = {"schedule": "0 0 29 2 *", "jobTemplate": {"spec": job["spec"]}}
    cron_job = _created_after(-100, thing("CronJob", "yearly", api="batch/v1", spec=spec))
    objects = [*node_objects("whole"), cron_job, owned(job, cron_job), _created_after(4, node("last"))]
    with _serving(added(*objects)) as client:
        assert " 4h is the longest wait" in Page(client.get("/ui").text).text


def test_gpus_of_a_gang_that_is_being_preempted_add_up(api: Api) -> None:
    cluster = api.served.requests.cluster
    members = [pod(f"low-{number}", gpu=4, group="low") for number in range(3)]
    cluster.apply([*(node(f"n{number}", gpu=4) for number in range(3)), group("low", min_count=3), *members])
    api.settle()
    cluster.delete([(POD, "default/low-0"), (POD, "default/low-1")], grace=600)
    assert " 12 (12 in use, 0 waiting) " in Page(api.client.get("/ui").text).text


@pytest.mark.parametrize(
    ("phase", "heading", "lead"),
    [
        ("Failed", "Failed", "Has failed:"),
        ("Succeeded", "Succeeded", "it finished (Succeeded)"),
        ("Running", "Scheduled", "Scheduled:"),
    ],
)
def test_pod_that_has_ended_is_headed_by_its_phase(phase: str, heading: str, lead: str) -> None:
    with _serving(added(*node_objects("whole"), *job_with("whole", "train", 2, phase, "Running"))) as client:
        html = client.get("/ui/namespaces/team/pods/train-0").text
    assert Page(re.search(r"<h1>.*</h1>", html)[0]).text.endswith(f" · {heading}")
    assert lead in Page(re.search(r'<p class="verdict">.*?</p>', html, re.DOTALL)[0]).text
