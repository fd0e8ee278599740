"""A certain block at a later stage makes a job stuck, whatever is unknown about an earlier stage."""

from copy import deepcopy

import pytest

from ganger.changes.listing import list_changes
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.why.question import search_budget, why_job
from support.objects.queued_jobs import FIT, full_kueue_queue, true_condition
from support.questions.asking import answer, codes
from support.questions.creating import thing
from support.running.advising import Advising

OUTSIDE_LIMIT_RANGE = (
    "resources didn't satisfy LimitRange constraints: spec.podSets[0].template.spec.containers[0]: "
    'Invalid value: ["cpu"]: requests must not be above the limitRange max'
)
"""As Kueue words it for memory."""
UNKNOWN_REASON = "a reason that ganger does not know"


def limit_range(cpu):
    return thing("LimitRange", "usual", spec={"limits": [{"type": "Container", "max": {"cpu": cpu}}]})


def refused_job(message):
    """Return by kind the objects of a free queue, whose only job Kueue has refused."""
    objects = {
        each["kind"]: each
        for each in deepcopy(full_kueue_queue())
        if "holder" not in each["metadata"]["name"]
    }
    container = objects["Job"]["spec"]["template"]["spec"]["containers"][0]
    container["resources"]["limits"] = container["resources"]["requests"]
    refusal = true_condition("QuotaReserved", "Pending", message) | {"status": "False"}
    objects["Workload"]["status"] = {"conditions": [refusal]}
    return objects


@pytest.mark.parametrize("message", [OUTSIDE_LIMIT_RANGE, UNKNOWN_REASON])
def test_a_limit_range_leads_whatever_kueue_says(message):
    told = answer([*refused_job(message).values(), limit_range("1")], FIT)

    assert told.outlook == "stuck"
    assert told.findings[0].code == "creation.limitRange"
    assert ("queue.hasQuota" in dict(codes(told))) == (message == UNKNOWN_REASON)


@pytest.mark.parametrize("message", [OUTSIDE_LIMIT_RANGE, UNKNOWN_REASON])
def test_without_a_later_block_the_outlook_stays_unknown(message):
    assert answer([*refused_job(message).values(), limit_range("64")], FIT).outlook == "unknown"


@pytest.mark.parametrize(("cpu", "outlook"), [("1", "stuck"), ("64", "unknown")])
def test_a_lack_of_nodes_counts_only_if_it_lasts(cpu, outlook):
    objects = refused_job(UNKNOWN_REASON)
    objects["Node"]["status"]["allocatable"]["cpu"] = cpu

    assert answer(objects.values(), FIT).outlook == outlook


def test_waiting_for_kueue_does_not_help_a_job_whose_pods_will_be_refused():
    objects = refused_job(UNKNOWN_REASON)
    objects["Workload"]["status"] = {}

    assert answer([*objects.values(), limit_range("64")], FIT).outlook == "waiting"
    assert answer([*objects.values(), limit_range("1")], FIT).outlook == "stuck"


def record_of_refusal(store, message, *changes):
    objects = refused_job(message)
    submitted = objects.pop("Job"), objects.pop("Workload")
    record = Advising(store, *objects.values())
    positions = []
    for batch in (*([each] for each in changes), submitted):
        record.clock.advance_to(record.clock.now() + 60 * SECOND)
        for each in batch:
            each["metadata"]["creationTimestamp"] = rfc3339(record.clock.now())
        positions.append(record.cluster.position + 1)
        record.see(*batch, after_us=0)
    record.clock.advance_to(record.clock.now() + 60 * SECOND)
    return record, positions[:-1]


@pytest.mark.parametrize(("message", "is_tested"), [(OUTSIDE_LIMIT_RANGE, True), (UNKNOWN_REASON, False)])
def test_the_change_behind_the_later_block_is_named(sqlite_store, message, is_tested):
    record, (position,) = record_of_refusal(sqlite_store, message, limit_range("1"))

    told = why_job(record.cluster, Ref.parse(FIT), budget=search_budget(None))

    assert [(each.position, each.tested) for each in told.changes] == [(position, is_tested)]
    assert [each.position for each in list_changes(record.cluster).operations] == [position]


@pytest.mark.parametrize("has_ended", [False, True])
def test_a_change_that_concerns_a_job_of_unknown_outlook_is_not_harmless(sqlite_store, has_ended):
    elsewhere = thing("ServiceAccount", "bot", namespace="other")
    record, _ = record_of_refusal(sqlite_store, UNKNOWN_REASON, limit_range("64"), elsewhere)
    if has_ended:
        objects = refused_job(UNKNOWN_REASON)
        record.write({"type": "DELETED", "object": objects[kind]} for kind in ("Job", "Workload"))

    changes = list_changes(record.cluster, with_harmless=True)

    assert [each.tested for each in changes.operations] == [False, True]
    assert any("cannot tell whether team/fit" in each for each in changes.notes)
