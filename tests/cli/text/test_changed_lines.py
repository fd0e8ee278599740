"""The lines `Changed` of an answer, and what a tenant may read of them."""

import msgspec
import pytest
from msgspec.structs import replace

import ganger
from ganger.cli.agents.views import why_result_fields
from ganger.cli.text.why import render_why
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.interpreting.describing.operations import join_changes
from ganger.interpreting.findings.changes import Action, Blame, Change, FieldChange
from ganger.why.answer.explanation import Explanation
from ganger.why.answer.shown_changes import render_changes, render_operation
from support.paths import REPO

NOW = "2026-03-02T23:00:00Z"
GAP = "the record has a gap"


@pytest.fixture(scope="module")
def stuck():
    with ganger.open(REPO / "examples/incidents/ran-yesterday.jsonl") as cluster:
        return cluster.why("podgroup/nightly", namespace="lab", at=NOW, deadline=0)


def lost_label(number, *, hours=9, writer="mei"):
    return Change(
        action=Action.UPDATED,
        kind="Node",
        ref=Ref("Node", "", f"n{number}"),
        position=100 + number,
        at=parse_rfc3339(NOW) - int(hours * 3600) * SECOND,
        writer=writer,
        fields=(FieldChange(("metadata", "labels", "pool"), "train", None),),
    )


def rendered(changes):
    blame = Blame(tuple(changes), operations=tuple(join_changes(changes)))
    return render_changes(blame, Audience.for_tenant("lab"))


def printed(answer, changes, *, limits=(), level=1):
    """Return the text in one line, as a client prints it from the JSON of a server."""
    answer = replace(answer, changes=rendered(changes), changes_limits=limits)
    received = msgspec.json.decode(msgspec.json.encode(answer), type=Explanation)
    return " ".join(render_why(received, level=level).plain.split())


@pytest.mark.parametrize(("writer", "lead"), [("mei", "9h ago, by mei"), (None, "9h ago")])
def test_line_has_age_writer_and_position(stuck, writer, lead):
    text = printed(stuck, [lost_label(2, writer=writer)])
    assert f"Changed {lead}: node n2 lost the label pool=train (position 102) Would help" in text


def test_equal_changes_share_a_line_and_level_2_has_all_positions(stuck):
    changes = [lost_label(number, hours=20 - number * 10 / 11) for number in range(12)]
    text = printed(stuck, changes)
    assert text.count("lost the label") == 1
    assert "first 20h ago, last 10h ago, by mei: 12 nodes lost the label pool=train" in text
    assert "(positions 100, 101, 102 and 9 more)" in text
    assert ", ".join(map(str, range(100, 112))) in printed(stuck, changes, level=2)


def test_short_answer_counts_the_changes_that_it_leaves_out(stuck):
    changes = [lost_label(number, writer=f"user-{number}") for number in range(6)]
    assert "(position 102) and 3 later changes" in printed(stuck, changes)
    assert printed(stuck, changes, level=2).count("lost the label") == 6


def test_limits_are_said_with_and_without_changes(stuck):
    warning = f"ganger may have missed a change because {GAP}"
    assert f"Changed? {warning}" in printed(stuck, [], limits=(GAP,))
    assert f"(position 102) {warning}" in printed(stuck, [lost_label(2)], limits=(GAP,))
    assert warning in why_result_fields(replace(stuck, changes_limits=(GAP,)))["notes"]


def test_search_without_a_result_prints_no_line(stuck):
    assert "changed" not in printed(stuck, []).lower()


@pytest.mark.parametrize("action", Action)
@pytest.mark.parametrize("ref", [Ref("Deployment", "zzteam", "zzweb"), Ref("Namespace", "", "zzteam")])
def test_tenant_gets_only_kind_action_and_time_of_a_hidden_object(stuck, ref, action):
    fields = (FieldChange(("metadata", "labels", "zzkey"), "zzold", "zznew"),)
    change = replace(lost_label(777, writer="zzuser"), action=action, kind=ref.kind, ref=ref, fields=fields)
    sent = msgspec.json.encode(rendered([change])).decode()
    assert "zz" not in sent
    assert str(change.position) not in sent
    assert f"Changed 9h ago: a {ref.kind} in another namespace" in printed(stuck, [change])


@pytest.mark.parametrize(("namespace", "is_named"), [("lab", True), ("zzteam", False)])
def test_tenant_sees_only_its_own_service_accounts_as_writers(stuck, namespace, is_named):
    writer = f"system:serviceaccount:{namespace}:deployer"
    assert ("deployer" in printed(stuck, [lost_label(2, writer=writer)])) is is_named


def test_tenant_sees_only_its_own_part_of_an_operation():
    hidden = replace(lost_label(777, writer="zzuser"), kind="Namespace", ref=Ref("Namespace", "", "zzteam"))
    own = replace(hidden, ref=Ref("Namespace", "", "lab"), position=900, writer=None)
    (operation,) = join_changes([hidden, own])
    tenant = Audience.for_tenant("lab")

    shown = render_operation(operation, tenant)

    assert shown[:3] == (900, None, "Namespace lab lost the label pool=train")
    assert shown.changes == render_changes(Blame((own,), operations=(operation,)), tenant)
    assert shown.changes[0].operation.events == 1
