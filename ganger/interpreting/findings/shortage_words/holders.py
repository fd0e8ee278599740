"""The details about the jobs that use what a job lacks."""

from collections.abc import Iterator, Sequence

from ganger.domain.kube.phrase import MAX_SHOWN, Phrase, Private, join_first_few
from ganger.domain.kube.readable_amounts import format_amount
from ganger.domain.kube.resources import PODS
from ganger.domain.kube.wording import by_count, count_noun
from ganger.interpreting.findings.shortage import (
    Holder,
)
from ganger.interpreting.findings.shortage_resources import is_devices, is_host_port


def holder_details(holders: Sequence[Holder]) -> Iterator[Phrase]:
    lines: dict[tuple[str, bool], list[Holder]] = {}
    for holder in holders:
        lines.setdefault((holder.resource, holder.is_service), []).append(holder)
    for (resource, is_service), alike in lines.items():
        what = "Pod slots" if resource == PODS else resource
        verb = "are" if resource == PODS or is_devices(resource) else "is"
        named = [*map(_describe_holder, alike[:MAX_SHOWN]), *[()] * (len(alike) - MAX_SHOWN)]
        lasting = f", which {runs_until_deleted(len(alike))}" if is_service else ""
        yield (f"{what} {verb} used by ", *join_first_few(named), lasting)


def _describe_holder(holder: Holder) -> Phrase:
    amount = format_amount(holder.resource, holder.amount)
    if is_host_port(holder.resource):
        amount = f"on {count_noun(holder.amount, 'node')}"
    if holder.job is None:
        return (f"its own {'terminating ' if holder.is_terminating else ''}Pods ({amount})",)
    return holder.job, Private(holder.job, f" ({amount}{holder.age})", "")


def runs_until_deleted(count: int) -> str:
    return by_count(count, "runs until it is deleted", "run until they are deleted")
