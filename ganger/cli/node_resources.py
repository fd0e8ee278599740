"""The option `--node` of `plan` and `simulate`."""

from fractions import Fraction

import click

from ganger.domain.kube.quantities import parse_quantity

_RESOURCES = {"gpu": "nvidia.com/gpu", "cpu": "cpu", "memory": "memory"}
_MIN_MEMORY = 1 << 20
_MAX_AMOUNTS = {"gpu": 10**6, "cpu": 10**6, "memory": 1 << 50}


class NodeResourcesParam(click.ParamType[dict[str, str]]):
    """An option such as `gpu=8,cpu=96`, parsed to quantities by resource name."""

    name = "gpu=N,cpu=N,memory=SIZE"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> dict[str, str]:
        has: dict[str, str] = {}
        for part in value.split(","):
            name, _, text = (each.strip() for each in part.partition("="))
            if name not in _RESOURCES or _RESOURCES[name] in has:
                self.fail(
                    f"{part!r} must be gpu, cpu or memory, each once, as in gpu=8,cpu=96,memory=1Ti",
                    param,
                    ctx,
                )
            try:
                amount = parse_quantity(text)
            except ValueError:
                amount = Fraction(-1)
            if not 0 <= amount <= _MAX_AMOUNTS[name] or (name == "gpu" and amount.denominator > 1):
                self.fail(f"{part!r} must have an amount as in gpu=8,cpu=96,memory=1Ti", param, ctx)
            if name == "memory" and amount < _MIN_MEMORY:
                self.fail(f"{part!r} must have a unit, such as Gi or Ti", param, ctx)
            has[_RESOURCES[name]] = text
        return has


node_option = click.option(
    "--node", type=NodeResourcesParam(), help="The resources of each node, for a trace that lists no nodes."
)
