"""A story gives a wait the cause, the count and the blame that `why` gives once the wait has settled."""

from ganger.audit.story.story import build_story_page
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.history.excerpt import Excerpt
from ganger.why.question import search_budget, why_job
from support.objects.build import node, pod
from support.objects.job_objects import new_job, owned
from support.questions.creating import spec_of, thing
from support.running.advising import Advising, bound, refused

JOB = Ref("Job", "team", "train")
CPU = {"cpu": "1"}


def test_a_wait_that_has_ended_is_told_as_why_told_it(sqlite_store):
    record = Advising(sqlite_store, node("n", cpu="4"), bound(pod("old", cpu="0"), "n"))
    created = {}

    def see(*objects, after_us):
        for metadata in (each["metadata"] for each in objects):
            now = rfc3339(record.clock.now() + after_us)
            metadata["creationTimestamp"] = created.setdefault(metadata["name"], now)
        record.see(*objects, after_us=after_us)

    def pods_of(owner, count, **fields):
        names = (f"{owner['metadata']['name']}-{number}" for number in range(count))
        return [owned(thing("Pod", name, spec=spec_of(CPU, **fields)), owner) for name in names]

    service = thing("StatefulSet", "chat", api="apps/v1")
    servers = [bound(each, "n") for each in pods_of(service, 4, restartPolicy="Always")]
    see(*servers, after_us=600 * SECOND)
    job = new_job("Job", template={"spec": spec_of(CPU)}, parallelism=3, completions=3)
    see(job, after_us=60 * SECOND)
    workers = pods_of(job, 3)
    for worker in workers:
        see(worker, after_us=SECOND // 2)
        see(refused(worker), after_us=0)
    record.clock.advance_to(record.clock.now() + 30 * SECOND)
    told = why_job(record.cluster, JOB, budget=search_budget(None))
    record.write({"type": "DELETED", "object": each} for each in servers)
    see(*(bound(each, "n") for each in workers), after_us=SECOND)

    wait, _ = (each for each in build_story_page(Excerpt(record.cluster, JOB)).items if each.findings)

    assert wait.findings[0].text == told.findings[0].text
    assert told.changes[0].summary in wait.text
