"""The memory of the index of names follows what the log has."""

import gc
import tracemalloc

import pytest

from ganger.api.tenants.names import WORD_BURST, WORDS_PER_EVENT, BoundedWordSet, NameIndex
from ganger.api.tenants.read_names import ReadNames
from ganger.exporting.retention import prune
from ganger.store.engine import Store
from ganger.worker.cluster import Cluster
from support.objects.build import node, pod
from support.running.advising import Advising, refused


def _index_after_reading(cluster: Cluster) -> ReadNames:
    index = ReadNames(cluster, cluster)
    list(cluster.log.read())
    return index


def _bytes_kept_by_an_index(cluster: Cluster) -> int:
    """Count only what is allocated below this function: the trace also covers all other threads."""
    tracemalloc.start(25)
    try:
        _kept = _index_after_reading(cluster)
        gc.collect()
        own = tracemalloc.take_snapshot().filter_traces([tracemalloc.Filter(True, __file__, all_frames=True)])
        return sum(trace.size for trace in own.traces)
    finally:
        tracemalloc.stop()


def _entries(index: NameIndex, name: str) -> list[bool]:
    return [
        index.is_namespace(f"{name}-team"),
        bool(index.owners_using_word(name)),
        bool(index.owners_with_message_word(f"{name}-said")),
        bool(index.owners_with_message_word(f"{name}-said", alone=True)),
    ]


def test_pruned_names_stay_until_the_next_prune(sqlite_store: Store) -> None:
    gone, stays = (refused(pod(name, namespace=f"{name}-team"), f"{name}-said") for name in ("gone", "stays"))
    record = Advising(sqlite_store, gone, stays)
    record.write([{"type": "DELETED", "object": gone}])
    index = _index_after_reading(record.cluster)
    for number, is_kept in enumerate([True, False, False]):
        record.see(node(f"n{number}"))
        prune(record.cluster, record.cluster.position)
        index.forget_pruned_names()
        assert set(_entries(index, "gone")) == {is_kept}
        assert all(_entries(index, "stays"))


@pytest.mark.slow
@pytest.mark.parametrize("separator", [" ", "-"], ids=["many words", "one word"])
def test_huge_texts_take_little_index_memory_and_displace_no_other_names(
    sqlite_store: Store, monkeypatch: pytest.MonkeyPatch, separator: str
) -> None:
    monkeypatch.setattr("ganger.api.tenants.names.WORD_BURST", 100)
    texts = [separator.join(f"w{part}x{number}" for number in range(10_000)) for part in range(3)]
    huge = [
        refused(pod("huge", annotations={"ganger.dev/run-seconds": text.upper()}), text) for text in texts
    ]
    record = Advising(sqlite_store, *huge, pod("later"), pod("p", namespace="other", labels={"app": "web"}))
    index = _index_after_reading(record.cluster)  # fills the caches of the store

    # A table of the interpreter that happens to grow can only add to the size, so there are three tries.
    sizes = (_bytes_kept_by_an_index(record.cluster) for _ in range(3))
    assert any(0 < size < sum(map(len, texts)) / 2 for size in sizes)
    assert index.owners_with_message_word(texts[-1].split()[-1]) == ["default"]
    assert (index.owners_using_word("later"), index.owners_using_word("web")) == (
        ["default"],
        ["other"],
    )


def test_overflowed_word_set_may_have_any_word_until_event_is_forgotten() -> None:
    words, many = BoundedWordSet(), list(map(str, range(WORD_BURST + 100)))
    for position in (1, 2):
        words.add(many, position)
    assert sum(map(words.has, many)) == WORD_BURST + WORDS_PER_EVENT
    for position, may_have in ((2, True), (3, False)):
        words.forget_before(position)
        assert words.may_have(many[-1]) is may_have
