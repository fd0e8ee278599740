"""The values of `ganger plan --node` and `--speedup`."""

import re
from fractions import Fraction

import click

from ganger.domain.kube.quantities import parse_quantity

_RESOURCES = {"gpu": "nvidia.com/gpu", "cpu": "cpu", "memory": "memory"}
_LEAST_MEMORY = 1 << 20
_MOST = {"gpu": 10**6, "cpu": 10**6, "memory": 1 << 50}


class NodeText(click.ParamType):
    """What a node has, as quantities by resource."""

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
            if not 0 <= amount <= _MOST[name] or (name == "gpu" and amount.denominator > 1):
                self.fail(f"{part!r} must have an amount as in gpu=8,cpu=96,memory=1Ti", param, ctx)
            if name == "memory" and amount < _LEAST_MEMORY:
                self.fail(f"{part!r} must have a unit, such as Gi or Ti", param, ctx)
            has[_RESOURCES[name]] = text
        return has


class Factor(click.ParamType):
    """A decimal number, kept exact."""

    name = "FACTOR"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> Fraction:
        if not re.fullmatch(r"\d{0,20}\.?\d{1,20}", str(value)) or not Fraction(value):
            self.fail(f"{value!r} must be a number above 0, such as 4, 1.3 or 0.5", param, ctx)
        return Fraction(value)
