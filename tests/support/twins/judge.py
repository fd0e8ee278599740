"""Compares `why` and `changes` with what a change did. The judge knows no list of harms.

A job runs twice in a cluster with a change, and twice in a twin without it. If the second run fares worse
than in the twin, `why` must name the change, and `changes` the victim. Otherwise no trial may blame anything.

The runs are played forwards, with no code of `ganger/why/`. But the players are mostly ganger's own models:

- Its simulator is the scheduler, the kubelets, the controllers of claims, and the API server for their kinds.
- `pod_admission.py` adds the admission plugins, with the arithmetic of `ganger/interpreting/creation/`.
- `kueue.py` writes the decisions of `ganger/interpreting/quota/`. It has no finalizers, timeouts or backoffs.

So the judge cannot see a fault that is in these models; the recordings of real clusters test them. Nothing
plays the programs of `topics/unplayed.yaml`, services, images, or the deletion of a namespace with its
content. Objects have no field managers: a change is recognized by its object and its time.
"""

from contextlib import closing

import msgspec

from ganger.changes.listing import list_changes
from ganger.domain.kube.phrase import Ref
from ganger.why.question import search_budget, why_job
from support.stores.empty_store import open_new_store
from support.twins.play import Start, starts_once_taken_back
from support.twins.record import write_record
from support.twins.samples import JOB, kind_of
from support.week.answers import time_of

_HARM_OF_START = {Start.WAITS: "waits", Start.STUCK: "cannotStart"}
_NEXT_RUN = "nextRunCannotStart"


def disagreements(drawn, path):
    """Return a sentence for each fault of the answers. `path` gets the record."""
    played = drawn.played
    with closing(open_new_store(path)) as store:
        cluster = write_record(store, played.batches)
        why = why_job(
            cluster, Ref(drawn.twins.setting.job["kind"], "team", played.job), budget=search_budget(None)
        )
        changes = list_changes(cluster, with_harmless=True)
    return [
        *_judge_why(drawn, msgspec.to_builtins(why)),
        *_judge_changes(drawn, msgspec.to_builtins(changes)),
    ]


def harms_of(drawn, change):
    """Return in which ways the job fares worse than in the twin without `change`."""
    fate = drawn.played.fate
    twin = drawn.fate_without(change)
    harms = set()
    if fate.start > twin.start:
        harms.add(_HARM_OF_START[fate.start])
    if fate.was_preempted > twin.was_preempted:
        harms.add("preempted")
    if fate.stops > twin.stops:
        harms.add("stopped")
    if fate.is_next_run_stuck > twin.is_next_run_stuck:
        harms.add(_NEXT_RUN)
    return harms


def _harms_to_tell(drawn):
    if _is_beyond_the_record(drawn):
        return set()
    harms = harms_of(drawn, drawn.change)
    if "waits" in harms and not _is_wait_to_blame(drawn):
        harms.remove("waits")
    return harms


def _is_wait_to_blame(drawn):
    """An equal run must have started, and the job must start at once without the change.

    The latter fails if the change has let the rival take the job's nodes or quota, which the rival keeps.
    """
    if kind_of(drawn.change.manifest) == JOB:
        return False
    return starts_once_taken_back(drawn.twins.setting, drawn.changes, drawn.change)


def _is_beyond_the_record(drawn):
    """Only a refusal shows what a webhook or a policy does. Until then, it must count as not tested."""
    is_program = kind_of(drawn.change.manifest).endswith(".admissionregistration.k8s.io")
    return is_program and not drawn.played.was_refused


def _judge_why(drawn, answer):
    for sentence in answer.get("wouldHelpFailures", ()):
        yield f"why has an internal error: {sentence}"
    named = []
    for each in answer.get("changes", ()):
        change = _change_in_why(drawn, each)
        if change and harms_of(drawn, change) - {_NEXT_RUN}:
            named.append(change)
        elif each.get("tested", True):
            yield f"why blames an innocent change: {each['text']}"
    harms = _harms_to_tell(drawn) - {"stopped", _NEXT_RUN}
    if harms and not named:
        yield f"why names no change ({min(harms)}): its outlook is {answer.get('outlook')}"


def _change_in_why(drawn, named):
    if named["action"] == "resubmitted":
        return drawn.change if kind_of(drawn.change.manifest) == JOB else None
    change = _change_at(drawn, named["time"])
    return change if change and change.subject == named["object"] else None


def _change_at(drawn, time):
    return dict(zip(drawn.played.times, drawn.changes, strict=True)).get(time_of(time))


def _judge_changes(drawn, answer):
    told = set()
    for operation in answer["operations"]:
        change = _change_at(drawn, operation["since"])
        is_cleared = operation.get("tested", True) and not operation["hurt"]
        if is_cleared and change is drawn.change and drawn.is_harmful and _is_beyond_the_record(drawn):
            yield f"changes claims a test: {operation['summary']}"
        for victim in operation["hurt"]:
            if "/team/train" not in victim["job"]:
                continue
            harm = victim["harm"]
            true_harm = "stopped" if harm == "couldNotStart" else harm  # only a stop ends before the question
            if change and true_harm in harms_of(drawn, change):
                told.add(harm)
            else:
                yield f"changes blames an innocent change ({harm}): {operation['summary']}"
    due = _harms_to_tell(drawn) - {"preempted"}
    for harm in sorted(due - told):
        yield f"changes lacks the victim ({harm}): it has {sorted(told)}"
    for sentence in answer["unexamined"]:
        yield f"changes leaves a part unexamined: {sentence}"
