"""Compares the outcomes of the two schedulers. Each difference that is allowed has its rule here."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator

from ganger.simulate.scenarios import normalize_message, reword_kube_scheduler_message
from ganger.testing.manifests import Manifest
from support.native_gangs.outcomes import Outcome

_STARTED = "PodGroupInitiallyScheduled"
_PREEMPTING = re.compile(
    r"found a placement for podgroup, preempting \d+ victims|ongoing preemption on nominated nodes"
)
_SHORT_HINT = re.compile(r"^the gang is below its minimum: \d+ of \d+ Pods are bound; ")
_RACK_HINT = ". The gang requires nodes with one value of the label "


def differences(of_kube_scheduler: Outcome, of_ganger: Outcome) -> list[str]:
    wanted = _tally(map(_as_ganger_would_leave_it, of_kube_scheduler))
    found = _tally(map(_without_additions, of_ganger))
    return _describe(wanted - found, "kube-scheduler") + _describe(found - wanted, "ganger")


def differences_between_runs(recorded: Outcome, now: Outcome) -> list[str]:
    """Both outcomes are kube-scheduler's."""
    wanted, found = _tally(recorded), _tally(now)
    return _describe(wanted - found, "recorded") + _describe(found - wanted, "now")


def _describe(fates: Counter[str], side: str) -> list[str]:
    return [f"only {side}: {count} of {fate}" for fate, count in fates.items()]


def _as_ganger_would_leave_it(fate: Manifest) -> Manifest:
    """kube-scheduler writes nothing on the Pods of an incomplete gang. ganger says that they wait."""
    is_untried = fate.get("phase") == "Pending" and "conditions" not in fate
    return fate | {"conditions": {"PodScheduled": ["False", "WaitingForGang", ""]}} if is_untried else fate


def _without_additions(fate: Manifest) -> Manifest:
    """Only ganger writes conditions on a CompositePodGroup, and DisruptionTarget on a group."""
    conditions = {
        name: _without_hints(*condition)
        for name, condition in fate.get("conditions", {}).items()
        if fate["kind"] == "Pod" or name == _STARTED
    }
    return fate | {"conditions": conditions}


def _without_hints(status: str, reason: str, message: str) -> list[str]:
    """ganger says what a gang lacks, and asks no autoscaler for a gang that needs one rack."""
    if reason == "UnschedulableWithoutScaleUp" and _RACK_HINT in message:
        return [status, "Unschedulable", message.partition(_RACK_HINT)[0]]
    return [status, reason, "" if reason == "WaitingForGang" else _SHORT_HINT.sub("", message)]


def _tally(fates: Iterable[Manifest]) -> Counter[str]:
    counts: Counter[str] = Counter()
    for fate in fates:
        facts = [f"{name}={fate[name]}" for name in sorted(fate.keys() - {"count", "conditions"})]
        counts[", ".join([*facts, *_steady_conditions(fate)])] += fate["count"]
    return counts


def _steady_conditions(fate: Manifest) -> Iterator[str]:
    """Without the words that depend on how often a gang was tried, or on the gate for topology."""
    for name, (status, reason, message) in sorted(fate.get("conditions", {}).items()):
        if (name, status) == (_STARTED, "True"):  # kube-scheduler puts later attempts into its reason
            yield f"{name}=True"
        else:
            words = normalize_message(reword_kube_scheduler_message(message, plain=True), plain=False)
            yield f"{name}={status} ({reason}: {_PREEMPTING.sub('under way', words).removesuffix('.')})"
