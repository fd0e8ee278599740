"""The memory of the index of names follows what the log has."""

from advising import Advising, refused
from build import node, pod
from ganger.api.tenants.names import WORDS_AN_EVENT, WORDS_AT_ONCE, NameIndex
from ganger.replay.retention import prune
from ganger.store.engine import Store


def _entries(index: NameIndex, name: str) -> list[bool]:
    return [
        index.is_namespace(f"{name}-team"),
        index.is_name(name),
        bool(index.namespaces_with(name)),
        bool(index.namespaces_told(f"{name}-said")),
        index.is_whole_message(f"{name}-said"),
    ]


def test_pruned_names_stay_until_the_next_prune(sqlite_store: Store) -> None:
    gone, stays = (refused(pod(name, namespace=f"{name}-team"), f"{name}-said") for name in ("gone", "stays"))
    record = Advising(sqlite_store, gone, stays)
    record.write([{"type": "DELETED", "object": gone}])
    index = NameIndex().caught_up(record.cluster.log)
    for number, is_kept in enumerate([True, False, False]):
        record.see(node(f"n{number}"))
        prune(record.cluster, record.cluster.position)
        index.caught_up(record.cluster.log)
        assert set(_entries(index, "gone")) == {is_kept}
        assert all(_entries(index, "stays"))


def test_huge_manifests_use_up_only_the_share_of_their_namespace(sqlite_store: Store) -> None:
    words = [f"w{number}" for number in range(2 * WORDS_AT_ONCE)]
    texts = ["x" * 1000, *(" ".join(words[part::4]) for part in range(4))]
    huge = [pod("huge", annotations={"ganger.dev/run-seconds": text}) for text in texts]
    record = Advising(sqlite_store, *huge, pod("later"), pod("p", namespace="other", labels={"app": "web"}))

    index = NameIndex().caught_up(record.cluster.log)

    assert sum(bool(index.namespaces_with(word)) for word in words) <= WORDS_AT_ONCE + 5 * WORDS_AN_EVENT
    assert index.namespaces_with(texts[0]) == []
    assert (index.namespaces_with("later"), index.namespaces_with("web")) == (["default"], ["other"])
