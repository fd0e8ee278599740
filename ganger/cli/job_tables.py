"""A command that reads clusters is given a log of sacct or a table of jobs. Its error names `ganger plan`."""

import shlex
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import click

from ganger.cli.errors import CannotDo
from ganger.domain.errors import GangerError


class PointsToPlan(click.Command):
    """Looks at the files of `-f`, or at extra arguments, only after the command has failed."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        try:
            return super().parse_args(ctx, list(args))  # click empties the list
        except click.UsageError as error:
            words = (each for each in args if not each.startswith("-"))
            _refuse_tables((Path(each) for each in words if each in error.message), ctx)
            raise

    def invoke(self, ctx: click.Context) -> Any:
        try:
            return super().invoke(ctx)
        except GangerError:
            _refuse_tables(ctx.params["sources"], ctx)
            raise


def _refuse_tables(paths: Iterable[Path], context: click.Context) -> None:
    from ganger.simulate.traces import kind_of_trace  # slow to import

    for path in paths:
        if kind := kind_of_trace(path):
            nodes = "" if (path / "nodes.csv").exists() else " --node gpu=8,cpu=96,memory=1Ti --nodes N"
            command = f"ganger plan {shlex.quote(str(path))}{nodes} --by namespace"
            raise CannotDo(
                f"{path} is {kind}, which {context.info_name} does not read: for its waits, run `{command}`"
            )
