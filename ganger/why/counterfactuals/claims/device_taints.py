"""Delete DeviceTaintRules."""

from collections.abc import Iterator, Sequence

from ganger.domain.findings.edits import DeleteObject
from ganger.domain.findings.finding import Remedy
from ganger.domain.kube.taint_meanings import reports_fault
from ganger.domain.kube.wording import named
from ganger.why.counterfactuals.search_context import SearchContext
from ganger.why.counterfactuals.trials import Prover


def untaint_devices(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Delete as few rules as are enough."""
    rules = sorted(context.state.devices.taint_rules) if context.claims.any_devices else []
    proved = prover.fewest(rules, lambda names: _delete_rules(context, names))
    if proved is not None:
        yield proved


def _delete_rules(context: SearchContext, names: Sequence[str]) -> Remedy:
    rules = context.state.devices.taint_rules
    first = "repair the devices, then " if any(reports_fault(rules[name].taint) for name in names) else ""
    return Remedy(
        kind="untaintDevices",
        phrase=(f"{first}delete {named(f'DeviceTaintRule {name}' for name in names)}",),
        edits=tuple(DeleteObject("DeviceTaintRule", name) for name in names),
        subjects=tuple(f"DeviceTaintRule/{name}" for name in names),
    )
