"""A log that somebody made up is refused with nothing imported, or every command can read it.

Its hashes are right: whoever changes an event can compute them again.
"""

import json
from collections.abc import Iterator, Sequence
from contextlib import chdir
from copy import deepcopy
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.domain.events.envelope import canonical_json
from ganger.domain.events.hash_chain import GENESIS, chained_hash
from ganger.domain.kube.kinds import kind_named
from ganger.domain.state.snapshots.codec import FORMAT
from ganger.testing.manifests import (
    budget,
    configuration,
    group_with_pods,
    priority_class,
    topology_constraint,
)
from support.commands.cli_world import MemoryCluster
from support.commands.odd_input import NOT_THERE, ganger, no_settings, paths
from support.objects.build import composite, group, node, pod
from support.paths import DATA
from support.suite.rounds import rounds

Event = dict[str, Any]

EXAMPLES = Path(__file__).parents[2] / "examples"


class Events(list[Event]):
    """A log, of which Hypothesis prints no more than this where a test fails."""

    def __repr__(self) -> str:
        return f"{len(self)} events"


@pytest.fixture(scope="module")
def events(tmp_path_factory: pytest.TempPathFactory) -> Events:
    """A log with events of all types but one: gangs, a tree, preemption, and whatever can be deleted."""
    memory_cluster = MemoryCluster(tmp_path_factory.mktemp("log"))
    memory_cluster.cluster.configure(
        configuration(profiles=[{"schedulerName": "default-scheduler"}], podMaxBackoffSeconds=9)
    )
    memory_cluster.apply(
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "team-a", "labels": {"a": "b"}}},
        priority_class("high", 1000),
        budget("keep", labels={"app": "x"}, minAvailable=1),
        node("n1", gpu=8, labels={"zone": "a", "rack": "r1"}),
        node("n2", gpu=8, unschedulable=True, taints=[{"key": "spare", "effect": "NoSchedule"}]),
        group("trainer", 2, disruptionMode={"all": {}}),
        *(pod(f"trainer-{n}", gpu=2, group="trainer", labels={"app": "x"}) for n in range(2)),
        group("few", 3),
        pod("few-0", group="few"),
        pod("held", gates=["example.com/quota"]),
        pod("short", namespace="team-a", annotations={"ganger.dev/run-seconds": "20"}),
    )
    memory_cluster.wait(60)
    urgent = [pod(f"urgent-{n}", gpu=4, group="urgent", priorityClassName="high") for n in range(2)]
    memory_cluster.apply(group("urgent", 2, priorityClassName="high"), *urgent).wait(60)
    memory_cluster.apply(
        composite("tree", 2, **topology_constraint("zone")),
        *group_with_pods("left", 1, [1], parent="tree", **topology_constraint("rack")),
        *group_with_pods("right", 2, [1, 9], parent="tree"),
    )
    memory_cluster.wait(30)
    gone = ("podgroup", "default/few"), ("node", "n2"), ("namespace", "team-a"), ("pdb", "default/keep")
    memory_cluster.cluster.delete([(kind_named(kind), key) for kind, key in gone])
    memory_cluster.apply(node("n1", cpu="9", gpu=8, labels={"zone": "a"})).wait(30)
    found = Events(json.loads(event.line) for event in memory_cluster.cluster.log.read())
    memory_cluster.store.close()
    return found


def file_of(events: Sequence[Event]) -> bytes:
    """The `ganger-log` file of `events`, whatever they are, with a chain that holds."""
    digest, rows = GENESIS, []
    for event in events:
        line = canonical_json(event)
        digest = chained_hash(digest, line)
        rows.append(b'{"hash":"%b","event":%b}\n' % (digest.hex().encode(), line))
    header = {
        "chainHash": GENESIS.hex(),
        "firstPosition": 1,
        "format": "ganger-log",
        "headHash": digest.hex(),
        "lastPosition": len(events),
        "stream": "default",
        "version": 1,
    }
    return canonical_json(header) + b"\n" + b"".join(rows)


ODD_NUMBERS = (0, -1, 2**62, 2**64, 1.5)
ODD_TEXTS = ("", "x", "-5", "a/b", "9999-12-31T23:59:59Z", "PodGroup/default/trainer")
ODD = st.sampled_from([None, True, *ODD_NUMBERS, *ODD_TEXTS, [], {}, [None], {"x": None}])


@st.composite
def mutations(draw: st.DrawFn, event: Event) -> Event:
    """`event` with one part of it left out, exchanged for an odd one, or for another of the same type."""
    changed = deepcopy(event)
    way = draw(st.sampled_from(list(paths(event))))
    holder = changed
    for step in way[:-1]:
        holder = holder[step]
    found = holder[way[-1]]
    match draw(st.sampled_from(["left out", "odd", "near"])):
        case "left out":
            del holder[way[-1]]
        case "near" if isinstance(found, int):
            holder[way[-1]] = found + draw(st.integers(-3, 3))
        case "near" if isinstance(found, list):
            holder[way[-1]] = found[1:]
        case _:
            holder[way[-1]] = draw(ODD)
    return changed


def reading_commands(event: Event) -> Iterator[list[str]]:
    """Command lines that read the log, also about what `event` concerns."""
    for kind in ("pods", "podgroups,compositepodgroups", "nodes", "events"):
        yield ["get", kind, "-A", "-o", "wide"]
    yield from (["queue"], ["config"], ["log", "verify"], ["log", "export", "--since", "9", "x"], ["replay"])
    yield ["get", "pods,pg,cpg,no,pc,pdb,ns", "-A", "-o", "yaml", "--at", str(event["position"])]
    for subject in event["subjects"]:
        kind, _, key = subject.partition("/")
        if not key:
            continue
        namespace, _, name = key.rpartition("/")
        about = [f"{kind}/{name}", "-n", namespace or "default"]
        for level in range(4):
            yield ["why", *about, "--level", str(level), "--deadline", "0", "--at", str(event["position"])]
        yield ["why", *about, "--deadline", "0", "-o", "json"]
        yield ["history", *about, "-o", "wide"]


@pytest.fixture(scope="module", autouse=True)
def _settings() -> Iterator[None]:
    with no_settings():
        yield


@pytest.fixture(scope="module")
def old_events() -> Events:
    """A log of earlier versions of some events."""
    lines = (EXAMPLES / "incidents" / "slow-to-end.jsonl").read_bytes().splitlines()
    return Events(json.loads(line)["event"] for line in lines[1:])


@pytest.mark.slow
@given(st.data())
def test_log_with_a_mutated_event_is_rejected_or_readable_by_commands(
    events: Events, old_events: Events, data: st.DataObject
) -> None:
    events = data.draw(st.sampled_from([events, old_events]))
    position = data.draw(st.integers(1, len(events)))
    changed = data.draw(mutations(events[position - 1]))
    file = file_of([*events[: position - 1], changed, *events[position:]])
    check_import(data, file, events[position - 1])


@pytest.fixture(scope="module")
def window(events: Events) -> list[bytes]:
    """The lines of a window of that log."""
    with TemporaryDirectory() as folder, chdir(folder):
        Path("log").write_bytes(file_of(events))
        assert ganger("log", "import", "log").code == 0
        assert ganger("log", "export", "--since", "25", "window").code == 0
        return Path("window").read_bytes().splitlines()


@pytest.mark.slow
@settings(max_examples=rounds(8, full=100))
@given(st.data())
def test_partial_log_with_damaged_start_state_is_rejected_or_readable(
    window: list[bytes], data: st.DataObject
) -> None:
    header = json.loads(window[0])
    count = header["startLines"]
    carried = [json.loads(row)["start"] for row in window[2 : 1 + count]]
    number = data.draw(st.integers(0, len(carried) - 1))
    event = carried.pop(number)
    if data.draw(st.booleans()):
        carried.insert(number, data.draw(mutations(event)))
    digest, rows = GENESIS, []
    for line in (window[1][83:-1], *map(canonical_json, carried)):
        digest = chained_hash(digest, line)
        rows.append(b'{"hash":"%b","start":%b}' % (digest.hex().encode(), line))
    header |= {"startLines": len(rows), "startHash": digest.hex()}
    file = b"\n".join([canonical_json(header), *rows, *window[1 + count :], b""])
    check_import(data, file, event)


def check_import(data: st.DataObject, file: bytes, about: Event) -> None:
    """Check that `file` is refused whole, or that commands can read it, also what `about` concerned."""
    with TemporaryDirectory() as folder, chdir(folder):
        Path("log").write_bytes(file)
        imported = ganger("log", "import", "log")
        if imported.code:
            assert imported.err.startswith("error: log, ")
            assert "position" in imported.err or "line" in imported.err
            assert imported.err.count("\n") == 1
            assert not Path("ganger.db").exists()
            return
        asked = st.lists(st.sampled_from(list(reading_commands(about))), min_size=3, max_size=5)
        for words in data.draw(asked):
            answer = ganger(*words)
            known = answer.code in (0, 1) or any(text in answer.err for text in NOT_THERE)
            assert known, (words, answer)


def test_unmodified_fixture_log_imports_and_replays(events: Events) -> None:
    with TemporaryDirectory() as folder, chdir(folder):
        Path("log").write_bytes(file_of(events))
        assert ganger("log", "import", "log").code == 0
        assert ganger("replay").code == 0
        assert {event["type"] for event in events} >= {"PodEvicted", "PodNominated", "CompositePodGroupAdded"}


@pytest.mark.slow(one_in=20)
@pytest.mark.parametrize("number", range(9, FORMAT))
def test_a_window_that_an_earlier_release_exported_is_replayed(number: int, tmp_path: Path) -> None:
    """Before FORMAT is raised, export a window with `log export --since` and put it beside this file."""
    file = DATA / "snapshots" / f"window-of-format-{number}.jsonl"
    with chdir(tmp_path):
        assert ganger("log", "import", str(file)).code == 0
        assert ganger("replay").code == 0
