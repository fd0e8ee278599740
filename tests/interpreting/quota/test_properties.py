"""Properties of admission in any tree of ClusterQueues and Cohorts."""

from fractions import Fraction

from hypothesis import given
from hypothesis import strategies as st
from msgspec import structs

from ganger.interpreting.quota.admission import AdmissionPredictor
from ganger.interpreting.quota.backlog import QueueBacklog
from ganger.interpreting.quota.bids import compute_flavors_and_victims
from ganger.interpreting.quota.cycles import run_until_settled
from ganger.interpreting.quota.draft import QuotaDraft
from ganger.interpreting.quota.objects import Cohort, PairQuota
from ganger.interpreting.quota.tree import QuotaTree
from support.objects.quota_trees import GPU, objects, predict_admission, queue, waiting


@st.composite
def trees(draw):
    """Queues that have admitted what they could, and Workloads that have just come."""
    random = draw(st.randoms(use_true_random=True))
    pick = random.choice

    def limit():
        return pick([None, None, 0, 2, 5])

    def workloads(prefix, count):
        return [
            waiting(
                f"{prefix}{n}",
                pick(queues).name,
                pick([1, 2, 3, 6]),
                priority=pick([0, 0, 1, 2]),
                created_us=pick([0, 1, 2]),
                pod_set={"min_count": pick([None, None, 1])},
            )
            for n in range(count)
        ]

    cohorts = [Cohort(name="c0", quotas={GPU: PairQuota(pick([0, 2]))})]
    for n in range(1, pick([1, 2, 4])):
        quota = PairQuota(pick([0, 2]), limit(), limit())
        cohorts.append(Cohort(name=f"c{n}", parent=pick(cohorts).name, quotas={GPU: quota}))
    queues = [
        queue(
            f"q{n}",
            pick([0, 2, 4, 6]),
            pick(cohorts).name,
            borrow=limit(),
            lend=limit(),
            flavors=pick([["h100"], ["h100"], ["a100", "h100"]]),
            weight=pick([Fraction(0), Fraction(1, 2), Fraction(1), Fraction(1)]),
            queueing_strategy=pick(["BestEffortFIFO", "BestEffortFIFO", "StrictFIFO"]),
            when_can_borrow=pick(["MayStopSearch", "TryNextFlavor"]),
            when_can_preempt=pick(["MayStopSearch", "TryNextFlavor"]),
            within_cluster_queue=pick(["Never", "LowerPriority", "LowerOrNewerEqualPriority"]),
            reclaim_within_cohort=pick(["Never", "LowerPriority", "Any"]),
            borrow_within_cohort=pick(["Never", "LowerPriority"]),
        )
        for n in range(pick([2, 3, 5]))
    ]
    before = run_until_settled(
        objects(*cohorts, *queues, *workloads("old", 14), fair_sharing=pick([False, True]))
    ).objects
    holders = {key: one for key, one in before.workloads.items() if one.reservation}
    return structs.replace(before, workloads=holders, now_us=1000), workloads("new", 6)


def with_workloads(before, new):
    return structs.replace(before, workloads={**before.workloads, **{one.key: one for one in new}})


def is_within_limits(tree):
    """By the definition of the limits, without `free`."""
    return all(
        limit is None or tree.used(node, pair) <= tree.subtree_quota(node, pair) + limit
        for node in tree.nodes
        for pair in tree.flavor_resources(node)
        for limit in [tree.quota(node, pair).borrowing_limit if tree.parent(node) else 0]
    )


def tree_after(before, answer, gone):
    """The tree with the admission, and without the Workloads `gone`."""
    staying = {key: one for key, one in before.workloads.items() if key not in gone}
    tree = QuotaTree(structs.replace(before, workloads=staying))
    tree.add_usage(before.cluster_queues[answer.cluster_queue].node, answer.usage)
    return tree


@given(trees())
def test_no_admission_exceeds_quota_or_borrowing_limit(drawn):
    before, new = drawn
    assert is_within_limits(QuotaTree(run_until_settled(with_workloads(before, new)).objects))
    for workload in new:
        answer = predict_admission(before, workload)
        assert is_within_limits(tree_after(before, answer, {victim.workload for victim in answer.victims}))


@given(trees())
def test_every_preemption_victim_is_needed_for_the_admission(drawn):
    before, new = drawn
    for workload in new:
        answer = predict_admission(before, workload)
        gone = {victim.workload for victim in answer.victims}
        node = before.cluster_queues[answer.cluster_queue].node
        # Without fair sharing, Kueue may take a victim more so that the preemptor need not borrow.
        avoids_borrowing = not before.fair_sharing and not tree_after(before, answer, gone).borrows_any(
            node, answer.usage
        )
        for spared in gone:
            tree = tree_after(before, answer, gone - {spared})
            assert not is_within_limits(tree) or (avoids_borrowing and tree.borrows_any(node, answer.usage))


@given(trees(), st.randoms(use_true_random=True))
def test_admit_and_settle_do_not_depend_on_order_of_objects(drawn, random):
    whole = with_workloads(*drawn)
    fields = ("flavors", "cluster_queues", "cohorts", "local_queues", "workloads")
    items = {name: list(getattr(whole, name).items()) for name in fields}
    shuffled = structs.replace(
        whole, **{name: dict(random.sample(one, len(one))) for name, one in items.items()}
    )
    assert run_until_settled(shuffled) == run_until_settled(whole)
    assert [predict_admission(shuffled, one) for one in drawn[1]] == [
        predict_admission(whole, one) for one in drawn[1]
    ]


@given(trees())
def test_predictions_do_not_mutate_a_passed_quota_tree(drawn):
    whole = with_workloads(*drawn)
    tree = QuotaTree(whole)
    assert [predict_admission(whole, one, tree=tree) for one in drawn[1]] == [
        predict_admission(whole, one) for one in drawn[1]
    ]


@given(trees())
def test_queue_backlog_never_skips_workload_that_could_get_quota(drawn):
    before, new = drawn
    draft = QuotaDraft(QuotaTree(before), None)
    lowest = min((one.priority for one in before.workloads.values()), default=0)
    for workload in new:
        whole = structs.replace(
            workload, pod_sets=tuple(structs.replace(one, min_count=None) for one in workload.pod_sets)
        )
        for one in before.cluster_queues.values():
            backlog = QueueBacklog(draft.tree, one)
            backlog.add(whole)
            assert (
                backlog.head(lowest) is whole or not compute_flavors_and_victims(draft, whole, one).succeeds
            )


@given(trees(), st.randoms(use_true_random=True))
def test_cached_admissions_match_separate_admit_call_per_workload(drawn, random):
    before, new = drawn
    twins = [structs.replace(one, name=f"{one.name}-twin", created_us=random.randrange(4)) for one in new]
    every = with_workloads(before, [*new, *twins[:4]])  # two twins are not stored
    shared, asked = AdmissionPredictor(QuotaTree(every), None), [*every.workloads.values(), *twins[4:]]
    random.shuffle(asked)
    assert [shared.predict(one) for one in asked] == [predict_admission(every, one) for one in asked]
