"""Which changes are joined into one operation."""

from itertools import count, pairwise

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.times import SECOND
from ganger.interpreting.describing.operation_words import describe_operation
from ganger.interpreting.describing.operations import join_changes, pool_of
from ganger.interpreting.describing.recoveries import READY, with_recoveries_applied
from ganger.interpreting.findings.changes import Action, Change, FieldChange, Operation
from support.suite.rounds import rounds

MINUTE = 60 * SECOND
GPUS = ("status", "allocatable", "gpu")
CORDON = FieldChange(("spec", "unschedulable"), None, True)
FAILURE = FieldChange(("status", "conditions", READY, "status"), "True", "False")
LABEL = FieldChange(("metadata", "labels", "driver"), "535", "550")
DELETION = None
TASKS = [(CORDON, FAILURE, DELETION), (FAILURE, DELETION), (LABEL,), (FieldChange(GPUS, "8", "7"),)]


def change(node, minute, field, writer=None, pool=""):
    return Change(
        action=Action.UPDATED if field else Action.DELETED,
        kind="Node",
        ref=Ref("Node", "", f"n{node}"),
        position=minute,
        at=minute * MINUTE,
        writer=writer,
        fields=(field,) if field else (),
        pool=pool,
    )


@st.composite
def planned_work(draw):
    """Draw the operations of people who work at the same time, and who repeat a task after a break."""
    people = st.tuples(st.sampled_from(TASKS), st.sampled_from(["ada", "mei"]), st.sampled_from("ab"))
    nodes = count()
    planned = []
    for task, writer, pool in draw(st.lists(people, unique=True, min_size=2, max_size=6)):
        minute = 0
        for pauses in draw(st.lists(st.lists(st.integers(0, 59), min_size=1, max_size=4), max_size=2)):
            minute += 60
            changes = []
            for pause, node in zip(pauses, nodes, strict=False):
                minute += pause
                for field in task:
                    minute += 1
                    changes.append(change(node, minute, field, field and writer, pool))
            planned.append(Operation(tuple(changes), writer))
    return planned


@settings(max_examples=rounds(30, full=1000))
@given(planned_work())
def test_planned_operations_are_found_in_their_mixed_changes(planned):
    joined = join_changes(each for operation in planned for each in operation.changes)

    assert len(joined) == len(planned)
    assert set(joined) == set(planned)


@settings(max_examples=rounds(30, full=1000))
@given(
    st.lists(
        st.tuples(
            st.integers(0, 3),
            st.integers(1, 100) | st.integers(1, 3000),
            st.sampled_from([CORDON, FAILURE, DELETION, *(replace(LABEL, after=each) for each in "abc")]),
            st.sampled_from([None, "ada", "mei"]),
        ),
        unique=True,
    )
)
def test_any_changes_are_divided_into_operations_of_a_day_that_have_words(rows):
    changes = [change(*row) for row in rows]

    joined = join_changes(changes)

    assert sorted(id(each) for operation in joined for each in operation.changes) == sorted(map(id, changes))
    for operation in joined:
        assert operation.changes[-1].at - operation.changes[0].at <= 24 * 60 * MINUTE
        nodes = len({each.ref for each in operation.changes})
        assert describe_operation(operation)[0].startswith(f"{nodes} nodes " if nodes > 1 else "node n")


@settings(max_examples=rounds(50, full=2000))
@given(st.lists(st.integers(0, 4), min_size=4, max_size=12), st.sampled_from([1, 90]))
@example([0, 2, 1, 0], 1)
@example([1, 2, 0, 1], 1)
def test_loss_is_taken_back_when_the_old_amount_is_first_reached(amounts, minutes):
    fields = [FieldChange(GPUS, before, after) for before, after in pairwise(amounts) if before != after]
    changes = [change(0, index * minutes, field) for index, field in enumerate(fields, start=1)]

    ends = {each.at: each.taken_back for each in with_recoveries_applied(changes)}

    for index, field in enumerate(fields):
        if field.after < field.before:
            recoveries = (each.at for each in changes[index:] if each.fields[0].after >= field.before)
            assert ends[changes[index].at] == next(recoveries, None)


def test_unknown_writer_goes_with_the_last_known_writer():
    writers = [None, "ada", None, "mei", None, "ada"]
    joined = join_changes(change(index, index, LABEL, writer) for index, writer in enumerate(writers))

    positions = {operation.writer: [each.position for each in operation.changes] for operation in joined}
    assert positions == {"ada": [0, 1, 2, 5], "mei": [3, 4]}


def test_steady_changes_are_cut_after_a_day():
    joined = join_changes(change(index, index * 30, LABEL) for index in range(60))

    assert [len(each.changes) for each in joined] == [49, 11]


def test_difference_from_the_last_run_names_its_job():
    more = change(0, 1, FieldChange(("resources", "requests", "cpu"), "4", "128"))
    more = replace(more, action=Action.RESUBMITTED, kind="Job", ref=Ref("Job", "lab", "fit"))
    words = describe_operation(Operation((more,)))

    assert Audience().render(words) == "Job lab/fit was changed: its last run requested 4 cpu, this one 128"
    assert Audience.for_tenant("shop").render(words) == "a Job in another namespace was changed"


@pytest.mark.parametrize(
    "key", ["pool", "karpenter.sh/nodepool", "eks.amazonaws.com/nodegroup", "cloud.google.com/gke-nodepool"]
)
def test_label_of_a_pool_comes_before_that_of_the_hardware(key):
    assert pool_of({"node.kubernetes.io/instance-type": "p5", "a/spool": "x", key: "a"}) == f"{key}=a"
