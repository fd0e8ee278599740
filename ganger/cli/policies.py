"""The options that choose how ganger decides: a policy by its name, or a whole configuration."""

from collections.abc import Callable
from functools import wraps
from typing import TYPE_CHECKING, Any

import click

from ganger.cli.console import warn
from ganger.domain.kube.policy import GPU, POLICIES, GpuPolicy

if TYPE_CHECKING:
    from ganger.domain.log.events import SchedulerConfigured


def config_of_policy(name: str) -> "SchedulerConfigured":
    """The policy with all settings at their defaults."""
    from ganger.domain.log.events import SchedulerConfigured

    return SchedulerConfigured(gpu=GpuPolicy() if name == GPU else None)


def config_in_file(path: str) -> "SchedulerConfigured":
    """What a KubeSchedulerConfiguration says. Raises CannotDo with all its faults."""
    from ganger.cli import files
    from ganger.domain.admission.configuration.read import read_configuration

    documents = files.read_configuration(path)
    with files.naming_the_place(documents):
        read = read_configuration(documents[0])
    for note in read.notes:
        warn(note)
    return read.config


def policy_options(command: Callable[..., None]) -> Callable[..., None]:
    """`--policy` and `--config`. The command gets `config`, which is None without either."""

    @click.option("--policy", type=click.Choice(POLICIES), help="Decide by this policy, with its defaults.")
    @click.option("--config", metavar="FILE", help="Decide by this KubeSchedulerConfiguration.")
    @wraps(command)
    def choose(*args: Any, policy: str | None, config: str | None, **options: Any) -> None:
        if policy is not None and config is not None:
            rule = "give --policy or --config, not both: a file has the policy under ganger.policy"
            raise click.UsageError(rule, click.get_current_context())
        chosen = config_in_file(config) if config is not None else policy and config_of_policy(policy)
        command(*args, config=chosen or None, **options)

    return choose
