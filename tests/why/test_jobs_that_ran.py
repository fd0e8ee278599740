"""What `why` and the story say about a job that has run, and then failed, shrank or was deleted."""

import pytest

from ganger.audit.story.story import build_story_page
from ganger.cli.text.overview import render_unstarted_jobs
from ganger.cli.text.why import render_why
from ganger.domain.kube.phrase import Ref
from ganger.history.excerpt import Excerpt
from ganger.why.answer.headline import describe_job_state, headline_of
from ganger.why.question import why_job
from ganger.why.waiting.overview import unstarted_jobs_overview
from support.objects.job_objects import NODE, TEMPLATE, batch_job, condition, new_job, pod, subject
from support.questions.asking import answer
from support.questions.creating import CREATED
from support.running.observed import added, observed

TRAIN = Ref("Job", "team", "train")


def modified(*objects):
    return [{"type": "MODIFIED", "object": each} for each in objects]


def sweep(**status):
    return batch_job(
        completions=5, parallelism=2, completionMode="Indexed", backoffLimitPerIndex=1, status=status
    )


def crashed(name, job):
    failed = pod(name, job, "Failed")
    ended = {"exitCode": 1, "reason": "Error", "startedAt": CREATED, "finishedAt": CREATED}
    failed["status"]["containerStatuses"] = [{"name": "main", "state": {"terminated": ended}}]
    return failed


def story_of(folder, first, *later):
    with observed(folder, [*added(NODE, first), *modified(*later)]) as cluster:
        return [each.text for each in build_story_page(Excerpt(cluster, TRAIN)).items]


def test_a_failed_sweep_counts_the_pods_that_succeeded():
    job = sweep(succeeded=4, failedIndexes="1", **condition("Failed", "FailedIndexes"))
    done = [pod(f"done-{index}", job, "Succeeded") for index in range(4)]
    told = answer([NODE, job, *done, crashed("a", job), crashed("b", job)], subject(job))
    assert "exited with code 1" in told.findings[0].summary
    assert "2 of its 6 Pods" in told.findings[0].text
    assert told.job.wanted == 1


def test_a_failure_is_no_change_of_size(tmp_path):
    failed = sweep(succeeded=3, failedIndexes="1,4", **condition("Failed", "FailedIndexes"))
    story = story_of(tmp_path, sweep(succeeded=3, failedIndexes="1"), failed)
    assert story == ["Job train wants 1 Pod", "Job train failed: FailedIndexes"]


def test_the_story_tells_a_time_without_pods(tmp_path):
    story = story_of(tmp_path, *(batch_job(parallelism=size) for size in (2, 0, 4)))
    assert story == [
        "Job train wants 2 Pods",
        "Job train wants 0 Pods",
        "Job train wants 4 Pods; is waiting: ganger cannot tell whether it has Pods",
    ]


@pytest.mark.parametrize(("phase", "state"), [("Running", "is not running"), ("Pending", "has not started")])
def test_a_terminating_pod_shows_whether_the_job_ran(phase, state):
    job = new_job("StatefulSet", replicas=1, template=TEMPLATE)
    leaving = pod("train-0", job, phase, deletionTimestamp=CREATED)
    leaving["spec"]["nodeName"] = "n"
    assert describe_job_state(answer([NODE, job, leaving], subject(job))) == state


def test_a_job_is_deleted_while_its_pods_still_run():
    job = batch_job()
    job["metadata"]["deletionTimestamp"] = CREATED
    assert headline_of(answer([NODE, job, pod("a", job)], subject(job))).line == "Job team/train is deleted"


@pytest.mark.parametrize(
    ("status", "words"),
    [({}, "have not started"), ({"failed": 1}, "are not running"), (condition("Failed"), "are not running")],
)
def test_the_list_says_what_it_counts(tmp_path, status, words):
    new = batch_job("new")
    with observed(tmp_path, added(NODE, new, pod("a", new, "Pending"), batch_job(status=status))) as cluster:
        text = render_unstarted_jobs(unstarted_jobs_overview(cluster, None, None)).plain
    assert text.startswith(f"2 jobs {words}\n")


@pytest.mark.parametrize("level", [1, 2])
def test_a_deletion_is_told_once_and_without_a_count_of_orphans(tmp_path, level):
    job = batch_job()
    orphan = pod("a", job)
    del orphan["metadata"]["ownerReferences"]
    marked = job | {"metadata": job["metadata"] | {"deletionTimestamp": CREATED}}
    changes = [
        *added(NODE, job, pod("a", job)),
        *modified(marked, orphan),
        {"type": "DELETED", "object": job},
    ]
    with observed(tmp_path, changes) as cluster:
        text = render_why(why_job(cluster, TRAIN), level=level).plain
    assert text.count("was deleted at") == 1
    assert "0 running" not in text


@pytest.mark.parametrize("reason", ["BackoffLimitExceeded", "DeadlineExceeded"])
def test_a_cron_job_need_not_be_submitted_again(reason):
    cron = new_job("CronJob", schedule="0 3 * * *", jobTemplate={"spec": {"template": TEMPLATE}})
    job = batch_job("train-1", by=cron, status=condition("Failed", reason))
    (remedy,) = answer([NODE, cron, job], subject(cron), forks=10).would_help
    assert "submit" not in remedy.change
    assert "CronJob train" in remedy.change
