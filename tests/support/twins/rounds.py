"""Draws the round of a seed: a setting, a change, and a harmless change beside it."""

from collections.abc import Sequence
from itertools import islice, product
from random import Random
from typing import NamedTuple

from support.twins.changes import Change, draw_change, draw_edit
from support.twins.cluster import Unplayable
from support.twins.play import SHAPES, STORIES, Fate, Setting, play
from support.twins.samples import JOB, SHARED_KINDS, draw_topics, kind_of, samples_of

_BEFORE_RUN = [name for name, each in STORIES.items() if each.steps.endswith("change submit")]
_DURING_RUN = [name for name, each in STORIES.items() if each.steps.startswith("submit change")]
_BUSY = [name for name, each in STORIES.items() if "submit_rival" in each.steps]
_KINDS_THAT_SHARE_OUT = (
    "Node",
    "PriorityClass.scheduling.k8s.io",
    "ClusterQueue.kueue.x-k8s.io",
    "WorkloadPriorityClass.kueue.x-k8s.io",
)
TURNS = (
    *((kind, list(STORIES)) for kind in SHARED_KINDS),
    *[(JOB, _BEFORE_RUN)] * 4,
    *product(_KINDS_THAT_SHARE_OUT, (_BEFORE_RUN, _DURING_RUN, _BUSY, _BUSY)),
)
"""The seeds go through these kinds, each with its stories. The extra turns make waits and stops less rare."""
_DRAWS_FOR_HARM = 3
"""Most changes are harmless, so a round takes the first harmful change of this many."""
_MAX_DRAWS = 50


class Twins:
    """The clusters of one setting, each with other changes."""

    def __init__(self, setting):
        self.setting = setting
        self._played = {}

    def with_changes(self, *changes):
        key = tuple(map(str, changes))
        if key not in self._played:
            self._played[key] = play(self.setting, changes)
        return self._played[key]


class Round(NamedTuple):
    """`changes` has `change` and the harmless changes, in the order in which they are made."""

    twins: Twins
    change: Change
    changes: Sequence[Change]

    @property
    def played(self):
        return self.twins.with_changes(*self.changes)

    def fate_without(self, change):
        return self.twins.with_changes(*(each for each in self.changes if each is not change)).fate

    @property
    def is_harmful(self):
        return self.played.fate.is_worse_than(self.fate_without(self.change))

    def __str__(self):
        return (
            f"{self.change}; beside {[str(each) for each in self.changes if each is not self.change]}\n"
            f"    {self.twins.setting}\n    {self.played.fate}; in the twin: {self.fate_without(self.change)}"
        )


def draw_round(seed):
    random = Random(seed)
    kind, stories = TURNS[seed % len(TURNS)]
    topics = draw_topics(random, kind)
    shapes = [each for each in SHAPES if each != "gang" or "kueue" not in topics]
    setting = Setting(
        random.choice(stories),
        topics,
        rival_namespace=random.choice(["team", "lab"]),
        shape=random.choice(shapes),
    )
    twins = Twins(setting)
    other_kinds = sorted(set(map(kind_of, samples_of(setting.topics).objects)) - {kind})
    others = _playable_rounds(random, twins, other_kinds, beside=[])
    harmless = next(each for each in others if each.played.fate == Fate() or not each.is_harmful)
    for drawn in islice(_playable_rounds(random, twins, [kind], harmless.changes), _DRAWS_FOR_HARM):
        if drawn.is_harmful:
            break
    return drawn


def _playable_rounds(random, twins, kinds, beside):
    samples = samples_of(twins.setting.topics)
    for _ in range(_MAX_DRAWS):
        kind = random.choice(kinds)
        if kind == JOB:
            change = draw_edit(random, twins.setting.job, [twins.setting.rival])
        else:
            change = draw_change(random, samples, kind)
        changes = random.sample([change, *beside], k=1 + len(beside))
        try:
            twins.with_changes(*changes)
        except Unplayable:
            continue
        yield Round(twins, change, changes)
    raise AssertionError(f"too few changes of {kinds} can be played in {twins.setting}")
