"""The one choice of the main reason."""

from collections.abc import Iterable
from typing import Final

from ganger.domain.findings.finding import Effect, Finding

_RANKS: Final = {effect: rank for rank, effect in enumerate(Effect)}


def headline_first(findings: Iterable[Finding]) -> list[Finding]:
    """`findings` with the gravest first, and otherwise in their order. The first is the headline."""
    return sorted(findings, key=lambda finding: _RANKS[finding.status])
