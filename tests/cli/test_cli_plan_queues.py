"""`ganger plan --queues` and `--by`, with three jobs of an hour that come at once to three nodes."""

import json

import pytest

FLAVOR = "apiVersion: kueue.x-k8s.io/v1beta2\nkind: ResourceFlavor\nmetadata: {name: any}\n"
QUEUE = """---
apiVersion: kueue.x-k8s.io/v1beta2
kind: ClusterQueue
metadata:
  name: %s
spec:
  namespaceSelector: {}
  resourceGroups:
  - coveredResources: [nvidia.com/gpu]
    flavors:
    - name: any
      resources:
      - name: nvidia.com/gpu
        nominalQuota: %d
"""
EVEN = FLAVOR + QUEUE % ("vision", 8) + QUEUE % ("speech", 8)
PLAN = ("plan", ".", "--policy", "kube-scheduler", "--queues", "even.yaml")


@pytest.fixture(autouse=True)
def _load(folder):
    nodes = "".join(f"n{number},1000,1024,8\n" for number in range(3))
    (folder / "nodes.csv").write_text(f"name,cpu_milli,memory_mib,gpu\n{nodes}")
    jobs = "a,0,3600,8,vision\nb,0,3600,8,vision\nc,0,3600,8,speech\n"
    (folder / "jobs.csv").write_text(f"job,submit_s,duration_s,gpu,queue\n{jobs}")
    (folder / "even.yaml").write_text(EVEN)


def test_plan_by_queue_gives_per_queue_waits_for_any_worker_count(ganger):
    words = (*PLAN, "--queues", "none", "--by", "queue", "-o", "json", "--workers")
    plan = json.loads(ganger.out(*words, "1"))
    assert json.loads(ganger.out(*words, "2")) == plan
    assert [
        (run["queues"], group["name"], group["jobs"], group["waitSeconds"]["max"])
        for run in plan["runs"]
        for group in run["groups"]
    ] == [
        ("even.yaml", "speech", 1, 0),
        ("even.yaml", "vision", 2, 3600),
        (None, "speech", 1, 0),
        (None, "vision", 2, 0),
    ]
    assert list(plan["runs"][0]["groups"][0]) == ["name", "jobs", "waitSeconds"]


def test_plan_summary_names_the_queues_that_gain_or_lose(ganger):
    lines = ganger.out(*PLAN, "--queues", "none").splitlines()
    assert "  With no queues, vision (30m to 0s) gains, while no queue loses." in lines


def test_goal_with_by_queue_must_be_met_by_each_queue(ganger):
    assert ganger(*PLAN, "--goal", "mean=25m").code == 0
    missed = ganger(*PLAN, "--goal", "mean=25m", "--by", "queue")
    assert missed.code == 1
    assert "Adding nodes does not raise the quota of a queue." in missed.out


@pytest.mark.parametrize(
    ("old", "new", "line", "error"),
    [
        ("namespaceSelector", "namespaceSelecter", 10, "spec.namespaceSelecter: Forbidden: unknown field"),
        ("Quota: 8", "Quota: 8\n        borrowingLimit: 1", 18, "must be nil when cohort is empty"),
        ("kind: ClusterQueue", "kind: Pod", 6, 'kind: Unsupported value: "Pod"'),
        ("- name: any", "- name: h100", 14, 'Not found: "h100"'),
        ("Quota: 8", "Quota: 4", 5, "the job a and 1 more can never be admitted"),
        ("  namespaceSelector: {}\n", "", 5, "the namespaceSelector of ClusterQueue vision does not select"),
        ("vision", "vison", 1, "ClusterQueue vision does not exist"),
    ],
)
def test_invalid_queues_file_is_rejected_with_its_line_number(ganger, folder, old, new, line, error):
    (folder / "even.yaml").write_text(EVEN.replace(old, new, 1))
    said = ganger.error(*PLAN)
    assert f"even.yaml, line {line}: " in said
    assert error in said


def test_queues_file_is_rejected_if_no_job_names_a_queue(ganger, folder):
    (folder / "jobs.csv").write_text("job,submit_s,duration_s,gpu\na,0,60,8\n")
    assert "even.yaml would change nothing" in ganger.error(*PLAN)
