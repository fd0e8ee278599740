"""Puts a lack of quota into words, alike for Kueue, Volcano, KAI and ResourceQuotas."""

from collections.abc import Iterator, Mapping
from itertools import islice

from ganger.domain.kube.phrase import MAX_SHOWN, Phrase, Private, Ref, join_first_few, name_of_queue
from ganger.domain.kube.readable_amounts import format_amount, format_amount_pair
from ganger.interpreting.findings.quota_shortage import QuotaHolder, QuotaRow, QuotaShortage, SharedLimit
from ganger.interpreting.findings.shortage import Horizon
from ganger.interpreting.findings.shortage_words.holders import runs_until_deleted
from ganger.interpreting.findings.shortage_words.room import at_best_suffix


def describe_quota_shortage(shortage: QuotaShortage) -> Phrase:
    """Return the cause in one sentence, such as `it needs 16 cpu, and ClusterQueue nlp has 0 free`."""
    return _describe_row(shortage, shortage.rows[0])


def quota_shortage_facts(shortage: QuotaShortage) -> Iterator[Phrase]:
    """Yield the sentence of each row, followed by its limit and its holders, unless they are repeated."""
    previous = None
    for row in shortage.rows:
        yield _describe_row(shortage, row)
        if previous is None or (row.owner, row.rule) != (previous.owner, previous.rule):
            yield from _limit_details(row, shortage.horizon_of(row))
        has_same_holders = previous is not None and row.holders and row.holders == previous.holders
        if not (row.exceeds_whole_quota or has_same_holders):
            yield from _holder_details(row)
        previous = row


def _describe_row(shortage: QuotaShortage, row: QuotaRow) -> Phrase:
    horizon = shortage.horizon_of(row)
    flavor = f" in flavor {row.flavor}" if row.flavor else ""
    if horizon is Horizon.IF_EMPTY:
        needed, most = format_amount_pair(row.counted_as, row.needed + row.own, row.room[horizon] + row.own)
        room = f" allows {most}{flavor}"
    else:
        needed, free = format_amount_pair(row.counted_as, row.needed, row.room[horizon])
        includes_loan = row.room[horizon] > max(row.limit - row.used, 0)
        room = f" can get {free}{flavor} with borrowing" if includes_loan else f" has {free} free{flavor}"
    if horizon is Horizon.AT_BEST:
        room += at_best_suffix(row.room[horizon], has_endless_jobs=shortage.has_endless_jobs)

    omits_own_usage = row.is_additional or (row.own > 0 and horizon is not Horizon.IF_EMPTY)
    need = f"{needed} more {row.resource}" if omits_own_usage else f"{needed} {row.resource}"
    if row.is_minimum:
        need = f"at least {need}"
    if row.needed_elsewhere:
        need += f" in one flavor ({_amount(row, row.needed + row.needed_elsewhere)} in all)"
    subject = "to run all its Pods, it" if shortage.runs_in_turn else "it"
    return (f"{subject} needs {need}, and ", *row.owner, room)


def _limit_details(row: QuotaRow, horizon: Horizon) -> Iterator[Phrase]:
    limit = f" is {_amount(row, row.limit)}{_usage_text(row, row.used, row.limit, horizon)}"
    if row.shared is None:
        yield (*row.rule, limit)
    else:
        yield (*row.rule, limit, _loan_text(row, horizon))
        yield from _cohort_details(row, row.shared, horizon)


def _loan_text(row: QuotaRow, horizon: Horizon) -> str:
    """Describe the loan by which a ClusterQueue's room differs from its own unused quota."""
    unused = row.limit - row.own if horizon is Horizon.IF_EMPTY else max(row.limit - row.used, 0)
    borrowable = row.room[horizon] - unused
    if borrowable > 0:
        return f", and it can borrow {_amount(row, borrowable)} more"
    if borrowable < 0:
        return f", and it has lent {_amount(row, -borrowable)}"
    return ""


def _cohort_details(row: QuotaRow, limit: SharedLimit, horizon: Horizon) -> Iterator[Phrase]:
    amount = _amount(row, limit.amount)
    if limit.is_borrowing_limit:
        yield (f"{limit.owner} has a borrowingLimit of {amount}",)
    else:
        yield (f"{limit.owner} shares {amount}{_usage_text(row, limit.used, limit.amount, horizon)}",)
    for queue, kept in limit.kept[:MAX_SHOWN]:
        yield ("the lendingLimit of ClusterQueue ", _queue(queue), f" reserves {_amount(row, kept)}")
    if limit.borrowed and horizon is not Horizon.IF_EMPTY:
        loans = ((_queue(queue), f" has borrowed {_amount(row, loan)}") for queue, loan in limit.borrowed)
        yield ("ClusterQueue ", *join_first_few(loans))


def _queue(name: str) -> Private:
    return name_of_queue("ClusterQueue", name)


def _usage_text(row: QuotaRow, used: int, limit: int, horizon: Horizon) -> str:
    if not used or horizon is Horizon.IF_EMPTY:
        return ""
    amount = "all of it" if used == limit else _amount(row, used)
    still = " still" if horizon is Horizon.AT_BEST else ""
    return f", with {amount}{still} in use"


def _holder_details(row: QuotaRow) -> Iterator[Phrase]:
    users = _name_holders(row, row.holders)
    if row.own:
        users.insert(0, (f"its own Pods ({_amount(row, row.own)})",))
    if row.unread:
        users.append((f"Pods that were not read ({_amount(row, row.unread)})",))
    if users:
        yield ("the quota is used by ", *join_first_few(users))
    if row.services:
        lead = "it is also used by " if users else "the quota is used by "
        lasting = f", which {runs_until_deleted(len(row.services))}"
        yield (lead, *join_first_few(_name_holders(row, row.services)), lasting)


def _name_holders(row: QuotaRow, holders: Mapping[Ref, QuotaHolder]) -> list[Phrase]:
    """Return a phrase for each holder. It is empty for the holders that are only counted."""
    names: list[Phrase] = [()] * len(holders)
    for index, (job, holder) in enumerate(islice(holders.items(), MAX_SHOWN)):
        remark = f", {holder.remark}" if holder.remark else ""
        names[index] = job, Private(job, f" ({_amount(row, holder.amount)}{holder.age}{remark})", "")
    return names


def _amount(row: QuotaRow, amount: int) -> str:
    return format_amount(row.counted_as, amount)
