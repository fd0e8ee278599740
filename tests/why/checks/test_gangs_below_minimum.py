"""A gang with members on nodes, but fewer than its minimum, and no Pod that waits for a node."""

import json
import re

import pytest

from ganger.cli.text.why import render_why
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.store.log_reader import LogReader
from ganger.why.question import why
from support.commands.cli_world import Ganger
from support.objects.job_objects import NODE, batch_job, pod
from support.questions.asking import answer, codes
from support.running.staged_failures import StagedFailures

GANG = "PodGroup/team/g"


def member(name, phase="Running", *, by=None, minimum=2):
    made = pod(name, by or batch_job(), phase, labels={GANG_NAME: "g", GANG_MINIMUM: str(minimum)})
    made["spec"] = made["spec"] | {"schedulerName": "ganger"}
    if by is None:
        del made["metadata"]["ownerReferences"]
    return made


@pytest.fixture
def world(sqlite_store):
    world = StagedFailures(LogReader(sqlite_store, "real"), 2).world
    world.add_gang("g", 2)
    world.settle()
    return world


def test_a_gang_of_bare_pods_that_lost_a_member_needs_a_new_pod(world):
    world.server.remove("Pod", "ns/g-1")
    world.settle()
    told = why(world.cluster, POD_GROUP, "ns/g", budget=SearchBudget(50))
    assert (told.verdict, told.placed, told.outlook) == ("PartlyScheduled", False, "stuck")
    assert codes(told)[0] == ("binding.short", "blocks")
    assert re.findall(r"\d+", told.findings[0].summary) == ["1", "2"]
    assert "no controller" in told.findings[0].text
    assert told.would_help[0].change == "create the missing Pod"
    assert "the log of" not in render_why(told, level=3).plain


def test_succeeded_member_counts_toward_minimum_after_its_deletion(world):
    world.server.put(world.server.pods()["ns/g-1"] | {"status": {"phase": "Succeeded"}})
    world.settle()
    world.server.remove("Pod", "ns/g-1")
    world.settle()
    told = why(world.cluster, POD_GROUP, "ns/g")
    assert told.placed
    assert "binding.short" not in dict(codes(told))


@pytest.mark.parametrize(
    ("others", "code"), [((), 1), (("Failed",), 1), (("Succeeded",), 0), (("Running",), 0)]
)
def test_why_on_dump_exits_1_only_if_gang_is_below_minimum(capsys, monkeypatch, tmp_path, others, code):
    items = [NODE, member("g-0"), *(member("g-1", phase) for phase in others)]
    (dump := tmp_path / "dump.json").write_text(
        json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
    )
    done = Ganger(capsys, monkeypatch)("why", "podgroup/g", "-n", "team", "-f", str(dump))
    assert (done.code, "short of its minimum" in done.out) == (code, bool(code)), done.out


def test_missing_member_of_job_is_reported_as_pod_not_created():
    job = batch_job(parallelism=2)
    told = answer([NODE, job, member("g-0", by=job)], GANG)
    assert (told.verdict, told.findings[0].code) == ("PartlyScheduled", "controller.podsNotMade")


def test_job_running_its_last_completion_is_not_below_minimum():
    job = batch_job(parallelism=2, completions=3, status={"succeeded": 2})
    told = answer([NODE, job, member("g-0", by=job)], GANG)
    assert (told.verdict, told.started) == ("Scheduled", True)


def test_short_gang_of_several_jobs_waits_for_their_controllers():
    jobs = [batch_job(name) for name in ("launcher", "workers")]
    members = [member(f"g-{number}", by=job, minimum=3) for number, job in enumerate(jobs)]
    told = answer([NODE, *jobs, *members], GANG, forks=50)
    assert (told.verdict, codes(told)[0]) == ("PartlyScheduled", ("binding.short", "waits"))
    assert "controllers" in told.would_help[0].change
