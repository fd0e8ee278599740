"""KAI's fair shares, and what forbids a reclaim. The saved clusters are those of a real KAI 0.17."""

import gzip
import json
import re
from fractions import Fraction

import pytest

from ganger.interpreting.quota.gang_queues import GangQueue
from ganger.interpreting.quota.kai import divide_among_siblings
from ganger.quota.gang_queues import kai_queues
from support.paths import DATA
from support.questions.asking import answer, case_of, codes

TRAIN = "Job/default/train"


def saved(name, **specs):
    """With other fields in the specs of Queues. `gpu` is merged into their figures for GPUs."""
    path = DATA / "saved_clusters" / "gangs" / f"kai-{name}.json.gz"
    items = json.loads(gzip.decompress(path.read_bytes()))["items"]
    for queue in (each for each in items if each["kind"] == "Queue"):
        spec = dict(specs.get(queue["metadata"]["name"], {}))
        queue["spec"]["resources"]["gpu"] |= spec.pop("gpu", {})
        queue["spec"] |= spec
    metadata = {"name": "ended", "namespace": "other", "uid": "ended"}  # so all namespaces were listed
    pod = {"metadata": metadata, "spec": {"containers": [{"name": "c"}]}, "status": {"phase": "Failed"}}
    return [*items, {"apiVersion": "v1", "kind": "Pod", **pod}]


@pytest.mark.parametrize(
    ("total", "wanted", "weights", "priorities", "expected"),
    [
        (15, (6, 6), (2, 2), (0, 0), (6, 6)),
        (8, (6, 6), (1, 3), (0, 0), (3, 5)),
        (11, (10, 10), (1, 4), (0, 0), (3, 8)),
        (11, (6, 6), (2, 2), (0, 0), (6, 5)),
        (4, (6, 6), (2, 2), (1, 2), (2, 2)),
        (6, (6, 6), (100, 1), (1, 2), (2, 4)),
    ],
)
def test_fair_shares_of_two_queues_match_the_upstream_tests_of_kai(
    total, wanted, weights, priorities, expected
):
    queues = [
        GangQueue(name, quota={"gpu": 2000}, weights={"gpu": Fraction(weight)}, priority=priority)
        for name, weight, priority in zip("ab", weights, priorities, strict=True)
    ]
    shares = divide_among_siblings(
        "gpu", total * 1000, queues, {"a": wanted[0] * 1000, "b": wanted[1] * 1000}
    )
    assert (shares["a"], shares["b"]) == (expected[0] * 1000, expected[1] * 1000)


def test_job_above_fair_share_gets_remedies_more_quota_or_fewer_pods():
    told = answer(saved("fair-share"), TRAIN, forks=20)
    assert codes(told)[0] == ("queue.noReclaim", "blocks")
    assert re.search("Queue research .* 24 gpu.*fair share .*16 of 32", told.findings[0].summary)
    tested = [each.change for each in told.would_help if each.proved]
    assert any("quota of Queue research from 8 to 24" in each for each in tested)
    assert any("parallelism of Job train from 3 to 2" in each for each in tested)


def test_dra_claimed_gpus_count_against_the_queue_limit():
    told = answer(saved("dra-over-limit"), TRAIN, forks=20)
    assert any("limit of Queue research from 8 to 16" in e.change for e in told.would_help if e.proved)


ENOUGH, NO_WEIGHT = {"gpu": {"quota": 24}}, {"gpu": {"overQuotaWeight": 0}}


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("specs", "status", "words"),
    [
        ({"research": ENOUGH, "org": {"reclaimMinRuntime": "1h"}}, "blocks", "reclaimMinRuntime protects"),
        ({"research": ENOUGH, "vision": {"preemptMinRuntime": "1h"}}, "unknown", "time-based fair share"),
        ({"research": NO_WEIGHT, "vision": NO_WEIGHT}, "unknown", "is 0 in all of research, vision"),
        ({"vision": {"parentQueue": "vision"}}, "unknown", "Queues vision form a cycle"),
        ({"vision": {"gpu": {"overQuotaWeight": -1}}}, "unknown", "Queue vision cannot be read"),
    ],
)
def test_no_reclaim_finding_names_min_runtime_or_why_it_is_unknown(specs, status, words):
    told = answer(saved("fair-share", **specs), TRAIN)
    assert words in told.findings[codes(told).index(("queue.noReclaim", status))].text


def test_fair_shares_exclude_cordoned_nodes():
    objects = saved("fair-share")
    next(each for each in objects if each["kind"] == "Node")["spec"] = {"unschedulable": True}
    with case_of(objects, TRAIN) as case:
        queues = kai_queues(case.state, case.manifests_at).queues
    assert [each.figures[0].fair_share for each in queues] == ["24", "12", "12"]
