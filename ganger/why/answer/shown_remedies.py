"""Converts remedies to the form that a reader gets."""

from collections.abc import Iterable

from msgspec import UNSET

from ganger.domain.kube.phrase import Audience, Ref, join_first_few, refs_in
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.kube.wording import count_noun, format_gpus, gpu_noun
from ganger.history.wait import MAX_LISTED_JOBS
from ganger.interpreting.findings.edits import DeleteObject
from ganger.interpreting.findings.finding import Remedy
from ganger.interpreting.findings.harm import harm_of
from ganger.interpreting.findings.remedy_kinds import Harm
from ganger.text.ages import format_duration
from ganger.why.answer.explanation import HelpfulChange


def render_remedies(remedies: Iterable[Remedy], audience: Audience) -> tuple[HelpfulChange, ...]:
    """Render `remedies` for the field `wouldHelp`, without what `audience` may not see."""
    return tuple(_render_remedy(remedy, audience) for remedy in remedies)


def _render_remedy(remedy: Remedy, audience: Audience) -> HelpfulChange:
    named = (*remedy.subjects, *(ref.subject for ref in refs_in([remedy.phrase])))
    is_safe = (
        remedy.proved or remedy.then_waits or not any(isinstance(each, DeleteObject) for each in remedy.edits)
    )
    commands = remedy.commands if is_safe and all(map(audience.sees, named)) else ()
    return HelpfulChange(
        change=audience.render(remedy.phrase),
        proved=remedy.proved,
        kind=remedy.kind.json_name,
        subjects=tuple(filter(audience.sees, remedy.subjects)),
        before=remedy.before,
        after=remedy.after,
        evicts=tuple(key for key in remedy.evicts if audience.sees(f"Pod/{key}")),
        commands=tuple(each.text for each in commands),
        remains=audience.render(remedy.remains),
        loses=tuple(each for each in remedy.loses if audience.sees(each.subject)),
        gains=tuple(filter(audience.sees, remedy.gains)),
        others=_describe_side_effects(remedy, audience),
        rivals=tuple(map(audience.mask_subject, remedy.rivals[:MAX_LISTED_JOBS])),
        caveat=audience.render(remedy.caveat),
        then_waits=remedy.then_waits,
        open_ended=remedy.is_open_ended or UNSET,
        for_job=remedy.for_job or UNSET,
        free_by=UNSET if remedy.free_by is None else rfc3339(remedy.free_by),
        level=2 if remedy.is_detail else 1,
    )


def _describe_side_effects(remedy: Remedy, audience: Audience) -> str:
    """Return text like `stops 2 Pods, and loses 3h of work on 12 GPUs`; only Pods if a job is hidden."""
    words = []
    if loses := remedy.loses:
        pods, gpus = sum(each.pods for each in loses), sum(each.exact_gpus for each in loses)
        words.append(f"stops {count_noun(pods, 'Pod')}")
        if all(audience.sees(each.subject) for each in loses):
            seconds = sum(each.run_seconds for each in loses) // pods
            only_serve = all(each.subject.startswith("Deployment/") for each in loses)
            lost = (
                f", and loses {format_duration(seconds * SECOND)} of work"
                if seconds >= 60 and not (remedy.stops_no_work or only_serve)
                else ""
            )
            cards = f" {'on' if lost else 'with'} {format_gpus(gpus)} {gpu_noun(gpus)}" if gpus else ""
            words[0] += lost + cards
        final = [(Ref.parse(each.subject),) for each in loses if each.is_final]
        if len(final) == len(loses) > 1:
            words.append("these jobs do not restart")
        elif final:
            words.append(audience.render(("ends ", *join_first_few(final), " for good")))
    if remedy.may_preempt and not (remedy.evicts or remedy.proved or remedy.remains):
        words.append(audience.render(("can preempt ", *join_first_few((job,) for job in remedy.may_preempt))))
    if users := remedy.node_users:
        words.append(audience.render(("now in use by ", *join_first_few((job,) for job in users))))
    if gains := list(filter(audience.sees, remedy.gains)):
        whom = f"{len(gains)} other jobs" if len(gains) > 1 else audience.render((Ref.parse(gains[0]),))
        words.append(f"also starts {whom}")
    if harm_of(remedy) is Harm.LIFTS_POLICY:
        words.append("affects other jobs too")
    return "; ".join(words)
