"""A Pod's success counts as progress of its job, whatever happens to that Pod afterwards."""

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.why.question import why_job
from support.objects.job_objects import NODE, batch_job, pod
from support.questions.asking import codes
from support.questions.creating import CREATED
from support.running.observed import added, observed

RUN_SECONDS = 1200


def after(seconds):
    return parse_rfc3339(CREATED) + seconds * SECOND


@pytest.mark.parametrize(("seconds", "status"), [(RUN_SECONDS + 1, "waits"), (2 * RUN_SECONDS, "blocks")])
def test_a_later_update_of_a_pod_does_not_hide_when_it_succeeded(tmp_path, seconds, status):
    job = batch_job(status={"startTime": CREATED, "succeeded": 1})
    job["spec"] |= {"parallelism": 1, "completions": 3}
    ended = {"terminated": {"exitCode": 0, "finishedAt": rfc3339(after(RUN_SECONDS))}}
    containers = [{"name": "main", "state": ended}]
    done = pod("train-0", job)
    done["status"] = {"phase": "Succeeded", "startTime": CREATED, "containerStatuses": containers}
    # A record ignores most changes of a Pod that has finished, but not one of its start time.
    updated = done | {"status": done["status"] | {"startTime": rfc3339(after(1))}}
    changes = added(NODE, pod("other", batch_job("other")), job, done)
    changes.append({"type": "MODIFIED", "object": updated})

    with observed(tmp_path, changes) as cluster:
        told = why_job(cluster, Ref("Job", "team", "train"), now=after(seconds), budget=SearchBudget(200))

    assert codes(told)[0] == ("controller.podsNotMade", status)
