"""For tests of code that uses ganger: generated clusters and logs, and assertions of determinism.

The strategies and the state machine need Hypothesis: `pip install '.[testing]'` in a clone of ganger.

Each name is imported when it is first used, since pytest imports this module in every run. `actions` and
`profiles` are modules, so the strategies of these names are in `strategies.py` and `profiles.py` only.

Start with `machine.py`.
"""

from typing import TYPE_CHECKING

lazy from ganger.testing.actions import Action as Action
lazy from ganger.testing.actions import perform as perform
lazy from ganger.testing.determinism import Processes as Processes
lazy from ganger.testing.determinism import assert_decides_alike as assert_decides_alike
lazy from ganger.testing.determinism import assert_deterministic as assert_deterministic
lazy from ganger.testing.determinism import assert_folds_alike as assert_folds_alike
lazy from ganger.testing.determinism import assert_replays as assert_replays
lazy from ganger.testing.failures import DifferenceFound as DifferenceFound
lazy from ganger.testing.lines import Lines as Lines
lazy from ganger.testing.lines import lines_of as lines_of
lazy from ganger.testing.machine import ClusterMachine as ClusterMachine
lazy from ganger.testing.manifests import Manifest as Manifest
lazy from ganger.testing.manifests import budget as budget
lazy from ganger.testing.manifests import composite as composite
lazy from ganger.testing.manifests import configuration as configuration
lazy from ganger.testing.manifests import group as group
lazy from ganger.testing.manifests import node as node
lazy from ganger.testing.manifests import pod as pod
lazy from ganger.testing.manifests import priority_class as priority_class
lazy from ganger.testing.memory_cluster import MemoryCluster as MemoryCluster
lazy from ganger.testing.plugins import assert_same_answers as assert_same_answers
lazy from ganger.testing.policy import assert_policy_holds as assert_policy_holds
lazy from ganger.testing.profiles import configurations as configurations
lazy from ganger.testing.profiles import gpu_policies as gpu_policies
lazy from ganger.testing.strategies import any_actions as any_actions
lazy from ganger.testing.strategies import budgets as budgets
lazy from ganger.testing.strategies import clusters as clusters
lazy from ganger.testing.strategies import contests as contests
lazy from ganger.testing.strategies import gangs as gangs
lazy from ganger.testing.strategies import logs as logs
lazy from ganger.testing.strategies import memory_clusters as memory_clusters
lazy from ganger.testing.strategies import node_manifests as node_manifests
lazy from ganger.testing.strategies import pod_manifests as pod_manifests
lazy from ganger.testing.strategies import priority_classes as priority_classes
lazy from ganger.testing.strategies import trees as trees

if not TYPE_CHECKING:  # a type checker cannot evaluate this, and goes by the imports
    # Under pytest, this module also has names that begin with `@`.
    __all__ = [name for name in dir() if name[0].isalpha() and name != "TYPE_CHECKING"]
