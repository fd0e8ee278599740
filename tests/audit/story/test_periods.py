"""The waits and runs of a job do not overlap, end with the job, and have the times of the report."""

from itertools import accumulate, pairwise

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from ganger.audit.story.past_job import PastJob
from ganger.audit.story.story import build_story_page
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.history.excerpt import Excerpt
from ganger.interpreting.workloads.lives.activity import Activity
from ganger.interpreting.workloads.lives.runs import length_of
from ganger.report.projection import build_projection
from support.objects.build import node, pod
from support.running.observed import observed
from support.suite.rounds import rounds

START_S = 1_767_225_600
OWNER = {"apiVersion": "batch/v1", "kind": "Job", "name": "train", "uid": "job", "controller": True}
STAGES = ("created", "resumed", "has Pods", "refused", "runs")


def condition(kind, status, at, reason=""):
    return {"type": kind, "status": status, "lastTransitionTime": at, "reason": reason, "message": reason}


def job_changes(gaps, is_suspended, reached, ending):
    """A Job that passes the first `reached` STAGES, then has the condition `ending`, and a late Event."""
    times = [rfc3339((START_S + each) * SECOND) for each in accumulate(gaps)]
    created, resumed, made, refused, bound, ended, late, last = times
    template = {"spec": pod("x", gpu=1, restartPolicy="Never")["spec"]}

    def job(*conditions, suspend=False):
        metadata = {"name": "train", "namespace": "default", "uid": "job", "creationTimestamp": created}
        spec = {"parallelism": 2, "completions": 2, "suspend": suspend, "template": template}
        fields = {"metadata": metadata, "spec": spec, "status": {"conditions": conditions}}
        return {"apiVersion": "batch/v1", "kind": "Job", **fields}

    def pods(status, **spec):
        for each in (pod(f"train-{n}", gpu=1, restartPolicy="Never", **spec) for n in range(2)):
            identity = {
                "uid": each["metadata"]["name"],
                "creationTimestamp": made,
                "ownerReferences": [OWNER],
            }
            yield {**each, "metadata": each["metadata"] | identity, "status": status}

    def machine(name, at):
        found = node(name, gpu=8)
        return {**found, "metadata": found["metadata"] | {"creationTimestamp": at}}

    ready = [condition(each, "True", bound) for each in ("PodScheduled", "Ready")]
    no_room = condition("PodScheduled", "False", refused, "Unschedulable")
    steps = [
        ("ADDED", [machine("n", created), job(suspend=is_suspended)]),
        ("MODIFIED", [job(condition("Suspended", "False", resumed))] * is_suspended),
        ("ADDED", pods({"phase": "Pending"})),
        ("MODIFIED", pods({"phase": "Pending", "conditions": [no_room]})),
        ("MODIFIED", pods({"phase": "Running", "startTime": bound, "conditions": ready}, node="n")),
    ][:reached]
    if ending:
        event = {"apiVersion": "v1", "kind": "Event", "type": "Warning", "reason": ending, "message": "over"}
        event |= {"involvedObject": {**OWNER, "namespace": "default"}, "lastTimestamp": late}
        event["metadata"] = {"name": "train.1", "namespace": "default", "uid": "event"}
        steps.append(("MODIFIED", [job(condition(ending, "True", ended, "DeadlineExceeded"))]))
        steps += [("DELETED", pods({}))] * (reached > 2)
        steps.append(("ADDED", [event]))
    steps.append(("ADDED", [machine("last", last)]))
    return [{"type": change, "object": each} for change, objects in steps for each in objects]


@pytest.mark.slow
@settings(max_examples=rounds(6, full=400), deadline=None)
@given(
    st.lists(st.sampled_from([0, 1, 4, 90, 4000]), min_size=8, max_size=8),
    st.booleans(),
    st.integers(1, len(STAGES)),
    st.sampled_from(["", "Failed", "Complete"]),
)
@example([0, 0, 1, 1, 0, 4, 4, 90], False, 4, "Failed")
def test_periods_follow_each_other_and_match_the_report(
    tmp_path_factory, gaps, is_suspended, reached, ending
):
    ending = ending if reached == len(STAGES) else ending and "Failed"
    changes = job_changes(gaps, is_suspended, reached, ending)
    with observed(tmp_path_factory.mktemp("periods"), changes) as cluster:
        excerpt = Excerpt(cluster, Ref("Job", "default", "train"))
        (life,), now = excerpt.object_lifetimes, excerpt.end_time
        followed = PastJob(excerpt).followed(life)
        periods = followed.job.life(followed.pods).periods
        story, (row,) = build_story_page(excerpt), build_projection(cluster).jobs
    assert all(one.until == other.since for one, other in pairwise(periods))
    end = now if row.ended is None else row.ended
    busy = [each for each in periods if each.activity is not Activity.IDLE]
    assert all(row.created <= each.since <= min(each.until, now) <= end for each in busy)
    assert length_of((each for each in busy if each.is_wait), now) == sum(row.known_wait(now))
    assert length_of((each for each in busy if each.activity is Activity.RUNS), now) == end - (
        row.started or end
    )
    if ending:
        assert not any("at least" in each for each in (story.summary, *(one.text for one in story.items)))


def test_the_crash_that_ends_a_job_is_no_wait(tmp_path):
    changes = job_changes([0, 0, 0, 0, 0, 61, 0, 0], False, len(STAGES), "Failed")
    last = max(n for n, each in enumerate(changes) if each["object"].get("status", {}).get("startTime"))
    ended = {"exitCode": 137, "finishedAt": (at := rfc3339((START_S + 60) * SECOND))}
    status = {"phase": "Failed", "conditions": [condition("Ready", "False", at)]}
    status["containerStatuses"] = [{"name": "main", "state": {"terminated": ended}}]
    changes.insert(last + 1, {"type": "MODIFIED", "object": changes[last]["object"] | {"status": status}})
    with observed(tmp_path, changes) as cluster:
        story = build_story_page(Excerpt(cluster, Ref("Job", "default", "train")))
    standing, times = story.summary.splitlines()
    assert standing.startswith("failed: ")
    assert times == "It started at once, and ran for 1m. It was stopped by a failed container once"
    assert ("kubelet says of Pod train-1: Failed; container main ended with exit code 137", "Failed") in [
        (each.facts[0], each.reason) for each in story.items
    ]
