"""`ganger replay --steps`: each batch in words, with its effect on the queue and the quorums."""

import json

import msgspec
import pytest

from ganger.domain.events.envelope import canonical_json, decode_line
from ganger.testing import Lines, MemoryCluster, lines_of, node, pod
from ganger.testing.failures import save_log_to_file
from ganger.testing.manifests import composite, group_with_pods
from support.paths import DATA, REPO


@pytest.fixture
def save(folder, monkeypatch):
    monkeypatch.setenv("GANGER_FAILED_LOGS", str(folder))
    return lambda lines: str(save_log_to_file(Lines(lines)))


def one_by_one(*manifests):
    cluster = MemoryCluster()
    for manifest in manifests:
        cluster.apply([manifest])
        cluster.settle().wait(60)
    return lines_of(cluster)


def uncordoned():
    return one_by_one(
        node("w", cpu="4", unschedulable=True),
        *group_with_pods("bert", 2, [1, 1]),
        node("w", cpu="4", unschedulable=False),
        pod("other"),
    )


def steps(ganger, *words):
    return [json.loads(line) for line in ganger("replay", "--steps", "-o", "json", *words).out.splitlines()]


def edited(lines, position, **fields):
    line = decode_line(lines[position - 1])
    payload = msgspec.Raw(canonical_json(msgspec.json.decode(line.payload) | fields))
    changed = msgspec.json.encode(msgspec.structs.replace(line, payload=payload))
    return [*lines[: position - 1], changed, *lines[position:]]


def test_gang_is_gated_queued_rejected_woken_and_bound(ganger, save):
    found = steps(ganger, save(uncordoned()), "--for", "bert")
    assert [(*each["happened"], *each["effectLines"]) for each in found] == [
        ("PodGroup default/bert created: gang, minCount 2", "default/bert: gated, 0 of 2 Pods"),
        ("Pod default/bert-0 created", "default/bert: gated, 1 of 2 Pods"),
        ("Pod default/bert-1 created", "default/bert: quorum met, queued"),
        (
            "default/bert, attempt 1: Unschedulable, node(s) were unschedulable (same)",
            "default/bert: waits for a change",
        ),
        ("Node w was uncordoned", "default/bert: queued again"),
        (
            "default/bert, attempt 2: Scheduled (same)",
            "2 Pods bound to w (default/bert-0, default/bert-1)",
            "default/bert: left the queue",
        ),
        ("2 Pods are Running (default/bert-0, default/bert-1)",),
    ]


def test_quorum_of_a_tree_rises_from_its_leaves_and_a_child_has_the_attempt_of_its_tree(ganger, save):
    children = [each for name in "ab" for each in group_with_pods(name, 1, [1], parent="root")]
    log = save(one_by_one(composite("root", 2), *children))
    every = steps(ganger, log)
    assert every[2]["effectLines"] == ["default/a: quorum met", "default/root: gated, 1 of 2 groups"]
    assert every[4]["effectLines"] == ["default/b: quorum met", "default/root: quorum met, queued"]
    assert steps(ganger, log, "--for", "compositepodgroup/root") == every
    assert steps(ganger, log, "--for", "podgroup/b") == every[3:]
    assert every[-1]["decision"] == "same"


def test_many_woken_gangs_are_counted_but_the_chosen_gang_is_named(ganger, save):
    gangs = [each for name in "abcdef" for each in group_with_pods(name, 1, [1])]
    log = save(one_by_one(*gangs, node("w", cpu="1")))
    woken = steps(ganger, log, "--since", "19")[0]
    assert woken["effectLines"] == ["6 gangs (default/a, default/b, default/c and 3 more): queued again"]
    assert len(woken["effects"]) == 6
    chosen = steps(ganger, log, "--since", "19", "--for", "podgroup/f")[0]
    assert "default/f: queued again" in chosen["effectLines"]


def test_preempting_gang_waits_for_its_victims(ganger):
    step = steps(ganger, str(REPO / "examples/incidents/slow-to-end.jsonl"), "--since", "15")[0]
    assert step["happened"][-1].startswith("2 Pods preempted by prod/chat-serving")
    assert step["effectLines"] == ["prod/chat-serving: waits for its victims to end, queued again"]


def test_printed_name_of_a_missing_group_chooses_its_steps(ganger, save):
    log = save(one_by_one(pod("a", group="typo")))
    (step,) = steps(ganger, log)
    name, _, effect = step["effectLines"][0].partition(": ")
    assert effect.startswith("incomplete")
    assert steps(ganger, log, "--for", name) == [step]


def test_events_of_one_object_stay_in_order(ganger, save):
    cluster = MemoryCluster(node("a"), node("b", unschedulable=True))
    switches = [("b", False), ("a", True), ("a", False)]
    cluster.apply([node(name, unschedulable=cordon) for name, cordon in switches])
    assert steps(ganger, save(lines_of(cluster)))[-1]["happened"] == [
        "Node b was uncordoned",
        "Node a was cordoned",
        "Node a was uncordoned",
    ]


def test_period_chooses_whole_batches_and_all_decisions_are_still_compared(ganger, save):
    log = save(uncordoned())
    every = steps(ganger, log)
    assert steps(ganger, log, "--since", "8", "--until", "8") == [every[6]]
    assert steps(ganger, log, "--since", every[5]["time"]) == every[5:]
    assert ganger("replay", log, "--since", "14").out.endswith(ganger.out("replay", log))


def test_window_has_the_steps_of_the_whole_log(ganger, save):
    log = save(uncordoned())
    ganger("log", "import", log)
    ganger("log", "export", "--since", "5", "window.jsonl")
    assert steps(ganger, "window.jsonl") == steps(ganger)[5:]


@pytest.mark.parametrize(
    ("damage", "last"),
    [
        pytest.param(lambda lines: edited(lines, 5, outcome="error"), (5, 5), id="another outcome"),
        pytest.param(
            lambda lines: [*lines[:7], lines[7].replace(b'w"', b'x"'), lines[8]], (7, 9), id="another node"
        ),
        pytest.param(lambda lines: lines[:8], (7, 8), id="a missing binding"),
    ],
)
def test_differing_decision_is_the_last_step_also_if_another_object_is_chosen(ganger, save, damage, last):
    cluster = MemoryCluster(node("x", cpu="1"), *group_with_pods("bert", 2, [2, 2])).settle()
    cluster.apply([node("w", cpu="4")])
    log = save(damage(lines_of(cluster.settle())[:9]))
    step = steps(ganger, log, "--for", "node/x", "--since", "8")[-1]
    assert (step["position"], step["lastPosition"], step["decision"]) == (*last, "differs")
    done = ganger("replay", log, "--steps")
    assert done.code == 1
    assert "(differs)" in done.out
    assert done.out.endswith(ganger("replay", log).out)


def test_decision_of_unknown_rules_is_not_called_the_same(ganger, save):
    log = save(edited(uncordoned(), 5, scheduler="other 9"))
    assert steps(ganger, log)[4]["happened"][0].endswith("(not repeated)")
    assert steps(ganger, log)[4]["decision"] == "skipped"
    assert steps(ganger, log, "--against-current")[4]["decision"] == "same"


@pytest.mark.parametrize("width", [40, 80, 140])
def test_rows_fit_the_screen(ganger, save, monkeypatch, width):
    monkeypatch.setenv("COLUMNS", str(width))
    table = ganger("replay", save(uncordoned()), "--steps").out.partition("ganger repeated")[0]
    assert "uncordoned" in table
    assert max(map(len, table.splitlines())) <= width


def test_each_event_of_a_record_is_in_one_step(ganger):
    found = steps(ganger, str(DATA / "changes/day.jsonl.zst"))
    positions = [at for each in found for at in range(each["position"], each["lastPosition"] + 1)]
    assert positions == list(range(1, len(positions) + 1))
    assert any("first recorded: wants" in line for each in found for line in each["happened"])


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (("--for", "podgroup/nothing"), "not found"),
        (("--since", "9", "--until", "3"), "must be at or before until, which is 3"),
        (("--since", "99"), "position 99 is in the future"),
        (("-n", "ml"), "--namespace needs --for"),
    ],
)
def test_bad_choice_is_refused(ganger, save, words, message):
    done = ganger("replay", save(uncordoned()), *words)
    assert (done.code, done.out) == (2, "")
    assert message in done.err


def test_saved_cluster_is_refused_as_without_steps(ganger):
    dump = str(REPO / "examples/clusters/native.json")
    assert ganger.error("replay", dump, "--steps") == ganger.error("replay", dump)
