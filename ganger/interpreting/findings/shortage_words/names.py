"""Names groups, resources or a domain inside a sentence."""

from collections.abc import Iterable, Sequence

from ganger.domain.kube.phrase import MAX_SHOWN
from ganger.domain.kube.wording import first_few
from ganger.interpreting.findings.shortage import (
    GangPart,
    NodeShortage,
)


def part_names(parts: Iterable[GangPart]) -> str:
    return join_names([part.name for part in parts if part.name])


def join_names(names: Sequence[str]) -> str:
    if 1 < len(names) <= MAX_SHOWN:
        return f"{', '.join(names[:-1])} and {names[-1]}"
    return first_few(names)


def domain_text(shortage: NodeShortage) -> str:
    return "".join(f" in {each.noun} {each.domain}" for each in shortage.topology[-1:])
