"""Filters of other packages: made up here in one class, and as docs/plugins.md has it in a package."""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from subprocess import CompletedProcess
from typing import NamedTuple

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from ganger.domain.errors import Invalid, PluginError
from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_affinity import parse_pod_affinity_view
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.profile import AddedScore, Profile
from ganger.domain.nodes.place import place_pods
from ganger.domain.nodes.plugins.installed import install
from ganger.domain.nodes.plugins.plugin import ClusterFacts, NodeFilter
from ganger.domain.nodes.plugins.score_plugin import NodeScore
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.interpreting.admission.configuration.read import read_configuration
from ganger.interpreting.admission.configuration.write import dump_configuration
from ganger.replay.replay import replay
from ganger.store.engine import Store
from ganger.testing.actions import Action, perform
from ganger.testing.determinism import assert_deterministic
from ganger.testing.manifests import configuration
from ganger.testing.strategies import ZONE
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from ganger.worker.pool import Pool
from support.commands import forking
from support.comparing.placing import place_one_by_one
from support.objects.build import VIRTUAL_START_US, Manifest, group, node, pod
from support.objects.clusters import Cluster as Drawn
from support.objects.clusters import clusters
from support.objects.memory_clusters import Lines, MemoryCluster, entities_with_missed_retry, lines_of
from support.objects.strategies import actions, default_clusters
from support.paths import REPO

PAGE = "".join((REPO / "docs" / page).read_text("utf-8") for page in ("plugins.md", "reference/plugins.md"))
FILTER, SCORE, TEST = re.findall(r"^```python\n(.*?)^```$", PAGE, re.DOTALL | re.MULTILINE)
(PROJECT,) = re.findall(r"^```toml\n(.*?)^```$", PAGE, re.DOTALL | re.MULTILINE)
(CONFIGURATION,) = re.findall(r"^```yaml\n(.*?)^```$", PAGE, re.DOTALL | re.MULTILINE)
(ENTRY,) = re.findall(r"`(SpotFirst = [^`]*)`", PAGE)
(EXPLANATION,) = re.findall(r"^    (its team .*)$", PAGE, re.MULTILINE)
(MISSING,) = re.findall(r"^    (error: .*)$", PAGE, re.MULTILINE)


class ZoneForApps(NodeFilter):
    """Nodes of zone b take only Pods with the label `app`."""

    name = "ZoneForApps"
    reason = "node(s) were for apps"
    reads_labels = True

    def rules_out(self, node: NodeFacts, shape: PodShape) -> bool:
        return node.labels.get(ZONE) == "b" and "app" not in shape.labels

    def explain(self, shape: PodShape, cluster: ClusterFacts) -> Iterator[str]:
        yield f"it is no app, as nodes of zone b want, of {len(cluster.nodes)}"


class Broken(NodeFilter):
    """It fails."""

    name = "Broken"
    reason = "never said"

    def rules_out(self, node: NodeFacts, shape: PodShape) -> bool:
        return bool(node.labels["missing"])


class PreferZone(NodeScore):
    """Nodes of zone b are better, and for apps those of zone a."""

    name = "PreferZone"
    reads_labels = True

    def rate(self, node: NodeFacts, shape: PodShape) -> int:
        return 100 if node.labels.get(ZONE) == ("a" if "app" in shape.labels else "b") else 0


class Excited(NodeScore):
    """It gives too much."""

    name = "Excited"

    def rate(self, node: NodeFacts, shape: PodShape) -> int:
        return 101


install(ZoneForApps())
install(PreferZone())
install(Excited())
install(Broken())


def enabled(*names: str, point: str = "filter") -> Manifest:
    """A configuration that adds the filters with these names."""
    return configuration(profiles=[{"plugins": {point: {"enabled": [{"name": name} for name in names]}}}])


def scored(name: str, weight: int | None = None) -> Manifest:
    """A configuration that adds the score `name`."""
    plugin = {"name": name} if weight is None else {"name": name, "weight": weight}
    return configuration(profiles=[{"plugins": {"score": {"enabled": [plugin]}}}])


def zoned(zone: str) -> Manifest:
    return node("n", labels={ZONE: zone})


def nodes_of(memory_cluster: MemoryCluster) -> dict[str, str | None]:
    return {pod.name: pod.node for pod in memory_cluster.state.pods.values()}


def refusing_cluster() -> MemoryCluster:
    """A cluster of which the only node takes `app` and refuses `plain`."""
    memory_cluster = MemoryCluster(zoned("b"))
    memory_cluster.configure(enabled("ZoneForApps"))
    memory_cluster.apply([pod("app", labels={"app": "a"}), pod("plain")])
    return memory_cluster.settle()


@pytest.mark.parametrize("point", ["filter", "multiPoint"])
def test_custom_filter_is_enabled_by_name_in_the_configuration(point: str) -> None:
    memory_cluster = MemoryCluster()
    memory_cluster.configure(enabled("ZoneForApps", point=point))
    assert memory_cluster.state.config.profiles == (Profile(added_filters=("ZoneForApps",)),)


def test_custom_filter_rejects_a_pod_with_its_reason_in_the_condition() -> None:
    memory_cluster = refusing_cluster()
    assert nodes_of(memory_cluster) == {"app": "n", "plain": None}
    condition = memory_cluster.state.pods["default/plain"].condition
    assert condition is not None
    assert condition.message.startswith("0/1 nodes are available: 1 node(s) were for apps.")


def test_node_change_retries_a_pod_that_a_custom_filter_rejected() -> None:
    memory_cluster = refusing_cluster()
    memory_cluster.apply([zoned("a")])
    assert nodes_of(memory_cluster.settle())["plain"] == "n"


def test_disabling_a_custom_filter_lets_the_rejected_pod_bind() -> None:
    memory_cluster = refusing_cluster()
    memory_cluster.configure(configuration())
    assert nodes_of(memory_cluster.settle())["plain"] == "n"


def test_state_with_a_custom_filter_round_trips_and_replays() -> None:
    memory_cluster = refusing_cluster()
    assert encode_state(decode_state(encode_state(memory_cluster.state))) == encode_state(
        memory_cluster.state
    )
    assert_deterministic(Lines(lines_of(memory_cluster)))


@given(default_clusters(), st.lists(actions(), max_size=12))
def test_no_schedulable_entity_misses_its_retry_with_custom_plugins(
    memory_cluster: MemoryCluster, does: list[Action]
) -> None:
    memory_cluster.configure(enabled("ZoneForApps", "PreferZone", point="multiPoint"))
    for action in does:
        perform(action, memory_cluster)
        memory_cluster.settle()
        assert entities_with_missed_retry(memory_cluster.state, memory_cluster.now) == []
    assert replay(Lines(lines_of(memory_cluster))).divergence is None


@pytest.mark.parametrize("weight", [None, 5])
def test_custom_score_plugin_steers_pods_to_its_preferred_nodes(weight: int | None) -> None:
    memory_cluster = MemoryCluster(node("n1", labels={ZONE: "a"}), node("n2", cpu="4", labels={ZONE: "b"}))
    memory_cluster.configure(scored("PreferZone", weight))
    assert memory_cluster.state.config.profiles == (
        Profile(added_scores=(AddedScore("PreferZone", weight or 1),)),
    )
    assert (
        read_configuration(dump_configuration(memory_cluster.state.config)).config
        == memory_cluster.state.config
    )
    memory_cluster.apply(
        [pod(f"{kind}-{n}", labels={kind: "x"}) for kind in ("app", "other") for n in (0, 1)]
    )
    assert nodes_of(memory_cluster.settle()) == {
        "app-0": "n1",
        "app-1": "n1",
        "other-0": "n2",
        "other-1": "n2",
    }


@given(clusters(), st.integers(1, 9), st.integers(1, 30))
def test_batch_placement_with_a_custom_score_equals_one_by_one_placement(
    cluster: Drawn, weight: int, count: int
) -> None:
    """The fast ways of placing count a score of another package as the plain loop does."""
    profile = Profile(added_scores=(AddedScore("PreferZone", weight),))
    shape = replace(cluster.shape, peer=parse_pod_affinity_view(cluster.pod["spec"], "default", {}))
    plain, fast = cluster.table().usage_for_cycle(profile), cluster.table().usage_for_cycle(profile)
    assert place_pods(fast, shape, count) == place_one_by_one(plain, shape, count)


def test_score_above_100_raises_a_plugin_error() -> None:
    memory_cluster = MemoryCluster(zoned("a"), pod("p"))
    memory_cluster.configure(scored("Excited"))
    with pytest.raises(PluginError, match="plugin Excited failed: ValueError: 101 is not a whole number"):
        memory_cluster.cycle()


def test_exception_in_a_plugin_raises_a_plugin_error_that_names_it() -> None:
    memory_cluster = MemoryCluster(zoned("a"))
    memory_cluster.configure(enabled("Broken"))
    memory_cluster.apply([pod("p")])
    with pytest.raises(PluginError, match=r"^plugin Broken failed: KeyError: 'missing'$"):
        memory_cluster.cycle()


def test_reading_pod_labels_without_reads_labels_raises_a_plugin_error() -> None:
    with pytest.raises(PluginError, match="reads_labels = True"):
        _ = PodShape().labels


@pytest.mark.parametrize(
    ("wanted", "fault"),
    [
        pytest.param(enabled("Mine"), 'Invalid value: "Mine": is no plugin', id="not installed"),
        pytest.param(enabled("ZoneForApps", point="score"), "does not extend score", id="no score"),
        pytest.param(enabled("PreferZone"), "does not extend filter", id="no filter"),
    ],
)
def test_enabling_an_unknown_plugin_or_wrong_extension_point_is_rejected(
    wanted: Manifest, fault: str
) -> None:
    with pytest.raises(Invalid, match=fault):
        MemoryCluster().configure(wanted)


def test_scheduling_pauses_until_an_uninstalled_plugin_is_disabled(sqlite_store: Store) -> None:
    cluster = Cluster.open(sqlite_store, "a", clock=VirtualClock(VIRTUAL_START_US))
    cluster.append([SchedulerConfigured(profiles=(Profile(added_filters=("Gone",)),))], actor="test")
    cluster.apply([node("n"), pod("p")])
    seconds = 0.0
    pool = Pool(sqlite_store, lambda _: Worker(cluster), steady=lambda: seconds)
    while pool.process_next_item():
        pass
    assert "enables plugin Gone, which is not installed here" in str(pool.paused["a"])
    cluster.configure(configuration())
    seconds = 60.0
    while pool.process_next_item():
        pass
    assert (pool.paused, cluster.state.pods["default/p"].node) == ({}, "n")


# In a package


@pytest.fixture(scope="module")
def package(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder in which pip has installed the package of the page."""
    project, target = tmp_path_factory.mktemp("project"), tmp_path_factory.mktemp("installed")
    (project / "team_nodes.py").write_text(f"{FILTER}\n{SCORE}")
    (project / "test_team_nodes.py").write_text(TEST)
    (project / "pyproject.toml").write_text(f"{PROJECT}{ENTRY}\n")
    pip = [
        sys.executable,
        "-m",
        "pip",
        "install",
        "--quiet",
        "--no-deps",
        "--no-build-isolation",
        "--no-index",
    ]
    subprocess.run([*pip, "--target", target, project], check=True)
    return target


class Project(NamedTuple):
    """A folder in which Python runs with the package or without it."""

    folder: Path
    package: Path

    def python(
        self, *arguments: str, code: int = 0, installed: bool = True, forked: bool = True
    ) -> CompletedProcess[str]:
        """Run Python, which must end with `code`."""
        path = str(self.package) if installed else ""
        done = subprocess.run(
            [*(forking.python() if forked else [sys.executable]), *arguments],
            cwd=self.folder,
            env={**os.environ, "PYTHONPATH": path, "GANGER_STORE": "ganger.db"},
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == code, done.stdout + done.stderr
        return done

    def ganger(
        self, line: str, *, code: int = 0, installed: bool = True, forked: bool = True
    ) -> CompletedProcess[str]:
        """Run a command line of `ganger`."""
        main = "from ganger.cli.main import main; main()"
        return self.python("-c", main, *line.split(), code=code, installed=installed, forked=forked)


@pytest.fixture(scope="module")
def project(package: Path, tmp_path_factory: pytest.TempPathFactory) -> Project:
    """One with a cluster in which the filter refused a gang without a team, and a Pod is yet to be tried."""
    project = Project(tmp_path_factory.mktemp("cluster"), package)
    nodes = [node(name, labels={"team": "red"}) for name in ("n1", "n2")]
    gang = [group("job", 2), pod("job-0", group="job"), pod("job-1", group="job")]
    (project.folder / "configuration.yaml").write_text(CONFIGURATION)
    (project.folder / "gang.yaml").write_text(yaml.safe_dump_all([*nodes, *gang]))
    (project.folder / "late.yaml").write_text(yaml.safe_dump(pod("late")))
    project.ganger("config set -f configuration.yaml")
    project.ganger("apply -f gang.yaml")
    project.ganger("run --until-settled --virtual-time")
    project.ganger("apply -f late.yaml")
    return project


@pytest.mark.slow
def test_example_tests_from_the_plugin_docs_pass(package: Path, tmp_path: Path) -> None:
    (tmp_path / "test_team_nodes.py").write_text(TEST)
    told = Project(tmp_path, package).python(
        "-m", "pytest", "-q", "-p", "no:cacheprovider", "--rootdir", ".", forked=False
    )
    assert f"{TEST.count('def test_')} passed" in told.stdout


@pytest.mark.slow
def test_installed_plugin_package_works_in_why_config_and_replay(project: Project) -> None:
    told = project.ganger("why podgroup/job", code=1, forked=False).stdout
    assert EXPLANATION in told
    details = project.ganger("why podgroup/job --level 2", code=1).stdout
    assert "0/2 nodes are available: 2 node(s) were reserved for another team." in details
    assert "- name: TeamNodes" in project.ganger("config").stdout
    assert "repeated 1 scheduling decision" in project.ganger("replay").stdout


@pytest.mark.slow
def test_get_and_why_read_a_log_without_its_plugin_installed(project: Project) -> None:
    assert "job-0" in project.ganger("get pods", installed=False).stdout
    told = project.ganger("why podgroup/job", installed=False, code=1).stdout
    assert "plugin TeamNodes rejects all 2 nodes" in " ".join(told.split())
    assert "were reserved for another team" in " ".join(told.split())
    assert "configuration enables plugin TeamNodes" in " ".join(told.partition("Would help")[2].split())


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize("line", ["replay", "why podgroup/job --level 2", "run"])
def test_run_replay_and_detailed_why_fail_if_the_plugin_is_missing(project: Project, line: str) -> None:
    assert project.ganger(line, installed=False, code=2).stderr.endswith(f"{MISSING}\n")


@pytest.mark.slow
def test_log_that_enables_a_custom_plugin_cannot_be_redacted(project: Project) -> None:
    told = project.ganger("log export --redact redacted.jsonl", code=2).stderr
    assert "the configuration at position 1 enables TeamNodes, which cannot read pseudonyms" in told


@pytest.mark.slow
def test_plugin_gives_no_answer_about_a_redacted_log(package: Path, tmp_path: Path) -> None:
    project = Project(tmp_path, package)
    objects = [node("n1", labels={"team": "red"}), pod("guest")]
    (tmp_path / "configuration.yaml").write_text(CONFIGURATION)
    (tmp_path / "objects.yaml").write_text(yaml.safe_dump_all(objects))
    project.ganger("apply -f objects.yaml")
    project.ganger("log export --redact redacted.jsonl")
    project.ganger("whatif --config configuration.yaml", code=1)
    told = project.ganger("whatif --from redacted.jsonl --config configuration.yaml", code=2).stdout
    assert told.startswith("Cannot tell which jobs would be affected: the log is redacted, and TeamNodes")
    told = project.ganger("plan redacted.jsonl --policy configuration.yaml", code=2).stderr
    assert "TeamNodes cannot read its pseudonyms" in told
