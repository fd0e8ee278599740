"""`ganger log prune` and `ganger db size`."""

import json
from pathlib import Path

import pytest

from ganger.domain.kube.times import SECOND, rfc3339
from ganger.store.engine import Store
from ganger.store.log import EventLog
from support.commands.cli_world import Ganger, sample_cluster
from support.objects.build import VIRTUAL_START_US
from support.running.observed import RECORDINGS
from support.stores.drafts import draft, drafts


def test_log_prune_removes_only_events_before_the_given_moment(ganger: Ganger) -> None:
    sample_cluster(Path.cwd()).store.close()
    assert ganger.out("log", "prune", "--before", "36500d") == "removed 0 events\n"
    assert "would continue 5 " in ganger.out("log", "prune", "--before", "6", "--dry-run")
    assert ganger.out("log", "prune", "--before", "5") == "removed 0 events\n"
    assert "continues 10 " in ganger.out("log", "prune", "--before", rfc3339(VIRTUAL_START_US + 60 * SECOND))
    assert "begins after position 10" in ganger.error("get", "pods", "--at", "5")
    assert "in the future" in ganger.error("log", "prune", "--before", "999")


@pytest.mark.slow(one_in=3, ci_one_in=3)
@pytest.mark.parametrize("recording", [None, "preemption-takes-whole-gang", "gang-lacks-gpus"])
def test_commands_give_the_same_exit_codes_after_log_prune(ganger: Ganger, recording: str | None) -> None:
    if recording is None:
        sample_cluster(Path.cwd()).store.close()
    else:
        ganger("log", "import", str(RECORDINGS / f"{recording}.jsonl"))
    names = [ganger.out("get", kind, "-o", "name").split()[-1] for kind in ("pods", "podgroups")]
    commands = [[verb, name] for verb in ("why", "history", "timeline", "describe") for name in names]
    commands += [["queue"], ["timeline"], ["replay"], ["log", "verify"], ["db", "backup", "backup"]]
    head, codes = ganger.out("log", "head"), [ganger(*words).code for words in commands]
    assert 2 not in codes

    assert "continues" in ganger.out("log", "prune", "--before", head.split()[0])
    assert [ganger(*words).code for words in commands] == codes
    ganger("log", "export", "pruned.log")
    assert ganger.out("--cluster", "copy", "log", "import", "pruned.log") == head


@pytest.mark.parametrize("age", ["0d", "30", "-1d", "1y"])
def test_record_retain_rejects_values_that_are_not_valid_ages(ganger: Ganger, age: str) -> None:
    result = ganger("record", "--retain", age)
    assert result.code == 2
    assert f"{age!r} must be" in result.err


def test_db_size_counts_rows_and_bytes_per_cluster_and_event_type(
    ganger: Ganger, store: Store, location: str
) -> None:
    log = EventLog(store, "a")
    log.append([*drafts(3), draft("p0", kind="PodBound")], at=1)
    EventLog(store, "b").append(drafts(1), at=1)
    size = json.loads(ganger.out("--store", location, "db", "size", "-o", "json"))
    a, b = size["clusters"]
    assert [(each["name"], each["rows"]) for each in a["eventTypes"]] == [("PodAdded", 3), ("PodBound", 1)]
    assert {each["name"]: each["rows"] for each in a["tables"]} == {"events": 4, "objects": 3, "subjects": 4}
    assert a["tables"][0]["bytes"] == sum(len(each.line + each.hash) + len(each.type) for each in log.read())
    assert size["diskBytes"] >= sum(size["diskBytesByTable"].values()) > b["tables"][0]["bytes"]
    lines = ganger.out("--store", location, "db", "size").splitlines()
    assert lines[-1].split()[:3] == ["b", "PodAdded", "1"]
