"""With a damaged event in its store, a scheduler decides as its intact twin does, or stops and says why."""

import io
import json
from itertools import count

import pytest
from hypothesis import HealthCheck, event, example, given, settings
from hypothesis import strategies as st
from sqlalchemy import delete, select, update

from ganger.domain.errors import CorruptLog
from ganger.domain.kube.kinds import NODE, POD
from ganger.exporting.retention import prune
from ganger.exporting.validate_log import validate_log
from ganger.replay.replay import ArchivedLog
from ganger.store.damage import mark_suspected_damage
from ganger.store.errors import DamagedEvent, DamageFound, MarkedAsDamaged
from ganger.store.files.archive import export_log
from ganger.store.repair import verify_and_update_mark
from ganger.store.tables import events, snapshots, streams
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.build import VIRTUAL_START_US, group, node, pod
from support.stores.drafts import drafts
from support.suite.rounds import rounds

DAMAGE = {
    "quantity": lambda row: {
        "line": row.line.replace(b'cpu":"', b'cpu":"1').replace(b'actor":"', b'actor":"x')
    },
    "torn": lambda row: {"line": row.line[:-9]},
    "hash": lambda row: {"hash": bytes([row.hash[0] ^ 1]) + row.hash[1:]},
    "type": lambda row: {"type": "NodeUpdated" if row.type == "NodeAdded" else "NodeAdded"},
    "time": lambda row: {"at_us": row.at_us + 1},
    "lost": None,
}
NUMBERS = st.integers(0, 99)
CHANGES = st.tuples(st.sampled_from(["node", "gang", "gang", "end", "end", "label", "retire"]), NUMBERS)
CHORES = st.tuples(st.sampled_from(["restart", "prune", "prune", "verify", "lose_snapshots"]), NUMBERS)
STEPS = st.lists(CHANGES | CHORES, min_size=3, max_size=10)
FIRST_STEPS = [("node", 3), ("gang", 0), ("gang", 1), ("end", 0), ("gang", 2), ("end", 0), ("node", 1)]
_names = (f"cluster-{number}" for number in count())


class Scheduler:
    def __init__(self, store):
        self.store, self.name, self.clock = store, next(_names), VirtualClock(VIRTUAL_START_US)
        self.uids, self.gangs = (f"uid-{number}" for number in count()), count()
        self.stream_id = select(streams.c.id).where(streams.c.name == self.name).scalar_subquery()
        self.restart(0)

    def step(self, name, number):
        getattr(self, name)(number)
        Worker(self.cluster).settle(self.clock)

    def node(self, number):
        self.cluster.apply([node(f"n{number % 3}", cpu=str(1 + number % 4))])

    def gang(self, number):
        name = f"g{next(self.gangs)}"
        members = [pod(f"{name}-{each}", cpu=str(1 + number % 3), group=name) for each in range(2)]
        self.cluster.apply([group(name, 2), *members])

    def end(self, number):
        if keys := list(self.cluster.state.pods):
            gang = keys[number % len(keys)][:-1]
            self.cluster.delete([(POD, key) for key in keys if key.startswith(gang)], grace=0)

    def label(self, number):
        for each in self.cluster.list_objects(NODE)[:1]:
            each["metadata"]["labels"] = {"turn": str(number)}
            self.cluster.apply([each])

    def retire(self, number):
        if names := list(self.cluster.state.node_records):
            self.cluster.delete([(NODE, names[number % len(names)])])

    def restart(self, _):
        self.cluster = Cluster.open(self.store, self.name, clock=self.clock, new_uid=self.uids.__next__)

    def prune(self, percent):
        prune(self.cluster, self.cluster.position * (100 - percent) // 100)

    def verify(self, _):
        return verify_and_update_mark(self.cluster.log)

    def lose_snapshots(self, _):
        with self.store.write_transaction() as connection:
            connection.execute(delete(snapshots).where(snapshots.c.stream_id == self.stream_id))

    def damage(self, how, number):
        row = (rows := self.rows_of(events))[number % len(rows)]
        change = delete(events) if DAMAGE[how] is None else update(events).values(DAMAGE[how](row))
        with self.store.write_transaction() as connection:
            connection.execute(change.filter_by(stream_id=row.stream_id, position=row.position))
        return row.position

    def rows_of(self, table):
        with self.store.read_transaction() as connection:
            query = select(table).where(table.c.stream_id == self.stream_id)
            return connection.execute(query.order_by("position")).all()


def positions_with_present_facts(twin, until):
    """From the plain lines: the last manifest of each object that exists, and the deletions of nodes."""
    newest = {}
    for line in (json.loads(each.line) for each in twin.cluster.log.read(until=until)):
        kind = line["type"].removesuffix("Added").removesuffix("Updated").removesuffix("Deleted")
        if "object" in line["payload"] or line["type"] == "NodeDeleted":
            newest[kind, line["payload"]["key"]] = line["position"]
        elif line["type"].endswith("Deleted"):
            del newest[kind, line["payload"]["key"]]
    return set(newest.values())


@pytest.mark.slow
@settings(max_examples=rounds(4, full=400), suppress_health_check=list(HealthCheck), deadline=None)
@given(before=STEPS, how=st.sampled_from(sorted(DAMAGE)), which=NUMBERS, after=STEPS)
@example(before=[], how="quantity", which=0, after=[("lose_snapshots", 0), ("restart", 0), ("gang", 2)])
@example(before=[], how="torn", which=4, after=[("verify", 0), ("gang", 0), ("prune", 0), ("restart", 0)])
@example(before=[("node", 0), ("node", 0), ("prune", 0)], how="hash", which=0, after=[("node", 0)])
@example(before=[("prune", 0)], how="hash", which=0, after=[("node", 0), ("prune", 0), ("restart", 0)])
def test_scheduler_decides_as_its_twin_or_stops(store, monkeypatch, tmp_path, before, how, which, after):
    monkeypatch.setattr("ganger.worker.folded_log.SNAPSHOT_EVERY", 6)
    damaged, twin = Scheduler(store), Scheduler(store)

    def play(steps):
        for name, number in steps:
            twin.step("restart" if name in ("prune", "verify") else name, number)
            damaged.step(name, number)
            assert damaged.cluster.log.head() == twin.cluster.log.head()

    play(FIRST_STEPS + before)
    position = damaged.damage(how, which)
    try:
        play(after)
    except CorruptLog, MarkedAsDamaged:
        mark_suspected_damage(store)
        assert damaged.cluster.log.read_harm() is not None
    log = damaged.cluster.log
    assert log.head().hash == twin.cluster.log.get(log.head().position).hash

    found = damaged.verify(0)
    assert found.rebuilt_index is None
    assert [each.first for each in (*found.mark.found, *found.mark.removed)] == [position]
    unchecked = {position, position + 1} if how == "lost" else {position}
    if found.mark.harm:
        event("stops")
        usable = [each.position for each in damaged.rows_of(snapshots) if each.position not in unchecked]
        is_folded = max(unchecked) > max(usable, default=log.position_before_start())
        assert is_folded or unchecked & positions_with_present_facts(twin, log.head().position)
        with pytest.raises(MarkedAsDamaged, match=f"position ({position}|{position + 1}): .*--salvage"):
            log.append(drafts(1), at=0)
    else:
        event("is pruned" if found.mark.removed else "goes on")
        play([("restart", 0), ("label", 0), ("gang", 0)])
    if found.mark.removed:
        export_log(log, exported := io.BytesIO())
        (tmp_path / "log.jsonl").write_bytes(exported.getvalue())
        validate_log(ArchivedLog(tmp_path / "log.jsonl"))


def pruned_with_damaged_node(store, *later_nodes):
    """The log begins with three nodes, and has no snapshot. The first manifest of `n0` is damaged."""
    scheduler = Scheduler(store)
    for number in range(3):
        scheduler.step("node", number)
    scheduler.prune(0)
    for number in later_nodes:
        scheduler.step("node", number)
    assert scheduler.damage("hash", 0) < scheduler.cluster.log.position_before_start()
    scheduler.lose_snapshots(0)
    return scheduler


def test_no_state_is_saved_that_lacks_a_damaged_manifest_of_a_pruned_log(sqlite_store, monkeypatch):
    monkeypatch.setattr("ganger.worker.folded_log.WAYPOINT_EVERY", 2)
    scheduler = pruned_with_damaged_node(sqlite_store, 4, 5, 7, 8, 3)
    for _ in range(2):
        with pytest.raises(DamagedEvent, match="position 1:"):
            scheduler.cluster.state_at(scheduler.cluster.position - 1)
    scheduler.restart(0)


def test_no_scheduler_starts_a_pruned_log_without_the_present_manifest_of_a_node(sqlite_store):
    scheduler = pruned_with_damaged_node(sqlite_store)
    with pytest.raises(DamageFound, match="its present state may be affected"):
        scheduler.restart(0)
