"""config: what is in force is shown, a file of kube-scheduler replaces it as a whole or not at all."""

import json
from contextlib import closing
from pathlib import Path

import pytest
import yaml

from ganger.store.engine import open_store
from ganger.store.log_reader import LogReader
from support.commands.cli_world import Ganger, Golden, MemoryCluster
from support.objects.build import node

PACKED = """
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
leaderElection: {leaderElect: true}
podMaxBackoffSeconds: 60
profiles:
  - schedulerName: default-scheduler
  - schedulerName: packed
    plugins:
      filter:
        disabled: [{name: NodePorts}]
      score:
        disabled: [{name: NodeResourcesBalancedAllocation}]
        enabled: [{name: NodeResourcesFit, weight: 5}]
    pluginConfig:
      - name: NodeResourcesFit
        args:
          scoringStrategy:
            type: RequestedToCapacityRatio
            resources: [{name: nvidia.com/gpu, weight: 3}, {name: cpu}]
            requestedToCapacityRatio:
              shape: [{utilization: 0, score: 0}, {utilization: 100, score: 10}]
ganger: {siblings: lean}
"""
NOTE = (
    "Warning: leaderElection has no effect in ganger: the lease of a cluster is in its store\n"
    "Warning: ganger uses the weight of NodeResourcesFit for nodes (5) also to choose a group's topology "
    "domain; kube-scheduler would use 1\n"
)


def test_config_show_prints_the_default_configuration_as_yaml_or_json(
    memory_cluster: MemoryCluster, ganger: Ganger, golden: Golden
) -> None:
    shown = ganger.out("config", "show")
    golden("config", shown)
    assert ganger.out("config") == shown
    assert ganger.out("config", "show", "-o", "yaml") == shown
    assert json.loads(ganger.out("config", "show", "-o", "json")) == yaml.safe_load(shown)


@pytest.mark.parametrize(
    "words",
    [(), ("-o", "json"), ("--at", "0"), ("-o", "yaml", "--at", "5")],
    ids=" ".join,
)
def test_config_without_subcommand_behaves_like_config_show(
    memory_cluster: MemoryCluster, ganger: Ganger, words: tuple[str, ...]
) -> None:
    assert ganger.out("config", *words) == ganger.out("config", "show", *words)


def test_config_set_replaces_the_configuration_and_is_idempotent(
    memory_cluster: MemoryCluster, ganger: Ganger, golden: Golden, folder: Path
) -> None:
    (folder / "packed.yaml").write_text(PACKED)
    before = ganger.out("config", "show")

    assert ganger("config", "set", "-f", "packed.yaml") == (
        0,
        "kubeschedulerconfiguration configured\n",
        NOTE,
    )
    golden("config-packed", ganger.out("config", "show"))
    assert ganger("config", "set", "-f", "packed.yaml") == (0, "kubeschedulerconfiguration unchanged\n", NOTE)
    assert ganger.out("config", "show", "--at", memory_cluster.position) == before


def test_config_show_output_round_trips_through_config_set(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    default = ganger.out("config", "show")
    ganger("config", "set", "-f", "-", stdin=PACKED)
    packed = ganger.out("config", "show", "-o", "json")

    unchanged = "kubeschedulerconfiguration unchanged\n"
    assert ganger.out("config", "set", "-f", "-", stdin=packed) == unchanged
    assert ganger.out("config", "set", "-f", "-", stdin=default) == "kubeschedulerconfiguration configured\n"
    assert ganger.out("config", "show") == default


def test_a_dry_run_sets_nothing(memory_cluster: MemoryCluster, ganger: Ganger) -> None:
    before = ganger.out("config")

    result = ganger("config", "set", "-f", "-", "--dry-run", stdin=PACKED)
    assert result == (0, "kubeschedulerconfiguration configured (dry run)\n", NOTE)
    assert ganger.out("config") == before


def test_config_set_creates_a_missing_store_but_config_show_does_not(ganger: Ganger) -> None:
    assert ganger.error("config") == (
        "error: store ganger.db does not exist: check the path, or create it with `ganger apply`; "
        "for your own cluster, use --context NAME; to read a file, use -f FILE (whatif: --from FILE)"
    )
    assert ganger("config", "set", "-f", "-", stdin=PACKED).code == 0
    assert "podMaxBackoffSeconds: 60\n" in ganger.out("config")


def test_invalid_config_error_lists_location_and_all_faults_and_sets_nothing(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    wrong = f"{PACKED}percentageOfNodesToScore: 50\nextenders: [{{urlPrefix: 'http://x'}}]\n"

    assert ganger.error("config", "set", "-f", "-", stdin=wrong) == (
        "error: standard input, document 1, line 2: KubeSchedulerConfiguration is invalid: "
        "[percentageOfNodesToScore: Invalid value: 50: must be 0 or 100: ganger looks at all nodes, "
        "extenders: Forbidden: ganger calls no extenders]"
    )
    with closing(open_store("ganger.db", create=False)) as store:
        assert str(LogReader(store, "default").head().position) == memory_cluster.position


def test_config_set_rejects_input_with_several_yaml_documents(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    two = yaml.safe_dump_all([yaml.safe_load(PACKED), node("n3")])
    assert ganger.error("config", "set", "-f", "-", stdin=two) == (
        "error: -: a configuration must be one document, not 2"
    )
