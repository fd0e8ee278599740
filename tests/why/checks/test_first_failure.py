"""If one member fails and its peers follow, the stop, the headline and the remedy are about that member."""

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.why.answer.headline import headline_of
from ganger.why.question import why_job
from support.objects.job_objects import (
    NODE,
    TEMPLATE,
    batch_job,
    condition,
    new_job,
    pod,
    replicated,
    subject,
)
from support.questions.asking import case_of
from support.questions.creating import CREATED

OOM = {"exitCode": 137, "reason": "OOMKilled"}
ERROR = {"exitCode": 1, "reason": "Error"}
SEGFAULT = {"exitCode": 139, "reason": "Error"}


def after(seconds):
    return parse_rfc3339(CREATED) + seconds * SECOND


def job_objects(kind, failed_at):
    """Return the objects of a job with four Pods. The last object owns the Pods."""

    def status(reason):
        failed = condition("Failed", reason)
        failed["conditions"][0]["lastTransitionTime"] = rfc3339(after(failed_at or 0))
        return failed if failed_at else {}

    if kind == "PyTorchJob":
        roles = {
            "Master": {"replicas": 1, "template": TEMPLATE},
            "Worker": {"replicas": 3, "template": TEMPLATE},
        }
        return [new_job(kind, status=status("PyTorchJobFailed"), pytorchReplicaSpecs=roles)]
    spec = {"parallelism": 4, "completions": 4, "completionMode": "Indexed"}
    if kind == "Job":
        return [batch_job(status=status("BackoffLimitExceeded"), **spec)]
    top = new_job(kind, status=status("FailedJobs"), replicatedJobs=[replicated("crew", 1, 4)])
    return [top, batch_job("train-crew-0", by=top, status=status("BackoffLimitExceeded"), **spec)]


def member(owner, index, exit_status, at, *, loops):
    role = {"training.kubeflow.org/replica-type": "worker" if index else "master"}
    manifest = pod(f"train-{index}", owner, "Running" if loops else "Failed", labels=role)
    ended = {"terminated": {**exit_status, "startedAt": CREATED, "finishedAt": rfc3339(after(at))}}
    container = {"name": "main", "state": ended}
    if loops:
        container |= {
            "state": {"waiting": {"reason": "CrashLoopBackOff"}},
            "lastState": ended,
            "restartCount": 3,
        }
    manifest["status"] |= {"startTime": CREATED, "containerStatuses": [container]}
    return manifest


def broken_job(kind, fate, ran, delay, first=OOM, peers=ERROR):
    """Return a job whose Pod train-2 ended after `ran` seconds, and the other Pods `delay` seconds later."""
    parts = job_objects(kind, ran + delay + 1 if fate == "failed" else None)
    exits = [(peers, ran + delay)] * 4
    exits[2] = (first, ran)
    return [
        *parts,
        *(member(parts[-1], index, *each, loops=fate == "loops") for index, each in enumerate(exits)),
    ]


def ask(objects, at):
    with case_of([NODE, *objects], subject(objects[0])) as case:
        return why_job(case.cluster, case.ref, now=after(at), budget=SearchBudget(1))


FATES = [
    pytest.param("failed", 180, 8, id="failed at the start"),
    pytest.param("failed", 9000, 8, id="failed after hours"),
    pytest.param("failed", 595, 8, id="only the peers ran for ten minutes"),
    pytest.param("failed", 9000, 1800, id="the peers timed out"),
    pytest.param("retries", 180, 8, id="retries at the start"),
    pytest.param("retries", 9000, 8, id="retries after hours"),
    pytest.param("loops", 30, 8, id="crash loop"),
]


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("kind", ["Job", "JobSet", "PyTorchJob"])
@pytest.mark.parametrize(("fate", "ran", "delay"), FATES)
def test_the_member_that_ran_out_of_memory_leads(kind, fate, ran, delay):
    told = ask(broken_job(kind, fate, ran, delay), ran + delay + 5)
    line = headline_of(told).line
    assert told.stops[0].pod == "train-2"
    assert "out of memory" in line or "OOMKilled" in line
    assert told.would_help[0].change.startswith("request as much memory as the Pod uses")
    assert pods_in_log_commands(told) <= {"train-2"}


def pods_in_log_commands(told):
    commands = (command for each in told.would_help for command in each.commands)
    return {each.split()[2] for each in commands if each.startswith("kubectl logs train")}


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("first", [ERROR, SEGFAULT])
@pytest.mark.parametrize(("fate", "ran", "delay"), FATES)
def test_only_the_log_of_the_first_member_is_advised(first, fate, ran, delay):
    told = ask(broken_job("Job", fate, ran, delay, first), ran + delay + 5)
    assert pods_in_log_commands(told) == {"train-2"}


def test_peers_that_run_out_of_memory_later_keep_their_finding():
    first, second, _ = ask(broken_job("Job", "failed", 180, 8, SEGFAULT, OOM), 200).findings
    assert "code 139" in first.summary
    assert "OOMKilled" in second.text


def test_a_job_whose_indexes_have_all_failed_still_has_its_size():
    objects = broken_job("Job", "failed", 180, 8)
    objects[0]["status"]["failedIndexes"] = "0-3"
    assert ask(objects, 200).job.wanted == 4


def test_a_failed_job_set_names_the_backoff_limit_of_its_job():
    told = ask(broken_job("JobSet", "failed", 180, 8), 200)
    failed = told.findings[1]
    assert failed.code == "controller.failed"
    assert "Job train-crew-0" in failed.summary
    assert "backoffLimit" in failed.summary
