"""The fast ways to read a dump give what the plain ways give."""

import gzip
import json
from contextlib import closing
from unittest.mock import patch

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.errors import GangerError
from ganger.interpreting.admission.documents import read_documents
from ganger.interpreting.workloads.trimming.trimmed_objects import decode_without_nulls, to_plain_json
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.sources.saved import limits
from ganger.sources.saved.yaml_objects import try_fast_yaml_parse
from ganger.store.branch import Branch
from ganger.store.engine import open_store
from ganger.store.errors import TooLarge
from ganger.testing.manifests import group, node, pod
from ganger.worker import listed_cluster
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.listed_cluster import ListedCluster

ITEMS = [node("n", gpu=8), *(pod(f"p-{number}", gpu=1, group="g") for number in range(5)), group("g", 5)]
LIST = json.dumps({"apiVersion": "v1", "items": ITEMS, "kind": "List"}, indent=4)
WORDS = """y n Y yes on Off true null ~ 0 7 -0 +1 09 0644 0o644 0x1F 0b1 1_000 1.50 .5 1.
    1e3 1e-07 12e4567 1:30 .inf
    2026-12-20 2026-12-20T08:00:00Z = << a b a:b "a" '1' "\\x3a" "y" {} [] [y] {a} &a *a !!str ? | >
    # 10.0.0.1 100m . -
    99999999999999999999999 && é""".split()


def read(path):
    """The objects in a file, or its error."""
    try:
        with open_file_source(path, "f", ReadTally()) as source:
            return [
                (each.place, each.seen.kind, decode_without_nulls(each.seen.object))
                for each in source.moments
            ]
    except GangerError as error:
        return str(error)


@pytest.fixture
def map_all(monkeypatch):
    def small_windows():
        for module in ("limits", "mapped_text", "json_values", "parts"):
            monkeypatch.setattr(f"ganger.sources.saved.{module}.WINDOW", 32)

    return small_windows


@pytest.mark.parametrize(
    "text",
    [
        LIST,
        f"Warning: old\n{LIST}\n{LIST}\nerror: no more\n",
        json.dumps(ITEMS),
        "\n".join(map(json.dumps, ITEMS)),
        json.dumps({"kind": "PodList", "apiVersion": "v1", "items": [{"metadata": {"name": "p"}}]}),
        json.dumps({**ITEMS[0], "items": [1]}),
        yaml.safe_dump(json.loads(LIST)),
        LIST[:-3],
        LIST[:700],
        LIST.replace("},\n        {", "}\n        {", 1),
        LIST.replace('"kind": "List"', '"kind" "List"'),
    ],
    ids=lambda text: str(len(text)),
)
@pytest.mark.parametrize("packed", [bytes, gzip.compress])
def test_memory_mapped_dump_parses_like_one_read_into_memory(tmp_path, map_all, text, packed):
    (tmp_path / "f").write_bytes(packed(text.encode()))
    expected = read(tmp_path / "f")
    map_all()
    assert read(tmp_path / "f") == expected


def test_only_json_dumps_may_exceed_the_in_memory_size_limit(tmp_path, map_all, monkeypatch):
    map_all()
    for module in ("limits", "parts"):
        monkeypatch.setattr(f"ganger.sources.saved.{module}.MAX_FILE_BYTES", 200)
    (tmp_path / "json").write_text(LIST)
    (tmp_path / "comments").write_text('# "metadata"\n' * 100)
    (tmp_path / "yaml").write_text(yaml.safe_dump(json.loads(LIST)))
    assert len(read(tmp_path / "json")) == len(ITEMS)
    assert all("f is larger than" in read(tmp_path / name) for name in ("comments", "yaml"))


@given(st.lists(st.sampled_from([b'"metadata"', b"a", b"b", b" " * 30]), max_size=30).map(b"".join))
def test_size_allowance_grows_only_with_distinct_objects(piece):
    objects = set(piece.split(b'"metadata"')[1:])
    with patch.object(limits, "_LARGE_OBJECT", 50):
        assert limits._estimate_non_object_bytes(piece) == max(len(piece) - 50 * len(objects), 0)


def test_a_file_beyond_the_limit_is_refused_unread(tmp_path):
    with (tmp_path / "f").open("w") as file:
        file.write(LIST)
        file.truncate(5 << 30)
    advice = r"larger than 4 GiB.*--context.*-n"
    with pytest.raises(TooLarge, match=advice), open_file_source(tmp_path / "f", "f", ReadTally()):
        pass


def assert_same_values(text):
    # Variables are parsed apart the second time.
    for quick in filter(None, map(try_fast_yaml_parse, [text] * 2)):
        (document,) = read_documents(text, "")
        assert repr(quick[0]) == repr(document.value)
        assert quick[1] is None or json.loads(quick[1]) == to_plain_json(document.value)


@pytest.mark.parametrize("form", ["a: %s\n", "%s: a\n", "a:\n- %s\n", "a: 1\na: %s\n", "a: |\n  %s\nb: c\n"])
def test_fast_yaml_parser_agrees_with_full_parser_on_ambiguous_scalars(form):
    for word in WORDS:
        assert_same_values((form % word).encode())


@given(st.lists(st.tuples(*map(st.sampled_from, (["", "", "  ", "- "], WORDS, [": ", ":\n  ", " "], WORDS)))))
def test_fast_yaml_parser_agrees_with_full_parser_on_random_lines(lines):
    assert_same_values("".join(f"{''.join(line)}\n" for line in lines).encode())


ENV = "    - env:\n      - name: A\n        value: b\n"
POD = f"  kind: Pod\n  spec:\n    containers:\n{ENV}      name: main\n"


@pytest.mark.parametrize(
    "text",
    [
        pytest.param(
            POD + "    initContainers:\n" + ENV.replace("A", "B") + "      name: i\n", id="two lists"
        ),
        pytest.param(POD.replace("b\n", "|+\n          b\n\n"), id="blank line at the end"),
        pytest.param(POD.replace("b\n", "|\n          b\n\n          c\n"), id="blank line within"),
        pytest.param(POD.replace("b\n", '"b\n      c"\n'), id="open quote"),
        pytest.param(f"  a: |\n{ENV}    b\n{POD}", id="in a block of text"),
        pytest.param(f'  a: "\n{ENV}    b"\n{POD}', id="in quotes"),
        pytest.param(
            f'  a: "\n{ENV}    b"\n  spec:\n    containers:\n    - env: 738190264551000000\n', id="mark"
        ),
        pytest.param(POD.replace("containers", "steps"), id="no Pod"),
    ],
)
def test_separately_parsed_env_lists_match_the_full_yaml_parser(text):
    assert try_fast_yaml_parse(text.encode()) is not None
    assert_same_values(text.encode())


@given(st.lists(st.tuples(st.integers(0, 7), st.integers(2, 10), *[st.sampled_from(["", "- ", *WORDS])] * 2)))
def test_fast_yaml_parser_agrees_on_random_lines_inserted_in_env_lists(changes):
    lines = POD.splitlines()
    for at, indent, key, value in changes[:2]:
        lines.insert(at, f"{' ' * indent}{key}: {value}")
    assert_same_values("\n".join([*lines, ""]).encode())


def test_fast_yaml_parser_shares_equal_env_lists_and_declines_duplicate_keys():
    _, one, other = (try_fast_yaml_parse(POD.replace("main", name).encode())[0] for name in "abc")
    assert one["spec"]["containers"][0]["env"] is other["spec"]["containers"][0]["env"]
    assert not any(map(try_fast_yaml_parse, [POD.replace("value", "name").encode()] * 2))


def test_fast_yaml_parser_accepts_kubectl_output_and_declines_yaml_bombs():
    assert all(try_fast_yaml_parse(yaml.safe_dump(json.loads(json.dumps(each))).encode()) for each in ITEMS)
    for bomb in (b"a: " + b"[" * 100_000, b"a:\n" + b"- " * 200 + b"b", b"a: &a [b]\nc: *a\n"):
        assert try_fast_yaml_parse(bomb) is None


def test_in_memory_log_returns_the_same_query_results_as_a_stored_log(tmp_path):
    (tmp_path / "f").write_text(LIST)
    with closing(open_store(str(tmp_path / "db"), create=True)) as store:
        stored = Cluster.open(store, "stored", clock=VirtualClock(0))
        listed = ListedCluster("listed", clock=VirtualClock(0))
        for cluster in (stored, listed):
            with open_file_source(tmp_path / "f", "f", ReadTally()) as source:
                write_sources_to_log(cluster, cluster.clock, [source])

        def answers(cluster):
            log, head = cluster.log, cluster.log.head()
            found = (
                log.history("PodGroup/default/g", after=3, limit=3, newest_first=True),
                log.events_of_type("PodAdded", until=6),
                log.events_at_positions([4, 2, 99]),
                log.read(),
            )
            events = [[each[:3] for each in part] for part in found]
            assert all(events)
            past = sorted(cluster.state_at(5).pods)
            keys = [
                list(log.search_object_keys("Pod", "t/p-", page=2, newest_first=each))
                for each in (False, True)
            ]
            assert len(keys[0]) == 5
            return keys, head.position, log.position_at(head.at), cluster.manifests_at([4]), past, events

        assert answers(listed) == answers(stored)


def test_in_memory_log_has_the_lines_and_hashes_that_it_writes_into_a_store(tmp_path, monkeypatch):
    monkeypatch.setattr(listed_cluster, "PAGE", 3)
    (tmp_path / "f").write_text(LIST)
    listed = ListedCluster("listed", clock=VirtualClock(0))
    with open_file_source(tmp_path / "f", "f", ReadTally()) as source:
        write_sources_to_log(listed, listed.clock, [source])

    def answers(log):
        with log.consistent_view() as view:
            head = view.head()
        branch = Branch(log, 5)
        return (
            head,
            [list(each) for each in (log.read(), log.read(2, 5), log.scan(4), log.retained_old_events())],
            [(log.get(each), log.hash_at(each)) for each in (0, 1, head.position, head.position + 1)],
            (log.scan_positions([4, 2, 99]), log.read_start_with_events(), log.read_damage_mark()),
            (branch.head(), list(branch.scan()), branch.scan_positions([5, 6])),
        )

    assert listed.log.head().hash == b""  # the chain is computed only for a reader of hashes
    in_memory = answers(listed.log)
    with closing(open_store(str(tmp_path / "db"), create=True)) as store:
        listed.write_to(store)
        assert listed.log.store is store
        assert answers(listed.log) == in_memory
