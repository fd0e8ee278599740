"""The remedies of `why` for a submitted job that would not start.

They are searched for in the changed fork. The objects of the change are not like that in the user's cluster,
so a command about one of them becomes words about its manifest.
"""

import json
import re
import shlex
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.findings.edits import RecreateObjects, SubmitAgain
from ganger.domain.findings.finding import Finding, Remedy
from ganger.domain.findings.phrase import Audience, Phrase, Ref
from ganger.domain.findings.remedy_kinds import Fix, RemedyKind
from ganger.domain.findings.shown import ShownFinding, render_finding
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD_GROUP, WORKLOAD
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.job_view import JobView
from ganger.whatif.submitted_jobs import SubmittedJob
from ganger.whatif.unchecked import with_ample_extender_resources
from ganger.why.answer.outlook import lasting_cause_first
from ganger.why.answer.shown_remedies import render_remedies
from ganger.why.case.case import Case
from ganger.why.case.job_edits import follow_up_step_clause
from ganger.why.counterfactuals.search_budget import SearchBudget
from ganger.why.outlook.prospect import prospect_of
from ganger.why.question import findings_with_remedies
from ganger.why.remedies.proving import RemedyResults

_MUTATING_VERBS: Final = frozenset({"annotate", "delete", "label", "patch", "scale", "taint", "uncordon"})
_TEMPLATE_KINDS: Final = (Fix.CHANGE_TEMPLATE, Fix.USE_OTHER_NODES)
_KINDS_OF_GROUPS: Final = (POD_GROUP.name, COMPOSITE_POD_GROUP.name, WORKLOAD.name)
_RECREATE_PATTERN: Final = re.compile(r", then recreate (?:\d+ )?Pods? .*")
_RESUBMIT_PATTERN: Final = re.compile(r", and (?:create|submit) (?:it|them|both) again|, after you delete it")


def with_remedies(
    job: SubmittedJob, case: Case, *, before: State, applied: Mapping[Ref, str], late: Callable[[], bool]
) -> SubmittedJob:
    """Return the submitted job with the remedies that would start it.

    `before` is the cluster without the change, and `applied` says what the change did to each of its objects.
    """
    case = case.with_foreign_pods_queued()
    case = with_ample_extender_resources(case)
    search = findings_with_remedies(case, SearchBudget(None, late), all_pods=True)
    remedies = search.remedies
    failures = search.failures
    created = {ref for ref, change in applied.items() if change == "created"}
    if Ref.parse(job.subject) in created:
        anew = _search_ignoring_bound_pods(case, late)
        remedies += _further_changes_of_job(case.ref, anew.remedies, {each.kind for each in remedies})
        failures += tuple(each for each in anew.failures if each not in failures)
        created.update(_fork_only_objects(case.job, before))
        remedies = [_adapt_to_unsubmitted_job(case, each, created) for each in remedies]
        # Before a job is submitted, a change of its template does no harm.
        remedies.sort(
            key=lambda each: (each.is_detail, each.kind != Fix.SCALE_UP, each.kind not in _TEMPLATE_KINDS)
        )
    shown = filter(None, (_commands_to_manifest_edits(each, {*applied, *created}) for each in remedies))
    return replace(
        job,
        findings=_findings_as_in_why(job, case, search.findings) if search.findings else job.findings,
        outlook=prospect_of(case, search.findings).outlook if search.findings else UNSET,
        would_help=render_remedies(shown, Audience(job.namespace)),
        would_help_cut_off=bool(search.not_tried),
        would_help_failures=failures or UNSET,
    )


def _search_ignoring_bound_pods(case: Case, late: Callable[[], bool]) -> RemedyResults:
    """Search for remedies for a new job, as if the fork had not yet bound any of its Pods."""
    declared = case.job.parts[0].declared if case.job.parts else None
    if declared is None or not case.job.bound:
        return RemedyResults([])
    if (anew := case.after_edits([SubmitAgain(declared.name, case.ref.key)])) is None:
        return RemedyResults([])
    return findings_with_remedies(anew, SearchBudget(None, late), all_pods=True)


def _further_changes_of_job(job: Ref, found: Sequence[Remedy], known: Collection[RemedyKind]) -> list[Remedy]:
    return [
        each for each in found if each.edits and each.kind not in known and each.subjects == (job.subject,)
    ]


def _findings_as_in_why(
    job: SubmittedJob, case: Case, findings: Sequence[Finding]
) -> tuple[ShownFinding, ...]:
    """Return the job's findings with the headline of `why`, if both have found the same first cause."""
    if not job.findings or job.findings[0].code != findings[0].code:
        return job.findings
    main, *others = lasting_cause_first(case, findings, prospect_of(case, findings))
    headline = replace(render_finding(main, Audience(job.namespace)), status=job.findings[0].status)
    passing = {each.code for each in others if each.is_detail}
    replaced = next((each for each in job.findings if each.code == main.code), None)
    kept = (each for each in job.findings if each is not replaced)
    return headline, *(replace(each, level=2) if each.code in passing else each for each in kept)


def _fork_only_objects(job: JobView, before: State) -> Iterator[Ref]:
    yield from (part.ref for part in job.parts)
    yield from (Ref.parse(pod.subject) for pod in job.pods if pod.key not in before.pods)
    for key in {*(pod.group for pod in job.pods if pod.group), *(group.key for group in job.groups)}:
        if key not in before.groups and key not in before.composites:
            yield from (Ref.parse(f"{kind}/{key}") for kind in _KINDS_OF_GROUPS)


def _adapt_to_unsubmitted_job(case: Case, remedy: Remedy, fork_only: Collection[Ref]) -> Remedy:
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


def _commands_to_manifest_edits(remedy: Remedy, absent: Collection[Ref]) -> Remedy | None:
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
        phrase = (*phrase, "; in ", *whose, f", {' and '.join(edits) or 'make this change'}")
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
