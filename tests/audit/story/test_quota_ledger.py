"""Holders, freers and overtakers in the record of a live Kueue, judged by the Workloads' own admissions."""

import json
import re
from contextlib import closing
from typing import NamedTuple

import pytest

from ganger.audit.periods.examination import case_in
from ganger.audit.periods.sweep import Sweep
from ganger.audit.story.story import build_story_page
from ganger.cli.main import run
from ganger.domain.kube.phrase import Audience, Ref
from ganger.history.excerpt import Excerpt
from ganger.store.engine import open_store
from ganger.testing.manifests import GPU
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.outlook.past_rivals import rivals_in_kueue
from ganger.why.question import why_job
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.paths import DATA
from support.questions.asking import answer

RECORD = DATA / "recordings" / "clusters" / "kueue-day" / "flavors.jsonl.zst"
WORKLOAD = "Workload.kueue.x-k8s.io"


@pytest.fixture(scope="module")
def record(tmp_path_factory):
    path = str(tmp_path_factory.mktemp("kueue") / "log.db")
    assert run(["--store", path, "log", "import", str(RECORD)]) == 0
    with closing(open_store(path, create=False)) as store:
        yield Cluster.open(store, "default", clock=VirtualClock(0))


class Admission(NamedTuple):
    """A time in which a job had GPU quota, in positions. `refused` is its first refusal before that, or 0."""

    job: str
    queue: str
    flavor: str
    created: str
    priority: int
    refused: int
    begin: int
    end: float


def admissions_in(record):
    refusals, ongoing = {}, {}
    for stored in record.log.read():
        seen = json.loads(stored.line)["payload"]
        if seen.get("kind") != WORKLOAD or "key" not in seen:
            continue
        key, workload = seen["key"], seen.get("object", {})
        status = workload.get("status", {})
        conditions = {each["type"]: each["status"] for each in status.get("conditions", ())}
        if conditions.get("QuotaReserved") == "False":
            refusals.setdefault(key, stored.position)
        assigned = sum(each["count"] for each in status.get("admission", {}).get("podSetAssignments", ()))
        succeeded = sum(each["count"] for each in status.get("reclaimablePods", ()))
        if assigned <= succeeded or conditions.get("Finished") == "True":
            if key in ongoing:
                yield ongoing.pop(key)._replace(end=stored.position)
        elif key not in ongoing:
            ongoing[key] = Admission(
                job=seen["about"][0],
                queue=status["admission"]["clusterQueue"],
                flavor=status["admission"]["podSetAssignments"][0]["flavors"][GPU],
                created=workload["metadata"]["creationTimestamp"],
                priority=workload["spec"]["priority"],
                refused=refusals.pop(key, 0),
                begin=stored.position,
                end=float("inf"),
            )
    yield from ongoing.values()


def test_rivals_of_each_wait_are_the_admissions_in_its_flavor(record):
    """Each job of the record selects one flavor, and no two cohorts share a flavor."""
    admissions = sorted(admissions_in(record), key=lambda each: each.refused)
    sweep = Sweep(record)
    overtaken = 0
    for own in (each for each in admissions if each.refused):
        state = sweep.state_at(own.refused)
        case = case_in(record, state, state.at, Ref.parse(own.job))
        queued = queued_workload(case)
        if queued.admission.stops:
            continue
        others = [each for each in admissions if each.flavor == own.flavor and each.job != own.job]
        holders = [each for each in others if each.begin < own.begin and each.end > own.refused]
        later = {
            each.job
            for each in holders
            if each.queue == own.queue and each.begin > own.refused
            if each.created > own.created and each.priority <= own.priority
        }
        rivals = rivals_in_kueue(case, case.now, (own.begin - 1, record.event(own.begin).at))
        assert set(rivals.lengths) == {each.job for each in holders}, own
        assert {job for job, _ in rivals.overtakers} == later, own
        freers = {each.job for each in rivals.releases}
        assert {each.job for each in holders if each.end < own.begin} <= freers <= set(rivals.lengths), own
        overtaken += bool(later)
    assert overtaken


def test_jobs_that_ended_while_it_ran_did_not_overtake_a_preempted_job(record):
    told = why_job(record, Ref.parse("Job/speech/hold"), position=1300)
    assert told.findings[0].standing == "is waiting"
    assert not told.findings[0].overtaking


def dump_with_equal_priorities(record):
    """Return the objects just after a preemption. The preemptor gets the victim's priority."""
    state = record.state_at(1300)
    kinds = (name for name in state.read_objects if name.endswith(".kueue.x-k8s.io") or name == "Job.batch")
    objects = [json.loads(each.body) for name in kinds for each in state.read_objects[name].values()]
    objects += record.manifests_at([each.manifest for each in state.node_records.values()]).values()
    objects += record.manifests_at([each.manifest for each in state.pods.values()]).values()
    for each in objects:
        if each["metadata"]["name"].startswith("job-urgent-"):
            each["spec"]["priority"] = 100
    return objects


def without_uid_of_preemptor(objects):
    return json.loads(re.sub(r"UID: [-0-9a-f]+", "UID: UNKNOWN", json.dumps(objects)))


@pytest.mark.parametrize("is_named", [True, False])
def test_in_a_dump_the_preemptor_did_not_overtake(record, is_named):
    """Only its uid tells the preemptor from an overtaker."""
    objects = dump_with_equal_priorities(record)
    if not is_named:
        objects = without_uid_of_preemptor(objects)
    assert bool(answer(objects, "Job/speech/hold").findings[0].overtaking) != is_named


def test_an_older_job_with_a_new_workload_did_not_overtake(record):
    objects = without_uid_of_preemptor(dump_with_equal_priorities(record))
    for each in objects:
        if each["kind"] == "Job" and each["metadata"]["name"].startswith("urgent-"):
            each["metadata"]["creationTimestamp"] = "2020-01-01T00:00:00Z"
    finding = answer(objects, "Job/speech/hold").findings[0]
    assert finding.standing == "is waiting"
    assert not finding.overtaking


@pytest.mark.parametrize(
    ("job", "ending"),
    [
        ("speech/etl-2lnn9", "Namespace speech went from tier=research to tier=prod"),
        (
            "vision/pretrain-bj4pg",
            "ClusterQueue vision lost the borrowingLimit of 8 nvidia.com/gpu in flavor h100",
        ),
        ("vision/urgent-l6l82", "its victims had stopped"),
    ],
)
def test_a_tenant_reads_what_ended_its_wait(record, job, ending):
    ref = Ref.parse(f"Job/{job}")
    story = build_story_page(Excerpt(record, ref), sees=Audience.for_tenant(ref.namespace).sees)
    facts = [fact for each in story.items for fact in each.facts]
    assert f"it was admitted after {ending}" in facts
    assert set(re.findall(r"\b(nlp|speech|vision)/", " ".join(facts))) <= {ref.namespace}
    assert ("it preempted a Job in another namespace" in facts) == ("victims" in ending)


def test_a_tenant_reads_no_name_of_a_preemptor_in_another_namespace(record):
    excerpt = Excerpt(record, Ref.parse("Job/speech/hold"))
    assert "preempted by Job vision/urgent-l6l82" in str(build_story_page(excerpt).items)
    story = build_story_page(excerpt, sees=Audience.for_tenant("speech").sees)
    assert "urgent" not in str(story)
    assert "preempted by a Job in another namespace, " in str(story.items)
