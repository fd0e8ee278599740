"""The defaults of a new configuration.

A stored configuration leaves out each field that has the default of its struct. So the defaults of
`SchedulerConfigured` and `GpuPolicy` say what an absent field means, and never change. To change a default,
state the new value here. Each new configuration then has it in its event, and older logs keep their meaning.
"""

from typing import Final

from msgspec.structs import replace

from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.policy import GPU, GpuPolicy

DEFAULT_GPU_POLICY: Final = GpuPolicy(release_short_gang_auto=True)


def default_policy_config(policy: str | None) -> SchedulerConfigured:
    """Return the configuration that names `policy` and sets nothing else. None is `kube-scheduler`."""
    return with_gpu_policy(SchedulerConfigured()) if policy == GPU else SchedulerConfigured()


def with_gpu_policy(config: SchedulerConfigured) -> SchedulerConfigured:
    """Return `config` after a change to the policy `gpu` with its defaults."""
    return replace(config, gpu=DEFAULT_GPU_POLICY, retry="onChange", siblings="lean")
