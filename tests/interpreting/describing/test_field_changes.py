"""The fields that a change touches, their words, and their undoing."""

from copy import deepcopy

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.domain.kube.phrase import Audience, Ref
from ganger.interpreting.describing.change_words import describe_fields
from ganger.interpreting.describing.field_changes import changed_fields, undo_field, value_at
from ganger.interpreting.describing.operation_words import describe_operation
from ganger.interpreting.describing.operations import join_changes
from ganger.interpreting.findings.changes import Action, Change, FieldChange
from support.suite.rounds import rounds

QUEUE = "ClusterQueue.kueue.x-k8s.io"
TAINT = {"key": "repair", "effect": "NoExecute"}


def _labels(**labels):
    return {"metadata": {"labels": labels}}


def _spec(**spec):
    return {"spec": spec}


def _ready(status, heartbeat):
    return {"status": {"conditions": [{"type": "Ready", "status": status, "lastHeartbeatTime": heartbeat}]}}


def _cpu(amount):
    return {"status": {"allocatable": {"cpu": amount}, "capacity": {"cpu": amount}}}


def _queue(**quotas):
    flavors = [
        {"name": name, "resources": [{"name": "cpu", "nominalQuota": quota}]}
        for name, quota in quotas.items()
    ]
    return _spec(resourceGroups=[{"coveredResources": ["cpu"], "flavors": flavors}])


@pytest.mark.parametrize(
    ("kind", "before", "after", "expected"),
    [
        ("Node", _labels(pool="train"), _labels(pool="serving"), "went from pool=train to pool=serving"),
        ("Node", _labels(pool="train"), {}, "lost the label pool=train"),
        ("Node", _labels(size="1k"), _labels(size="1000"), "went from size=1k to size=1000"),
        ("Node", {}, _spec(unschedulable=True), "was cordoned"),
        ("Node", {}, _spec(unschedulable=False, taints=[]), ""),
        ("Node", {}, _spec(taints=[TAINT]), "got the taint repair:NoExecute"),
        ("Node", _spec(taints=[TAINT]), _spec(taints=[TAINT | {"timeAdded": "now"}]), ""),
        ("Node", _ready("True", "1"), _ready("True", "2"), ""),
        ("Node", _ready("True", "1"), _ready("False", "2"), "became NotReady"),
        ("Node", _cpu("8"), _cpu("7"), "went from 8 to 7 allocatable cpu"),
        ("Node", _cpu("8"), _cpu("8000m"), ""),
        ("ResourceQuota", {}, {"status": {"used": {"cpu": "1"}}}, ""),
        ("ResourceQuota", {}, _spec(hard={"cpu": "4"}), "got a limit of 4 cpu"),
        (QUEUE, _queue(a=8, b=8), _queue(a="8", b=4), "went from a nominalQuota of 8 to 4 cpu in flavor b"),
        (QUEUE, _queue(a=8, b=8), _queue(b=8), "lost the flavor a"),
        (QUEUE, _spec(namespaceSelector={}), {}, "lost spec.namespaceSelector, which was {}"),
        (QUEUE, {}, _spec(stopPolicy="Hold"), "got spec.stopPolicy: Hold"),
        ("Pod", _spec(schedulingGates=[{"name": "quota"}]), {}, "lost the scheduling gate quota"),
        ("PriorityClass", {"value": 0}, {"value": 5}, "changed value from 0 to 5"),
    ],
)
def test_an_update_is_described_by_its_fields(kind, before, after, expected):
    assert describe_fields(kind, changed_fields(kind, before, after)) == expected


def _struct(required=None, **optional):
    return st.fixed_dictionaries(required or {}, optional=optional)


def _named_list(**fields):
    items = _struct({"name": st.sampled_from("abcd")}, **fields)
    return st.lists(items, min_size=1, max_size=4, unique_by=lambda item: item["name"])


_NUMBERS = st.sampled_from("012")
_MAPS = st.dictionaries(st.sampled_from("xyz"), _NUMBERS, min_size=1)
_GROUPS = _struct({"flavors": _named_list(resources=_named_list(nominalQuota=_NUMBERS))})
_SPECS = _struct(
    {"containers": _named_list(resources=_struct({"requests": _MAPS}))},
    namespaceSelector=_struct(matchLabels=_MAPS),
    policy=_struct(basic=_struct(), gang=_struct({"minCount": _NUMBERS})),
    resourceGroups=st.lists(_GROUPS, min_size=1, max_size=2),
    rules=st.lists(_struct(name=_NUMBERS, type=_NUMBERS), min_size=1, max_size=3),
)
_OBJECTS = _struct({"metadata": _struct(labels=_MAPS), "spec": _SPECS})


@pytest.mark.slow
@settings(max_examples=rounds(50, full=1000))
@given(_OBJECTS, _OBJECTS, st.data())
def test_undoing_all_fields_in_any_order_gives_the_old_object(before, after, data):
    undone = deepcopy(after)
    for field in data.draw(st.permutations(changed_fields(QUEUE, before, after))):
        assert value_at(undone, field.path) == field.after
        undo_field(undone, field)
        assert value_at(undone, field.path) == field.before
    assert undone == before


def test_undoing_a_field_does_not_bring_back_a_part_of_its_removed_item():
    (lowered,) = changed_fields(QUEUE, _queue(a=8, b=8), _queue(a=4, b=8))
    queue = _queue(b=8)
    undo_field(queue, lowered)
    assert queue == _queue(b=8)


def _change(action, subject, *fields, **details):
    ref = Ref.parse(subject)
    return Change(action=action, kind=ref.kind, ref=ref, position=1, at=0, fields=fields, **details)


def test_equal_changes_share_a_sentence_and_other_namespaces_are_hidden():
    cordon = FieldChange(("spec", "unschedulable"), None, True)
    changes = [
        *(_change(Action.UPDATED, f"Node/n{number}", cordon) for number in (9, 10, 11)),
        _change(Action.DELETED, "Node/n1"),
        _change(Action.GREW, "Deployment/lab/web", pods=("lab/a",), pods_before=2),
        _change(Action.GREW, "Deployment/shop/web", pods=("shop/a",), pods_before=2),
        _change(Action.RESUBMITTED, "Job/lab/j", FieldChange(("resources", "requests", "cpu"), "4", "128")),
    ]
    tenant = Audience.for_tenant("lab")
    assert [tenant.render(describe_operation(each, names_job=False)) for each in join_changes(changes)] == [
        "3 nodes were cordoned: n[9-11]",
        "node n1 was deleted",
        "Deployment web grew from 2 to 3 Pods",
        "a Deployment in another namespace grew",
        "its last run requested 4 cpu, this one 128",
    ]
