"""--server: the same answers from a running server as from the store."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from ganger.sources.http_client.transport import Transport
from ganger.worker.clocks import SystemClock
from support.commands.cli_world import Ganger, MemoryCluster, sample_cluster
from support.objects.build import group, node, pod
from support.objects.claim_kinds import example
from support.paths import DATA
from support.running.threaded_server import listening, serving


@pytest.fixture
def server(memory_cluster: MemoryCluster) -> Iterator[str]:
    """The URL of a server on the store in the current folder."""
    with serving(memory_cluster) as url:
        yield url


@pytest.fixture(scope="module")
def library(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Path, str, str]]:
    """A folder with a store that is only read, its newest position, and the URL of a server on it."""
    place = tmp_path_factory.mktemp("library")
    memory_cluster = sample_cluster(place)
    with serving(memory_cluster, "library") as url:
        yield place, memory_cluster.position, url
    memory_cluster.store.close()


@pytest.fixture
def position(library: tuple[Path, str, str], folder: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """The newest position of the store that is only read, which the current folder then has."""
    monkeypatch.chdir(library[0])
    return library[1]


@pytest.fixture
def reader(library: tuple[Path, str, str]) -> str:
    """The URL of the server on the store that is only read."""
    return library[2]


@pytest.mark.slow(one_in=7)
@pytest.mark.parametrize(
    "words",
    [
        pytest.param(["get", "pods", "-A", "-o", "wide"], id="pods"),
        pytest.param(["get", "pg,no"], id="groups and nodes"),
        pytest.param(["get", "no", "-l", "zone in (a)"], id="by label"),
        pytest.param(["get", "pods", "-o", "yaml"], id="manifests"),
        pytest.param(["get", "pod", "held", "-o", "json"], id="one manifest"),
        pytest.param(["get", "pods", "-n", "empty"], id="none"),
        pytest.param(["describe", "pg", "big"], id="a group"),
        pytest.param(["describe", "node", "n1"], id="a node"),
        pytest.param(["describe", "pod", "other", "-n", "team-a"], id="a Pod"),
        pytest.param(["get", "events", "-A", "-o", "wide"], id="events"),
        pytest.param(["get", "events", "-o", "yaml"], id="events as manifests"),
        pytest.param(["get", "pc,pdb"], id="system classes"),
        pytest.param(["queue"], id="queue"),
        pytest.param(["queue", "-o", "json"], id="queue as JSON"),
        pytest.param(["queue", "-o", "wide"], id="queue, wide"),
        pytest.param(["why", "pg/big"], id="why"),
        pytest.param(["why", "node/n1", "-o", "json"], id="why a node"),
        pytest.param(["why", "pg/big", "--level", "0"], id="why in short"),
        pytest.param(["why", "pg/big", "--level", "3", "-o", "json"], id="why in full"),
        pytest.param(["why", "pod/trainer-0", "--level", "2"], id="why a Pod is where it is"),
    ],
)
def test_reading_commands_print_the_same_from_server_and_store(
    position: str, reader: str, ganger: Ganger, words: list[str]
) -> None:
    here = ganger(*words, "--at", position)

    assert ganger(*words, "--at", position, "--server", reader) == here
    assert here.code in (0, 1)


@pytest.mark.parametrize(
    "options",
    [
        [],
        ["--limit", "2"],
        ["--since", "12"],
        ["--until", "2026-01-01T00:00:30Z"],
        ["--at", "9"],
        ["-o", "json"],
    ],
)
def test_history_prints_the_same_from_server_and_store(
    position: str, reader: str, ganger: Ganger, options: list[str]
) -> None:
    words = ["history", "pg", "big", *options]

    assert ganger(*words, "--server", reader) == ganger(*words)


def test_why_finds_a_waiting_job_by_its_name_alone(position: str, reader: str, ganger: Ganger) -> None:
    found = ganger("why", "big", "--server", reader)

    assert (found.code, found.out) == (1, ganger("why", "pg/big", "--server", reader).out)
    assert "big is podgroup/default/big" in found.err
    assert "similar: podgroup/big -n default" in ganger.error("why", "bigg", "--server", reader)
    assert ganger("history", "big", "--server", reader).err == "big is podgroup/default/big\n"


def test_diff_prints_the_same_from_server_and_store(position: str, reader: str, ganger: Ganger) -> None:
    words = ["diff", "--from", "5", "--to", position]

    assert ganger(*words, "--server", reader) == ganger(*words)


@pytest.mark.parametrize("about", [[], ["pg/big"], ["pod", "held"]])
def test_timeline_prints_the_same_from_server_and_store(
    position: str, reader: str, ganger: Ganger, about: list[str]
) -> None:
    words = ["timeline", *about, "--from", "1", "--to", position]

    assert ganger(*words, "--server", reader) == ganger(*words)


@pytest.mark.parametrize(
    "words",
    [
        ["-A"],
        ["pg/big", "-o", "json"],
        ["--by", "reason"],
        ["--by", "cause", "-o", "json"],
        ["--order", "newest", "--limit", "1"],
    ],
)
def test_rejections_prints_the_same_from_server_and_store(
    position: str, reader: str, ganger: Ganger, monkeypatch: pytest.MonkeyPatch, words: list[str]
) -> None:
    monkeypatch.setattr("ganger.cli.source.client.REJECTIONS_PER_PAGE", 1)
    local = ganger("rejections", *words)

    assert "Insufficient" in local.out
    hinted = local._replace(err=local.err.replace("TIME`", f"TIME --server {reader}`"))
    assert ganger("rejections", *words, "--server", reader) == hinted


@pytest.mark.parametrize("words", [["-A"], ["pg/big"], ["--activity", "waiting"]])
def test_periods_prints_the_same_from_server_and_store(
    position: str, reader: str, ganger: Ganger, monkeypatch: pytest.MonkeyPatch, words: list[str]
) -> None:
    def rows(*more: str) -> list[dict[str, object]]:
        items = json.loads(ganger("periods", *words, "-o", "json", *more).out)["items"]
        return [each if each["until"] else each | {"seconds": None} for each in items]

    monkeypatch.setattr("ganger.cli.source.remote_periods._ITEMS_PER_PAGE", 1)

    assert rows("--server", reader) == rows() != []


def test_history_from_a_server_is_complete_across_pages(
    position: str, reader: str, ganger: Ganger, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ganger.cli.source.remote_history.LARGEST_PAGE", 2)

    assert ganger.out("history", "pg", "big", "--server", reader) == ganger.out("history", "pg", "big")


def test_reapplying_a_pvc_preserves_its_volume_name(server: str, ganger: Ganger) -> None:
    for changes, word in (({"spec.volumeName": "v"}, "created"), ({}, "unchanged")):
        claim = yaml.safe_dump(example("PersistentVolumeClaim", changes))
        assert ganger("apply", "--server", server, "-f", "-", stdin=claim).out.split()[1:] == [word]


def test_apply_to_a_server_reports_each_change_and_honours_dry_run(
    memory_cluster: MemoryCluster, server: str, ganger: Ganger
) -> None:
    strange = pod("new")
    strange["spec"]["colour"] = "red"
    manifests = yaml.safe_dump_all([node("n3"), node("n1", gpu=4), group("trainer", 2), strange])

    result = ganger("apply", "--server", server, "-f", "-", stdin=manifests)

    assert result == (
        0,
        "node/n3 created\nnode/n1 configured\npodgroup/trainer unchanged\npod/new created\n",
        'Warning: unknown field "spec.colour"\n',
    )
    again = ganger("apply", "--server", server, "--dry-run", "-f", "-", stdin=manifests)
    assert again.out.splitlines() == [
        "node/n3 unchanged (dry run)",
        "node/n1 unchanged (dry run)",
        "podgroup/trainer unchanged (dry run)",
        "pod/new unchanged (dry run)",
    ]
    dry = ganger.out("apply", "--server", server, "--dry-run", "-f", "-", stdin=yaml.safe_dump(node("n4")))
    assert dry == "node/n4 created (dry run)\n"
    assert "node/n4" not in ganger.out("get", "no", "-o", "name", "--server", server)


def test_apply_to_a_server_needs_one_request_for_each_further_new_pod(
    server: str, ganger: Ganger, monkeypatch: pytest.MonkeyPatch
) -> None:
    methods, send = [], Transport.request

    def note_and_send(transport: Transport, method: str, target: str, *more: Any, **named: Any) -> Any:
        if "/pods" in target:
            methods.append(method)
        return send(transport, method, target, *more, **named)

    monkeypatch.setattr(Transport, "request", note_and_send)
    manifests = yaml.safe_dump_all([pod(f"new-{index}") for index in range(3)])

    ganger.out("apply", "--server", server, "-f", "-", stdin=manifests)
    ganger.out("apply", "--server", server, "-f", "-", stdin=manifests)

    assert methods == ["GET", "POST", "POST", "POST", *["GET", "PUT"] * 3]


@pytest.mark.parametrize("flags", [(), ("--dry-run",)], ids=["written", "dry run"])
def test_apply_to_a_server_updates_an_object_that_follows_a_new_one(
    server: str, ganger: Ganger, flags: tuple[str, ...]
) -> None:
    manifests = yaml.safe_dump_all([node("n3"), node("n1", gpu=4), node("n4"), node("Bad")])

    result = ganger("apply", "--server", server, *flags, "-f", "-", stdin=manifests)

    changes = [line.split()[:2] for line in result.out.splitlines()]
    assert changes == [["node/n3", "created"], ["node/n1", "configured"], ["node/n4", "created"]]
    assert '"Bad" is invalid' in result.err


def test_delete_on_a_server_honours_dry_run_and_ignore_not_found(
    memory_cluster: MemoryCluster, server: str, ganger: Ganger
) -> None:
    words = ["delete", "pg/trainer", "pod/held", "no/n2", "--server", server]

    assert ganger(*words) == (
        0,
        'podgroup "trainer" deleted\npod "held" deleted\nnode "n2" deleted\n',
        'podgroup "trainer" stays until its Pods have finished\n',
    )
    assert ganger.out("delete", "pod/held", "--ignore-not-found", "--server", server) == ""
    assert (
        ganger.out("delete", "pod/few-0", "--dry-run", "--server", server)
        == 'pod "few-0" deleted (dry run)\n'
    )
    assert ganger.out("get", "pod/few-0", "-o", "name", "--server", server) == "pod/few-0\n"


@pytest.mark.parametrize(
    ("words", "error"),
    [
        pytest.param(
            ["get", "pod", "x"], 'Error from server (NotFound): pods "x" not found', id="no such object"
        ),
        pytest.param(
            ["delete", "pod", "x"], 'Error from server (NotFound): pods "x" not found', id="to delete"
        ),
        pytest.param(
            ["why", "pod", "x"], 'Error from server (NotFound): pods "x" not found', id="to explain"
        ),
        pytest.param(
            ["history", "pod", "x"], 'Error from server (NotFound): pods "x" not found', id="to tell"
        ),
        pytest.param(
            ["get", "pods", "--at", "999"],
            "Error from server (Expired): position 999 is in the future",
            id="future",
        ),
        pytest.param(
            ["get", "pods", "--at", "2026-13-01T00:00:00Z"],
            "Error from server (BadRequest): at:",
            id="no moment",
        ),
        pytest.param(
            ["apply", "-f", "-"],
            'Error from server (Invalid): PodGroup.scheduling.k8s.io "g" is invalid: spec.schedulingPolicy',
            id="a refusal",
        ),
    ],
)
def test_server_errors_are_printed_in_kubectl_style(
    reader: str, ganger: Ganger, words: list[str], error: str
) -> None:
    refused = yaml.safe_dump(group("g", -1))

    assert ganger.error(*words, "--server", reader, stdin=refused).startswith(error)


@pytest.mark.parametrize(
    ("url", "error"),
    [
        pytest.param(url, f"error: {url!r} is not the URL of a server, such as http://", id=case)
        for url, case in {
            "file:///etc/hosts": "a file",
            "http://[": "half an address",
            "http://": "no host",
            "": "nothing",
            "http://localhost:99999": "no port",
        }.items()
    ],
)
def test_server_option_rejects_invalid_urls(ganger: Ganger, url: str, error: str) -> None:
    assert ganger.error("get", "pods", "--server", url).startswith(error)


def test_unreachable_server_gives_a_cannot_be_reached_error(ganger: Ganger) -> None:
    error = "error: the server http://127.0.0.1:1 cannot be reached"
    assert ganger.error("get", "pods", "--server", "http://127.0.0.1:1").startswith(error)


def test_whatif_save_on_a_server_suggests_commands_with_that_server(server: str, ganger: Ganger) -> None:
    kept = ganger("whatif", "--save", "fork", "--server", server)

    assert kept.err == f"Saved as cluster fork. Try: `ganger why -A --server {server} --cluster fork`\n"
    assert ganger("--cluster", "fork", "queue", "--server", server).code == 0


def test_apply_to_a_server_writes_only_to_the_named_cluster(
    memory_cluster: MemoryCluster, server: str, ganger: Ganger
) -> None:
    manifest = yaml.safe_dump(node("n7"))

    assert ganger.out("--cluster", "east", "apply", "--server", server, "-f", "-", stdin=manifest)
    assert ganger.out("--cluster", "east", "get", "no", "-o", "name") == "node/n7\n"
    assert "node/n7" not in ganger.out("get", "no", "-o", "name")


def test_config_can_be_shown_set_and_validated_through_a_server(
    memory_cluster: MemoryCluster, server: str, ganger: Ganger
) -> None:
    before = ganger.out("config", "show")
    assert ganger.out("config", "show", "--server", server) == before
    document = yaml.safe_load(before) | {"podMaxBackoffSeconds": 60, "parallelism": 4}
    words = ["config", "set", "--server", server, "-f", "-"]
    note = "Warning: parallelism has no effect in ganger: all nodes are looked at at once\n"

    tried = ganger(*words, "--dry-run", stdin=yaml.safe_dump(document))
    assert tried == (0, "kubeschedulerconfiguration configured (dry run)\n", note)
    assert ganger.out("config", "show") == before
    for change in ("configured", "unchanged"):
        result = ganger(*words, stdin=yaml.safe_dump(document))
        assert result == (0, f"kubeschedulerconfiguration {change}\n", note)
    after = ganger.out("config", "show", "--server", server)
    assert after == before.replace("podMaxBackoffSeconds: 10\n", "podMaxBackoffSeconds: 60\n")
    assert ganger.out("config", "show", "--server", server, "--at", memory_cluster.position) == before
    assert ganger.error(*words, stdin=yaml.safe_dump(document | {"extenders": [{}]})) == (
        "Error from server (Invalid): KubeSchedulerConfiguration is invalid: "
        "extenders: Forbidden: ganger calls no extenders"
    )


def test_config_set_works_for_a_new_cluster_on_a_server(server: str, ganger: Ganger) -> None:
    document = ganger.out("config", "show")
    words = ["--cluster", "new", "config", "set", "--server", server, "-f", "-"]
    assert ganger.out(*words, stdin=document) == "kubeschedulerconfiguration configured\n"


@pytest.mark.slow(one_in=8, ci_one_in=5)
@pytest.mark.parametrize("answer", [b"<html></html>", b"[]"])
@pytest.mark.parametrize(
    "words",
    [
        ["get", "pods"],
        ["describe", "pod", "p"],
        ["queue"],
        ["why", "pod", "p"],
        ["history", "pod", "p"],
        ["diff", "--from", "1"],
        ["config", "show"],
        ["config", "set", "-f", "-"],
        ["apply", "-f", "-"],
        ["delete", "pod", "p"],
        ["whatif", "--delete", "pod/p"],
    ],
    ids=" ".join,
)
def test_commands_report_an_unknown_answer_from_a_non_ganger_server(
    ganger: Ganger, words: list[str], answer: bytes
) -> None:
    async def stranger(scope: Any, receive: Any, send: Any) -> None:
        length = str(len(answer)).encode()
        await send({"type": "http.response.start", "status": 200, "headers": [(b"content-length", length)]})
        await send({"type": "http.response.body", "body": answer})

    with listening(stranger) as url:
        error = ganger.error(*words, "--server", url, stdin=yaml.safe_dump(node("n1")))

    assert "gave an unexpected answer" in error


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("busy", "wait", "told"),
    [
        pytest.param(3, b"0", "", id="for a moment"),
        pytest.param(99, b"0", "come again", id="for long"),
        pytest.param(1, b"61", "come again", id="for longer than anybody waits"),
        pytest.param(1, b"", "come again", id="without saying for how long"),
    ],
)
def test_client_retries_a_429_only_briefly_and_with_retry_after(
    ganger: Ganger, busy: int, wait: bytes, told: str
) -> None:
    asked = []

    async def answer(scope: Any, receive: Any, send: Any) -> None:
        asked.append(scope["path"])
        code, body = 200, b'{"items": []}'
        if len(asked) <= busy:
            code, body = 429, b'{"reason": "TooManyRequests", "message": "come again"}'
        headers = [(b"content-length", str(len(body)).encode()), (b"retry-after", wait)]
        await send({"type": "http.response.start", "status": code, "headers": headers})
        await send({"type": "http.response.body", "body": body})

    with listening(answer) as url:
        if told:
            assert told in ganger.error("get", "pods", "--server", url)
        else:
            assert ganger("get", "nodes", "-o", "name", "--server", url).code == 0
            assert len(asked) == busy + 1


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("name", ["k135-lacks-gpus", "k136-disruption-mode", "k138-composite"])
def test_podgroups_of_other_kubernetes_versions_apply_to_a_server(
    server: str, ganger: Ganger, name: str
) -> None:
    file = DATA / "kubernetes_versions" / f"{name}.json"
    ganger("apply", "--server", server, "-f", str(file))
    assert "train" in ganger("get", "podgroups", "--server", server).out


@pytest.mark.slow(one_in=6)
@pytest.mark.parametrize(
    "words",
    [
        "why",
        "why -A --at 12",
        "history podgroup/trainer --story",
        "history podgroup/big --story --order newest --limit 2 -o json",
        "history podgroup/trainer --story --type PodAdded --type PodBound --since 5",
        "history podgroup/trainer --type PodBound --order newest --limit 1",
    ],
)
def test_history_story_and_why_list_are_the_same_from_server_and_store(
    ganger, server, words, memory_cluster, monkeypatch
):
    monkeypatch.setattr(SystemClock, "now", lambda _: memory_cluster.clock.now())  # the server's clock
    local = ganger(*words.split())
    remote = ganger(*words.split(), "--server", server)
    assert local.code < 2
    assert (remote.code, remote.out) == (local.code, local.out)
