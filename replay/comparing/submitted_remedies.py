"""The remedies of `why` for a submitted job that would not start.

They are searched for in the changed fork. The objects of the change are not like that in the user's cluster,
so a command about one of them becomes words about its manifest.
"""

import json
import shlex
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any, Final

from msgspec.structs import replace

from ganger.domain.counterfactuals.search_budget import SearchBudget
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Audience, Ref
from ganger.queries.why.answer.shown_remedies import helpful_changes
from ganger.queries.why.case.case import Case
from ganger.queries.why.case.job_size import further_step
from ganger.queries.why.checks.runner import findings_of
from ganger.queries.why.next_steps.adding import with_next_steps
from ganger.queries.why.remedies.proving import with_remedies
from ganger.replay.comparing.submitted_jobs import SubmittedJob

_CHANGING: Final = frozenset({"annotate", "delete", "label", "patch", "scale", "taint", "uncordon"})
_AGAIN: Final = (", and submit it again", ", after you delete it")


def with_help(
    job: SubmittedJob, case: Case, *, applied: Collection[Ref], is_new: bool, late: Callable[[], bool]
) -> SubmittedJob:
    """`job`, which `case` is about, with what would help. `applied` are the objects of the change."""
    case = case.for_its_scheduler()
    found = with_remedies(case, findings_of(case), SearchBudget(None, late))
    if not found.plugin_error:
        found = found._replace(findings=with_next_steps(case, found.findings))
    view = case.job
    made = {case.ref, *(part.ref for part in view.parts)} if is_new else set()
    if is_new:
        made.update(Ref.of(each.subject) for each in (*view.pods, *view.groups))
    steps = (*_AGAIN, *further_step(case, is_template=True), *further_step(case, is_template=False))
    remedies = (_before_submission(each, made, steps if is_new else ()) for each in found.remedies)
    shown = filter(None, (_in_manifests(each, {*applied, *made}) for each in remedies))
    return replace(
        job,
        would_help=helpful_changes(shown, Audience(job.namespace)),
        would_help_cut_off=bool(found.not_tried),
    )


def _before_submission(remedy: Remedy, made: Collection[Ref], steps: Sequence[object]) -> Remedy:
    """A job that does not exist loses no Pods, and needs none of the `steps` that replace its Pods."""
    return replace(
        remedy,
        phrase=tuple(part for part in remedy.phrase if part not in steps),
        loses=tuple(each for each in remedy.loses if Ref.of(each.subject) not in made),
    )


def _in_manifests(remedy: Remedy, absent: Collection[Ref]) -> Remedy | None:
    """`remedy` without commands about `absent` objects; None if it only looks at them."""
    about = {command: _object_of(shlex.split(command), absent) for command in remedy.commands}
    own = [(shlex.split(command), ref) for command, ref in about.items() if ref is not None]
    if not own:
        return remedy
    changes: dict[Ref, list[str]] = {}
    for words, ref in own:
        if words[1] in _CHANGING:
            changes.setdefault(ref, []).extend(_changes(words))
    others = tuple(command for command, ref in about.items() if ref is None)
    if not (changes or others or remedy.edits):
        return None
    phrase = remedy.phrase
    for ref, told in changes.items():
        whose = ("the manifest",) if len(changes) == 1 and ref in phrase else ("the manifest of ", ref)
        phrase = (*phrase, "; in ", *whose, f", {' and '.join(told) or 'make this change'}")
    return replace(remedy, phrase=phrase, commands=others)


def _object_of(words: Sequence[str], among: Collection[Ref]) -> Ref | None:
    """The object that a command names, as `KIND NAME` or as `KIND/NAME`."""
    namespace = words[words.index("-n") + 1] if "-n" in words[:-1] else ""
    names = [part for word in words[2:] for part in word.removeprefix("--from=").split("/", 1)]
    kinds = {name.partition(".")[0] for name in names} | {{"logs": "pod", "uncordon": "node"}.get(words[1])}
    named = (ref for ref in among if ref.name in names and ref.kind.lower() in kinds)
    return min((ref for ref in named if ref.namespace == namespace), default=None)


def _changes(words: Sequence[str]) -> Iterator[str]:
    """What a kubectl command changes, in words."""
    if words[1] == "delete":
        yield "remove this object"
    elif words[1] in ("label", "annotate"):
        noun = "label" if words[1] == "label" else "annotation"
        pairs = (word for word in words[4:] if "=" in word and not word.startswith("-"))
        yield from (f"set the {noun} {pair}" for pair in pairs)
    elif words[1] == "patch" and "-p" in words:
        patch = json.loads(words[words.index("-p") + 1])
        fields = _merged(patch, "") if isinstance(patch, dict) else map(_pointed, patch)
        for path, value in fields:
            if value is None:
                yield f"remove {path}"
            elif path.endswith(".-"):
                yield f"add {json.dumps(value)} to {path.removesuffix('.-')}"
            else:
                yield f"set {path} to {json.dumps(value)}"


def _merged(patch: dict[str, Any], above: str) -> Iterator[tuple[str, Any]]:
    for name, value in patch.items():
        if isinstance(value, dict) and value:
            yield from _merged(value, f"{above}{name}.")
        else:
            yield f"{above}{name}", value


def _pointed(step: dict[str, Any]) -> tuple[str, Any]:
    names = (each.replace("~1", "/").replace("~0", "~") for each in step["path"].split("/")[1:])
    path = "".join(f"[{name}]" if name.isdecimal() else f".{name}" for name in names)
    return path.removeprefix("."), step.get("value")
