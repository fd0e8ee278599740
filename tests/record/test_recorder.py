"""A recorder in a thread, against an API server that changes."""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import pytest

from ganger.cli.text.whatif import render_whatif
from ganger.domain.errors import NotFound
from ganger.domain.events import Event, NotWatched
from ganger.domain.kube.kinds import (
    CLAIM_KINDS,
    NAMESPACE,
    NODE,
    PERSISTENT_VOLUME_CLAIM,
    POD,
    POD_GROUP,
    RESOURCE_CLAIM,
)
from ganger.domain.kube.times import SECOND
from ganger.domain.state.snapshots.codec import copy_state, decode_state
from ganger.history.gaps import gaps_between
from ganger.interpreting.workloads.read_kinds.objects import find_manifest, is_kind_read
from ganger.interpreting.workloads.read_kinds.policies import LIMIT_RANGE, RESOURCE_QUOTA
from ganger.record.arrivals import Scope
from ganger.record.recorder import OtherNamespaces, Recorder
from ganger.record.restarting_recorder import RestartingRecorder
from ganger.record.writer import RecordWriter
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import RequestRefused
from ganger.sources.api_server.opening import open_live_cluster_source, resolve_cluster_access
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.store.engine import Store
from ganger.store.errors import ConnectionLost, StoreFull
from ganger.store.snapshots import Snapshots
from ganger.whatif.whatif import whatif
from ganger.why.question import why
from ganger.worker.clocks import SystemClock, VirtualClock
from ganger.worker.cluster import Cluster
from support.api_servers.changing_api_server import ChangingApiServer
from support.api_servers.recorder_resources import RESOURCES
from support.api_servers.scripted_api_server import write_kubeconfig
from support.objects.build import group, node, pod
from support.objects.claim_users import disk_user, gpu_user
from support.questions.findings_text import findings_text
from support.questions.histories import object_history
from support.running.advising import refused
from support.stores.restoring import backed_up
from support.stores.waiting import wait_for


class Recording:
    """A cluster with a Node and a Pod, and its log."""

    def __init__(self, server: ChangingApiServer, store: Store, folder: Path) -> None:
        self.server = server
        self.cluster = Cluster.open(store, "default", clock=SystemClock())
        self._access = resolve_cluster_access(None, write_kubeconfig(folder, server.url))
        server.put(NODE, node("n1"))
        server.put(POD, pod("a", cpu=100))

    @contextmanager
    def running(self, *namespaces: str) -> Iterator[Recorder]:
        """A recorder which watches all that it may."""
        with closing(ApiClient(self._access)) as client, ThreadPoolExecutor(1) as threads:
            recorder = Recorder(self.cluster, client, namespaces=namespaces)
            self._task = threads.submit(recorder.run, discover_every_s=0.1)
            try:
                allowed = set(self.server.kinds) - self.server.forbidden
                self.until(
                    lambda: all(recorder.progress.figures().kinds[each.resource].watched for each in allowed)
                )
                yield recorder
            finally:
                recorder.stop()
                self._task.result()

    @contextmanager
    def lasting(self) -> Iterator[RestartingRecorder]:
        """The recorder of `ganger record`."""
        with closing(ApiClient(self._access)) as client, ThreadPoolExecutor(1) as threads:
            recorder = RestartingRecorder(self.cluster, client)
            self._task = threads.submit(recorder.run)
            try:
                yield recorder
            finally:
                recorder.stop()
                self._task.result()

    def until(self, condition: Callable[[], object]) -> None:
        def holds() -> bool:
            with self.cluster.lock:
                return self._task.done() or bool(condition())

        wait_for(holds)

    def until_pods(self, *names: str) -> None:
        self.until(lambda: {key.partition("/")[2] for key in self.cluster.state.pods} == set(names))

    def skip(self, seconds: int) -> int:
        self.cluster.clock.advance_to(self.cluster.clock.now() + seconds * SECOND)
        return self.cluster.clock.now()

    def types(self) -> list[str]:
        return [each.type for each in self.cluster.log.read() if each.type not in ("NotWatched", "Advised")]

    def gaps(self, cause: str) -> list[NotWatched]:
        return [gap for _, gap in gaps_between(self.cluster.log, 0, None) if gap.cause == cause]


@pytest.fixture
def recording(sqlite_store: Store, tmp_path: Path) -> Iterator[Recording]:
    with ChangingApiServer().running() as server:
        yield Recording(server, sqlite_store, tmp_path)


def test_restarted_recorder_resumes_without_relist_or_duplicate_events(recording: Recording) -> None:
    with recording.running():
        pass
    recording.server.put(POD, pod("b"))
    with recording.running() as recorder:
        recording.until_pods("a", "b")

    figures = recorder.progress.figures()
    assert recording.types()[-2:] == ["PodAdded", "PodAdded"]
    before_pods = ["ClusterObserved", "KindListed", "KindListed", "NamespaceAdded", "NodeAdded"]
    assert sorted(recording.types()[:-2]) == before_pods
    assert (figures.kinds["pods"].lists, figures.kinds["pods"].objects) == (0, 2)
    asked = {path.rpartition("/")[2] for path, _ in recording.server.requests}
    assert asked - {plural for _, plural in RESOURCES} == {"api", "apis", "version", "configmaps"}


@pytest.mark.slow
def test_recorder_relists_once_when_the_observer_revision_changes(
    recording: Recording, monkeypatch: pytest.MonkeyPatch
) -> None:
    lists = []
    for revision in (1, 2, 2):
        monkeypatch.setattr("ganger.record.writer.OBSERVER_REVISION", revision)
        with recording.running() as recorder:
            lists.append({kind.lists for kind in recorder.progress.figures().kinds.values()})

    assert lists == [{1}, {1}, {0}]
    assert recording.types().count("PodAdded") == 1


@pytest.mark.slow
def test_why_and_history_name_a_gap_in_which_changes_were_lost(recording: Recording) -> None:
    cluster, server = recording.cluster, recording.server
    with recording.running():
        before = cluster.clock.now()
    night, position = recording.skip(3600), cluster.position
    server.delete(POD, "default/a")
    server.put(POD, pod("b"))
    server.compact()
    with recording.running() as recorder:
        recording.until_pods("b")
        recording.until(lambda: all(gap.until for gap in recording.gaps("stopped")))

    (said,) = why(cluster, POD, "default/a", position=position, now=night).not_watched or ()
    assert said.startswith("pods, nodes and 2 more kinds were not watched from ")
    assert said.endswith(" because the recorder did not run, so only the result of their changes is known")
    assert not why(cluster, POD, "default/a", position=position, now=before).not_watched
    with pytest.raises(NotFound, match=said):
        why(cluster, POD, "default/b", position=position, now=night)
    assert [each.type for each in object_history(cluster, POD, "default/a")][-2:] == [
        "NotWatched",
        "PodDeleted",
    ]
    assert [each.summary for each in object_history(cluster, POD, "default/a", since=night, until=night)] == [
        said
    ]
    assert object_history(cluster, POD, "default/b")[0].summary == said
    with pytest.raises(NotFound):
        object_history(cluster, POD, "default/never")
    assert recorder.progress.figures().kinds["pods"].expired == 1


def test_recorder_relists_after_cluster_is_restored_from_backup(recording: Recording) -> None:
    server = recording.server
    server.put(POD, pod("b"))
    with recording.running():
        with server.changed:
            server.history.pop()
            server.cut()
        recording.until_pods("a")
        recording.until(lambda: any(gap.lost for gap in recording.gaps("restored")))


def test_recorder_follows_an_api_kind_being_installed_and_removed(recording: Recording) -> None:
    recording.server.kinds.remove(POD_GROUP)
    with recording.running():
        recording.server.put(POD_GROUP, group("g", 2))
        recording.server.kinds.append(POD_GROUP)
        recording.until(lambda: "PodGroupAdded" in recording.types())
        recording.server.kinds.remove(POD_GROUP)
        recording.until(lambda: "PodGroupDeleted" in recording.types())

    assert [(gap.kinds, gap.lost) for gap in recording.gaps("undiscovered")] == [
        ((POD_GROUP.resource,), True)
    ]


@pytest.mark.slow
def test_forbidden_kind_logs_missing_rbac_rule_and_is_retried(
    recording: Recording, caplog: pytest.LogCaptureFixture
) -> None:
    recording.server.forbidden.add(NODE)
    with recording.running():
        recording.skip(3)
        recording.until(lambda: caplog.messages)
        assert [(gap.kinds, gap.until) for gap in recording.gaps("forbidden")] == [(("nodes",), None)]
        recording.server.forbidden.clear()
        recording.until(lambda: recording.gaps("forbidden")[0].until)

    assert "NodeAdded" in recording.types()
    assert caplog.messages == [
        'missing in a ClusterRole: `list` and `watch` on `nodes` in API group ""; the recorder keeps trying',
        "all kinds are watched again",
    ]


def test_recorder_refuses_to_start_if_pods_are_forbidden(recording: Recording) -> None:
    recording.server.forbidden.add(POD)
    with pytest.raises(RequestRefused, match=r"`pods`.*-n NAME"), recording.running():
        pass
    assert recording.types() == []


@pytest.mark.slow
def test_restart_may_add_recorded_namespaces_but_not_drop_them(recording: Recording) -> None:
    recording.server.forbidden.add(NAMESPACE)
    for name in "bc":
        recording.server.put(POD, pod(name, namespace=f"team-{name}"))
    with recording.running("team-b"):
        recording.until_pods("b")
    with recording.running("team-b", "team-c"):
        recording.until_pods("b", "c")
    with pytest.raises(OtherNamespaces, match="with -n team-b -n team-c"), recording.running("team-b"):
        pass


@pytest.mark.slow
@pytest.mark.parametrize("committed", [False, True], ids=["refused", "committed, but the answer is lost"])
def test_recorder_retries_failed_store_write_without_loss_or_duplicates(
    recording: Recording, monkeypatch: pytest.MonkeyPatch, committed: bool
) -> None:
    append = recording.cluster.append_observed

    def fail_once(payloads: Any, *more: Any, listing: bool) -> list[Event]:
        if not payloads:
            return append(payloads, *more, listing=listing)
        monkeypatch.undo()
        recording.skip(5)
        if committed:
            append(payloads, *more, listing=listing)
            raise ConnectionLost("the connection was lost")
        raise StoreFull("the disk is full")

    with recording.running():
        monkeypatch.setattr(recording.cluster, "append_observed", fail_once)
        with recording.server.changed:
            recording.server.put(POD, pod("b"))
            recording.server.delete(POD, "default/b")
            recording.server.put(POD, pod("c"))
        recording.until_pods("a", "c")
        recording.until(lambda: recording.gaps("store"))

    of_pods = [each for each in recording.types() if each.startswith("Pod")]
    assert of_pods == ["PodAdded", "PodAdded", "PodDeleted", "PodAdded"]


def test_suspend_of_the_machine_is_recorded_as_a_paused_gap(recording: Recording) -> None:
    with recording.running():
        woke = recording.skip(3600)
        recording.until(lambda: recording.gaps("paused"))

    assert recording.gaps("paused")[-1].since <= woke - 3599 * SECOND


def test_unparsable_object_is_counted_and_recording_continues(recording: Recording) -> None:
    with recording.running() as recorder:
        recording.server.put(POD, pod("odd", cpu="1e3Ki"))
        recording.server.put(POD, pod("b"))
        recording.until_pods("a", "b")

    assert recorder.progress.figures().not_understood == 1


def test_why_warns_when_nothing_has_been_recorded_for_long(recording: Recording) -> None:
    with recording.running():
        later = recording.cluster.clock.now() + 3600 * SECOND
        said = why(recording.cluster, POD, "default/a", now=later).not_watched or ("",)

    assert said[0].startswith("nothing has been recorded since ")


@pytest.mark.parametrize(("namespaces", "agreement"), [((), "differs"), (("default",), "notJudged")])
def test_recorder_logs_advice_for_each_unschedulable_pod(
    recording: Recording, namespaces: tuple[str, ...], agreement: str
) -> None:
    recording.server.put(POD, refused(pod("listed", cpu="99")))
    with recording.running(*namespaces) as recorder:
        recording.server.put(POD, refused(pod("watched")))
        recording.until(lambda: recorder.progress.figures().agreements.total() == 2)

    assert recorder.progress.figures().agreements == {"agrees": 1, agreement: 1}
    assert len(list(recording.cluster.log.events_of_type("Advised"))) == 2


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("namespaces", [(), ("default",)])
def test_whatif_warns_of_unread_namespaces(recording: Recording, namespaces: tuple[str, ...]) -> None:
    recording.server.put(POD, refused(pod("waits")))
    with recording.running(*namespaces) as recorder:
        recording.until(lambda: recorder.progress.figures().agreements.total() == 1)

    text = render_whatif(whatif(recording.cluster, lambda _: [])).plain
    assert ("No Pods of other namespaces were read" in text) is bool(namespaces)


def test_paged_list_saves_a_snapshot_only_at_its_end(
    recording: Recording, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ganger.worker.folded_log.SNAPSHOT_EVERY", 1)
    monkeypatch.setattr("ganger.record.reflector.PAGE_SIZE", 1)
    monkeypatch.setattr("ganger.record.change_sorter.MAX_BUFFER_BYTES", 1)
    saved: set[int] = set()
    monkeypatch.setattr(Snapshots, "save", lambda *given: saved.add(len(decode_state(given[-1]).pods)))
    recording.server.kinds = [NAMESPACE, POD]
    for name in "bcd":
        recording.server.put(POD, pod(name))

    with recording.running():
        assert saved == {0, 4}


@pytest.mark.slow(one_in=6)
@pytest.mark.parametrize("how", ["list", "record", "record of a namespace"])
@pytest.mark.parametrize("allowed", [True, False])
def test_why_reports_missing_claim_only_if_claims_could_be_listed(
    recording: Recording, tmp_path: Path, how: str, allowed: bool
) -> None:
    cluster, server = recording.cluster, recording.server
    server.kinds += CLAIM_KINDS
    server.forbidden |= set() if allowed else {PERSISTENT_VOLUME_CLAIM, RESOURCE_CLAIM}
    server.put(POD, disk_user("disk", "typo"))
    server.put(POD, gpu_user("gpu", "typo"))
    if how == "list":
        with open_live_cluster_source(kubeconfig=write_kubeconfig(tmp_path, server.url)) as source:
            write_sources_to_log(cluster, VirtualClock(0), [source])
    else:
        with recording.running(*(["default"] if "namespace" in how else [])):
            recording.until_pods("a", "disk", "gpu")

    for name in ("disk", "gpu"):
        finding = why(cluster, POD, f"default/{name}").findings[0].text
        assert ("typo" in finding, "cannot tell" in finding) == (allowed, not allowed), finding
    assert copy_state(cluster.state).listed == cluster.state.listed


def test_kind_is_marked_listed_in_same_commit_as_its_first_resource_version(
    recording: Recording, monkeypatch: pytest.MonkeyPatch
) -> None:
    write = RecordWriter.write
    is_listed: dict[str, bool] = {}

    def noting(writer: RecordWriter, *given: Any, **options: Any) -> list[Event]:
        events = write(writer, *given, **options)
        for scope in map(Scope.from_name, writer.resource_versions()):
            is_listed.setdefault(scope.kind, (scope.kind, "") in recording.cluster.state.listed)
        return events

    monkeypatch.setattr(RecordWriter, "write", noting)
    recording.server.kinds += CLAIM_KINDS
    with recording.running():
        recording.until(lambda: all(kind.name in is_listed for kind in CLAIM_KINDS))

    assert [kind.name for kind in CLAIM_KINDS if not is_listed[kind.name]] == []


@pytest.mark.parametrize("exists", [False, True], ids=["invented", "unreadable"])
def test_why_cannot_tell_for_unparsable_node_but_ignores_nonexistent_node(
    recording: Recording, exists: bool
) -> None:
    if exists:
        recording.server.put(NODE, node("odd", cpu="many"))
    recording.server.put(POD, pod("stray", node="odd"))
    recording.server.put(POD, refused(pod("large", cpu="1000")))
    with recording.running():
        recording.until_pods("a", "large", "stray")

    assert ("cannot confirm" in findings_text(why(recording.cluster, POD, "default/large"))) is exists


@pytest.mark.slow
def test_role_without_quota_permissions_gives_one_warning_and_no_gap(
    recording: Recording, caplog: pytest.LogCaptureFixture
) -> None:
    new = [RESOURCE_QUOTA.kind, LIMIT_RANGE.kind]
    recording.server.kinds += new
    recording.server.forbidden |= set(new)
    recording.server.put(new[0], {"metadata": {"name": "cap", "namespace": "default"}})
    with recording.running():
        recording.skip(3)
        recording.until(lambda: caplog.messages)
        (line,) = caplog.messages
        assert "`list` and `watch` on limitranges, resourcequotas" in line
        assert not why(recording.cluster, POD, "default/a").not_watched
        assert not is_kind_read(recording.cluster.state, RESOURCE_QUOTA)
        recording.server.forbidden.clear()
        recording.until(lambda: {("LimitRange", ""), ("ResourceQuota", "")} <= recording.cluster.state.listed)

    assert find_manifest(recording.cluster.state, RESOURCE_QUOTA, "default/cap")
    assert recording.gaps("forbidden") == []


@pytest.mark.slow
def test_recorder_logs_a_gap_and_relists_after_store_is_rolled_back(
    recording: Recording, sqlite_path: Path
) -> None:
    cluster, server = recording.cluster, recording.server
    with recording.lasting() as recorder:
        recording.until(recorder.has_listed_all_kinds)
        recording.until(lambda: all(gap.until for gap in recording.gaps("listing")))
        with backed_up(str(sqlite_path)) as restore:
            server.put(POD, pod("b"))
            recording.until_pods("a", "b")
            with cluster.lock:
                restore()
        server.put(POD, pod("c"))
        wait_for(lambda: cluster.jumps)
        recording.until_pods("a", "b", "c")
        recording.until(lambda: any(gap.until for gap in recording.gaps("store")))
        assert recorder.progress.figures().kinds["pods"].lists == 2
    assert all(gap.lost for gap in recording.gaps("store"))
    assert recording.types().count("PodAdded") == 3
