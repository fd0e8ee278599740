"""The options that choose how ganger decides: a policy by its name, or a whole configuration."""

from collections.abc import Callable
from functools import wraps
from typing import Any

import click

from ganger.domain.kube.policy import POLICIES
from ganger.questions.notes import warn
lazy from ganger.domain.default_configuration import default_policy_config
lazy from ganger.domain.events import SchedulerConfigured
lazy from ganger.interpreting.admission.configuration.read import read_configuration
lazy from ganger.questions import manifest_files


def read_scheduler_config(path: str) -> SchedulerConfigured:
    """Read a KubeSchedulerConfiguration file. Raises CannotDo with all its faults."""
    documents = manifest_files.read_configuration(path)
    with manifest_files.add_location_to_errors(documents):
        read = read_configuration(documents[0])
    for note in read.notes:
        warn(note)
    return read.config


def policy_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add `--policy` and `--config`. The command gets `config`, which is None without either."""

    @click.option("--policy", type=click.Choice(POLICIES), help="Schedule with this policy and its defaults.")
    @click.option("--config", metavar="FILE", help="Schedule with this KubeSchedulerConfiguration.")
    @wraps(command)
    def choose(*args: Any, policy: str | None, config: str | None, **options: Any) -> None:
        if policy is not None and config is not None:
            rule = (
                "give --policy or --config, not both: in a configuration file, set the policy as "
                "ganger.policy"
            )
            raise click.UsageError(rule, click.get_current_context())
        chosen = (
            read_scheduler_config(config) if config is not None else policy and default_policy_config(policy)
        )
        command(*args, config=chosen or None, **options)

    return choose
