"""For tests of code that uses ganger: generated clusters and logs, and assertions of determinism.

The strategies and the state machine need Hypothesis: `pip install '.[testing]'` in a clone of ganger.

Each name is imported when it is first used, since pytest imports this module in every run. `actions` and
`profiles` are modules, so the strategies of these names are in `strategies.py` and `profiles.py` only.

Start with `machine.py`.
"""

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ganger.testing.actions import Action as Action
    from ganger.testing.actions import perform as perform
    from ganger.testing.determinism import Processes as Processes
    from ganger.testing.determinism import assert_decides_alike as assert_decides_alike
    from ganger.testing.determinism import assert_deterministic as assert_deterministic
    from ganger.testing.determinism import assert_folds_alike as assert_folds_alike
    from ganger.testing.determinism import assert_replays as assert_replays
    from ganger.testing.failures import DifferenceFound as DifferenceFound
    from ganger.testing.lines import Lines as Lines
    from ganger.testing.lines import lines_of as lines_of
    from ganger.testing.machine import ClusterMachine as ClusterMachine
    from ganger.testing.manifests import Manifest as Manifest
    from ganger.testing.manifests import budget as budget
    from ganger.testing.manifests import composite as composite
    from ganger.testing.manifests import configuration as configuration
    from ganger.testing.manifests import group as group
    from ganger.testing.manifests import node as node
    from ganger.testing.manifests import pod as pod
    from ganger.testing.manifests import priority_class as priority_class
    from ganger.testing.memory_cluster import MemoryCluster as MemoryCluster
    from ganger.testing.plugins import assert_same_answers as assert_same_answers
    from ganger.testing.policy import assert_policy_holds as assert_policy_holds
    from ganger.testing.profiles import configurations as configurations
    from ganger.testing.profiles import gpu_policies as gpu_policies
    from ganger.testing.strategies import any_actions as any_actions
    from ganger.testing.strategies import budgets as budgets
    from ganger.testing.strategies import clusters as clusters
    from ganger.testing.strategies import contests as contests
    from ganger.testing.strategies import gangs as gangs
    from ganger.testing.strategies import logs as logs
    from ganger.testing.strategies import memory_clusters as memory_clusters
    from ganger.testing.strategies import node_manifests as node_manifests
    from ganger.testing.strategies import pod_manifests as pod_manifests
    from ganger.testing.strategies import priority_classes as priority_classes
    from ganger.testing.strategies import trees as trees

_MODULES = {
    "Action": "actions",
    "ClusterMachine": "machine",
    "DifferenceFound": "failures",
    "Lines": "lines",
    "Manifest": "manifests",
    "MemoryCluster": "memory_cluster",
    "Processes": "determinism",
    "any_actions": "strategies",
    "assert_decides_alike": "determinism",
    "assert_deterministic": "determinism",
    "assert_folds_alike": "determinism",
    "assert_policy_holds": "policy",
    "assert_replays": "determinism",
    "assert_same_answers": "plugins",
    "budget": "manifests",
    "budgets": "strategies",
    "clusters": "strategies",
    "composite": "manifests",
    "configuration": "manifests",
    "configurations": "profiles",
    "contests": "strategies",
    "gangs": "strategies",
    "gpu_policies": "profiles",
    "group": "manifests",
    "lines_of": "lines",
    "logs": "strategies",
    "memory_clusters": "strategies",
    "node": "manifests",
    "node_manifests": "strategies",
    "perform": "actions",
    "pod": "manifests",
    "pod_manifests": "strategies",
    "priority_class": "manifests",
    "priority_classes": "strategies",
    "trees": "strategies",
}

if not TYPE_CHECKING:  # else a type checker would accept any name
    __all__ = list(_MODULES)

    def __getattr__(name: str) -> object:
        if name in _MODULES:
            return getattr(import_module(f"{__name__}.{_MODULES[name]}"), name)
        if name in _MODULES.values():
            return import_module(f"{__name__}.{name}")
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")

    def __dir__() -> list[str]:
        return sorted({*globals(), *_MODULES})
