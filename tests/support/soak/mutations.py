"""The judges of `failures` notice a rule that is taken out. Each round runs one seed without each rule."""

from collections import Counter

import pytest

from support.failing_cluster.mutations import MUTATIONS
from support.failing_cluster.run import simulate
from support.failing_cluster.safety import Violation
from support.soak.harness import Harness

_FEWEST_SEEDS = 20
"""With fewer seeds, chance decides whether half of them fail."""


def run(harness: Harness) -> None:
    noticed, seeds = Counter[str](), 0
    for number in harness.rounds():
        seeds += 1
        for name, take_out in MUTATIONS.items():
            with pytest.MonkeyPatch.context() as patch:
                take_out(patch)
                try:
                    simulate(harness.seed + number)
                except Violation:
                    noticed[name] += 1
    for name in MUTATIONS:
        result = f"{name}: noticed in {noticed[name]} of {seeds} seeds"
        harness.figures.notes.append(result)
        harness.figures.check(seeds < _FEWEST_SEEDS or 2 * noticed[name] >= seeds, result)
