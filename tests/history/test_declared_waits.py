"""The history and the wait of a labelled gang begin with those of the job that declares it."""

import json

import pytest

from ganger.audit.rejections import RejectionFilter, list_rejections
from ganger.audit.story.story import build_story_page
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import parse_rfc3339
from ganger.history.excerpt import Excerpt
from ganger.history.selection import object_events
from ganger.why.question import why
from support.objects.labelled_recordings import deletion_of_jobs, until_refusal, with_gang
from support.running.observed import observed

GANG = Ref.parse("PodGroup/default/ring")


@pytest.mark.parametrize("is_deleted", [False, True])
@pytest.mark.parametrize(("recording", "job"), [("not-admitted-quota", "train"), ("preempted", "batch")])
def test_a_gang_has_the_refusals_of_its_job_and_no_others(tmp_path, recording, job, is_deleted):
    changes = with_gang(recording, job)
    with observed(tmp_path, changes + (deletion_of_jobs(changes) if is_deleted else [])) as cluster:
        refusals = {each for each in cluster.log.read() if b"couldn't assign flavors" in each.line}
        own = {each for each in refusals if f"default/job-{job}-".encode() in each.line}
        assert own
        assert refusals.intersection(object_events(cluster, GANG)) == own
        excerpt = Excerpt(cluster, GANG)
        events = list(excerpt.events())
        assert events == [each for life in excerpt.object_lifetimes for each in life.events]
        following = [next(excerpt.events(after=each.position)) for each in events[:-1]]
        assert following == events[1:]


def test_the_wait_of_a_gang_begins_with_its_job(tmp_path):
    changes = with_gang("not-admitted-quota", "train")
    job = next(each["object"] for each in changes if each["object"]["kind"] == "Job")
    with observed(tmp_path, changes) as cluster:
        story = build_story_page(Excerpt(cluster, GANG))
        of_job = build_story_page(Excerpt(cluster, Ref.parse("Job/default/train")))
        for summary in (story.summary, of_job.summary):
            assert summary.startswith("is running")
            assert summary.endswith("It waited 6s")
        assert story.items[0].text == of_job.items[0].text
        first_pod = next(cluster.log.events_of_type("PodAdded"))
        answer = why(cluster, POD_GROUP, GANG.key, position=first_pod.position)
        assert parse_rfc3339(answer.waiting_since) == parse_rfc3339(job["metadata"]["creationTimestamp"])


def test_the_wait_after_an_eviction_does_not_include_the_run(tmp_path):
    with observed(tmp_path, with_gang("preempted", "batch")) as cluster:
        summary = build_story_page(Excerpt(cluster, GANG)).summary
        assert summary.splitlines()[-1] == "It has waited at least 1s. It is the last of 2 with this name"


def test_the_wait_of_an_earlier_job_is_a_life_of_its_own(tmp_path):
    changes = with_gang("not-admitted-quota", "train")
    uid = next(each["object"]["metadata"]["uid"] for each in changes if each["object"]["kind"] == "Job")
    earlier = json.loads(json.dumps(until_refusal(changes)).replace(uid, "earlier"))
    with observed(tmp_path, earlier + deletion_of_jobs(earlier) + changes) as cluster:
        first, second = Excerpt(cluster, GANG).object_lifetimes
        assert first.deletion.position < second.events[0].position
        assert list(Excerpt(cluster, GANG, uid=second.uid).events()) == second.events


def test_the_rejections_of_a_gang_include_those_before_its_pods(tmp_path):
    with observed(tmp_path, with_gang("not-admitted-quota", "train")) as cluster:
        items = list_rejections(cluster, RejectionFilter(object=GANG)).items
        assert [each.stage for each in items] == ["queue"]
