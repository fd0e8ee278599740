"""The quota model predicts Kueue's decision about a Workload, and its reason."""

import pytest

from ganger.domain.kube.node_selectors import SelectorTerm, equals_requirement
from ganger.domain.kube.taints import Taint
from ganger.interpreting.quota.answers import BindingLimit, ProtectedWorkloads, QueueStop, QuotaEviction
from ganger.interpreting.quota.cycles import run_until_settled
from ganger.interpreting.quota.objects import Cohort, PairQuota, QuotaNode, ResourceFlavor
from support.objects.quota_trees import GPU, objects, predict_admission, queue, running, waiting

TRAIN = waiting("train", "a", 4, created_us=50)
STRICT = {"queueing_strategy": "StrictFIFO"}


@pytest.mark.parametrize(
    ("given", "outcome", "stop"),
    [
        (objects(queue("a", 4), unread={"Cohort"}), "unknown", QueueStop("unread", "Cohort", "all")),
        (objects(), "waits", QueueStop("missing", "LocalQueue", "team/a")),
        (objects(unread={"LocalQueue"}), "unknown", QueueStop("unread", "LocalQueue", "team/a")),
        (objects(queue("a", 4, flavors=["t4"])), "waits", QueueStop("missing", "ResourceFlavor", "t4")),
        (
            objects(queue("a", 4, flavors=["t4"]), unread={"ResourceFlavor"}),
            "unknown",
            QueueStop("unread", "ResourceFlavor", "t4"),
        ),
        (
            objects(queue("a", 4, checks={"c": ()}), checks={"c": False}),
            "waits",
            QueueStop("checkInactive", "AdmissionCheck", "c"),
        ),
        (
            objects(queue("a", 4, stop_policy="Hold")),
            "waits",
            QueueStop("held", "ClusterQueue", "a", "spec.stopPolicy", "Hold"),
        ),
        (
            objects(queue("a", 4, namespace_selector=None)),
            "waits",
            QueueStop("namespaceNotSelected", "ClusterQueue", "a", "spec.namespaceSelector"),
        ),
        (
            objects(queue("a", 4, namespace_selector=(equals_requirement("k", "v"),))),
            "unknown",
            QueueStop("unread", "Namespace", "team"),
        ),
        (
            objects(queue("a", 4, queueing_strategy="LIFO")),
            "unknown",
            QueueStop("unknownPolicy", "ClusterQueue", "a", "spec.queueingStrategy", "LIFO"),
        ),
        (
            objects(queue("a", 4, "x"), Cohort(name="x", parent="y"), Cohort(name="y", parent="x")),
            "unknown",
            QueueStop("cycle", "Cohort", "x", "spec.parentName", "x > y > x"),
        ),
    ],
    ids=lambda value: getattr(value, "cause", ""),
)
def test_admit_names_queue_object_that_blocks_or_prevents_prediction(given, outcome, stop):
    answer = predict_admission(given, TRAIN)
    assert (answer.outcome, answer.stops) == (outcome, (stop,))


@pytest.mark.parametrize(("until", "outcome"), [(101, "waits"), (100, "admitted")])
def test_workload_is_admitted_only_once_its_requeue_time_is_reached(until, outcome):
    assert (
        predict_admission(objects(queue("a", 4)), waiting("train", "a", 4, requeue_at_us=until)).outcome
        == outcome
    )


@pytest.mark.parametrize(
    ("things", "limit"),
    [
        (
            [queue("a", 2, borrow=1), queue("b", 8)],
            BindingLimit(QuotaNode("ClusterQueue", "a"), "borrowingLimit", 1),
        ),
        ([queue("a", 2), queue("b", 8, lend=1)], BindingLimit(QuotaNode("Cohort", "all"), "nominalQuota", 3)),
        (
            [
                queue("a", 2, "x"),
                queue("b", 8),
                Cohort(name="x", parent="all", quotas={GPU: PairQuota(0, 1)}),
            ],
            BindingLimit(QuotaNode("Cohort", "x"), "borrowingLimit", 1),
        ),
    ],
)
def test_admit_names_the_quota_limit_that_caps_the_workload(things, limit):
    (resource,) = predict_admission(objects(*things), TRAIN).grades[0].resources
    assert (resource.most, resource.limit) == (3, limit)


@pytest.mark.parametrize(
    ("own", "other", "rule"),
    [
        (queue("a", 4), queue("b", 2), "reclaimWithinCohort"),
        (queue("a", 4, reclaim_within_cohort="LowerPriority"), queue("b", 2), "priority"),
        (queue("a", 4, reclaim_within_cohort="Any"), queue("b", 2, stop_policy="Hold"), "stopped"),
        (queue("a", 3, reclaim_within_cohort="Any"), queue("b", 2), "mustBorrow"),
        (queue("a", 3, reclaim_within_cohort="LowerPriority"), queue("b", 2), "mustBorrow"),
        (queue("a", 2, reclaim_within_cohort="Any"), queue("b", 4), "withinQuota"),
    ],
)
def test_admit_names_rule_that_protects_quota_user_from_preemption(own, other, rule):
    answer = predict_admission(objects(own, other, running("old", "b", 4)), TRAIN)
    assert answer.grades[0].resources[0].protected == (ProtectedWorkloads(rule, "b", ("team/old",)),)


@pytest.mark.parametrize(
    ("flavor", "pod_set", "out"),
    [
        ({"node_taints": (Taint("spot", "", "NoSchedule"),)}, {}, "taint"),
        ({"node_labels": {"zone": "a"}}, {"node_selector": {"zone": "b"}}, "nodeSelector"),
        (
            {"node_labels": {"zone": "a"}},
            {"affinity": (SelectorTerm((equals_requirement("zone", "b"),), ()),)},
            "nodeAffinity",
        ),
        ({"topology": "racks"}, {}, "topology"),
    ],
)
def test_admit_skips_ineligible_flavor_and_assigns_the_next(flavor, pod_set, out):
    given = objects(queue("a", 4, flavors=["h100", "a100"]), ResourceFlavor(name="h100", **flavor))
    answer = predict_admission(given, waiting("train", "a", 4, pod_set=pod_set))
    assert (answer.grades[0].out, answer.flavors) == (out, {"main": {"gpu": "a100"}})


def test_oversized_head_blocks_later_workloads_only_under_strict_fifo():
    huge = waiting("huge", "a", 9)
    assert predict_admission(objects(queue("a", 4, **STRICT), huge), TRAIN).ahead == "team/huge"
    assert predict_admission(objects(queue("a", 4), huge), TRAIN).outcome == "admitted"


def test_strict_fifo_head_without_victims_blocks_borrower_in_cohort():
    given = objects(queue("a", 0), queue("b", 8, **STRICT), running("old", "b", 4), waiting("next", "b", 8))
    assert predict_admission(given, TRAIN).blocked_by == ("team/next",)


def test_an_older_workload_gets_the_quota_first():
    answer = predict_admission(objects(queue("a", 4), waiting("older", "a", 2)), TRAIN)
    assert (answer.outcome, answer.blocked_by) == ("waits", ("team/older",))


def test_partial_admission_admits_largest_pod_count_that_fits():
    answer = predict_admission(objects(queue("a", 5)), waiting("train", "a", 9, pod_set={"min_count": 2}))
    assert answer.counts == {"main": 5}


def test_admit_lists_only_admission_checks_that_apply_to_chosen_flavor():
    given = objects(queue("a", 4, checks={"x": (), "y": ("a100",)}), checks={"x": True, "y": True})
    assert predict_admission(given, TRAIN).checks == ("x",)


def test_admit_uses_callback_to_decide_topology_fit_and_victims():
    given = objects(
        queue("a", 8, within_cluster_queue="LowerPriority"),
        ResourceFlavor(name="h100", topology="racks"),
        running("in-the-way", "a", 1, priority=-1),
        running("elsewhere", "a", 1, priority=-2),
    )
    answer = predict_admission(
        given, TRAIN, lambda asked: asked.emptied or "team/in-the-way" in asked.without
    )
    assert [victim.workload for victim in answer.victims] == ["team/in-the-way"]
    assert predict_admission(given, TRAIN, lambda _: False).no_topology
    assert predict_admission(given, TRAIN).outcome == "unknown"


def test_settle_lists_evicted_workloads_with_reason_and_preemptor():
    given = objects(
        queue("a", 4, reclaim_within_cohort="Any"),
        queue("b", 0),
        queue("c", 1, None, stop_policy="HoldAndDrain"),
        running("borrower", "b", 4),
        running("drained", "c", 1),
        TRAIN,
    )
    settled = run_until_settled(given)
    assert settled.evicted == (
        QuotaEviction("team/drained", "ClusterQueueStopped"),
        QuotaEviction("team/borrower", "InCohortReclamation", "team/train"),
    )
    assert (list(settled.admitted), settled.at_rest) == (["team/train"], True)
    assert run_until_settled(settled.objects).admitted == {}


def test_step_limit_leaves_outcome_of_remaining_workloads_unknown(monkeypatch):
    monkeypatch.setattr("ganger.interpreting.quota.cycles.MOST_STEPS", 0)
    given = objects(queue("a", 8), waiting("first", "a", 4, created_us=1), TRAIN)
    stops = (QueueStop("cutOff", "ClusterQueue", "a"),)
    settled = run_until_settled(given)
    assert (list(settled.admitted), settled.unknown) == (["team/first"], {"team/train": stops})
    assert (predict_admission(given, TRAIN).outcome, predict_admission(given, TRAIN).stops) == (
        "unknown",
        stops,
    )
