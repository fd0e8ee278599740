"""The first line of `whatif` names the change, and names or counts the jobs that it affects."""

import pytest
from msgspec.structs import replace

from ganger.cli.text.whatif_headline import effects_headline
from ganger.interpreting.describing.figures.references import LogMoment
from ganger.whatif.affected_jobs import JobDifference, OutcomeDifference
from ganger.whatif.answer import ChangedObject, WhatIf
from ganger.whatif.forking.outcomes import EntityOutcome

NOW = "2027-01-01T00:00:00.000000Z"


def affected(name, effect, evicted=0):
    subject = f"Job/ml/{name}"
    counts = {"evicted": evicted, "lost": 0, "placed": 0, "waiting": 0}
    return JobDifference(job=subject, effect=effect, entities=(subject,), nodes=(), **counts)


def headline(changes, *jobs, complete=True, differences=()):
    simulated = {"fork": LogMoment(position=1, time=NOW), "until": NOW, "recorded": None, "compared": 9}
    simulated["changed_objects"] = tuple(
        ChangedObject(subject=subject, change=change) for subject, change in map(str.split, changes)
    )
    return effects_headline(
        WhatIf(changes=changes, complete=complete, differences=differences, jobs=jobs, **simulated)
    )


@pytest.mark.parametrize("evicted", [0, 1])
def test_two_jobs_are_named_and_three_are_counted(evicted):
    jobs = [affected(name, "waits", evicted) for name in "abc"]

    two, three = (headline(("Node/n1 drained",), *jobs[:count]) for count in (2, 3))

    assert all(name in two for name in ("n1", "ml/a", "ml/b"))
    assert "3 jobs" in three
    assert "ml/" not in three


def test_a_deleted_job_is_not_an_effect_of_its_deletion():
    line = headline(("Job/ml/old deleted",), affected("old", "stops"), affected("new", "starts"))

    assert line.count("ml/old") == 1
    assert "ml/new" in line


@pytest.mark.parametrize("jobs", [(), (affected("a", "starts"),)])
def test_an_incomplete_simulation_names_the_deadline(jobs):
    assert "deadline" in headline(("Node/n1 created",), *jobs, complete=False)


def outcome(verdict, bound):
    nodes = {f"ml/a-{number}": "n1" for number in range(bound)}
    return EntityOutcome(
        verdict=verdict, pods=2, bound=bound, started=None, waited_us=None, nodes=nodes, evicted=()
    )


@pytest.mark.parametrize(
    ("effect", "without", "said"),
    [
        ("differs", outcome("Gated", 0), "would not start or stop any job. Job ml/a would wait either way"),
        ("waits", outcome("PartlyScheduled", 1), "would make more Pods of Job ml/a wait"),
        ("waits", outcome("Scheduled", 2), "would make Job ml/a wait"),
    ],
)
def test_a_change_is_blamed_only_for_the_wait_that_it_causes(effect, without, said):
    job = replace(affected("a", effect), waiting=2)
    difference = OutcomeDifference(entity=job.job, without=without, changed=outcome("Unschedulable", 0))

    assert headline(("Node/n1 cordoned",), job, differences=(difference,)) == f"Cordoning node n1 {said}"


def test_an_answer_without_the_parts_of_its_changes_has_a_plain_headline():
    moment, jobs = LogMoment(position=1, time=NOW), (affected("a", "starts"),)
    fields = {"until": NOW, "complete": True, "recorded": None, "compared": 9, "differences": ()}
    answer = WhatIf(fork=moment, changes=("Node/n1 created",), jobs=jobs, **fields)

    assert effects_headline(answer) == "The change would let Job ml/a start"


def test_the_headline_counts_every_loss_and_begins_with_the_losses():
    def shifted(name, effect, seconds):
        return replace(affected(name, effect), start_shift_us=seconds * 1_000_000)

    jobs = shifted("a", "moves", -7200), shifted("b", "spared", 3600), shifted("c", "moves", 60)

    assert headline(("Node/n1 cordoned",), *jobs, affected("d", "waits")) == (
        "Cordoning node n1 would delay 2 jobs by up to 1h, make 1 job wait, let 1 job start 2h earlier,"
        " move 2 jobs to other nodes and save 1 job from preemption"
    )
