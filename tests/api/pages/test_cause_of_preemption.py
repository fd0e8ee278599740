"""The page of a job that runs again names the change behind its preemption, as `ganger why` does."""

from random import Random

import pytest

from ganger.domain.kube.times import SECOND
from support.pages.html_pages import Page
from support.questions.creating import spec_of
from support.running.api_world import GANGER_V1
from support.stopped_jobs.cluster import PlayedCluster
from support.stopped_jobs.disruptions import mark_as_victim
from support.stopped_jobs.jobs import GPUS, BatchJob


class JobOfOnePod(BatchJob):
    def create_objects(self):
        self.size = 1
        return super().create_objects()


@pytest.mark.parametrize("is_cordoned", [True, False])
def test_job_that_runs_again(api, is_cordoned):
    played = PlayedCluster(api.served.cluster.log.store, Random(1), node_count=2)
    spare = next(iter(played.nodes))

    def submit(name, priority):
        spec = spec_of(GPUS, GPUS, priority=priority, restartPolicy="Never")
        return played.create("Pod", name, spec=spec, status={"phase": "Pending"})

    occupant = submit("occupant", 1000)
    played.bind_pod(occupant, spare)
    played.wait(60)
    job = JobOfOnePod(played, "train")
    played.wait(60)
    if is_cordoned:
        played.update(played.nodes[spare], spec={"unschedulable": True})
        played.remove(occupant)
    played.wait(60)
    preemptor = submit("hot", 100)
    played.wait(1)
    mark_as_victim(played, job.pods[0], preemptor)
    job.delete_pods()
    played.remove(preemptor)
    played.add_node()
    job.start(delay=60)
    played.wait(0)
    api.clock.advance_to(played.now * SECOND)
    api.served.cluster.refresh()

    path = "/namespaces/team/jobs/train"
    blamed = [each["object"] for each in api.get(f"{GANGER_V1}{path}/why").get("changes", ())]
    assert blamed == [f"Node/{spare}"] * is_cordoned
    page = api.client.get(f"/ui{path}").text
    section = page.partition('id="changed">')[2].partition("</section>")[0]
    assert (spare in Page(section).text, bool(section)) == (is_cordoned, is_cordoned)
    assert '<slot name="help">' in page
    assert "would help" not in page.lower()
