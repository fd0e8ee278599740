"""Rewords the remedies of a job that exists only on a copy: a command becomes words about its manifest."""

import json
import re
import shlex
from collections.abc import Collection, Iterator, Sequence
from typing import Any, Final

from msgspec.structs import replace

from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD_GROUP, WORKLOAD
from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.state.state import State
from ganger.interpreting.findings.edits import RecreateObjects
from ganger.interpreting.findings.finding import Remedy
from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.why.case.case import Case
from ganger.why.case.job_edits import follow_up_step_clause

_MUTATING_VERBS: Final = frozenset({"annotate", "delete", "label", "patch", "scale", "taint", "uncordon"})
_KINDS_OF_GROUPS: Final = (POD_GROUP.name, COMPOSITE_POD_GROUP.name, WORKLOAD.name)
_RECREATE_PATTERN: Final = re.compile(r", then recreate (?:\d+ )?Pods? .*")
_RESUBMIT_PATTERN: Final = re.compile(r", and (?:create|submit) (?:it|them|both) again|, after you delete it")


def fork_only_objects(job: JobView, before: State) -> Iterator[Ref]:
    yield from (part.ref for part in job.parts)
    yield from (Ref.parse(pod.subject) for pod in job.pods if pod.key not in before.pods)
    for key in {*(pod.group for pod in job.pods if pod.group), *(group.key for group in job.groups)}:
        if key not in before.groups and key not in before.composites:
            yield from (Ref.parse(f"{kind}/{key}") for kind in _KINDS_OF_GROUPS)


def adapt_to_unsubmitted_job(case: Case, remedy: Remedy, fork_only: Collection[Ref]) -> Remedy:
    """Reword a remedy for a job that does not exist yet: nothing is recreated, and it loses no Pods."""
    loses = tuple(each for each in remedy.loses if Ref.parse(each.subject) not in fork_only)
    if _recreates_only(remedy, fork_only):
        remedy = replace(remedy, phrase=_without_words(_RECREATE_PATTERN, remedy.phrase))
    if not all(Ref.parse(each) in fork_only for each in remedy.subjects):
        return replace(remedy, loses=loses)
    steps = (*follow_up_step_clause(case, is_template=True), *follow_up_step_clause(case, is_template=False))
    parts = tuple(part for part in remedy.phrase if part not in steps)
    phrase = list(_without_words(_RESUBMIT_PATTERN, parts))
    if isinstance(phrase[0], str) and phrase[0].startswith("recreate "):
        phrase[0] = phrase[0].removeprefix("re")
    return replace(remedy, phrase=tuple(phrase), loses=loses)


def _recreates_only(remedy: Remedy, objects: Collection[Ref]) -> bool:
    """Return whether the remedy recreates Pods, and all of them are among `objects`."""
    pods = [key for edit in remedy.edits if isinstance(edit, RecreateObjects) for key in edit.pods]
    return bool(pods) and all(Ref.parse(f"Pod/{key}") in objects for key in pods)


def _without_words(pattern: re.Pattern[str], phrase: Phrase) -> Phrase:
    return tuple(pattern.sub("", part) if isinstance(part, str) else part for part in phrase)


def commands_to_manifest_edits(remedy: Remedy, absent: Collection[Ref]) -> Remedy | None:
    """Reword kubectl commands on unapplied objects as manifest edits; None if nothing is left to do."""
    about = {command: _command_target(shlex.split(command), absent) for command in remedy.commands}
    on_absent = [(shlex.split(command), ref) for command, ref in about.items() if ref is not None]
    if not on_absent:
        return remedy
    changes: dict[Ref, list[str]] = {}
    for words, ref in on_absent:
        if words[1] in _MUTATING_VERBS:
            changes.setdefault(ref, []).extend(_describe_kubectl_edits(words))
    others = tuple(command for command, ref in about.items() if ref is None)
    if not (changes or others or remedy.edits):
        return None
    phrase = remedy.phrase
    for ref, edits in changes.items():
        whose = ("the manifest",) if len(changes) == 1 and ref in phrase else ("the manifest of ", ref)
        phrase = (*phrase, ". In ", *whose, f", {' and '.join(edits) or 'make this change'}")
    return replace(remedy, phrase=phrase, commands=others)


def _command_target(words: Sequence[str], among: Collection[Ref]) -> Ref | None:
    """Return the object in `among` that a kubectl command names, or None."""
    namespace = words[words.index("-n") + 1] if "-n" in words[:-1] else ""
    names = [part for word in words[2:] for part in word.removeprefix("--from=").split("/", 1)]
    kinds = {name.partition(".")[0] for name in names} | {{"logs": "pod", "uncordon": "node"}.get(words[1])}
    named = (ref for ref in among if ref.name in names and ref.kind.lower() in kinds)
    return min((ref for ref in named if ref.namespace == namespace), default=None)


def _describe_kubectl_edits(words: Sequence[str]) -> Iterator[str]:
    if words[1] == "delete":
        yield "remove this object"
    elif words[1] in ("label", "annotate"):
        noun = "label" if words[1] == "label" else "annotation"
        pairs = (word for word in words[4:] if "=" in word and not word.startswith("-"))
        yield from (f"set the {noun} {pair}" for pair in pairs)
    elif words[1] == "patch" and "-p" in words:
        patch = json.loads(words[words.index("-p") + 1])
        fields = (
            _flatten_merge_patch(patch, "") if isinstance(patch, dict) else map(_parse_json_patch_step, patch)
        )
        for path, value in fields:
            if value is None:
                yield f"remove {path}"
            elif path.endswith(".-"):
                yield f"add {json.dumps(value)} to {path.removesuffix('.-')}"
            else:
                yield f"set {path} to {json.dumps(value)}"


def _flatten_merge_patch(patch: dict[str, Any], above: str) -> Iterator[tuple[str, Any]]:
    for name, value in patch.items():
        if isinstance(value, dict) and value:
            yield from _flatten_merge_patch(value, f"{above}{name}.")
        else:
            yield f"{above}{name}", value


def _parse_json_patch_step(step: dict[str, Any]) -> tuple[str, Any]:
    names = (each.replace("~1", "/").replace("~0", "~") for each in step["path"].split("/")[1:])
    path = "".join(f"[{name}]" if name.isdecimal() else f".{name}" for name in names)
    return path.removeprefix("."), step.get("value")
