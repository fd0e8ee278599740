"""Each kind of helpful change has the expected text, and starts the job when a user makes it."""

from collections.abc import Callable, Iterator
from itertools import count

import pytest
from hypothesis import HealthCheck, event, given, settings
from hypothesis import strategies as st

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.counterfactuals.would_help import HelpfulChanges
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.state.snapshots.codec import copy_state
from ganger.history.times.moments import Moment
from ganger.store.engine import Store, open_store
from ganger.whatif.remedy_simulation import RemedySimulator
from ganger.why.case.case import Case
from ganger.why.help_cache import HelpCache, HelpQuestion, url_names_of_changes
from ganger.why.question import findings_with_remedies
from support.objects.build import Manifest, composite, group, node, pod
from support.objects.strategies import priority_class
from support.objects.trees import group_with_pods, topology_constraint
from support.questions.remedies import help_for, starts_after
from support.running.live_cluster import Live
from support.suite.rounds import rounds

GANG = "PodGroup/default/trainer"
TAINT = {"key": "dedicated", "value": "gpu", "effect": "NoSchedule"}


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    opened = open_store(str(tmp_path_factory.mktemp("help") / "ganger.db"), create=True, durable=False)
    yield opened
    opened.close()


_streams = count()

Make = Callable[[Live], object]


def a_cluster(store: Store, make: Make) -> Live:
    """A new cluster on which `make` was done."""
    live = Live(store, f"c{next(_streams)}")
    make(live)
    return live


def offered(live: Live, subject: str, budget: SearchBudget | None = None) -> HelpfulChanges:
    kind, _, key = subject.partition("/")
    state = copy_state(live.cluster.state)
    return help_for(live.cluster, state, kind, key, now=live.clock.now(), budget=budget or SearchBudget())


def texts(help_: HelpfulChanges) -> list[str]:
    return [Audience().render(proved.phrase) for proved in help_.changes]


def gang(members: int, **spec: object) -> list[Manifest]:
    return [pod(f"trainer-{number}", group="trainer", **spec) for number in range(members)]  # type: ignore[arg-type]


def in_batches(*batches: list[Manifest]) -> Make:
    """Apply one batch after the other, each once all is at rest."""

    def make(live: Live) -> None:
        for batch in batches:
            live.apply(*batch).settle()

    return make


NOT_READY = {"key": "node.kubernetes.io/not-ready", "effect": "NoExecute"}
NEAR_LEADER = {
    "podAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": [
            {"labelSelector": {"matchLabels": {"role": "leader"}}, "topologyKey": "kubernetes.io/hostname"}
        ]
    }
}


def leaving(made: Manifest) -> Manifest:
    """A Pod that is being deleted, and that its finalizer keeps."""
    deletion = {"deletionTimestamp": "2026-01-01T00:00:00Z", "deletionGracePeriodSeconds": 30}
    return {**made, "metadata": {**made["metadata"], **deletion, "finalizers": ["example.com/hold"]}}


CASES = [
    pytest.param(
        in_batches([node("n1", gpu=8), group("trainer", 3), *gang(3, gpu=8)]),
        GANG,
        ["add 2 nodes like n1", "lower minCount to 1"],
        id="nodes and minCount",
    ),
    pytest.param(
        in_batches(
            [node("n1", gpu=8), node("n2", gpu=8, unschedulable=True), group("trainer", 2), *gang(2, gpu=8)]
        ),
        GANG,
        ["uncordon node n2 when its maintenance is over"],
        id="a cordon",
    ),
    pytest.param(
        in_batches(
            [node("n1", gpu=8), node("n2", gpu=8), pod("notebook", gpu=1, node="n2")],
            [group("trainer", 2), *gang(2, gpu=8)],
        ),
        GANG,
        ["add a node like n1", "delete Pod default/notebook"],
        id="a Pod on a node that is nearly free",
    ),
    pytest.param(
        in_batches([node("n1", gpu=8, taints=[NOT_READY]), node("n2", taints=[NOT_READY]), pod("a", gpu=8)]),
        "Pod/default/a",
        [
            "repair node n1",
            "add a node like n1",
        ],
        id="a node that is not ready",
    ),
    pytest.param(
        in_batches([pod("a", gpu=8, cpu="2", nodeSelector={"pool": "b200"})]),
        "Pod/default/a",
        ["add a node with 8 nvidia.com/gpu, 2 cpu labelled pool=b200"],
        id="no node to add another like it",
    ),
    pytest.param(
        in_batches([pod("a")]),
        "Pod/default/a",
        ["add a node"],
        id="a node for next to nothing",
    ),
    pytest.param(
        in_batches(
            [
                priority_class("train", 100),
                node("n1"),
                group("trainer", 2, priorityClassName="train"),
                pod("trainer-0", group="trainer", priorityClassName="train"),
                pod("trainer-1", group="trainer"),
            ]
        ),
        GANG,
        ["recreate Pod trainer-1 with priorityClassName train"],
        id="a member without the class of its group",
    ),
    pytest.param(
        in_batches(
            [
                node("n1"),
                group("trainer", 2),
                pod("trainer-9", group="trainer", node="n1", schedulerName="other"),
                *gang(2),
            ]
        ),
        GANG,
        ["delete Pod trainer-9, which runs"],
        id="a running member of another scheduler",
    ),
    pytest.param(
        in_batches(
            [
                priority_class("train", 100),
                node("n1"),
                composite("top", 2, priorityClassName="train"),
                *group_with_pods(
                    "one",
                    1,
                    [1],
                    parent="top",
                    priorityClassName="train",
                    pods={"priorityClassName": "train"},
                ),
                *group_with_pods("two", 1, [1], parent="top", pods={"priorityClassName": "train"}),
            ]
        ),
        "CompositePodGroup/default/top",
        ["recreate PodGroup default/two and its Pods with priorityClassName train"],
        id="a child group without the class of the root",
    ),
    pytest.param(
        in_batches(
            [
                *(node(f"n{number}", cpu="2", labels={"rack": "a"}) for number in (1, 2)),
                node("n3", cpu="2", labels={"rack": "a"}),
                group("trainer", 2, **topology_constraint("rack")),
                *gang(2, cpu="2"),
            ],
            [node("n2", cpu="2", labels={"rack": "b"})],
            [pod("trainer-2", cpu="2", group="trainer")],
        ),
        GANG,
        ["label node n2 rack=a"],
        id="members in two racks",
    ),
    pytest.param(
        in_batches(
            [node("n1"), group("trainer", 2), *gang(1), pod("v", group="trainer", schedulerName="other")]
        ),
        GANG,
        ["recreate Pod v with schedulerName default-scheduler", "lower minCount to 1"],
        id="a member that waits for another scheduler",
    ),
    pytest.param(
        in_batches(
            [
                priority_class("calm", 10, "Never"),
                node("n1", cpu="2"),
                pod("low", cpu="2", node="n1"),
                pod("a", cpu="2", priorityClassName="calm"),
            ]
        ),
        "Pod/default/a",
        [("create a PriorityClass with value 10 that may preempt, and use it in Pod a, and create it again")],
        id="leave to preempt",
    ),
    pytest.param(
        in_batches(
            [
                node("n1"),
                group("trainer", 3),
                *gang(2, affinity=NEAR_LEADER),
                pod("leader", group="trainer", labels={"role": "leader"}),
            ]
        ),
        GANG,
        [
            "lower minCount to 1",
            "recreate 2 Pods (trainer-0, trainer-1), so that the scheduler places the others first",
        ],
        id="the order of members",
    ),
    pytest.param(
        in_batches([node("n1"), group("trainer", 2), *gang(1), leaving(pod("trainer-1", group="trainer"))]),
        GANG,
        ["create 1 more Pod for PodGroup default/trainer", "lower minCount to 1"],
        id="a member that is being deleted",
    ),
    pytest.param(
        in_batches(
            [node("n1"), composite("top", 1), *group_with_pods("one", 1, [1], parent="top")],
            group_with_pods("two", 2, [1], parent="top"),
        ),
        "PodGroup/default/two",
        ["create 1 more Pod for PodGroup default/two", "lower minCount of PodGroup default/two to 1"],
        id="a late group of a tree that lacks members",
    ),
    pytest.param(
        in_batches([node("n1", gpu=8, taints=[TAINT]), pod("a", gpu=8)]),
        "Pod/default/a",
        ["add a toleration for dedicated=gpu:NoSchedule to Pod a"],
        id="a taint",
    ),
    pytest.param(
        in_batches([node("n1", gpu=8), node("n2", gpu=8), pod("a", gpu=8, nodeSelector={"disk": "ssd"})]),
        "Pod/default/a",
        ["label node n1 disk=ssd", "remove the nodeSelector from Pod a, and create it again"],
        id="a label that Pods select by",
    ),
    pytest.param(
        in_batches(
            [node("n1"), node("n2"), group("trainer", 2, **topology_constraint("rack")), *gang(2, cpu="6")]
        ),
        GANG,
        [
            "label nodes n1, n2 rack=a",
            "recreate PodGroup default/trainer and its Pods without its topology constraint (rack)",
        ],
        id="a label that divides nodes",
    ),
    pytest.param(
        in_batches(
            [node("n1", gpu=8), pod("b", gpu=2), pod("notebook", gpu=5)],
            [group("trainer", 1), *gang(1, gpu=4)],
        ),
        GANG,
        [
            "delete Pod default/notebook",
            (
                "create a PriorityClass with value 1, and use it in PodGroup default/trainer "
                "and all its members, and create them again"
            ),
        ],
        id="others and priority",
    ),
    pytest.param(
        in_batches(
            [priority_class("high", 100), node("n1", gpu=8), pod("notebook", gpu=8)],
            [pod("a", gpu=8)],
        ),
        "Pod/default/a",
        ["set a higher priority, such as PriorityClass high, in Pod a, and create it again"],
        id="an existing PriorityClass",
    ),
    pytest.param(
        in_batches(
            [
                node("n1"),
                pod("a", ports=[{"containerPort": 80, "hostPort": 80}]),
                pod("b", ports=[{"containerPort": 80, "hostPort": 80}]),
            ]
        ),
        "Pod/default/b",
        ["remove the host ports from Pod b, and create it again"],
        id="host ports",
    ),
    pytest.param(
        in_batches([node("n1"), group("trainer", 2), *gang(2, gates=["example.com/quota"])]),
        GANG,
        ["remove the scheduling gate example.com/quota from 2 Pods (trainer-0, trainer-1)"],
        id="gates",
    ),
    pytest.param(
        in_batches([node("n1"), group("trainer", 3), *gang(1)]),
        GANG,
        ["create 2 more Pods for PodGroup default/trainer", "lower minCount to 1"],
        id="members that are missing",
    ),
    pytest.param(
        in_batches([node("n1"), *gang(1)]),
        "Pod/default/trainer-0",
        ["create the missing PodGroup default/trainer, for example with minCount 1"],
        id="a group that is missing",
    ),
    pytest.param(
        in_batches([node("n1"), *group_with_pods("one", 1, [1], parent="top")]),
        "PodGroup/default/one",
        ["create the missing CompositePodGroup default/top, for example with the basic policy"],
        id="a parent that is missing",
    ),
    pytest.param(
        in_batches([node("n1"), composite("top", 2), *group_with_pods("one", 1, [1], parent="top")]),
        "CompositePodGroup/default/top",
        ["recreate the tree of CompositePodGroup default/top with minGroupCount of top lowered to 1"],
        id="a group of a tree that is missing",
    ),
    pytest.param(
        in_batches(
            [
                node("n1", cpu="3"),
                composite("top", 2),
                *group_with_pods("one", 1, [1, 1, 1], parent="top"),
                *group_with_pods("two", 1, [1], parent="top"),
            ]
        ),
        "CompositePodGroup/default/top",
        ["configure siblings: lean (each group gets its minimum before any group gets more)"],
        id="how siblings divide",
    ),
    pytest.param(
        in_batches([node("n1", gpu=8), group("trainer", 2), *gang(2, gpu=8, gates=["example.com/quota"])]),
        GANG,
        [
            (
                "remove the scheduling gate example.com/quota from 2 Pods (trainer-0, trainer-1), "
                "and add a node like n1"
            )
        ],
        id="a gate, and room beyond it",
    ),
    pytest.param(
        in_batches(
            [node("n1", gpu=8, taints=[TAINT, {"key": "slow", "effect": "NoSchedule"}]), pod("a", gpu=8)]
        ),
        "Pod/default/a",
        ["add tolerations for dedicated=gpu:NoSchedule, slow:NoSchedule to Pod a"],
        id="two taints of one node",
    ),
    pytest.param(
        in_batches(
            [
                node("n1", gpu=8, taints=[TAINT]),
                pod("notebook", gpu=5, tolerations=[{"operator": "Exists"}]),
                pod("train", gpu=1, tolerations=[{"operator": "Exists"}]),
            ],
            [group("trainer", 2), *gang(2, gpu=4)],
        ),
        GANG,
        [
            (
                "add a toleration for dedicated=gpu:NoSchedule to 2 Pods (trainer-0, trainer-1), "
                "and add a node like n1"
            ),
            (
                "add a toleration for dedicated=gpu:NoSchedule to 2 Pods (trainer-0, trainer-1), and "
                "delete Pod default/notebook, "
                "Pod default/train"
            ),
        ],
        id="a taint, and room behind it",
    ),
    pytest.param(
        in_batches(
            [
                node("n1", gpu=8, taints=[TAINT]),
                pod("a", gpu=16, affinity=NEAR_LEADER, tolerations=[{"operator": "Exists"}]),
            ]
        ),
        "Pod/default/a",
        [
            (
                "remove the required pod affinity from Pod a, and create it again, "
                "and add a node like n1, but with 16 nvidia.com/gpu"
            ),
            (
                "remove the required pod affinity from Pod a, and create it again, "
                "and lower the request for nvidia.com/gpu from 16 to 8 in Pod a, and create it again"
            ),
        ],
        id="two changes of one Pod",
    ),
]


@pytest.mark.slow(one_in=9)
@pytest.mark.parametrize(("make", "subject", "expected"), CASES)
def test_expected_remedies_are_offered_and_each_starts_the_job(
    store: Store, make: Make, subject: str, expected: list[str]
) -> None:
    live = a_cluster(store, make)
    before = live.position
    help_ = offered(live, subject)
    said = texts(help_)
    assert [text for text in said if text in expected] == expected, said
    assert not help_.is_incomplete
    assert live.position == before
    kind, _, key = subject.partition("/")
    for proved in help_.changes:
        again = a_cluster(store, make)
        assert starts_after(again.cluster, again.clock, kind, key, proved), Audience().render(proved.phrase)


@pytest.mark.slow(one_in=31, ci_one_in=3)
@pytest.mark.parametrize("past", [False, True], ids=["now", "past"])
@pytest.mark.parametrize(("make", "subject"), [pytest.param(*case.values[:2], id=case.id) for case in CASES])
def test_trial_of_each_proved_remedy_starts_job_now_and_in_the_past(
    store: Store, make: Make, subject: str, past: bool
) -> None:
    live = a_cluster(store, make)
    kind, _, key = subject.partition("/")
    question = HelpQuestion(kind_named(kind), key, Moment(live.position, live.clock.now()) if past else None)
    if past:
        live.wait(60).apply(priority_class("later", 7))
    kept = HelpCache(live.cluster)
    changes = [
        each
        for each in kept.explain_with_remedies(question, lambda: False).explanation.would_help
        if each.proved
    ]
    assert changes
    for change, name in zip(changes, url_names_of_changes(changes), strict=True):
        tried = RemedySimulator(kept).simulate_remedy(question, name, lambda: False)
        assert (tried.change, tried.complete, tried.start_without) == (change, True, None)
        assert tried.start_with is not None, change.change
        assert tried.apply or tried.delete or tried.configuration


@pytest.mark.parametrize("change", ["lowerRequest", "dropConstraint", "raisePriority"])
def test_change_is_not_offered_if_recreating_pods_alone_would_help(store: Store, change: str) -> None:
    live = a_cluster(
        store,
        in_batches(
            [
                node("n1", cpu="4"),
                node("n2", cpu="6", gpu=1),
                group("trainer", 2),
                pod("head", group="trainer", cpu="2"),
                pod("worker", group="trainer", cpu="5", gpu=1),
            ]
        ),
    )
    offered_kinds = [proved.kind.json_name for proved in offered(live, GANG).changes]
    assert "reorder" in offered_kinds
    assert change not in offered_kinds


@pytest.mark.parametrize(
    ("make", "subject"),
    [
        pytest.param(in_batches([node("n1"), pod("a")]), "Pod/default/a", id="it runs"),
        pytest.param(
            lambda live: live.apply(node("n1"), pod("a")), "Pod/default/a", id="it will start anyway"
        ),
        pytest.param(in_batches([node("n1")]), "Node/n1", id="nothing that is placed"),
    ],
)
def test_no_remedy_for_node_or_for_pod_that_runs_or_will_start(
    store: Store, make: Make, subject: str
) -> None:
    assert offered(a_cluster(store, make), subject) == HelpfulChanges()


def test_raise_priority_remedy_lists_pods_it_would_evict(store: Store) -> None:
    live = a_cluster(store, in_batches([node("n1", gpu=8), pod("notebook", gpu=8)], [pod("a", gpu=8)]))
    raised = offered(live, "Pod/default/a").changes[-1]
    assert (raised.kind.json_name, raised.evicts) == ("raisePriority", ("default/notebook",))


def test_remedies_are_offered_although_blocking_pod_will_end_later(store: Store) -> None:
    ends = pod("short", gpu=8, annotations={"ganger.dev/run-seconds": "60"})
    live = a_cluster(
        store, lambda live: live.apply(node("n1", gpu=8), ends).wait(5).apply(pod("a", gpu=8)).wait(5)
    )
    assert offered(live, "Pod/default/a").changes
    assert live.wait(120).cluster.state.pods["default/a"].node == "n1"


@pytest.mark.parametrize("decisions", [0, 3, 4])
def test_cut_off_search_returns_prefix_of_full_remedy_list(store: Store, decisions: int) -> None:
    live = a_cluster(store, in_batches([node("n1", gpu=8), group("trainer", 3), *gang(3, gpu=8)]))
    whole = offered(live, GANG)
    part = offered(live, GANG, SearchBudget(decisions))
    assert part.is_incomplete
    assert len(part.changes) < len(whole.changes)
    assert texts(part) == texts(whole)[: len(part.changes)]


def test_stop_callback_aborts_remedy_search(store: Store) -> None:
    live = a_cluster(store, in_batches([node("n1", gpu=8), group("trainer", 3), *gang(3, gpu=8)]))
    found = offered(live, GANG, SearchBudget(stop=lambda: True))
    assert (found.changes, found.not_tried[0]) == ((), "more nodes")


@st.composite
def crowded(draw: st.DrawFn) -> list[list[Manifest]]:
    """Generate the Pods that run first, and a gang that comes later."""
    priorities = st.sampled_from([{}, {"priorityClassName": "high"}])
    gates = st.sampled_from([(), (), ("example.com/quota",)])
    first = [
        priority_class("high", 100),
        *(
            node(
                f"n{number}",
                cpu=draw(st.sampled_from(["2", "4"])),
                unschedulable=draw(st.booleans()),
                taints=draw(st.sampled_from([(), (TAINT,)])),
                labels={"rack": draw(st.sampled_from("ab"))},
            )
            for number in range(draw(st.integers(1, 3)))
        ),
        *(
            pod(f"p{number}", cpu=draw(st.sampled_from([1000, 2000])), **draw(priorities))
            for number in range(draw(st.integers(0, 3)))
        ),
    ]
    size, rank = draw(st.integers(1, 3)), draw(priorities)
    constraint = draw(st.sampled_from([{}, topology_constraint("rack")]))
    later = [
        group("trainer", draw(st.integers(1, 4)), **constraint, **rank),
        *(
            pod(
                f"trainer-{number}",
                cpu=draw(st.sampled_from([1000, 2000, 3000])),
                group="trainer",
                gates=draw(gates),
                **rank,
            )
            for number in range(size)
        ),
    ]
    return [first, later]


@pytest.mark.slow
@settings(
    max_examples=rounds(6, full=100),
    suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow],
)
@given(batches=crowded())
def test_every_proved_remedy_without_rivals_starts_gang_in_random_cluster(
    store: Store, batches: list[list[Manifest]]
) -> None:
    make = in_batches(*batches)
    live = a_cluster(store, make)
    case = Case(live.cluster, copy_state(live.cluster.state), live.clock.now(), Ref.parse(GANG))
    remedies = findings_with_remedies(case, SearchBudget(None)).remedies
    changes = [each for each in remedies if each.proved and each.edits and not each.rivals]
    event(f"{len(changes)} changes")
    for proved in changes:
        again = a_cluster(store, make)
        assert starts_after(again.cluster, again.clock, "PodGroup", "default/trainer", proved), (
            Audience().render(proved.phrase)
        )
