"""A recorded log belongs to its cluster: only its recorder changes it, and all questions work on it."""

import json
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from ganger.domain.errors import Forbidden
from ganger.store.engine import open_store
from ganger.store.log_reader import LogReader
from support.commands.cli_world import Ganger
from support.running.advising import bound
from support.running.record_writing import NODE, cluster_of, listed_pod, seen, writer_of

CONFIG = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
POD = seen(listed_pod("default/p"))


@pytest.fixture
def recorded(folder: Path) -> Iterator[LogReader]:
    """A record with a Pod that waits for a Node."""
    (folder / "node.json").write_text(json.dumps(NODE))
    (folder / "config.json").write_text(json.dumps(CONFIG))
    with closing(open_store(str(folder / "ganger.db"), create=True, durable=False)) as store:
        log = LogReader(store, "default")
        writer_of(log).write([POD], {"pods": "7"})
        yield log


@pytest.mark.parametrize("line", ["run", "apply -f node.json", "delete pod p", "config set -f config.json"])
def test_writing_commands_refuse_to_change_a_recorded_log(
    ganger: Ganger, recorded: LogReader, line: str
) -> None:
    before = recorded.head()
    assert "'default' is a record of a cluster that another scheduler schedules" in ganger.error(
        *line.split()
    )
    assert recorded.head() == before


def test_fork_of_a_recorded_log_accepts_changes_but_rejects_a_recorder(
    ganger: Ganger, recorded: LogReader
) -> None:
    before, fork = recorded.head(), LogReader(recorded.store, "fork")
    assert "would let Pod default/p start" in ganger("whatif", "-f", "node.json", "--save", "fork").out
    assert cluster_of(fork).state.pods["default/p"].node == "n"
    assert ganger("--cluster", "fork", "delete", "pod", "p").code == 0
    assert recorded.head() == before
    with pytest.raises(Forbidden, match="'fork' was imported or forked"):
        writer_of(fork)


def test_recorded_log_can_be_replayed_exported_and_imported(ganger: Ganger, recorded: LogReader) -> None:
    for line in ("replay", "log export out.jsonl", "replay out.jsonl", "--cluster copy log import out.jsonl"):
        assert ganger(*line.split()).code == 0, line
    assert LogReader(recorded.store, "copy").head() == recorded.head()
    assert "is a record" in ganger.error("--cluster", "copy", "delete", "pod", "p")


def test_history_shows_a_pod_binding_only_once(ganger: Ganger, recorded: LogReader) -> None:
    writer, placed = writer_of(recorded), bound(listed_pod("default/p"), "n")
    for version, more in (("8", {}), ("9", {"labels": {"a": "b"}})):
        metadata = placed["metadata"] | {"resourceVersion": version} | more
        writer.write([seen({**placed, "metadata": metadata})], {})
    *_, binding, update = ganger("history", "p").out.splitlines()
    assert binding.endswith("bound to n")
    assert "got the label a=b" in update
    assert "nodeName" not in update
